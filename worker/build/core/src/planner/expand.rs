//! Shell-style expansion of one word: quotes, escapes and variables.

use super::{
    budget::{Budget, MAX_VALUE_BYTES},
    pattern::Pattern,
    variables::Variables,
};
use crate::diagnostic::{printable, quote};
use std::collections::BTreeSet;

/// The maximum nesting of `${...}`.
const MAX_DEPTH: usize = 32;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum ExpandError {
    #[error("missing `{0}`: add it, or escape the character that it would close")]
    Unterminated(char),
    #[error("`${{` has no variable name: write `${{NAME}}`, or escape the `$`")]
    NoName,
    #[error("unsupported modifier {}: use one of :- - :+ + :? ? # ## % %% / //, or escape the `$`", quote(.0))]
    Modifier(String),
    #[error("{} is required: {}", quote(.0), printable(.1, 300))]
    Required(String, String),
    #[error("substitutions are nested more than {} deep: use an ARG for the inner ones", MAX_DEPTH)]
    TooDeep,
    #[error("the value is larger than 1 MiB: move the data into a file")]
    TooLarge,
    #[error("the plan is too large")]
    Exhausted,
}

/// The rules for a word.
#[derive(Debug, Clone, Copy)]
pub(super) struct Syntax {
    pub escape: char,
    /// False in a heredoc, where quotes are ordinary characters.
    pub has_quotes: bool,
}

/// The outcome of an expansion.
pub(super) struct Expansion<'a> {
    pub result: Result<String, ExpandError>,
    /// The variables that were looked up.
    pub used: BTreeSet<&'a str>,
    /// The unset variables that have no modifier for that case.
    pub undefined: BTreeSet<&'a str>,
}

pub(super) fn expand<'a>(
    word: &'a str,
    syntax: Syntax,
    variables: &Variables,
    budget: &mut Budget,
) -> Expansion<'a> {
    let (used, undefined) = (BTreeSet::new(), BTreeSet::new());
    let mut expander = Expander { rest: word, syntax, variables, budget, depth: 0, used, undefined };
    let result = expander.until(None, false);
    Expansion { result, used: expander.used, undefined: expander.undefined }
}

struct Expander<'a, 'b> {
    rest: &'a str,
    syntax: Syntax,
    variables: &'b Variables,
    budget: &'b mut Budget,
    depth: usize,
    used: BTreeSet<&'a str>,
    undefined: BTreeSet<&'a str>,
}

