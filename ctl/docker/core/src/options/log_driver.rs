//! `--log-driver`: what becomes of a task's output.

use proto::{model::log::LogDriver, wire};

/// Docker's drivers for services of one company each.
const ELSEWHERE: [&str; 5] = ["awslogs", "etwlogs", "gcplogs", "logentries", "splunk"];

/// Says why a log driver can't be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LogDriverError {
    /// Nodes don't speak that service's language.
    #[error(
        "`{0}` is not supported: use fluentd, gelf or syslog with a collector that forwards logs to that service"
    )]
    Elsewhere(String),
    /// No such driver.
    #[error("`{0}` is not a log driver: use {names}", names = names())]
    Unknown(String),
}

/// Reads the name of a log driver.
pub fn parse(text: &str) -> Result<wire::LogDriver, LogDriverError> {
    if text.is_empty() {
        return Ok(wire::LogDriver::JsonFile);
    }
    if let Some(driver) = LogDriver::ALL.into_iter().find(|driver| driver.name() == text) {
        return Ok(driver.into());
    }
    if ELSEWHERE.contains(&text) {
        return Err(LogDriverError::Elsewhere(text.to_owned()));
    }
    Err(LogDriverError::Unknown(text.chars().take(40).collect()))
}

fn names() -> String {
    LogDriver::ALL.map(LogDriver::name).join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drivers_have_dockers_names() {
        assert_eq!(parse(""), Ok(wire::LogDriver::JsonFile));
        for driver in LogDriver::ALL {
            assert_eq!(parse(driver.name()), Ok(driver.into()));
        }
        assert!(parse("splunk").unwrap_err().to_string().contains("use fluentd, gelf or syslog"));
        let unknown = parse("jsonfile").unwrap_err().to_string();
        assert_eq!(
            unknown,
            "`jsonfile` is not a log driver: use json-file, none, local, syslog, journald, gelf, fluentd"
        );
    }
}
