//! The `--NAME[=VALUE]` flags of an instruction.

use super::{
    ast::Word,
    instructions::Parser,
    words::{unquote, word_length},
};
use crate::diagnostic::{quote, suggest};

/// The valid flags of an instruction. The value of a boolean flag is `true` or `false`.
pub(super) struct Flags(Vec<(&'static str, Word)>);

impl Flags {
    pub(super) fn all(&self, name: &str) -> Vec<Word> {
        self.0.iter().filter(|(flag, _)| *flag == name).map(|(_, value)| value.clone()).collect()
    }

    /// Returns a flag's value, unless that is empty.
    pub(super) fn value(&self, name: &str) -> Option<Word> {
        self.all(name).pop().filter(|value| !value.text.is_empty())
    }

    pub(super) fn boolean(&self, name: &str) -> Option<bool> {
        self.value(name).map(|value| value.text == "true")
    }
}

/// Parses a boolean as Go does.
pub(crate) fn parse_bool(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "1" | "t" | "true" => Some(true),
        "0" | "f" | "false" => Some(false),
        _ => None,
    }
}

fn flags_of(keyword: &str) -> &'static [&'static str] {
    match keyword {
        "ADD" => &["--checksum", "--chmod", "--chown", "--exclude", "--keep-git-dir", "--link", "--unpack"],
        "COPY" => &["--chmod", "--chown", "--exclude", "--from", "--link", "--parents"],
        "FROM" => &["--platform"],
        "HEALTHCHECK" => &["--interval", "--retries", "--start-interval", "--start-period", "--timeout"],
        "RUN" => &["--mount", "--network", "--security"],
        _ => &[],
    }
}

impl<'a> Parser<'a> {
    /// Parses the flags at the start of `rest`, and returns the text after them.
    pub(super) fn flags(&mut self, keyword: &str, mut rest: &'a str) -> (Flags, &'a str) {
        let known = flags_of(keyword);
        let mut flags: Vec<(&'static str, Word)> = Vec::new();
        while rest.starts_with("--") && !self.errors.is_full() {
            let (written, after) = rest.split_at(word_length(rest, self.escape));
            rest = after.trim_start();
            if written == "--" {
                break;
            }
            let position = self.line.position_of(written);
            let flag = unquote(written, self.escape);
            let (name, value) = flag.split_once('=').map_or((flag.as_str(), None), |(n, v)| (n, Some(v)));
            let Some(&name) = known.iter().find(|known| **known == name) else {
                let next = match (keyword, name) {
                    ("RUN", "--device") => "builds cannot use devices, so remove it".to_owned(),
                    ("ADD", "--from" | "--parents") => "use COPY".to_owned(),
                    ("COPY", "--checksum" | "--keep-git-dir" | "--unpack") => "use ADD".to_owned(),
                    _ if known.is_empty() => "remove it".to_owned(),
                    _ => suggest(name, known),
                };
                self.errors.add(position, format!("{keyword} has no flag {}: {next}", quote(name)));
                continue;
            };
            let is_boolean = matches!(name, "--keep-git-dir" | "--link" | "--parents" | "--unpack");
            let is_repeatable = matches!(name, "--exclude" | "--mount");
            let text = match value {
                _ if !is_repeatable && flags.iter().any(|(seen, _)| *seen == name) => {
                    Err(format!("`{name}` is repeated: remove one"))
                }
                None if is_boolean => Ok("true".to_owned()),
                None => Err(format!("`{name}` needs a value: write `{name}=VALUE`")),
                Some(value) if is_boolean => parse_bool(value)
                    .map(|value| value.to_string())
                    .ok_or_else(|| format!("invalid value {} for `{name}`: use true or false", quote(value))),
                Some(value) => Ok(value.to_owned()),
            };
            match text {
                Ok(text) => flags.push((name, Word { text, position })),
                Err(message) => self.errors.add(position, message),
            }
        }
        (Flags(flags), rest)
    }

    /// Returns the value of a flag that has fixed choices.
    pub(super) fn choice(&mut self, flags: &Flags, name: &str, choices: &[&str]) -> Option<String> {
        let Word { text, position } = flags.value(name)?;
        if !choices.contains(&text.as_str()) {
            let next = suggest(&text, choices);
            self.errors.add(position, format!("invalid value {} for `{name}`: {next}", quote(&text)));
        }
        Some(text)
    }
}
