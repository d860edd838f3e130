//! Parses `.env` and `env_file` files: `NAME=value`, quotes, comments, `export`, and interpolation.
//!
//! Errors never quote the file, because any line can hold a secret.

use crate::{
    interpolate::{self, Lookup},
    place::{KeyPath, SourceLocation},
    report::{Finding, Report},
};
use std::collections::BTreeMap;

/// Parses an env file. Interpolation looks in `outer`, then in the preceding lines, then in `earlier` files. A name without
/// a value takes it from `outer`, or is omitted.
pub fn parse(
    file: &str,
    text: &str,
    outer: Lookup,
    earlier: Lookup,
    report: &Report,
) -> Vec<(String, String)> {
    let mut scanner = Scanner { rest: text, line: 1 };
    let mut known: BTreeMap<String, String> = BTreeMap::new();
    let mut order = Vec::new();
    let (start, root) = (SourceLocation::start_of(file), KeyPath::root());
    let mut previous_end = 0;
    while let Some(line) = scanner.next_statement() {
        let place = SourceLocation { line, ..start.clone() };
        if !report.has_room(1, &place) {
            break;
        }
        let statement = scanner.statement();
        let follows_quote = std::mem::replace(&mut previous_end, scanner.line) == line;
        let Some((name, value)) = report.take(&place, &root, statement) else { continue };

        let lookup = |name: &str| outer(name).or_else(|| known.get(name).cloned()).or_else(|| earlier(name));
        let value = match value {
            Written::None => {
                if follows_quote {
                    report.error(&place, &root, "text follows the closing quote: quote the whole value");
                }
                report.used_variable(name, outer(name).is_some_and(|it| !it.is_empty()));
                outer(name).filter(|value| report.has_room(value.len() / 64, &place))
            }
            Written::Literal(value) => report.has_room(value.len() / 64, &place).then_some(value),
            Written::Template(value) if report.has_room(value.len() / 64, &place) => {
                interpolate::expand(&value, &lookup, &place, &root, report)
            }
            Written::Template(_) => None,
        };
        if let Some(value) = value
            && known.insert(name.to_owned(), value).is_none()
        {
            order.push(name);
        }
    }
    reject_sops(file, known.keys(), report);
    order.into_iter().filter_map(|name| known.remove_entry(name)).collect()
}

/// Parses the variables that a user stores for a stack. Unlike in [`parse`], nothing is omitted or becomes empty.
pub fn parse_stored(file: &str, text: &str, outer: Lookup) -> Result<Vec<(String, String)>, Vec<Finding>> {
    let report = Report::default();
    let variables = parse(file, text, outer, &|_| None, &report);
    let mut scanner = Scanner { rest: text, line: 1 };
    while let Some(line) = scanner.next_statement() {
        if matches!(scanner.statement(), Ok((name, Written::None)) if outer(name).is_none()) {
            let place = SourceLocation { line, ..SourceLocation::start_of(file) };
            report.error(&place, &KeyPath::root(), "there is no value: expected NAME=VALUE");
        }
    }
    let findings = [report.errors(), report.unset_variables()].concat();
    if findings.is_empty() { Ok(variables) } else { Err(findings) }
}

/// Formats variables as an env file from which [`parse`] returns the same values.
pub fn format(variables: &BTreeMap<String, String>) -> String {
    let escaped = |c: char| match c {
        '\\' | '"' | '$' => format!("\\{c}"),
        '\n' => "\\n".to_owned(),
        '\r' => "\\r".to_owned(),
        c => c.to_string(),
    };
    let line = |(name, value): (&String, &String)| {
        format!("export {name}=\"{}\"\n", value.chars().map(escaped).collect::<String>())
    };
    variables.iter().map(line).collect()
}

/// Rejects a file that SOPS has encrypted, whose ciphertext would become the values.
fn reject_sops<'a>(file: &str, mut names: impl Iterator<Item = &'a String>, report: &Report) {
    if names.any(|name| name == "sops_mac") {
        let message = "the file is encrypted with SOPS: decrypt it first, for example with `sops exec-env`";
        report.error(&SourceLocation::start_of(file), &KeyPath::root(), message);
    }
}

/// Parses an env file without quoting or interpolation, as `docker run --env-file` does.
pub fn parse_raw(file: &str, text: &str, outer: Lookup, report: &Report) -> Vec<(String, String)> {
    let lines = text.lines().map(str::trim_start).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let variable = |line: &str| match line.split_once('=') {
        Some((name, value)) => Some((name.trim_end().to_owned(), value.to_owned())),
        None => outer(line.trim_end()).map(|value| (line.trim_end().to_owned(), value)),
    };
    let place = SourceLocation::start_of(file);
    let variables: Vec<_> = lines
        .filter_map(variable)
        .take_while(|(_, value)| report.has_room(1 + value.len() / 64, &place))
        .collect();
    reject_sops(file, variables.iter().map(|(name, _)| name), report);
    variables
}

enum Written {
    None,
    Literal(String),
    Template(String),
}

