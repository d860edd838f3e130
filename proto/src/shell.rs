//! Quoting for POSIX shells.

/// Quotes a string as one argument.
pub fn quote(argument: &str) -> String {
    format!("'{}'", argument.replace('\'', r"'\''"))
}

/// Quotes an argument only if a shell could interpret it, for commands that users read.
pub fn quote_if_needed(argument: &str) -> String {
    let is_plain =
        !argument.is_empty() && argument.chars().all(|c| c.is_ascii_alphanumeric() || "-_./:@".contains(c));
    if is_plain { argument.to_owned() } else { quote(argument) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_plain_argument_needs_no_quotes() {
        assert_eq!(["web-1", "", "a b"].map(quote_if_needed), ["web-1", "''", "'a b'"]);
    }

    proptest! {
        #![proptest_config(crate::testing::seeded())]

        #[test]
        fn a_quoted_argument_reaches_the_command_unchanged(argument in "[qé '\"\\\\$`;*#~(){}\n-]{0,12}") {
            let script = format!("printf '[%s]' {} {}", quote(&argument), quote_if_needed(&argument));
            let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
            prop_assert_eq!(output.stdout, format!("[{argument}][{argument}]").into_bytes());
        }
    }
}
