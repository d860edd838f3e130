//! YAML as JSON has it, as far as descriptions of devices go: one document, without aliases.

use super::description::CdiError;
use granit_parser::{Event, Parser, ScalarStyle, StrInput};
use serde_json::{Map, Value};

/// How deep values may lie in each other.
const DEPTH_MAX: usize = 32;

/// Reads the first document.
pub(super) fn read(text: &str) -> Result<Value, CdiError> {
    let mut reader = Reader { parser: Parser::new_from_str(text), line: 1 };
    loop {
        match reader.next()? {
            Event::StreamStart { .. } | Event::DocumentStart { .. } => {}
            event => return reader.value(event, 0),
        }
    }
}

struct Reader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    line: usize,
}

impl<'a> Reader<'a> {
    fn wrong(&self, message: impl Into<String>) -> CdiError {
        CdiError::Yaml { line: self.line, message: message.into() }
    }

    fn next(&mut self) -> Result<Event<'a>, CdiError> {
        match self.parser.next_event() {
            Some(Ok((event, span))) => {
                self.line = span.start.line().max(1);
                Ok(event)
            }
            Some(Err(error)) => {
                self.line = error.marker().line().max(1);
                Err(self.wrong(error.info()))
            }
            None => Err(self.wrong("unexpected end of file")),
        }
    }

    fn value(&mut self, event: Event<'a>, depth: usize) -> Result<Value, CdiError> {
        if depth > DEPTH_MAX {
            return Err(self.wrong(format!("nesting exceeds the limit of {DEPTH_MAX} levels")));
        }
        match event {
            Event::Scalar { value: text, style: ScalarStyle::Plain { .. }, tag: None, .. } => {
                Ok(plain(&text))
            }
            Event::Scalar { value: text, .. } => Ok(Value::String(text.into_owned())),
            Event::SequenceStart { .. } => {
                let mut list = Vec::new();
                loop {
                    match self.next()? {
                        Event::SequenceEnd { .. } => return Ok(Value::Array(list)),
                        event => list.push(self.value(event, depth + 1)?),
                    }
                }
            }
            Event::MappingStart { .. } => {
                let mut map = Map::new();
                loop {
                    let key = match self.next()? {
                        Event::MappingEnd { .. } => return Ok(Value::Object(map)),
                        Event::Scalar { value: text, .. } => text.into_owned(),
                        _ => return Err(self.wrong("a key must be a string")),
                    };
                    if map.contains_key(&key) {
                        return Err(self.wrong(format!("duplicate key `{key}`")));
                    }
                    let event = self.next()?;
                    let value = self.value(event, depth + 1)?;
                    map.insert(key, value);
                }
            }
            Event::Alias { .. } => Err(self.wrong("aliases are not supported: expand them")),
            _ => Err(self.wrong("a value is missing")),
        }
    }
}

/// What is written without quotes may be more than a text. Vendors' programs are written in Go, to which `0666` is octal.
fn plain(text: &str) -> Value {
    let number = match text.as_bytes() {
        [b'0', b'o', digits @ ..] | [b'0', digits @ ..] if digits.first().is_some_and(u8::is_ascii_digit) => {
            i64::from_str_radix(&text[text.len() - digits.len()..], 8).ok()
        }
        _ => text.parse().ok(),
    };
    match text {
        "" | "~" | "null" => Value::Null,
        "true" => Value::Bool(true),
        "false" => Value::Bool(false),
        _ => number.map_or_else(|| Value::String(text.to_owned()), Value::from),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn values_have_their_kinds() {
        let read = read("a: 1\nb: '1'\nc: [true, null, x y]\nd:\n- e: {f: 0.5.0, g: 0666, h: 0o666, i: 0}\n");
        let inner = json!({"f": "0.5.0", "g": 438, "h": 438, "i": 0});
        assert_eq!(read.unwrap(), json!({"a": 1, "b": "1", "c": [true, null, "x y"], "d": [{"e": inner}]}));
    }

    #[test]
    fn what_is_wrong_is_told_by_its_line() {
        let deep = "[".repeat(100) + &"]".repeat(100);
        for (text, says) in [
            ("a: 1\nb: [", "line"),
            ("a: &x 1\nb: *x", "at line 2: aliases are not supported"),
            ("a: 1\na: 2", "at line 2: duplicate key `a`"),
            (deep.as_str(), "limit of 32 levels"),
        ] {
            let refused = read(text).unwrap_err().to_string();
            assert!(refused.contains(says), "{refused}");
        }
    }
}