#[derive(Debug, thiserror::Error)]
enum DotenvError {
    #[error("expected NAME=VALUE, where NAME has only letters, digits, `_`, `.`, `-`, `[` and `]`")]
    Name,
    #[error("the {0} quote of {1} is never closed")]
    OpenQuote(char, String),
    #[error(
        "the comment after {0}= would become its value: set a value, or move the comment to its own line"
    )]
    Comment(String),
}

struct Scanner<'a> {
    rest: &'a str,
    line: usize,
}

impl<'a> Scanner<'a> {
    /// Advances to `rest`, a suffix of the remaining input, and returns the skipped text.
    fn advance(&mut self, rest: &'a str) -> &'a str {
        let skipped = &self.rest[..self.rest.len() - rest.len()];
        self.line += skipped.matches('\n').count();
        self.rest = rest;
        skipped
    }

    /// Skips blank lines and comments, and returns the line number of the next statement.
    fn next_statement(&mut self) -> Option<usize> {
        loop {
            // Concatenated files have byte order marks in the middle.
            self.advance(self.rest.trim_start_matches(|c: char| c.is_whitespace() || c == '\u{feff}'));
            if self.rest.is_empty() {
                return None;
            }
            if !self.rest.starts_with('#') {
                return Some(self.line);
            }
            self.line();
        }
    }

    /// Consumes the rest of the line, except for the line feed.
    fn line(&mut self) -> &'a str {
        let end = self.rest.find('\n').unwrap_or(self.rest.len());
        self.advance(&self.rest[end..])
    }

    fn statement(&mut self) -> Result<(&'a str, Written), DotenvError> {
        if let Some(rest) = self.rest.strip_prefix("export").filter(|rest| rest.starts_with(is_blank)) {
            self.advance(rest.trim_start_matches(is_blank));
        }
        let is_name = |c: char| c.is_alphanumeric() || matches!(c, '_' | '.' | '-' | '[' | ']');
        let name = self.advance(self.rest.trim_start_matches(is_name));
        self.advance(self.rest.trim_start_matches(is_blank));
        let Some(rest) = self.rest.strip_prefix(['=', ':']).filter(|_| !name.is_empty()) else {
            let is_bare = !name.is_empty() && ends_line(self.rest);
            self.line();
            return if is_bare { Ok((name, Written::None)) } else { Err(DotenvError::Name) };
        };
        let value = rest.trim_start_matches(is_blank);
        let Some(quote) = value.chars().next().filter(|c| matches!(c, '"' | '\'')) else {
            self.advance(value);
            let line = self.line();
            if line.starts_with("# ") || line.starts_with('#') && rest.starts_with(is_blank) {
                return Err(DotenvError::Comment(name.to_owned()));
            }
            let comment = line.find(" #").unwrap_or(line.len());
            return Ok((name, Written::Template(line[..comment].trim().to_owned())));
        };
        let body = &value[1..];
        let mut closed = split_quoted(body, quote);
        // Accept 'C:\dir\', where reading `\'` as an escape would leave the statement malformed.
        if quote == '\'' && !closed.as_ref().is_some_and(|(_, rest)| ends_line(rest)) {
            let literal = body.split_once('\'').filter(|(_, rest)| ends_line(rest));
            closed = literal.map(|(value, rest)| (value.to_owned(), rest)).or(closed);
        }
        let Some((value, rest)) = closed else {
            self.advance("");
            return Err(DotenvError::OpenQuote(quote, name.to_owned()));
        };
        self.advance(rest);
        Ok((name, if quote == '\'' { Written::Literal(value) } else { Written::Template(unescape(&value)) }))
    }
}

fn is_blank(c: char) -> bool {
    c.is_whitespace() && c != '\n'
}

/// Whether only whitespace or a comment remains on the line.
fn ends_line(text: &str) -> bool {
    matches!(text.trim_start_matches(is_blank).chars().next(), None | Some('\n' | '#'))
}

/// Splits at the closing quote. Unescapes that kind of quote, and keeps every other backslash.
fn split_quoted(body: &str, quote: char) -> Option<(String, &str)> {
    let mut value = String::new();
    let mut chars = body.chars();
    loop {
        match chars.next()? {
            c if c == quote => return Some((value, chars.as_str())),
            '\\' => match chars.next()? {
                c if c == quote => value.push(c),
                c => value.extend(['\\', c]),
            },
            c => value.push(c),
        }
    }
}

