//! Splitting of instructions into words. The results are slices of the input, so they keep their positions.

/// Checks for a character that separates words.
pub(super) fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\x0b' | '\x0c' | '\r')
}

/// Splits off the first word and the blanks after it.
pub(super) fn split_first(text: &str) -> (&str, &str) {
    let (first, rest) = text.split_at(text.find(is_blank).unwrap_or(text.len()));
    (first, rest.trim_start_matches(is_blank))
}

/// Splits at blanks, ignoring quotes.
pub(super) fn split_plain(text: &str) -> impl Iterator<Item = &str> {
    text.split(is_blank).filter(|word| !word.is_empty())
}

/// Splits at white space that is neither quoted nor escaped. The words keep their quotes.
pub(super) fn split_quoted(mut text: &str, escape: char) -> Vec<&str> {
    let mut words = Vec::new();
    loop {
        text = text.trim_start();
        if text.is_empty() {
            return words;
        }
        let (word, rest) = text.split_at(word_length(text, escape));
        words.push(word);
        text = rest;
    }
}

/// Returns the length in bytes of the first word. An unterminated quote extends to the end.
pub(super) fn word_length(text: &str, escape: char) -> usize {
    let mut quote = None;
    let mut chars = text.char_indices();
    while let Some((index, c)) = chars.next() {
        match quote {
            _ if c == escape && quote != Some('\'') => {
                chars.next();
            }
            Some(open) if c == open => quote = None,
            None if c == '"' || c == '\'' => quote = Some(c),
            None if c.is_whitespace() => return index,
            _ => {}
        }
    }
    text.len()
}

/// Removes quotes and escape characters.
pub(super) fn unquote(word: &str, escape: char) -> String {
    let (mut result, mut quote) = (String::new(), None);
    let mut chars = word.chars();
    while let Some(c) = chars.next() {
        match quote {
            _ if c == escape && quote != Some('\'') => result.extend(chars.next()),
            Some(open) if c == open => quote = None,
            None if c == '"' || c == '\'' => quote = Some(c),
            _ => result.push(c),
        }
    }
    result
}

/// Parses the JSON form. Returns `None` for the shell form, and an error for an array that has more than strings.
pub(super) fn json_array(text: &str) -> Option<Result<Vec<String>, &'static str>> {
    if !text.starts_with('[') {
        return None;
    }
    let values: Vec<serde_json::Value> = serde_json::from_str(text).ok()?;
    let strings = values.into_iter().map(|value| match value {
        serde_json::Value::String(text) if text.contains('\0') => {
            Err("the JSON array has a NUL character: remove it")
        }
        serde_json::Value::String(text) => Ok(text),
        _ => Err("a JSON array can only have strings: put each item in double quotes"),
    });
    Some(strings.collect())
}
