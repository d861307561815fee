//! A preset is data that says how to read and patch one operator's database object.

mod check;
mod marker;
mod patches;
mod reading;
mod schema;

use flagship_types::Durability;
use serde_json::Value;

pub use marker::{ROLE_ANNOTATION, stored_peer};
use schema::{Labels, Schema};
pub use schema::{ObjectType, Rewind};

/// The field manager of role patches.
pub const FIELD_MANAGER: &str = "flagship-role";

const BUILT_IN: [(&str, &str); 1] = [("cloudnative-pg", include_str!("../../presets/cloudnative-pg.yaml"))];
const MAX_BYTES: usize = 64 * 1024;

/// A valid preset, with its variables.
#[derive(Debug, Clone, PartialEq)]
pub struct Preset(Value);

/// The values of a preset's variables.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Names {
    /// The fleet's callsign.
    pub fleet: String,
    /// `${NAME}`: the database object.
    pub name: String,
    /// `${MEMBER}`: this member.
    pub member: String,
    /// `${PEER}`: the other member with a copy, if it is known.
    pub peer: Option<String>,
}

/// A preset for one member's object.
#[derive(Debug, Clone)]
pub struct Site {
    schema: Schema,
    names: Names,
    durability: Durability,
}

impl Preset {
    /// A preset that ships with Flagship.
    pub fn built_in(name: &str) -> Result<Self, String> {
        match BUILT_IN.iter().find(|(known, _)| *known == name) {
            Some((_, text)) => Self::parse(text),
            None => Err(format!(
                "there is no preset {name:?}: use {}, or presetConfigMap",
                BUILT_IN.map(|(name, _)| name).join(", ")
            )),
        }
    }

    /// Reads and validates YAML.
    pub fn parse(text: &str) -> Result<Self, String> {
        if text.len() > MAX_BYTES {
            return Err(format!("the preset is larger than {} KiB", MAX_BYTES / 1024));
        }
        let preset = Self(
            serde_saphyr::from_str(text.trim_start_matches('\u{feff}'))
                .map_err(|error| invalid(error.without_snippet()))?,
        );
        let names = Names { name: "name-0f3a".into(), member: "member".into(), ..Names::default() };
        preset.site(names.clone(), Durability::default())?.schema.validate(&names.name).map_err(invalid)?;
        Ok(preset)
    }

    /// Replaces the variables.
    pub fn site(&self, names: Names, durability: Durability) -> Result<Site, String> {
        let mut document = self.0.clone();
        substitute(&mut document, &names).map_err(invalid)?;
        Ok(Site { schema: serde_json::from_value(document).map_err(invalid)?, names, durability })
    }
}

impl Site {
    /// Stands for a peer that is not known. No member has this name.
    const NO_PEER: &str = "PEER";

    /// The values of the variables.
    pub fn names(&self) -> &Names {
        &self.names
    }

    /// The API type of the object.
    pub fn object_type(&self) -> &ObjectType {
        &self.schema.object
    }

    /// The label selector of the database's pods.
    pub fn pod_selector(&self) -> String {
        selector(&self.schema.pods)
    }

    /// How to rewind, if the preset can.
    pub fn rewind(&self) -> Option<&Rewind> {
        self.schema.rewind.as_ref()
    }
}

fn invalid(error: impl std::fmt::Display) -> String {
    format!("the preset is invalid: {error}")
}

fn selector(labels: &Labels) -> String {
    labels.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(",")
}

/// Only within strings, so a name cannot change the structure.
fn substitute(value: &mut Value, names: &Names) -> Result<(), String> {
    match value {
        Value::String(text) if text.contains("${") => {
            let peer = names.peer.as_deref().unwrap_or(Site::NO_PEER);
            let replaced = text
                .replace("${NAME}", &names.name)
                .replace("${MEMBER}", &names.member)
                .replace("${PEER}", peer);
            if replaced.contains("${") {
                return Err(format!(
                    "{text:?} has a variable other than ${{NAME}}, ${{MEMBER}} and ${{PEER}}"
                ));
            }
            *text = replaced;
            Ok(())
        }
        Value::Array(items) => items.iter_mut().try_for_each(|item| substitute(item, names)),
        Value::Object(fields) => fields.values_mut().try_for_each(|field| substitute(field, names)),
        _ => Ok(()),
    }
}
