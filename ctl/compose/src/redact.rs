//! Removes the values of interpolated variables from diagnostics, which often end up in CI logs.

use std::collections::{BTreeMap, HashSet};

/// The shortest run of bytes that identifies a value. Shorter runs match the message's own words by chance.
const MATCH_MIN: usize = 4;
/// The maximum number of characters of a template that a message shows.
const SHOWN_MAX: usize = 80;

/// The variables that were substituted into one string.
pub struct Substitution {
    template: String,
    /// Names and values, longest value first.
    variables: Vec<(String, String)>,
}

impl Substitution {
    /// Records the non-empty values that were substituted into a template.
    pub fn new(template: &str, variables: BTreeMap<&str, String>) -> Self {
        let mut variables: Vec<_> =
            variables.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        variables.sort_by_key(|(_, value)| std::cmp::Reverse(value.len()));
        Self { template: template.chars().take(SHOWN_MAX).collect(), variables }
    }

    /// Replaces each value with `${NAME}`. Parsers also quote fragments of their input between backticks: a quote that
    /// overlaps a value is replaced with the template.
    pub fn redact(&self, message: &str) -> String {
        let mut message = message.to_owned();
        for (name, value) in self.variables.iter().filter(|(_, value)| value.len() >= MATCH_MIN) {
            message = message.replace(value, &format!("${{{name}}}"));
        }
        let parts = message.split('`').enumerate();
        let parts = parts
            .map(|(index, part)| if index % 2 == 1 && self.reveals(part) { &self.template } else { part });
        parts.collect::<Vec<_>>().join("`")
    }

    fn reveals(&self, quote: &str) -> bool {
        if !quote.contains(char::is_alphanumeric) || self.template.contains(quote) {
            return false;
        }
        let runs: HashSet<&[u8]> = quote.as_bytes().windows(MATCH_MIN).collect();
        self.variables.iter().any(|(_, value)| {
            quote.contains(value)
                || value.contains(quote)
                || value.as_bytes().windows(MATCH_MIN).any(|run| runs.contains(run))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_split_and_truncated_values_are_removed() {
        let substitution = Substitution::new("x${KEY}", [("KEY", "top.secret:42".to_owned())].into());
        for (message, expected) in [
            ("cannot read /top.secret:42", "cannot read /${KEY}"),
            ("`42` is invalid: use `.` or `tcp`", "`x${KEY}` is invalid: use `.` or `tcp`"),
            ("`xtop.se…` is too long", "`x${KEY}` is too long"),
        ] {
            assert_eq!(substitution.redact(message), expected);
        }
    }
}
