//! What the options of a log driver mean. Their names and defaults are docker's.

use super::{
    LogDriver, LogTag,
    given::{Given, SIZE},
    target::{LogTarget, fluentd, gelf, syslog},
};
use crate::model::Problems;
use regex_lite::Regex;
use std::collections::BTreeMap;

/// What a driver's options say.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogSettings {
    /// What the lines are tagged with, if that is said.
    pub tag: Option<LogTag>,
    /// Labels of the container that go with each line.
    pub labels: Picked,
    /// Variables of the container that go with each line.
    pub env: Picked,
    /// Where the lines go, besides the files.
    pub target: Option<LogTarget>,
}

/// Labels or variables by their names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Picked {
    names: Vec<String>,
    pattern: Option<String>,
}

impl LogSettings {
    /// Reads a driver's options, and names all that is wrong.
    pub fn read(driver: LogDriver, options: &BTreeMap<String, String>) -> Result<Self, Problems> {
        let mut given = Given::new(driver, options);
        let (mut tag, mut labels, mut env) = Default::default();
        if !matches!(driver, LogDriver::None | LogDriver::Local) {
            tag = given.take("tag", str::parse);
            labels = picked(&mut given, "labels", "labels-regex");
            env = picked(&mut given, "env", "env-regex");
        }
        let target = match driver {
            LogDriver::None => None,
            LogDriver::JsonFile | LogDriver::Local => {
                // What is kept is within its bounds also without.
                given.switch("compress");
                None
            }
            LogDriver::Syslog => syslog(&mut given),
            LogDriver::Journald => Some(LogTarget::Journald),
            LogDriver::Gelf => gelf(&mut given),
            LogDriver::Fluentd => fluentd(&mut given),
        };
        if driver != LogDriver::None {
            delivery(&mut given);
        }
        let is_sent = !matches!(driver, LogDriver::None | LogDriver::JsonFile | LogDriver::Local);
        if is_sent && given.switch("cache-disabled") {
            given.refuse(
                "cache-disabled is not supported: logs are buffered in local files until they are sent; limit those with max-size and max-file",
            );
        }
        given.finish(Self { tag, labels, env, target })
    }
}

impl Picked {
    /// Whether this one goes along.
    pub fn picks(&self) -> impl Fn(&str) -> bool {
        let pattern = self.pattern.as_deref().and_then(|pattern| Regex::new(pattern).ok());
        move |name| {
            self.names.iter().any(|picked| picked == name)
                || pattern.as_ref().is_some_and(|pattern| pattern.is_match(name))
        }
    }
}

fn picked(given: &mut Given<'_>, names: &'static str, pattern: &'static str) -> Picked {
    let names = given.text(names).unwrap_or_default();
    let names = names.split(',').filter(|name| !name.is_empty()).map(str::to_owned).collect();
    let pattern = given.take(pattern, |text| {
        Regex::new(text)
            .map(|_| text.to_owned())
            .map_err(|error| format!("invalid regular expression `{text}`: {error}"))
    });
    Picked { names, pattern }
}