impl<'a> Expander<'a, '_> {
    fn take(&mut self) -> Option<char> {
        let c = self.rest.chars().next()?;
        self.rest = &self.rest[c.len_utf8()..];
        Some(c)
    }

    fn skip(&mut self, c: char) -> bool {
        self.rest.starts_with(c) && self.take().is_some()
    }

    fn append(&mut self, result: &mut String, text: &str) -> Result<(), ExpandError> {
        if result.len() + text.len() > MAX_VALUE_BYTES {
            return Err(ExpandError::TooLarge);
        }
        result.push_str(text);
        if self.budget.spend(text.len()) { Ok(()) } else { Err(ExpandError::Exhausted) }
    }

    /// Expands up to `stop`, or to the end. A pattern `keeps_escapes`, as backslashes.
    fn until(&mut self, stop: Option<char>, keeps_escapes: bool) -> Result<String, ExpandError> {
        let mut result = String::new();
        loop {
            match self.take() {
                next if next == stop => return Ok(result),
                None => return Err(ExpandError::Unterminated(stop.unwrap_or('}'))),
                Some('$') => {
                    let value = self.substitution()?;
                    self.append(&mut result, &value)?;
                }
                Some('\'') if self.syntax.has_quotes => {
                    let (text, rest) = self.rest.split_once('\'').ok_or(ExpandError::Unterminated('\''))?;
                    self.rest = rest;
                    self.append(&mut result, text)?;
                }
                Some('"') if self.syntax.has_quotes => self.double_quoted(&mut result, keeps_escapes)?,
                Some(c) if c == self.syntax.escape => {
                    result.extend(keeps_escapes.then_some('\\'));
                    result.extend(self.take());
                }
                Some(c) => result.push(c),
            }
        }
    }

    fn double_quoted(&mut self, result: &mut String, keeps_escapes: bool) -> Result<(), ExpandError> {
        let escape = self.syntax.escape;
        loop {
            match self.take().ok_or(ExpandError::Unterminated('"'))? {
                '"' => return Ok(()),
                '$' => {
                    let value = self.substitution()?;
                    self.append(result, &value)?;
                }
                c if c == escape && self.rest.starts_with(['"', '$', escape]) => {
                    result.extend(keeps_escapes.then_some('\\'));
                    result.extend(self.take());
                }
                c => result.push(c),
            }
        }
    }

    fn name(&mut self) -> &'a str {
        let end = match self.rest.chars().next() {
            Some('@' | '*' | '#' | '?' | '-' | '$' | '!') => Some(1),
            Some('0'..='9') => self.rest.find(|c: char| !c.is_ascii_digit()),
            _ => self.rest.find(|c: char| !c.is_alphanumeric() && c != '_'),
        };
        let (name, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        self.rest = rest;
        name
    }

    /// Expands the text after a `$`.
    fn substitution(&mut self) -> Result<String, ExpandError> {
        let has_braces = self.skip('{');
        let name = self.name();
        if name.is_empty() {
            return if has_braces { Err(ExpandError::NoName) } else { Ok("$".into()) };
        }
        let variables = self.variables;
        let value = variables.get(name);
        self.used.insert(name);
        if value.is_none() && !(has_braces && self.rest.starts_with([':', '-', '+', '?'])) {
            self.undefined.insert(name);
        }
        if !self.budget.spend(value.map_or(0, str::len)) {
            return Err(ExpandError::Exhausted);
        }
        if !has_braces || self.skip('}') {
            return Ok(value.unwrap_or_default().to_owned());
        }
        if self.depth == MAX_DEPTH {
            return Err(ExpandError::TooDeep);
        }
        self.depth += 1;
        let result = self.modify(name, value);
        self.depth -= 1;
        result
    }

    fn modify(&mut self, name: &str, value: Option<&str>) -> Result<String, ExpandError> {
        let has_colon = self.skip(':');
        let modifier = self.take().ok_or(ExpandError::Unterminated('}'))?;
        let present = value.filter(|value| !has_colon || !value.is_empty());
        let value = value.unwrap_or_default();
        match (has_colon, modifier) {
            (_, '-' | '+' | '?') => {
                let word = self.until(Some('}'), false)?;
                match (modifier, present) {
                    ('+', Some(_)) | ('-', None) => Ok(word),
                    ('+', None) => Ok(String::new()),
                    (_, Some(value)) => Ok(value.to_owned()),
                    _ if word.is_empty() => Err(ExpandError::Required(
                        name.into(),
                        "declare it with ARG, and set it with --build-arg".into(),
                    )),
                    _ => Err(ExpandError::Required(name.into(), word)),
                }
            }
            (false, '#' | '%') => {
                let longest = self.skip(modifier);
                let pattern = Pattern::new(&self.until(Some('}'), true)?);
                if modifier == '#' {
                    pattern.trim_start(value, longest, self.budget)
                } else {
                    pattern.trim_end(value, longest, self.budget)
                }
            }
            (false, '/') => {
                let all = self.skip('/');
                let pattern = Pattern::new(&self.until(Some('/'), true)?);
                let replacement = self.until(Some('}'), false)?;
                pattern.replace(value, &replacement, all, self.budget)
            }
            _ => Err(ExpandError::Modifier(format!("{}{modifier}", if has_colon { ":" } else { "" }))),
        }
    }
}
