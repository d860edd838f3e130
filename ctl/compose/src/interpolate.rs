//! Variable interpolation: `$A`, `${A}`, `${A:-default}`, `${A:?message}`, `${A:+alternative}`, and `$$` for a `$`.
//!
//! A `$` that is followed by neither a name nor a brace is literal. Errors never quote the template, which can be a
//! password.

use crate::{
    place::{KeyPath, SourceLocation},
    redact::Substitution,
    report::Report,
};
use std::collections::{BTreeMap, BTreeSet};

/// Looks up the value of a variable.
pub type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

const NESTING_MAX: usize = 32;
/// The number of bytes that count as one value toward the project's size limit.
const VALUE_BYTES: usize = 64;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum InterpolationError {
    #[error("`${{` is not followed by a variable name: use ${{NAME}}, or $$ for a literal `$`")]
    NoName,
    #[error("`${{` is not closed: add `}}`, or use $$ for a literal `$`")]
    Unclosed,
    #[error(
        "unknown operator after a variable name: use :- or - for a default, :? or ? for an error, :+ or + for an alternative value"
    )]
    Operator,
    #[error("variables are nested more than {NESTING_MAX} deep")]
    Nesting,
    #[error("variable {name} is required: {message}")]
    Required { name: String, message: String },
    #[error("the expansion exceeds the size limit")]
    TooLarge,
}

/// Interpolates a template. Errors and unset variables are reported at the given location.
pub fn expand(
    template: &str,
    lookup: Lookup,
    place: &SourceLocation,
    path: &KeyPath,
    report: &Report,
) -> Option<String> {
    if !template.contains('$') {
        return Some(template.to_owned());
    }
    let mut expander = Expander::new(template, lookup, report.remaining_values() * VALUE_BYTES);
    let result = expander.word(0, true);
    // Reports the size limit, once for the whole project.
    if !report.has_room(expander.cost.div_ceil(VALUE_BYTES), place) {
        report.suppress(place);
        return None;
    }
    if let Err(error) = result {
        report.unfilled(place, path, error);
        return None;
    }
    for (name, is_set) in expander.looked_up {
        report.used_variable(name, is_set);
    }
    for name in expander.unset {
        report.unset_variable(place, path, name);
    }
    if !expander.used.is_empty() {
        report.substituted(place, Substitution::new(template, path, expander.used, &expander.output));
    }
    Some(expander.output)
}

/// Expands in a single pass, so that memory use is bounded by the template and the budget.
struct Expander<'a> {
    rest: &'a str,
    lookup: Lookup<'a>,
    output: String,
    /// Variables that are unset and have no default.
    unset: BTreeSet<&'a str>,
    /// Whether each variable that was looked up has a value.
    looked_up: BTreeMap<&'a str, bool>,
    /// Variables whose values are in the output.
    used: BTreeMap<&'a str, String>,
    /// Bytes of variable values that were looked up.
    cost: usize,
    budget: usize,
}

impl<'a> Expander<'a> {
    fn new(rest: &'a str, lookup: Lookup<'a>, budget: usize) -> Self {
        Self {
            rest,
            lookup,
            output: String::new(),
            unset: BTreeSet::new(),
            looked_up: BTreeMap::new(),
            used: BTreeMap::new(),
            cost: 0,
            budget,
        }
    }

    fn eat(&mut self, c: char) -> bool {
        self.rest.strip_prefix(c).inspect(|rest| self.rest = rest).is_some()
    }

    /// Consumes the rest of the template or, if nested, up to the closing brace. An inactive word is only parsed.
    fn word(&mut self, depth: usize, active: bool) -> Result<(), InterpolationError> {
        if depth > NESTING_MAX {
            return Err(InterpolationError::Nesting);
        }
        // Literal braces, such as those of JSON in a default.
        let mut braces = 0usize;
        while let Some(c) = self.rest.chars().next() {
            self.rest = &self.rest[c.len_utf8()..];
            match c {
                '$' if self.eat('$') => {}
                '$' if self.eat('{') => {
                    self.braced(depth, active)?;
                    continue;
                }
                '$' => {
                    if let Some(name) = self.name() {
                        self.plain(name, active)?;
                        continue;
                    }
                }
                '{' => braces += 1,
                '}' if depth > 0 && braces == 0 => return Ok(()),
                '}' => braces = braces.saturating_sub(1),
                _ => {}
            }
            if active {
                self.output.push(c);
            }
        }
        if depth > 0 { Err(InterpolationError::Unclosed) } else { Ok(()) }
    }

