//! `--fleet`, which means the same on every command that reads MultiClusters.
//!
//! A command passes its flag to [`ClusterArgs::of_fleet`]. The clusters that it connects to then list only that fleet.

use flagship_types::{Callsign, NameError};

use crate::args::ClusterArgs;
use crate::exit::{Exit, Stop};

/// Turns a field `fleet: Option<Callsign>` into the flag, as `#[command(mut_arg("fleet", flag))]`.
pub(crate) fn flag(arg: clap::Arg) -> clap::Arg {
    arg.long("fleet").value_name("FLEET").value_parser(parse).long_help(None).help(
        "Select one fleet by the name that `flagship status` shows. A name of the form NAMESPACE/NAME can \
         also be given as NAME together with -n",
    )
}

fn parse(text: &str) -> Result<Callsign, NameError> {
    if text.starts_with(Callsign::RELATIVE) { Callsign::in_spec(text) } else { text.parse() }
}

impl ClusterArgs {
    /// Limited to this fleet, if there is one.
    pub(crate) fn of_fleet(&self, fleet: Option<&Callsign>) -> Self {
        Self { fleet: fleet.or(self.fleet.as_ref()).cloned(), ..self.clone() }
    }

    /// The namespace from `-n`, or else from `--fleet NAMESPACE/NAME`.
    pub(crate) fn named_namespace(&self) -> Option<&str> {
        self.namespace.as_deref().or_else(|| Some(self.fleet.as_ref()?.scope()?.0))
    }

    /// Whether `-A` could find more.
    pub(crate) fn may_miss_namespaces(&self) -> bool {
        !self.all_namespaces && !self.fleet.as_ref().is_some_and(Callsign::is_scoped)
    }
}

/// Keeps the items of the wanted fleet. `web` also matches `shop/web`, but only if no fleet is named exactly `web`.
pub(crate) fn select<T>(items: &mut Vec<T>, wanted: Option<&Callsign>, fleet: impl Fn(&T) -> String) {
    let Some(wanted) = wanted.map(Callsign::as_str) else { return };
    if items.iter().any(|item| fleet(item) == wanted) {
        return items.retain(|item| fleet(item) == wanted);
    }
    let name = wanted.strip_prefix(Callsign::RELATIVE).unwrap_or(wanted);
    items.retain(|item| fleet(item).split_once('/').is_some_and(|(_, own)| own == name));
}

/// For a command that acts on one fleet and found these.
pub(crate) fn ambiguous<'a>(fleets: impl Iterator<Item = &'a str>) -> Stop {
    let fleets = fleets.collect::<Vec<_>>().join(", ");
    Stop::new(Exit::Usage, format!("found several fleets ({fleets}): select one with --fleet"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exact_name_wins_over_a_short_one() {
        let selected = |wanted: &str, fleets: &[&'static str]| {
            let mut fleets = fleets.to_vec();
            select(&mut fleets, Some(&parse(wanted).unwrap()), ToString::to_string);
            fleets
        };
        let all = ["web", "shop/web", "blog/web", "shop/cobweb"];
        assert_eq!(selected("web", &all), ["web"]);
        assert_eq!(selected("web", &all[1..]), ["shop/web", "blog/web"]);
        assert_eq!(selected("./web", &all), ["shop/web", "blog/web"]);
        assert_eq!(selected("shop/web", &all), ["shop/web"]);
        assert_eq!(selected("mail/web", &all), [""; 0]);
    }
}
