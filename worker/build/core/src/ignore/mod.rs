//! `.dockerignore` files, and the patterns of `COPY --exclude`.
//!
//! A pattern is anchored at the root and also matches everything below a matching directory. The last matching pattern
//! decides, and one that starts with `!` is an exception.

#[cfg(test)]
pub(crate) mod tests;

use crate::glob::{self, GlobSet, Syntax};
use crate::tree_path::{components, display};

/// The largest ignore file, in bytes.
pub const MAX_BYTES: usize = 1 << 20;
/// The most bytes in all patterns together. The time to match a path is proportional to it.
pub const MAX_PATTERN_BYTES: usize = 256 << 10;

/// An unusable ignore file. The messages do not name the file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum IgnoreError {
    /// The file exceeds [`MAX_BYTES`], or its patterns exceed [`MAX_PATTERN_BYTES`].
    #[error("the limit is 1 MiB, with 256 KiB of patterns: use wildcards to shorten the list")]
    TooLarge,
    /// The file is UTF-16 or binary.
    #[error("the file contains NUL bytes: save it as UTF-8")]
    Encoding,
    /// The lines end with carriage returns only.
    #[error("the lines end with CR: save the file with LF or CRLF line endings")]
    LineEndings,
    /// A pattern is malformed.
    #[error("line {line}: invalid pattern `{pattern}`: {reason}")]
    Pattern {
        /// The line, or the position in a list of patterns, from 1.
        line: usize,
        /// The pattern, escaped for display.
        pattern: String,
        /// The cause and the next step.
        reason: &'static str,
    },
}

/// A list of patterns. The default excludes nothing.
#[derive(Debug, Clone, Default)]
pub struct Ignore {
    globs: GlobSet,
    /// Whether each pattern starts with `!`.
    is_exception: Vec<bool>,
}

impl Ignore {
    /// Parses an ignore file.
    pub fn parse(file: &[u8]) -> Result<Self, IgnoreError> {
        if file.len() > MAX_BYTES {
            return Err(IgnoreError::TooLarge);
        }
        // Docker accepts these two forms and then excludes nothing, which would upload the files that are meant to stay.
        if file.contains(&0) {
            return Err(IgnoreError::Encoding);
        }
        if !file.contains(&b'\n') && file.trim_ascii().contains(&b'\r') {
            return Err(IgnoreError::LineEndings);
        }
        let file = file.strip_prefix(b"\xef\xbb\xbf").unwrap_or(file);
        Self::from_patterns(file.split(|byte| *byte == b'\n').map(pattern_of_line))
    }

    /// Compiles a list of patterns, and skips the blank ones.
    pub fn from_patterns(patterns: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Result<Self, IgnoreError> {
        let (mut parsed, mut is_exception, mut bytes) = (Vec::new(), Vec::new(), 0);
        for (index, pattern) in patterns.into_iter().enumerate() {
            let pattern = trim(pattern.as_ref());
            if pattern.is_empty() {
                continue;
            }
            bytes += pattern.len();
            if bytes > MAX_PATTERN_BYTES {
                return Err(IgnoreError::TooLarge);
            }
            let invalid =
                |reason| IgnoreError::Pattern { line: index + 1, pattern: display(pattern), reason };
            let cleaned = clean(pattern);
            let exception = cleaned.strip_prefix(b"!");
            if exception.is_some_and(<[u8]>::is_empty) {
                return Err(invalid("the exception is empty: add a pattern after `!`"));
            }
            parsed.push(glob::parse(exception.unwrap_or(&cleaned), Syntax::Ignore).map_err(invalid)?);
            is_exception.push(exception.is_some());
        }
        Ok(Self { globs: GlobSet::new(parsed), is_exception })
    }

    /// Returns whether a path is excluded. The path is relative, without `.` or `..`. The root is never excluded.
    pub fn excludes(&self, path: &[u8]) -> bool {
        !self.is_exception.is_empty()
            && !path.is_empty()
            && self.globs.matches(path).last().is_some_and(|pattern| !self.is_exception[pattern])
    }

    /// Returns false if everything below a directory is excluded, so that it need not be read.
    pub fn may_include_below(&self, directory: &[u8]) -> bool {
        if self.is_exception.is_empty() || directory.is_empty() {
            return true;
        }
        let matches = self.globs.matches(directory);
        let Some(last) = matches.last().filter(|pattern| !self.is_exception[*pattern]) else { return true };
        matches
            .possible_below()
            .take_while(|pattern| *pattern > last)
            .any(|pattern| self.is_exception[pattern])
    }
}

/// Returns the pattern on a line of a file, relative to the root. Empty for a comment or a blank line.
fn pattern_of_line(line: &[u8]) -> Vec<u8> {
    if line.starts_with(b"#") {
        return Vec::new();
    }
    let line = trim(line);
    let (prefix, pattern) = line.split_at(usize::from(line.starts_with(b"!")));
    let pattern = trim(pattern);
    if pattern.is_empty() {
        return prefix.to_vec();
    }
    let cleaned = clean(pattern);
    let relative = cleaned.strip_prefix(b"/").filter(|rest| !rest.is_empty());
    [prefix, relative.unwrap_or(&cleaned)].concat()
}

fn trim(bytes: &[u8]) -> &[u8] {
    str::from_utf8(bytes).map_or(bytes.trim_ascii(), |string| string.trim().as_bytes())
}

/// Simplifies a path as Go's `filepath.Clean` does: a leading `/` stays, and so does a leading `..` without it.
fn clean(path: &[u8]) -> Vec<u8> {
    let is_absolute = path.starts_with(b"/");
    let mut names: Vec<&[u8]> = Vec::new();
    for name in components(path) {
        if name != b".." {
            names.push(name);
        } else if names.pop_if(|last| *last != b"..").is_none() && !is_absolute {
            names.push(b"..");
        }
    }
    let mut cleaned = names.join(&b'/');
    if is_absolute {
        cleaned.insert(0, b'/');
    } else if cleaned.is_empty() {
        cleaned.push(b'.');
    }
    cleaned
}