/// A container never waits for its log here, so that both modes are the same.
fn delivery(given: &mut Given<'_>) {
    let mode = given.take("mode", |text| match text {
        "blocking" | "non-blocking" => Ok(text.to_owned()),
        _ => Err(format!("logging mode not supported: `{text}`: use blocking or non-blocking")),
    });
    let buffer = given.text("max-buffer-size");
    given.check("max-buffer-size", SIZE, "a size, such as 4m");
    if buffer.is_some() && mode.as_deref() != Some("non-blocking") {
        given.refuse("max-buffer-size option is only supported with 'mode=non-blocking'");
    }
    given.switch("cache-compress");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::log::{Compression, HostPort, LogAddress, SyslogFormat, TlsFiles};

    fn read(driver: LogDriver, options: &[(&str, &str)]) -> Result<LogSettings, String> {
        let options = options.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        LogSettings::read(driver, &options).map_err(|problems| problems.to_string())
    }

    #[test]
    fn without_options_lines_go_where_dockers_do() {
        let target = |driver| read(driver, &[]).unwrap().target;
        for driver in [LogDriver::None, LogDriver::JsonFile, LogDriver::Local] {
            assert_eq!(target(driver), None);
        }
        assert_eq!(target(LogDriver::Journald), Some(LogTarget::Journald));
        let syslog = LogTarget::Syslog {
            address: LogAddress::Unix("/dev/log".into()),
            facility: 3,
            format: SyslogFormat::Local,
            tls: TlsFiles::default(),
        };
        assert_eq!(target(LogDriver::Syslog), Some(syslog));
        let address = LogAddress::Tcp(HostPort { host: "127.0.0.1".into(), port: 24224 });
        let fluentd = LogTarget::Fluentd { address, sub_second: false, acknowledged: false };
        assert_eq!(target(LogDriver::Fluentd), Some(fluentd));
    }

    #[test]
    fn options_mean_what_they_mean_to_docker() {
        let options = [
            ("syslog-address", "tcp+tls://logs.lan"),
            ("syslog-facility", "local3"),
            ("syslog-format", "rfc5424micro"),
            ("syslog-tls-skip-verify", "true"),
            ("mode", "non-blocking"),
            ("max-buffer-size", "4m"),
            ("labels", "tier,zone"),
            ("env-regex", "^(os|app)"),
        ];
        let LogSettings { target, labels, env, .. } = read(LogDriver::Syslog, &options).unwrap();
        let expected = LogTarget::Syslog {
            address: LogAddress::Tls(HostPort { host: "logs.lan".into(), port: 514 }),
            facility: 19,
            format: SyslogFormat::Rfc5424Micro,
            tls: TlsFiles { skip_verify: true, ..TlsFiles::default() },
        };
        assert_eq!(target, Some(expected));
        assert_eq!(["tier", "zone", "other"].map(labels.picks()), [true, true, false]);
        assert_eq!(["os_version", "app", "HOME"].map(env.picks()), [true, true, false]);
        let gelf = |options: &[(&str, &str)]| {
            let options = [&[("gelf-address", "udp://logs:12201")], options].concat();
            match read(LogDriver::Gelf, &options).unwrap().target {
                Some(LogTarget::Gelf { compression, .. }) => compression,
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(gelf(&[]), Compression::Gzip(1));
        assert_eq!(gelf(&[("gelf-compression-level", "-1")]), Compression::Gzip(6));
        let zlib = [("gelf-compression-type", "zlib"), ("gelf-compression-level", "9")];
        assert_eq!(gelf(&zlib), Compression::Zlib(9));
    }

    #[test]
    fn all_that_is_wrong_is_told_at_once() {
        let refused = |driver, options: &[(&str, &str)]| read(driver, options).unwrap_err();
        let of_syslog = [
            ("syslog-address", "http://x"),
            ("syslog-facility", "local8"),
            ("syslog-format", "rfc1"),
            ("syslog-tls-key", "/key"),
            ("gelf-address", "udp://x:1"),
            ("tag", "{{.Task}}"),
            ("max-buffer-size", "4m"),
            ("labels-regex", "("),
            ("cache-disabled", "true"),
        ];
        let all = refused(LogDriver::Syslog, &of_syslog);
        for says in [
            "syslog-address: should be in form proto://address, got `http://x`",
            "syslog-facility: invalid syslog facility `local8`",
            "syslog-format: invalid syslog format `rfc1`",
            "syslog-tls-cert and syslog-tls-key must be set together",
            "unknown log opt 'gelf-address' for syslog log driver: valid options are max-size, max-file, tag",
            "tag: unknown field `.Task`",
            "max-buffer-size option is only supported with 'mode=non-blocking'",
            "labels-regex: invalid regular expression `(`",
        ] {
            assert!(all.contains(says), "{says}: {all}");
        }
        let of_gelf = refused(LogDriver::Gelf, &[("gelf-compression-level", "10")]);
        assert!(of_gelf.contains("gelf-address is a required parameter"), "{of_gelf}");
        assert!(of_gelf.contains("gelf-compression-level: unknown value `10`"), "{of_gelf}");
        for (driver, option, says) in [
            (
                LogDriver::None,
                ("tag", "x"),
                "unknown log opt 'tag' for none log driver: the driver has no options",
            ),
            (LogDriver::JsonFile, ("mode", "never"), "logging mode not supported: `never`"),
            (LogDriver::Local, ("tag", "x"), "unknown log opt 'tag' for local"),
            (LogDriver::Journald, ("syslog-format", "x"), "unknown log opt"),
            (LogDriver::Fluentd, ("fluentd-retry-wait", "soon"), "`soon` is not a duration"),
            (LogDriver::Fluentd, ("fluentd-async", "yes"), "`yes` is neither true nor false"),
            (LogDriver::Fluentd, ("fluentd-address", "udp://x"), "fluentd-address: should be in form"),
            (
                LogDriver::Journald,
                ("cache-disabled", "1"),
                "logs are buffered in local files until they are sent",
            ),
        ] {
            let refused = refused(driver, &[option]);
            assert!(refused.contains(says), "{refused}");
        }
    }
}
