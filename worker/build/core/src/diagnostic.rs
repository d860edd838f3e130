//! Errors and warnings about a Dockerfile.

/// A position in a Dockerfile. Lines and columns start at 1, and columns count characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The line.
    pub line: u32,
    /// The column.
    pub column: u32,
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
