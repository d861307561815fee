//! Names of members and fleets.

use std::fmt;
use std::sync::Arc;

/// Why a name was refused. Nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// The name is empty.
    #[error("{what} is empty: use 1 to {max} characters")]
    Empty {
        /// Which name.
        what: &'static str,
        /// The longest allowed length in bytes.
        max: usize,
    },
    /// The name is longer than allowed.
    #[error("{what} is {len} bytes long: at most {max} are allowed")]
    TooLong {
        /// Which name.
        what: &'static str,
        /// Its length in bytes.
        len: usize,
        /// The longest allowed length in bytes.
        max: usize,
    },
    /// The name holds a character that is not allowed.
    #[error("{what} contains the invalid character {found:?}: {expected}")]
    Character {
        /// Which name.
        what: &'static str,
        /// The first character that is not allowed.
        found: char,
        /// What is allowed.
        expected: &'static str,
    },
}

/// The name of a member: `metadata.name` of its MultiCluster, or its cluster's name. An RFC 1123 subdomain of at most 253 bytes.
/// Ordered by bytes, which is what breaks ties inside an election. Cheap to clone.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MemberName(Arc<str>);

impl MemberName {
    /// The longest name in bytes, as Kubernetes has it.
    pub const MAX_BYTES: usize = 253;

    /// Checks and takes a name.
    pub fn new(name: &str) -> Result<Self, NameError> {
        let what = "member name";
        check_length(what, name, Self::MAX_BYTES)?;
        let allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '.';
        let expected = "use lower-case letters, digits, '-' and '.', with a letter or digit at both ends";
        let edge = [name.chars().next(), name.chars().next_back()];
        let bad_edge = edge.into_iter().flatten().find(|c| !c.is_ascii_lowercase() && !c.is_ascii_digit());
        match name.chars().find(|c| !allowed(*c)).or(bad_edge) {
            Some(found) => Err(NameError::Character { what, found, expected }),
            None => Ok(Self(name.into())),
        }
    }

    /// The name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// The name of a fleet: all members with the same callsign belong together. 1 to 128 bytes without control
/// characters; compared byte for byte. Cheap to clone.
///
/// A fleet of cluster identities is *scoped*: `NAMESPACE/NAME`. A plain callsign has no `/`, so it never names one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Callsign(Arc<str>);

impl Callsign {
    /// The longest callsign in bytes.
    pub const MAX_BYTES: usize = 128;

    /// How `spec.callsign` begins for a scoped fleet.
    pub const RELATIVE: &str = "./";

    /// Checks and takes a plain callsign.
    pub fn new(callsign: &str) -> Result<Self, NameError> {
        let what = "callsign";
        check_length(what, callsign, Self::MAX_BYTES)?;
        // '/' would make the identity URI in a certificate ambiguous; '%', '?' and '#' would need escaping there.
        match callsign.chars().find(|c| c.is_control() || c.is_whitespace() || "/%?#".contains(*c)) {
            Some(found) => {
                let expected = "whitespace, control characters and / % ? # are not allowed";
                Err(NameError::Character { what, found, expected })
            }
            None => Ok(Self(callsign.into())),
        }
    }

    /// The fleet `NAMESPACE/NAME`. Two DNS labels always fit into [`Self::MAX_BYTES`].
    pub fn scoped(namespace: &str, name: &str) -> Result<Self, NameError> {
        check_label("the callsign's namespace", namespace)?;
        check_label("the callsign's name", name)?;
        Ok(Self(format!("{namespace}/{name}").into()))
    }

    /// Reads `spec.callsign`: a plain callsign, or `./NAME`. No certificate is valid for the latter before
    /// [`Self::within`] has resolved it.
    pub fn in_spec(text: &str) -> Result<Self, NameError> {
        match text.strip_prefix(Self::RELATIVE) {
            Some(name) => check_label("the name after ./", name).map(|()| Self(text.into())),
            None => Self::new(text),
        }
    }

    /// The fleet that this callsign means in a namespace.
    pub fn within(&self, namespace: &str) -> Result<Self, NameError> {
        self.0
            .strip_prefix(Self::RELATIVE)
            .map_or_else(|| Ok(self.clone()), |name| Self::scoped(namespace, name))
    }

