//! `flagship payload render`: the objects as they would be applied, for people and for `kubectl apply -f -`.

use std::fmt::Write as _;

use flagship_k8s_api::TERM_ANNOTATION;
use flagship_types::Term;

use super::args::RenderArgs;
use super::input::{Input, Payload};
use super::offline::{Outlook, look};
use super::{USUAL_NAMESPACE, files, reach};
use crate::exit::{Exit, Stop};
use crate::out::print;
use crate::style::{counted, printable};

pub(super) fn run(args: &RenderArgs) -> Result<Exit, Stop> {
    let texts = files::read(&args.input)?;
    let input = Input::of(texts, &args.input, args.namespace.as_deref(), USUAL_NAMESPACE)?;
    let mut out = String::new();
    for payload in &input.payloads {
        let outlook = look(payload, &input.beside, reach(&args.input));
        if !outlook.failures.is_empty() {
            return Err(Stop::failure(outlook.failures.join("\n")));
        }
        write(&mut out, payload, &outlook)?;
    }
    print(&out)?;
    Ok(Exit::Success)
}

/// Comments only say what the text below them is: it stays the same objects without them.
fn write(out: &mut String, payload: &Payload, outlook: &Outlook) -> Result<(), Stop> {
    let objects = outlook.plan.as_ref().map(flagship_payload::Plan::objects).unwrap_or_default();
    let (count, owner) = (counted(objects.len(), "object"), &payload.owner);
    // Writing to a String does not fail.
    let _ = writeln!(
        out,
        "# {count} of MultiCluster {}/{}, in apply order. The daemon replaces the value {} of \
         {TERM_ANNOTATION} with the current election term.",
        owner.namespace,
        owner.name,
        Term::NONE
    );
    for warning in &outlook.warnings {
        let _ = writeln!(out, "# warning: {}", printable(warning));
    }
    for object in objects {
        let yaml = serde_saphyr::to_string(&object.body(Term::NONE))
            .map_err(|error| Stop::failure(format!("cannot serialize {} as YAML: {error}", object.id)))?;
        let _ = write!(out, "---\n# {}\n{yaml}", printable(&object.place.to_string()));
    }
    Ok(())
}
