//! How a container's output is kept on its node, and where else it is sent.

mod address;
mod given;
mod retention;
mod settings;
mod tag;
mod target;

pub use address::{HostPort, LogAddress};
pub use retention::{LogRetention, LogRetentionError};
pub use settings::{LogSettings, Picked};
pub use tag::{LogTag, TagField};
pub use target::{Compression, LogTarget, SyslogFormat, TlsFiles};

use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt, ops::Not};

/// How a container's output is kept on its node, and where else it is sent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogConfig {
    /// Size in bytes at which a file is rotated.
    pub max_size_bytes: u64,
    /// Number of files kept, the one being written included.
    pub max_files: u32,
    /// What becomes of it.
    #[serde(default)]
    pub driver: LogDriver,
    /// Docker's options of the driver, as [`LogSettings::read`] takes them.
    #[serde(default)]
    pub options: BTreeMap<String, String>,
    /// Whether somebody chose `json-file`; else the node's own choice counts. The others are always chosen.
    #[serde(default)]
    pub is_named: bool,
    /// Whether somebody chose the size, though it is the usual one; else the node's own choice counts.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub is_size_given: bool,
    /// The same for the number of files.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub are_files_given: bool,
}

/// What becomes of a container's output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum LogDriver {
    /// It is kept in files, as docker's `json-file` does.
    #[default]
    JsonFile,
    /// It is thrown away.
    None,
    /// It is kept in files, for which docker has a form of its own.
    Local,
    /// It is kept in files, and goes to a syslog server.
    Syslog,
    /// It is kept in files, and goes to the node's journal.
    Journald,
    /// It is kept in files, and goes to a server for Graylog's format.
    Gelf,
    /// It is kept in files, and goes to a collector that speaks Fluentd's forward protocol.
    Fluentd,
}

impl LogDriver {
    /// All there are.
    pub const ALL: [Self; 7] =
        [Self::JsonFile, Self::None, Self::Local, Self::Syslog, Self::Journald, Self::Gelf, Self::Fluentd];

    /// Its name, as docker has it.
    pub fn name(self) -> &'static str {
        match self {
            Self::JsonFile => "json-file",
            Self::None => "none",
            Self::Local => "local",
            Self::Syslog => "syslog",
            Self::Journald => "journald",
            Self::Gelf => "gelf",
            Self::Fluentd => "fluentd",
        }
    }
}

impl fmt::Display for LogDriver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Default for LogConfig {
    /// 10 MiB in each of 3 files. Docker keeps everything, which fills disks.
    fn default() -> Self {
        let (driver, options, is_named, is_size_given, are_files_given) = Default::default();
        Self {
            max_size_bytes: 10 << 20,
            max_files: 3,
            driver,
            options,
            is_named,
            is_size_given,
            are_files_given,
        }
    }
}

impl LogConfig {
    /// What holds on a node that has its own choice for containers whose people made none. Options that were given go
    /// before the node's.
    pub fn or_of_node(&self, node: &LogConfig) -> LogConfig {
        if self.is_named || self.driver != LogDriver::JsonFile {
            return self.clone();
        }
        let usual = Self::default();
        let size =
            if self.max_size_bytes == usual.max_size_bytes && !self.is_size_given { node } else { self };
        let files = if self.max_files == usual.max_files && !self.are_files_given { node } else { self };
        let mut options = node.options.clone();
        options.extend(self.options.clone());
        Self {
            max_size_bytes: size.max_size_bytes,
            max_files: files.max_files,
            driver: node.driver,
            options,
            ..usual
        }
    }

    /// Forgets which of the usual values somebody chose.
    pub fn forget_choices(&mut self) {
        (self.is_named, self.is_size_given, self.are_files_given) = (false, false, false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nodes_choice_counts_where_nobody_made_one() {
        let options = |options: &[(&str, &str)]| {
            options.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
        };
        let node = LogConfig {
            max_size_bytes: 1 << 20,
            driver: LogDriver::Syslog,
            options: options(&[("syslog-facility", "user"), ("tag", "node")]),
            ..LogConfig::default()
        };
        assert_eq!(LogConfig::default().or_of_node(&node), node);
        let own = LogConfig { max_files: 9, options: options(&[("tag", "own")]), ..LogConfig::default() };
        let both = LogConfig {
            max_files: 9,
            options: options(&[("syslog-facility", "user"), ("tag", "own")]),
            ..node.clone()
        };
        assert_eq!(own.or_of_node(&node), both);
        let small = LogConfig { max_size_bytes: 1 << 20, max_files: 1, ..LogConfig::default() };
        for (is_size_given, limits) in [(true, (10 << 20, 1)), (false, (1 << 20, 3))] {
            let own = LogConfig { is_size_given, are_files_given: !is_size_given, ..LogConfig::default() };
            let both = own.or_of_node(&small);
            assert_eq!((both.max_size_bytes, both.max_files), limits);
        }
        for chosen in [
            LogConfig { is_named: true, ..LogConfig::default() },
            LogConfig { driver: LogDriver::None, ..LogConfig::default() },
        ] {
            assert_eq!(chosen.or_of_node(&node), chosen);
        }
    }
}