/// Resolves the escape sequences of a double-quoted value. The result is an interpolation template.
fn unescape(mut rest: &str) -> String {
    let mut value = String::new();
    while let Some((before, after)) = rest.split_once('\\') {
        value.push_str(before);
        let octal = || {
            let digits = after.get(1..4).filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()))?;
            Some((char::from(u8::from_str_radix(digits, 8).ok()?), 4))
        };
        let (c, length) = match after.chars().next() {
            Some('a') => ('\x07', 1),
            Some('b') => ('\x08', 1),
            Some('f') => ('\x0c', 1),
            Some('n') => ('\n', 1),
            Some('r') => ('\r', 1),
            Some('t') => ('\t', 1),
            Some('v') => ('\x0b', 1),
            Some(c @ ('\\' | '$')) => (c, 1),
            Some('0') => octal().unwrap_or(('\\', 0)),
            _ => ('\\', 0),
        };
        value.push(c);
        if c == '$' {
            value.push('$');
        }
        rest = &after[length..];
    }
    value + rest
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn read(text: &str) -> (String, Vec<String>) {
        let report = Report::default();
        let outer = |name: &str| (name == "HOME").then(|| "/root".to_owned());
        let variables = parse(".env", text, &outer, &|_| None, &report);
        let shown: Vec<_> = variables.iter().map(|(name, value)| format!("{name}={value}")).collect();
        (shown.join("|"), report.errors().iter().map(ToString::to_string).collect())
    }

    #[test]
    fn variables_are_read_as_compose_reads_them() {
        for (text, expected) in [
            ("A=1\nB = two words # not this\n\n# nor this\nexport C=\"x # y\"\n", "A=1|B=two words|C=x # y"),
            ("A='$B \\n'\nB=\"a\\nb\\$c\"\nC=x#y\n", "A=$B \\n|B=a\nb$c|C=x#y"),
            ("A=1\nB=${A}${HOME}${C:-d}\nA=2", "A=2|B=1/rootd"),
            ("HOME\r\nNONE\nE=\nF: x\r\nG='a\nb'", "HOME=/root|E=|F=x|G=a\nb"),
            ("\u{feff}A=é", "A=é"),
            ("3D=1\nhosts[1].name=x\nGRÖSSE=2", "3D=1|hosts[1].name=x|GRÖSSE=2"),
            ("A=#general\nB=#f80 # c\nC=5$\t#x", "A=#general|B=#f80|C=5$\t#x"),
            (r#"A='o\'clock' B="\"\v\0101\q\08\\n""#, "A=o'clock|B=\"\x0bA\\q\\08\\n"),
            ("A='C:\\dir\\'\nB='x'\nC='\\'", "A=C:\\dir\\|B=x|C=\\"),
        ] {
            assert_eq!(read(text), (expected.to_owned(), vec![]), "{text}");
        }
    }

    #[test]
    fn every_invalid_line_is_reported_without_its_content() {
        let (read, errors) =
            read("A=1\nB!=hunter2\nC hunter2\nD=\"a\"hunter2\"\nE=${F:?please}\nG='hunter2\nH=1");
        assert_eq!(read, "A=1|D=a");
        let name = |line: usize| format!(".env:{line}:1: {}", DotenvError::Name);
        let others =
            [".env:5:1: variable F is required: please", ".env:6:1: the ' quote of G is never closed"];
        assert_eq!(errors, [name(2), name(3), name(4), others[0].into(), others[1].into()]);
    }

    #[test]
    fn dropped_text_and_a_comment_as_the_value_are_errors() {
        let report = Report::default();
        parse(".env", "A=\"x\"y\nB\nC=pa$word\nD= # unset\n", &|_| None, &|_| None, &report);
        let lines: Vec<_> = report.errors().iter().map(|error| error.place.line).collect();
        assert_eq!((lines, report.variables().unset), (vec![1, 4], ["word".to_owned()].into()));
    }

    proptest! {
        #![proptest_config(crate::seeded())]

        #[test]
        fn arbitrary_files_do_not_panic(text in "[A-C0=:\"'\\\\$ #\r\né{}-]{0,60}") {
            let _ = read(&text);
        }

        #[test]
        fn double_quoted_values_round_trip(value in "[an0=\"'\\\\$ #\né{}]{0,30}") {
            let escaped = value.replace('\\', "\\\\").replace('"', "\\\"").replace('$', "\\$");
            prop_assert_eq!(read(&format!("A=\"{escaped}\" # c\r\nB=1")), (format!("A={value}|B=1"), vec![]));
        }
    }

    #[test]
    fn a_stored_variable_is_never_omitted_cut_or_ciphertext() {
        let outer = |name: &str| (name == "KNOWN").then(|| "1".to_owned());
        let stored = |text| parse_stored("vars", text, &outer).map_err(|findings| findings[0].to_string());
        assert_eq!(
            stored("KNOWN\nB='a$b'"),
            Ok(vec![("KNOWN".into(), "1".into()), ("B".into(), "a$b".into())])
        );
        for (text, expected) in [
            ("A=1\nB", "there is no value"),
            ("A=ab$cd", "variable cd is not set"),
            ("A=ENC[AES256_GCM,data:x]\nsops_mac=ENC[AES256_GCM,data:y]", "encrypted with SOPS"),
        ] {
            assert!(stored(text).unwrap_err().contains(expected), "{text}");
        }
    }

    proptest::proptest! {
        #![proptest_config(crate::seeded())]

        #[test]
        fn formatted_variables_parse_to_the_same_values(value in r#"[a0n$\{\}\\"'# \r\n]{0,12}"#) {
            let variables = BTreeMap::from([("A".to_owned(), value)]);
            let parsed = parse_stored("vars", &format(&variables), &|_| None).map(BTreeMap::from_iter);
            proptest::prop_assert_eq!(parsed, Ok(variables));
        }
    }
}