    fn name(&mut self) -> Option<&'a str> {
        if !self.rest.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_') {
            return None;
        }
        let end = self.rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(self.rest.len());
        let (name, rest) = self.rest.split_at(end);
        self.rest = rest;
        Some(name)
    }

    /// Consumes everything after `${`, including the closing brace.
    fn braced(&mut self, depth: usize, active: bool) -> Result<(), InterpolationError> {
        let name = self.name().ok_or(InterpolationError::NoName)?;
        if self.eat('}') {
            return self.plain(name, active);
        }
        let empty_is_unset = self.eat(':');
        let Some(operator) = ['-', '?', '+'].into_iter().find(|c| self.eat(*c)) else {
            return Err(if self.rest.is_empty() {
                InterpolationError::Unclosed
            } else {
                InterpolationError::Operator
            });
        };
        if !active {
            return self.word(depth + 1, false);
        }
        let value = self.value(name)?.filter(|value| !(empty_is_unset && value.is_empty()));
        match (operator, value) {
            ('+', value) => self.word(depth + 1, value.is_some()),
            (_, Some(value)) => {
                self.insert(name, value);
                self.word(depth + 1, false)
            }
            ('-', None) => self.word(depth + 1, true),
            (_, None) => {
                // The message is not expanded, so that it cannot reveal another variable.
                let start = self.rest;
                self.word(depth + 1, false)?;
                let message = &start[..start.len() - self.rest.len() - 1];
                let message = if message.is_empty() { "set it" } else { message };
                Err(InterpolationError::Required { name: name.to_owned(), message: message.to_owned() })
            }
        }
    }

    fn plain(&mut self, name: &'a str, active: bool) -> Result<(), InterpolationError> {
        if !active {
            return Ok(());
        }
        match self.value(name)? {
            Some(value) => self.insert(name, value),
            None if self.unset.insert(name) => self.charge(VALUE_BYTES)?,
            None => {}
        }
        Ok(())
    }

    fn value(&mut self, name: &'a str) -> Result<Option<String>, InterpolationError> {
        let value = (self.lookup)(name);
        self.looked_up.insert(name, value.as_ref().is_some_and(|it| !it.is_empty()));
        self.charge(value.as_ref().map_or(0, String::len))?;
        Ok(value)
    }

    fn charge(&mut self, bytes: usize) -> Result<(), InterpolationError> {
        self.cost += bytes;
        if self.cost > self.budget { Err(InterpolationError::TooLarge) } else { Ok(()) }
    }

    fn insert(&mut self, name: &'a str, value: String) {
        if !value.is_empty() {
            self.output.push_str(&value);
            self.used.insert(name, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn lookup(name: &str) -> Option<String> {
        match name {
            "A" => Some("a".into()),
            "EMPTY" => Some(String::new()),
            _ => None,
        }
    }

    fn expanded(template: &str) -> Result<String, String> {
        let report = Report::default();
        let text = expand(template, &lookup, &SourceLocation::start_of("f"), &KeyPath::root(), &report);
        text.ok_or_else(|| report.errors()[0].message.clone())
    }

    #[test]
    fn variables_are_expanded_as_in_compose() {
        for (text, expected) in [
            ("plain", "plain"),
            ("$A/${A}", "a/a"),
            ("$$A $${A}", "$A ${A}"),
            ("${B:-x}${B-x}${EMPTY:-x}${EMPTY-x}", "xxx"),
            ("${A:+y}${B:+y}${EMPTY:+y}${EMPTY+y}", "yy"),
            ("${B:-${C:-${A}}}", "a"),
            ("${B:-http://h:80/?x=1}", "http://h:80/?x=1"),
            ("${B:-{\"k\": \"v\"}}", "{\"k\": \"v\"}"),
            ("${A:?must be set}", "a"),
            ("${A:-${MISSING:?never asked}}", "a"),
            ("$A_", ""),
            ("$5 $(id) $ $é ^x$", "$5 $(id) $ $é ^x$"),
            ("${B:-5$}$$$", "5$$$"),
        ] {
            assert_eq!(expanded(text).unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn errors_quote_neither_templates_nor_values() {
        for (text, expected) in [
            ("${B:?set it to $A}", "variable B is required: set it to $A"),
            ("${B?}", "variable B is required: set it"),
            ("hunter2${A", "is not closed"),
            ("${A:-hunter2${B}", "is not closed"),
            ("${A!hunter2}", "unknown operator"),
            ("hunter2${}", "not followed by a variable name"),
        ] {
            let error = expanded(text).unwrap_err();
            assert!(error.contains(expected) && !error.contains("hunter2"), "{text}: {error}");
        }
    }

    #[test]
    fn expansion_stops_at_the_budget() {
        let template = "$A".repeat(100);
        let mut expander = Expander::new(&template, &lookup, 10);
        assert_eq!(expander.word(0, true), Err(InterpolationError::TooLarge));
        assert_eq!(expander.output.len(), 10);
    }

    proptest! {
        #![proptest_config(crate::seeded())]

        #[test]
        fn arbitrary_templates_do_not_panic(text in "[${}:?+A-C é-]{0,60}") {
            let _ = expanded(&text);
        }

        #[test]
        fn escaped_text_round_trips(text in "[${}:?+A-C é-]{0,60}") {
            prop_assert_eq!(expanded(&text.replace('$', "$$")), Ok(text));
        }
    }
}
