//! Errors and warnings about a Dockerfile.

/// A position in a Dockerfile. Lines and columns start at 1, and columns count characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The line.
    pub line: u32,
    /// The column.
    pub column: u32,
}

impl Position {
    /// The first character of a file.
    pub const START: Self = Self { line: 1, column: 1 };
}

/// An error or a warning.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Diagnostic {
    /// The position, unless the cause is an option of the build.
    pub position: Option<Position>,
    /// The cause and the next step.
    pub message: String,
}

impl Diagnostic {
    /// Formats it as `FILE:LINE:COLUMN: MESSAGE`.
    pub fn render(&self, file: &str) -> String {
        match self.position {
            Some(Position { line, column }) => format!("{file}:{line}:{column}: {}", self.message),
            None => format!("{file}: {}", self.message),
        }
    }
}

/// The maximum number of errors, and of warnings, that are reported for one Dockerfile.
pub const MAX_DIAGNOSTICS: usize = 100;

/// Collects diagnostics, up to [`MAX_DIAGNOSTICS`].
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Diagnostics {
    list: Vec<Diagnostic>,
    is_truncated: bool,
}

impl Diagnostics {
    pub(crate) fn add(&mut self, position: impl Into<Option<Position>>, message: impl Into<String>) {
        self.push(Diagnostic { position: position.into(), message: message.into() });
    }

    pub(crate) fn push(&mut self, diagnostic: Diagnostic) {
        if self.list.len() == MAX_DIAGNOSTICS {
            self.is_truncated = true;
        } else if !self.list.contains(&diagnostic) {
            self.list.push(diagnostic);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.list.is_empty()
    }

    /// Checks whether further diagnostics are dropped, so that computing a suggestion is wasted.
    pub(crate) fn is_full(&self) -> bool {
        self.is_truncated
    }

    /// Returns them in the order of the file.
    pub(crate) fn into_sorted(mut self) -> Vec<Diagnostic> {
        self.list.sort_by_key(|diagnostic| diagnostic.position);
        if self.is_truncated {
            let message = format!("only the first {MAX_DIAGNOSTICS} problems are shown");
            self.list.push(Diagnostic { position: None, message });
        }
        self.list
    }
}

/// Returns at most `max_chars` characters on one line, with control characters escaped.
pub(crate) fn printable(text: &str, max_chars: usize) -> String {
    let mut result = String::new();
    let mut chars = text.chars();
    for c in chars.by_ref().take(max_chars) {
        let is_invisible = matches!(c, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{feff}');
        if c.is_control() || is_invisible || c == '\u{a0}' {
            result.extend(c.escape_default());
        } else {
            result.push(c);
        }
    }
    if chars.next().is_some() {
        result.push_str("...");
    }
    result
}

/// Quotes user input for a message.
pub(crate) fn quote(text: &str) -> String {
    format!("`{}`", printable(text, 100))
}

/// Returns the candidate that `word` is most likely a misspelling of.
pub(crate) fn closest<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    if word.len() > 40 {
        return None;
    }
    let limit = if word.len() < 6 { 1 } else { 2 };
    let lowercase = word.to_ascii_lowercase();
    candidates
        .into_iter()
        .take(500)
        .filter(|candidate| *candidate != word && candidate.len().abs_diff(word.len()) <= limit)
        .map(|candidate| (strsim::osa_distance(&lowercase, &candidate.to_ascii_lowercase()), candidate))
        .filter(|(distance, _)| *distance <= limit && *distance < word.chars().count())
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, candidate)| candidate)
}

/// Returns the next step after an unknown word: the closest choice, or else all choices.
pub(crate) fn suggest(word: &str, choices: &[&str]) -> String {
    match closest(word, choices.iter().copied()) {
        Some(choice) => format!("did you mean {}?", quote(choice)),
        None => format!("use one of {}", printable(&choices.join(", "), 300)),
    }
}
