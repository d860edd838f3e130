//! How a task's output is kept, and where else it is sent.

use super::bounds;
use crate::{
    model::{
        Problems, field_path as field,
        log::{LogConfig, LogDriver, LogSettings},
    },
    wire,
};

/// The smallest size in bytes at which a log file can be rotated; smaller ones would spend more time
/// on renaming than on writing.
pub const LOG_SIZE_BYTES_MIN: u64 = 1 << 10;
/// The most log files kept: a folder that can still be listed.
const LOG_FILES_MAX: u32 = 1000;

impl From<LogDriver> for wire::LogDriver {
    fn from(driver: LogDriver) -> Self {
        match driver {
            LogDriver::JsonFile => wire::LogDriver::JsonFile,
            LogDriver::None => wire::LogDriver::None,
            LogDriver::Local => wire::LogDriver::Local,
            LogDriver::Syslog => wire::LogDriver::Syslog,
            LogDriver::Journald => wire::LogDriver::Journald,
            LogDriver::Gelf => wire::LogDriver::Gelf,
            LogDriver::Fluentd => wire::LogDriver::Fluentd,
        }
    }
}

impl From<wire::LogDriver> for LogDriver {
    fn from(driver: wire::LogDriver) -> Self {
        match driver {
            wire::LogDriver::JsonFile => LogDriver::JsonFile,
            wire::LogDriver::None => LogDriver::None,
            wire::LogDriver::Local => LogDriver::Local,
            wire::LogDriver::Syslog => LogDriver::Syslog,
            wire::LogDriver::Journald => LogDriver::Journald,
            wire::LogDriver::Gelf => LogDriver::Gelf,
            wire::LogDriver::Fluentd => LogDriver::Fluentd,
        }
    }
}

impl From<&LogConfig> for wire::LogConfig {
    fn from(log: &LogConfig) -> Self {
        wire::LogConfig {
            max_size_bytes: log.max_size_bytes,
            max_files: log.max_files,
            driver: wire::LogDriver::from(log.driver).into(),
            options: log.options.clone().into_iter().collect(),
            named: log.is_named,
            size_given: log.is_size_given,
            files_given: log.are_files_given,
        }
    }
}

impl TryFrom<wire::LogConfig> for LogConfig {
    type Error = Problems;

    fn try_from(wire: wire::LogConfig) -> Result<Self, Problems> {
        let mut problems = Problems::default();
        let log = log(Some(wire), &mut problems);
        problems.finish(log)
    }
}

/// Reads how output is kept; the default if it is not given.
pub(super) fn log(wire: Option<wire::LogConfig>, problems: &mut Problems) -> LogConfig {
    let Some(wire) = wire else { return LogConfig::default() };
    if wire.max_size_bytes < LOG_SIZE_BYTES_MIN {
        problems.add(
            field::LOG_OPT,
            format!("max-size {} bytes is too small: must be at least 1k", wire.max_size_bytes),
        );
    }
    if !(1..=LOG_FILES_MAX).contains(&wire.max_files) {
        problems.add(
            field::LOG_OPT,
            format!("max-file {} is not valid: must be 1 to {LOG_FILES_MAX}", wire.max_files),
        );
    }
    bounds::count(field::LOG_OPT, wire.options.len(), problems);
    let bytes = wire.options.iter().map(|(name, value)| name.len() + value.len()).sum();
    bounds::total(field::LOG_OPT, bytes, problems);
    let options = wire.options.into_iter().collect();
    let driver = match wire::LogDriver::try_from(wire.driver) {
        Ok(driver) => {
            let driver = driver.into();
            // Its value is for the node, which reads it anew.
            if let Err(wrong) = LogSettings::read(driver, &options) {
                problems.0.extend(wrong.0);
            }
            driver
        }
        Err(_) => {
            let names = LogDriver::ALL.map(LogDriver::name).join(", ");
            problems
                .add(field::LOG_DRIVER, format!("unknown log driver {}: use one of {names}", wire.driver));
            LogDriver::default()
        }
    };
    let (max_size_bytes, max_files) = (wire.max_size_bytes, wire.max_files);
    LogConfig {
        max_size_bytes,
        max_files,
        driver,
        options,
        is_named: wire.named && driver == LogDriver::JsonFile,
        is_size_given: wire.size_given,
        are_files_given: wire.files_given,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_that_is_not_described_is_kept_as_usual() {
        let mut problems = Problems::default();
        assert_eq!(log(None, &mut problems), LogConfig::default());
        assert_eq!(problems, Problems::default());
    }

    #[test]
    fn logs_that_keep_nothing_are_a_problem() {
        let mut problems = Problems::default();
        let wire = wire::LogConfig { max_size_bytes: 1023, max_files: 0, driver: 9, ..Default::default() };
        log(Some(wire), &mut problems);
        assert_eq!(
            problems.to_string(),
            "--log-opt: max-size 1023 bytes is too small: must be at least 1k\n\
             --log-opt: max-file 0 is not valid: must be 1 to 1000\n\
             --log-driver: unknown log driver 9: use one of json-file, none, local, syslog, journald, gelf, fluentd"
        );
    }

    #[test]
    fn a_drivers_options_are_checked_together_with_the_rest() {
        let mut problems = Problems::default();
        let options = [("syslog-facility", "x"), ("sylog-address", "udp://a")];
        let wire = wire::LogConfig {
            max_size_bytes: 0,
            max_files: 1,
            driver: wire::LogDriver::Syslog.into(),
            options: options.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            named: true,
            ..Default::default()
        };
        log(Some(wire), &mut problems);
        let fields: Vec<_> = problems.0.iter().map(|problem| problem.field.as_str()).collect();
        assert_eq!(fields, ["--log-opt"; 3], "{problems}");
    }
}
