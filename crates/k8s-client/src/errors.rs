//! Describes why a kubeconfig cannot be loaded, without quoting it: any of its lines may hold a token or a key.

use flagship_types::with_causes;
use kube::config::KubeconfigError;

/// Use this in place of the error's own text, which shows the lines around a syntax error.
pub fn describe(error: &KubeconfigError) -> String {
    match error {
        KubeconfigError::ReadConfig(error, path) => format!("{}: {error}", path.display()),
        KubeconfigError::Parse(error) => {
            let place = error.location().map(|at| format!("line {}, column {}: ", at.line(), at.column()));
            // Even the bare message may quote a value, so it only selects the advice.
            let message = error.without_snippet().to_string();
            let has_word = |words: &[&str]| message.split_whitespace().any(|word| words.contains(&word));
            let advice = match () {
                () if has_word(&["tab", "tabs"]) => {
                    "there is a tab in that line or the next, indent with spaces"
                }
                () if has_word(&["duplicate"]) => "remove the duplicate key",
                () => "check the indentation, the quotes and the type of the value there",
            };
            format!("failed to parse kubeconfig YAML: {}{advice}", place.unwrap_or_default())
        }
        error => with_causes(error),
    }
}

#[cfg(test)]
mod tests {
    use kube::config::Kubeconfig;

    use super::*;

    #[test]
    fn a_broken_kubeconfig_is_located_and_not_quoted() {
        for (user, expected) in [
            ("\n    token: hunter2\n\tas: me", "indent with spaces"),
            ("\n    token: hunter2\n    token: hunter2", "duplicate key"),
            ("\n    token: \"hunter2", "the quotes"),
            (" hunter2", "line 3, column 9"),
            ("\n    exec: {command: a, interactiveMode: hunter2}", "line 4"),
        ] {
            let error = Kubeconfig::from_yaml(&format!("users:\n- name: a\n  user:{user}\n")).unwrap_err();
            assert!(with_causes(&error).contains("hunter2"), "the library no longer quotes {user:?}");
            let text = describe(&error);
            assert!(
                text.contains(expected) && text.contains(": line ") && !text.contains("hunter2"),
                "{text}"
            );
        }
    }
}
