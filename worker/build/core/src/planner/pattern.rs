//! The patterns of `${NAME#PATTERN}`, `${NAME%PATTERN}` and `${NAME/PATTERN/REPLACEMENT}`.

use super::{
    budget::{Budget, MAX_VALUE_BYTES},
    expand::ExpandError,
};

#[derive(Clone, Copy, PartialEq)]
enum Token {
    Star,
    Any,
    Literal(char),
}

/// A pattern with the wildcards `*` and `?`, which `\` escapes.
pub(super) struct Pattern(Vec<Token>);

impl Pattern {
    pub(super) fn new(text: &str) -> Self {
        let (mut tokens, mut chars) = (Vec::new(), text.chars());
        while let Some(c) = chars.next() {
            tokens.push(match c {
                '*' => Token::Star,
                '?' => Token::Any,
                '\\' => Token::Literal(chars.next().unwrap_or('\\')),
                c => Token::Literal(c),
            });
        }
        Self(tokens)
    }

    pub(super) fn trim_start(
        self,
        value: &str,
        longest: bool,
        budget: &mut Budget,
    ) -> Result<String, ExpandError> {
        let length = self.match_length(value.chars(), longest, budget)?;
        Ok(value[length.unwrap_or(0)..].to_owned())
    }

    pub(super) fn trim_end(
        mut self,
        value: &str,
        longest: bool,
        budget: &mut Budget,
    ) -> Result<String, ExpandError> {
        self.0.reverse();
        let length = self.match_length(value.chars().rev(), longest, budget)?;
        Ok(value[..value.len() - length.unwrap_or(0)].to_owned())
    }

    /// Replaces the first match, or all matches. An empty pattern matches nothing.
    pub(super) fn replace(
        self,
        value: &str,
        replacement: &str,
        all: bool,
        budget: &mut Budget,
    ) -> Result<String, ExpandError> {
        if self.0.is_empty() {
            return Ok(value.to_owned());
        }
        let (mut result, mut rest) = (String::new(), value.chars());
        loop {
            match self.match_length(rest.clone(), true, budget)? {
                Some(length) => {
                    result.push_str(replacement);
                    rest = rest.as_str()[length..].chars();
                    if !all {
                        return Ok(result + rest.as_str());
                    }
                }
                None => result.extend(rest.next()),
            }
            if result.len() > MAX_VALUE_BYTES {
                return Err(ExpandError::TooLarge);
            }
            if rest.as_str().is_empty() {
                return Ok(result);
            }
        }
    }

    /// Returns the bytes of the shortest or the longest match at the start of `chars`.
    fn match_length(
        &self,
        mut chars: impl Iterator<Item = char>,
        longest: bool,
        budget: &mut Budget,
    ) -> Result<Option<usize>, ExpandError> {
        // `reached[n]`: the first `n` tokens match the characters that were read.
        let mut reached = vec![false; self.0.len() + 1];
        reached[0] = true;
        let (mut length, mut found) = (0, None);
        loop {
            if !budget.spend(4 * reached.len()) {
                return Err(ExpandError::Exhausted);
            }
            for (index, token) in self.0.iter().enumerate() {
                reached[index + 1] |= reached[index] && *token == Token::Star;
            }
            if reached[self.0.len()] {
                found = Some(length);
            }
            let is_decided = (found.is_some() && !longest) || !reached.contains(&true);
            let Some(c) = chars.next().filter(|_| !is_decided) else { return Ok(found) };
            length += c.len_utf8();
            for (index, token) in self.0.iter().enumerate().rev() {
                reached[index + 1] = match *token {
                    Token::Star => reached[index + 1],
                    Token::Any => reached[index],
                    Token::Literal(literal) => reached[index] && literal == c,
                };
            }
            reached[0] = false;
        }
    }
}