    /// Namespace and name of a scoped fleet.
    pub fn scope(&self) -> Option<(&str, &str)> {
        self.0.split_once('/').filter(|_| !self.0.starts_with(Self::RELATIVE))
    }

    /// Whether it is a fleet of cluster identities.
    pub fn is_scoped(&self) -> bool {
        self.scope().is_some()
    }

    /// A plain callsign or `NAMESPACE/NAME`, as peers, records and `--fleet` name a fleet.
    fn parse(text: &str) -> Result<Self, NameError> {
        text.split_once('/')
            .map_or_else(|| Self::new(text), |(namespace, name)| Self::scoped(namespace, name))
    }

    /// The callsign as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

fn check_label(what: &'static str, label: &str) -> Result<(), NameError> {
    check_length(what, label, 63)?;
    let is_bad = |(at, c): &(usize, char)| match c {
        'a'..='z' | '0'..='9' => false,
        '-' => *at == 0 || at + 1 == label.len(),
        _ => true,
    };
    let expected = "only lower-case letters, digits and '-' are allowed, with a letter or digit at both ends";
    label
        .char_indices()
        .find(is_bad)
        .map_or(Ok(()), |(_, found)| Err(NameError::Character { what, found, expected }))
}

fn check_length(what: &'static str, name: &str, max: usize) -> Result<(), NameError> {
    match name.len() {
        0 => Err(NameError::Empty { what, max }),
        len if len > max => Err(NameError::TooLong { what, len, max }),
        _ => Ok(()),
    }
}

macro_rules! text {
    ($($name:ident: $parse:ident),*) => {$(
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
        impl std::str::FromStr for $name {
            type Err = NameError;
            fn from_str(s: &str) -> Result<Self, NameError> {
                Self::$parse(s)
            }
        }
    )*};
}
text!(MemberName: new, Callsign: parse);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_names_are_kubernetes_names() {
        for good in ["newyork", "a", "eu-west.1", "0"] {
            assert_eq!(MemberName::new(good).unwrap().as_str(), good);
        }
        for bad in ["", "New", "-a", "a-", "a_b", "a/b", "é", &"a".repeat(254)] {
            assert!(MemberName::new(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_relative_callsign_is_another_fleet_in_each_namespace() {
        let fleet = |text: &str, namespace: &str| Callsign::in_spec(text).unwrap().within(namespace).unwrap();
        assert_eq!(fleet("./web", "shop").scope(), Some(("shop", "web")));
        assert_ne!(fleet("./web", "shop"), fleet("./web", "blog"));
        assert_ne!(fleet("./b-c", "a"), fleet("./c", "a-b"));
        assert_eq!(fleet("web", "shop"), fleet("web", "blog"));
        assert!(!Callsign::in_spec("./web").unwrap().is_scoped());
        let longest = fleet(&format!("./{}", "n".repeat(63)), &"s".repeat(63));
        assert!(longest.as_str().len() <= Callsign::MAX_BYTES);
        assert_eq!(longest.as_str().parse(), Ok(longest));
    }

    #[test]
    fn a_spec_cannot_name_another_namespace() {
        for bad in [
            "blog/web",
            "./blog/web",
            "../web",
            "./",
            "./..",
            "./Web",
            "./-a",
            "./a-",
            &format!("./{}", "n".repeat(64)),
        ] {
            assert!(Callsign::in_spec(bad).is_err(), "{bad}");
        }
        for bad in ["./web", "/web", "shop/", "a/b/c", "../x"] {
            assert!(bad.parse::<Callsign>().is_err(), "{bad}");
        }
    }

    #[test]
    fn callsigns_stay_unambiguous_in_a_uri() {
        assert!(Callsign::new("federation").is_ok());
        assert!(Callsign::new("Fleet_1.x").is_ok());
        for bad in ["", "a/b", "a b", "a%2f", "a\n", &"a".repeat(129)] {
            assert!(Callsign::new(bad).is_err(), "{bad}");
        }
    }
}
