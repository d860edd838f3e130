//! Texts shortened and quoted for a table.

pub use crate::wording::one_line;

/// Characters of a shortened id, as docker has it.
pub const SHORT_ID_CHARS: usize = 12;

/// The id, shortened if asked for. A digest loses its algorithm too.
pub fn id(id: &str, shorten: bool) -> String {
    if !shorten {
        return id.to_owned();
    }
    id.strip_prefix("sha256:").unwrap_or(id).chars().take(SHORT_ID_CHARS).collect()
}

/// Shortens each SHA-256 digest in a message to [`SHORT_ID_CHARS`] digits.
pub fn short_digests(text: &str) -> String {
    let parts = text.split("sha256:").enumerate().map(|(index, part)| {
        let is_digest = index > 0 && part.bytes().take_while(u8::is_ascii_hexdigit).count() == 64;
        if is_digest { format!("{}{}", &part[..SHORT_ID_CHARS], &part[64..]) } else { part.to_owned() }
    });
    parts.collect::<Vec<_>>().join("sha256:")
}

/// The text with at most `most` characters, the last of them `…` if something was left out.
pub fn shorten(text: &str, most: usize) -> String {
    if text.chars().count() <= most {
        return text.to_owned();
    }
    text.chars().take(most.saturating_sub(1)).chain(['…']).collect()
}

/// The text in double quotes, escaped like Go's `%q`.
pub fn go_quoted(text: &str) -> String {
    format!("\"{}\"", escaped(&text.replace('\\', "\\\\").replace('"', "\\\"")))
}

/// A value with every control character escaped, so that it cannot break a table or drive the terminal.
pub fn escaped(text: &str) -> String {
    escape(text, |_| false)
}

/// Laid-out text with every control character escaped, except tabs and line breaks.
pub fn escaped_lines(text: &str) -> String {
    let lines: Vec<String> =
        text.split("\r\n").map(|line| escape(line, |c| matches!(c, '\n' | '\t'))).collect();
    lines.join("\r\n")
}

fn escape(text: &str, is_kept: impl Fn(char) -> bool) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            c if !c.is_control() || is_kept(c) => escaped.push(c),
            '\n' => escaped.push_str("\\n"),
            '\r' => escaped.push_str("\\r"),
            '\t' => escaped.push_str("\\t"),
            c if c.is_ascii() => escaped.push_str(&format!("\\x{:02x}", u32::from(c))),
            c => escaped.push_str(&format!("\\u{:04x}", u32::from(c))),
        }
    }
    escaped
}

/// The word with its first letter in capitals.
pub fn capitalised(word: &str) -> String {
    let mut chars = word.chars();
    chars.next().map(|first| first.to_uppercase().chain(chars).collect()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_shortened_and_quoted() {
        assert_eq!(id("sha256:0123456789abcdef", true), "0123456789ab");
        assert_eq!(shorten("twelve chars", 12), "twelve chars");
        assert_eq!(shorten("thirteen char", 12), "thirteen ch…");
        assert_eq!(go_quoted("a \"b\"\n\u{1b}[2J\\é"), r#""a \"b\"\n\x1b[2J\\é""#);
        assert_eq!(one_line("a\n  b\u{1b}[2J"), "a b[2J");
        assert_eq!(capitalised("ready"), "Ready");
    }

    #[test]
    fn control_characters_are_escaped() {
        let text = "é\\\t\u{1b}[2J\u{7f}\u{9b}\r\n\rx";
        assert_eq!(escaped(text), r"é\\t\x1b[2J\x7f\u009b\r\n\rx");
        assert_eq!(escaped_lines(text), "é\\\t\\x1b[2J\\x7f\\u009b\r\n\\rx");
    }
}
