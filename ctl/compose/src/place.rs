//! Where something stands: file, line and column, and the path of keys that leads there.

use std::{fmt, sync::Arc};

/// Where something stands in a file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SourceLocation {
    /// The file, as it was named.
    pub file: Arc<str>,
    /// The line, from 1; zero if it stands in no file.
    pub line: usize,
    /// The column, from 1.
    pub column: usize,
}

impl SourceLocation {
    /// Something that stands in no file, such as an argument.
    pub fn outside(name: &str) -> Self {
        Self { file: name.into(), line: 0, column: 0 }
    }

    /// The beginning of a file.
    pub fn start_of(file: &str) -> Self {
        Self { file: file.into(), line: 1, column: 1 }
    }
}

impl fmt::Display for SourceLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            0 => f.write_str(&self.file),
            line => write!(f, "{}:{line}:{}", self.file, self.column),
        }
    }
}

/// The length in bytes at which a path is truncated. Every value gets a copy of its parent's path.
const PATH_MAX: usize = 400;

/// The keys that lead to something: `services.web.ports[0]`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct KeyPath(String);

impl KeyPath {
    /// The path of the whole file.
    pub fn root() -> Self {
        Self::default()
    }

    /// The path of one of its keys.
    #[must_use]
    pub fn key(&self, key: &str) -> Self {
        let key = &key[..key.floor_char_boundary(PATH_MAX)];
        if self.0.is_empty() { self.join(key) } else { self.join(&format!(".{key}")) }
    }

    /// The path of one of its elements.
    #[must_use]
    pub fn nth(&self, nth: usize) -> Self {
        self.join(&format!("[{nth}]"))
    }

    fn join(&self, part: &str) -> Self {
        let mut path = [&self.0, part].concat();
        path.truncate(path.floor_char_boundary(PATH_MAX));
        Self(path)
    }

    /// The path as text; empty for the whole file.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for KeyPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A value with where it stands, so that whoever finds fault with it later can say where.
#[derive(Debug, Clone)]
pub struct At<T> {
    /// The value.
    pub value: T,
    /// Where it stands.
    pub place: SourceLocation,
    /// The keys that lead there.
    pub path: KeyPath,
}

/// Where two equal values stand makes no difference to what they say.
impl<T: PartialEq> PartialEq for At<T> {
    fn eq(&self, other: &Self) -> bool {
        self.value == other.value
    }
}

impl<T> At<T> {
    /// Converts the value and keeps its location.
    pub fn map<U>(self, convert: impl FnOnce(T) -> U) -> At<U> {
        At { value: convert(self.value), place: self.place, path: self.path }
    }

    /// Another value that stands at the same place.
    pub fn with<U>(&self, value: U) -> At<U> {
        At { value, place: self.place.clone(), path: self.path.clone() }
    }
}

impl<T> std::ops::Deref for At<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_bounded_whatever_its_keys() {
        let path = KeyPath::root().key("a").key(&"é".repeat(1000)).nth(0).key("b");
        assert!(path.as_str().starts_with("a.é") && path.as_str().len() <= PATH_MAX);
    }
}
