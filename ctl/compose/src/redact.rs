//! Removes the values of interpolated variables from diagnostics, which often end up in CI logs.

use crate::place::KeyPath;
use std::{
    collections::{BTreeMap, HashSet},
    ops::Bound,
};

/// The shortest run of bytes that identifies a value anywhere. A shorter value only counts as a whole word.
const MATCH_MIN: usize = 4;
/// The maximum number of characters of a template that a message shows.
const SHOWN_MAX: usize = 80;
/// The number of bytes by which [`KnownValues`] recognizes a long value. Parsers quote at least as many.
const PREFIX_MAX: usize = 32;

/// The variables that were substituted into one string.
pub struct Substitution {
    template: String,
    path: KeyPath,
    /// Names and values, longest value first.
    variables: Vec<(String, String)>,
    /// The start of the result.
    expanded: String,
}

impl Substitution {
    /// Records the non-empty values that turned the template at `path` into `expanded`.
    pub fn new(template: &str, path: &KeyPath, variables: BTreeMap<&str, String>, expanded: &str) -> Self {
        let mut variables: Vec<_> =
            variables.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        variables.sort_by_key(|(_, value)| std::cmp::Reverse(value.len()));
        let shown = |text: &str| text.chars().take(SHOWN_MAX).collect();
        Self { template: shown(template), path: path.clone(), variables, expanded: shown(expanded) }
    }

    /// Returns the path to report. A list entry such as `$KEY=value` becomes a key of a map, which would reveal `KEY`.
    pub fn path<'a>(&'a self, path: &'a KeyPath) -> &'a KeyPath {
        let has_variable_key = self.template.split('=').next().is_some_and(|key| key.contains('$'));
        let is_key = self.path.as_str().ends_with(']') && !path.as_str().contains('[');
        if has_variable_key && is_key { &self.path } else { path }
    }

    /// Replaces each value with `${NAME}`. Parsers also quote fragments of their input between backticks: a quote that
    /// overlaps a value is replaced with the template.
    pub fn redact(&self, message: &str) -> String {
        let mut message = message.to_owned();
        for (name, value) in self.variables.iter().filter(|(_, value)| value.len() >= MATCH_MIN) {
            message = message.replace(value, &format!("${{{name}}}"));
        }
        let mut is_quoted = false;
        let mut message = map_quotes(&message, |quote| {
            let reveals = self.reveals(quote);
            is_quoted |= reveals;
            if reveals { self.template.clone() } else { quote.to_owned() }
        });
        message = replace_word(&message, &self.expanded, &self.template);
        for (name, value) in &self.variables {
            // Paths are printed in absolute form, and ports one at a time. Next to a quote, numbers are examples.
            let relative = value.trim_start_matches(['.', '~', '/']);
            let numbers = value.split(|c: char| !c.is_alphanumeric()).take(SHOWN_MAX);
            let numbers = numbers.filter(|part| !is_quoted && part.bytes().all(|byte| byte.is_ascii_digit()));
            for word in [value.as_str(), relative].into_iter().chain(numbers) {
                if !self.template.contains(word) {
                    message = replace_word(&message, word, &format!("${{{name}}}"));
                }
            }
        }
        message
    }

    fn reveals(&self, quote: &str) -> bool {
        if quote == self.expanded {
            return true;
        }
        if !quote.contains(char::is_alphanumeric) || self.template.contains(quote) {
            return false;
        }
        // Some parsers quote their input in a normalized case.
        let quote = quote.to_ascii_lowercase();
        let runs: HashSet<&[u8]> = quote.as_bytes().windows(MATCH_MIN).collect();
        self.variables.iter().map(|(_, value)| value.to_ascii_lowercase()).any(|value| {
            quote.contains(&value)
                || value.contains(&quote)
                || value.as_bytes().windows(MATCH_MIN).any(|run| runs.contains(run))
        })
    }
}

/// The values of all substituted variables. A diagnostic can quote a value from another location than its own, such as the
/// source of a mount at the mount's target.
#[derive(Default)]
pub struct KnownValues {
    /// Names by the first [`PREFIX_MAX`] bytes of their value, and whether that is the whole value.
    names: BTreeMap<String, (String, bool)>,
    /// Templates by their result, which reveals a value that is too short to be found inside a longer text.
    templates: BTreeMap<String, String>,
}

impl KnownValues {
    /// Adds the variables of a substitution.
    pub fn add(&mut self, substitution: &Substitution) {
        self.templates.entry(substitution.expanded.clone()).or_insert_with(|| substitution.template.clone());
        for (name, value) in &substitution.variables {
            let prefix = &value[..value.floor_char_boundary(PREFIX_MAX)];
            self.names
                .entry(prefix.to_owned())
                .or_insert_with(|| (name.clone(), prefix.len() == value.len()));
        }
    }

