//! Environment variables of a container, given one by one or in files.

use std::{io, path::PathBuf};

/// The maximum number of variables in one env file.
const VARIABLES_MAX: usize = 500_000;

/// An invalid variable or env file.
#[derive(Debug, thiserror::Error)]
pub enum EnvError {
    /// No name before the `=`.
    #[error(
        "a variable has no name: expected NAME=VALUE, or NAME to use the value from the local environment"
    )]
    NoName,
    /// The name contains whitespace. Holds only its first word, because the rest can be a value.
    #[error("variable name `{0}` is followed by whitespace: expected NAME=VALUE")]
    Space(String),
    /// The file can't be read.
    #[error("cannot read {}: {why}; specify a file of NAME=VALUE lines", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// Why.
        why: io::Error,
    },
    /// The file has too many variables.
    #[error("{} exceeds the limit of {VARIABLES_MAX} variables", .0.display())]
    TooMany(PathBuf),
    /// A line of the file is wrong.
    #[error("{} line {line}: {why}", path.display())]
    Line {
        /// The file.
        path: PathBuf,
        /// The line's number, from 1.
        line: usize,
        /// What is wrong with it.
        why: Box<EnvError>,
    },
}

/// Reads one variable into `NAME=VALUE`. A name alone takes its value from `ours`, the caller's own
/// environment, and is left out (`None`) if it is not set there.
pub fn variable(text: &str, ours: impl Fn(&str) -> Option<String>) -> Result<Option<String>, EnvError> {
    let (name, value) = match text.split_once('=') {
        Some((name, value)) => (name, Some(value)),
        None => (text, None),
    };
    if name.is_empty() {
        return Err(EnvError::NoName);
    }
    if name.chars().any(char::is_whitespace) {
        return Err(EnvError::Space(
            name.trim_start().chars().take_while(|c| !c.is_whitespace()).take(40).collect(),
        ));
    }
    Ok(match value {
        Some(_) => Some(text.to_owned()),
        None => ours(name).map(|value| format!("{name}={value}")),
    })
}

/// Reads the text of an environment file: a variable a line, `#` begins a comment line. Every line
/// that is wrong is reported.
pub fn file(path: &str, text: &str, ours: impl Fn(&str) -> Option<String>) -> Vec<Result<String, EnvError>> {
    let lines = text.lines().enumerate().map(|(nth, line)| (nth + 1, line.trim_start()));
    let meaningful = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    if meaningful.clone().nth(VARIABLES_MAX).is_some() {
        return vec![Err(EnvError::TooMany(path.into()))];
    }
    meaningful
        .filter_map(|(line, text)| {
            let located = |why| EnvError::Line { path: path.into(), line, why: Box::new(why) };
            variable(text, &ours).map_err(located).transpose()
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ours(name: &str) -> Option<String> {
        (name == "HOME").then(|| "/root".to_owned())
    }

    #[test]
    fn a_name_alone_takes_the_callers_value() {
        assert_eq!(variable("A=b=c", ours).unwrap(), Some("A=b=c".into()));
        assert_eq!(variable("HOME", ours).unwrap(), Some("HOME=/root".into()));
        assert_eq!(variable("UNSET", ours).unwrap(), None);
        assert!(variable("=x", ours).is_err());
        assert!(!variable("A hunter2", ours).unwrap_err().to_string().contains("hunter2"));
    }

    #[test]
    fn a_file_with_too_many_variables_is_one_error() {
        let read = file("app.env", &"=\n".repeat(VARIABLES_MAX + 1), ours);
        assert!(matches!(read[..], [Err(EnvError::TooMany(_))]));
    }

    #[test]
    fn every_wrong_line_of_a_file_is_named() {
        let read = file("app.env", "# comment\nA=1\n\n  B=two words\n=x\nUNSET\nC D=1\n", ours);
        let good: Vec<_> = read.iter().filter_map(|line| line.as_deref().ok()).collect();
        let bad: Vec<_> =
            read.iter().filter_map(|line| line.as_ref().err()).map(ToString::to_string).collect();
        assert_eq!(good, ["A=1", "B=two words"]);
        assert_eq!(bad.len(), 2);
        assert!(bad[0].starts_with("app.env line 5: a variable has no name"), "{}", bad[0]);
    }
}
