//! `--log-opt`: how much of a task's output is kept, and what its log driver is told.

use super::{bytes, number};
use proto::{model::log::LogConfig, wire};

/// Says why a log option can't be used. What drivers know is for the managers to say.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LogOptionError {
    /// It says nothing.
    #[error("`{0}` is not a log option: expected NAME=VALUE, such as max-size=10m")]
    Form(String),
    /// A size that is none.
    #[error("max-size: {0}")]
    Size(bytes::SizeError),
    /// A count that is none.
    #[error("max-file: {0}")]
    Count(number::NumberError),
}

/// Applies `NAME=VALUE`.
pub fn apply(text: &str, log: &mut wire::LogConfig) -> Result<(), LogOptionError> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => set(name, value, log),
        _ => Err(LogOptionError::Form(text.chars().take(40).collect())),
    }
}

/// Sets one option. Docker's cache options apply to the log files.
pub fn set(name: &str, value: &str, log: &mut wire::LogConfig) -> Result<(), LogOptionError> {
    // The node's settings replace default values, unless those are marked as explicit.
    let (usual, leaves_to_node) = (LogConfig::default(), !log.named);
    match name {
        "max-size" | "cache-max-size" => {
            log.max_size_bytes = bytes::parse(value).map_err(LogOptionError::Size)?;
            log.size_given = leaves_to_node && log.max_size_bytes == usual.max_size_bytes;
        }
        "max-file" | "cache-max-file" => {
            log.max_files = number::count(value).map_err(LogOptionError::Count)?;
            log.files_given = leaves_to_node && log.max_files == usual.max_files;
        }
        "" => return Err(LogOptionError::Form(String::new())),
        _ => {
            log.options.insert(name.to_owned(), value.to_owned());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_options_change_only_what_they_name() {
        let mut log = wire::LogConfig { max_size_bytes: 1, max_files: 2, ..Default::default() };
        apply("max-size=10m", &mut log).unwrap();
        let expected = wire::LogConfig {
            max_size_bytes: 10 << 20,
            max_files: 2,
            size_given: true,
            ..Default::default()
        };
        assert_eq!(log, expected);
        apply("max-file=5", &mut log).unwrap();
        apply("tag={{.Name}}=x", &mut log).unwrap();
        assert_eq!((log.max_files, log.options["tag"].as_str()), (5, "{{.Name}}=x"));
        assert!(apply("compress", &mut log).unwrap_err().to_string().contains("max-size=10m"));
        assert!(matches!(apply("max-file=x", &mut log), Err(LogOptionError::Count(_))));
    }
}
