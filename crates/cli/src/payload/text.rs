//! Changes as a unified diff of YAML.

use std::fmt::Write as _;

use flagship_payload::{Change, Changes};
use serde_json::Value;
use similar::TextDiff;

use crate::exit::Stop;
use crate::style::{Style, Tone, printable};

/// What stands for the side on which an object is not there.
const NOTHING: &str = "/dev/null";

pub(super) fn text(changes: &Changes, style: Style) -> Result<String, Stop> {
    let mut out = String::new();
    for change in &changes.changes {
        let yaml = |side: &Option<Value>| side.as_ref().map(serde_saphyr::to_string).transpose();
        let broken = |error| Stop::failure(format!("cannot serialize {} as YAML: {error}", change.id));
        let (before, after) = (yaml(&change.before).map_err(broken)?, yaml(&change.after).map_err(broken)?);
        let (before, after) = (before.unwrap_or_default(), after.unwrap_or_default());
        let (old, new) = heads(change);
        let unified = TextDiff::from_lines(&before, &after).unified_diff().header(&old, &new).to_string();
        for line in unified.lines() {
            // Writing to a String does not fail.
            let _ = writeln!(out, "{}", style.paint(tone(line), &shown(line)));
        }
    }
    for id in &changes.stay {
        let _ = writeln!(
            out,
            "# {id} is no longer in the payload but stays in the cluster: Flagship does not prune data"
        );
    }
    Ok(out)
}

fn heads(change: &Change) -> (String, String) {
    let name = |side: &Option<Value>, word| match side {
        Some(_) => format!("{} ({word})", change.id),
        None => NOTHING.into(),
    };
    (name(&change.before, "in the cluster"), name(&change.after, "with the payload"))
}

fn tone(line: &str) -> Tone {
    match line.as_bytes().first() {
        _ if line.starts_with("--- ") || line.starts_with("+++ ") => Tone::Strong,
        Some(b'+') => Tone::Good,
        Some(b'-') => Tone::Bad,
        Some(b'@') => Tone::Faint,
        _ => Tone::Plain,
    }
}

/// Tabs are text; other control characters of an object are not for the terminal.
fn shown(line: &str) -> String {
    line.split('\t').map(printable).collect::<Vec<_>>().join("\t")
}

#[cfg(test)]
mod tests {
    use super::*;
    use flagship_payload::ObjectId;
    use serde_json::json;

    fn id(kind: &str, name: &str) -> ObjectId {
        ObjectId { group: String::new(), kind: kind.into(), namespace: "shop".into(), name: name.into() }
    }

    #[test]
    fn each_object_has_its_own_diff() {
        let object = |value: &str| json!({"kind": "ConfigMap", "data": {"a": value, "b": "\u{1b}[2J"}});
        let change = |name, before, after| Change { id: id("ConfigMap", name), before, after };
        let changes = vec![
            change("web", Some(object("1")), Some(object("2"))),
            change("new", None, Some(json!({"kind": "ConfigMap"}))),
            change("old", Some(json!({"kind": "ConfigMap"})), None),
        ];
        let changes = Changes { changes, stay: vec![id("PersistentVolumeClaim", "data")] };
        let text = text(&changes, Style::PLAIN).unwrap();
        let expected = "--- ConfigMap shop/web (in the cluster)
+++ ConfigMap shop/web (with the payload)
@@ -1,4 +1,4 @@
 data:
-  a: \"1\"
+  a: \"2\"
   b: \"\\e[2J\"
 kind: ConfigMap
--- /dev/null
+++ ConfigMap shop/new (with the payload)
@@ -0,0 +1 @@
+kind: ConfigMap
--- ConfigMap shop/old (in the cluster)
+++ /dev/null
@@ -1 +0,0 @@
-kind: ConfigMap
# PersistentVolumeClaim shop/data is no longer in the payload but stays in the cluster: Flagship does not prune data
";
        assert_eq!(text, expected);
    }
}