    /// Replaces the values between backticks with `${NAME}`.
    pub fn redact(&self, message: &str) -> String {
        map_quotes(message, |quote| {
            if let Some((name, _)) = self.names.get(quote) {
                return format!("${{{name}}}");
            }
            if let Some(template) = self.templates.get(quote).filter(|_| !quote.is_empty()) {
                return template.clone();
            }
            let (mut redacted, mut rest) = (String::new(), quote);
            while let Some(c) = rest.chars().next() {
                let mut length = c.len_utf8();
                match self.longest_at(rest) {
                    Some((value, (name, is_whole))) => {
                        redacted += &format!("${{{name}}}");
                        length = if *is_whole { value.len() } else { rest.len() };
                    }
                    None => redacted.push(c),
                }
                rest = &rest[length..];
            }
            redacted
        })
    }

    /// Finds the longest value of at least [`MATCH_MIN`] bytes that `text` starts with.
    fn longest_at(&self, text: &str) -> Option<(&String, &(String, bool))> {
        let first = |prefix: &str| {
            let mut following = self.names.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
            following.next().filter(|(value, _)| value.starts_with(prefix))
        };
        let prefixes = (MATCH_MIN..=PREFIX_MAX).filter_map(|end| text.get(..end));
        prefixes.map_while(first).filter(|(value, _)| text.starts_with(value.as_str())).last()
    }
}

/// Replaces the text between each pair of backticks.
fn map_quotes(message: &str, mut replace: impl FnMut(&str) -> String) -> String {
    let parts = message.split('`').enumerate();
    let parts = parts.map(|(index, part)| if index % 2 == 1 { replace(part) } else { part.to_owned() });
    parts.collect::<Vec<_>>().join("`")
}

/// Replaces `word` where it is not part of a longer word or of a variable reference.
fn replace_word(message: &str, word: &str, replacement: &str) -> String {
    if !word.contains(char::is_alphanumeric) {
        return message.to_owned();
    }
    let (mut replaced, mut done) = (String::new(), 0);
    for (start, _) in message.match_indices(word) {
        let end = start + word.len();
        let continues = message[..start].ends_with(|c: char| c.is_alphanumeric() || matches!(c, '$' | '{'))
            || message[end..].starts_with(char::is_alphanumeric);
        if !continues {
            replaced.extend([&message[done..start], replacement]);
            done = end;
        }
    }
    replaced + &message[done..]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn substitution(template: &str, value: &str) -> Substitution {
        let (path, expanded) = (KeyPath::root().key("labels").nth(0), template.replace("${KEY}", value));
        Substitution::new(template, &path, [("KEY", value.to_owned())].into(), &expanded)
    }

    #[test]
    fn whole_split_truncated_and_short_values_are_removed() {
        for (value, message, expected) in [
            ("top.secret:42", "cannot read /top.secret:42", "cannot read /${KEY}"),
            ("top.secret:42", "`42` is invalid: use `.` or `tcp`", "`x${KEY}` is invalid: use `.` or `tcp`"),
            ("top.secret:42", "`xtop.se…` is too long", "`x${KEY}` is too long"),
            ("ead", "cannot read /srv/xead: ead is missing", "cannot read /srv/x${KEY}: ${KEY} is missing"),
            ("!?", "`x!?` is invalid", "`x${KEY}` is invalid"),
            ("ab", "unknown capability `CAP_XAB`", "unknown capability `x${KEY}`"),
            ("8123:80", "port 8123/tcp is published twice", "port ${KEY}/tcp is published twice"),
        ] {
            assert_eq!(substitution("x${KEY}", value).redact(message), expected);
        }
    }

    #[test]
    fn a_key_from_a_variable_is_reported_as_its_list_entry() {
        let path = KeyPath::root().key("labels").key("k");
        assert_eq!(substitution("${KEY}=1", "k").path(&path).as_str(), "labels[0]");
        assert_eq!(substitution("k=${KEY}", "1").path(&path).as_str(), "labels.k");
    }

    #[test]
    fn quoted_values_are_removed_at_any_location() {
        let long = "é".repeat(50);
        let mut known = KnownValues::default();
        for value in ["ab", "hunter", "hunter2", &long] {
            known.add(&substitution("${KEY}", value));
        }
        let message = format!("`ab` `cab` `shop_hunter2/x` `a{}…` ab", &long[..40]);
        assert_eq!(known.redact(&message), "`${KEY}` `cab` `shop_${KEY}/x` `a${KEY}` ab");
    }
}
