//! Where a log is sent besides its files: what each driver's own options mean.

use super::{
    HostPort, LogAddress,
    given::{COUNT, Given, SIZE, SPAN},
};

/// Where syslog servers listen.
const SYSLOG_PORT: u16 = 514;
/// Where the node's own does.
const SYSLOG_SOCKET: &str = "/dev/log";
/// Where Fluentd listens.
const FLUENTD_PORT: u16 = 24224;
/// What syslog calls programs of the system.
const DAEMON: u8 = 3;

/// Where lines are sent, and how.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LogTarget {
    /// A syslog server.
    Syslog {
        /// Where it is.
        address: LogAddress,
        /// What kind of program writes, from 0 to 23.
        facility: u8,
        /// The form of the lines.
        format: SyslogFormat,
        /// For an address with TLS.
        tls: TlsFiles,
    },
    /// The node's journal.
    Journald,
    /// A server for Graylog's format.
    Gelf {
        /// Where it is.
        address: LogAddress,
        /// For datagrams.
        compression: Compression,
    },
    /// A collector for Fluentd's protocol.
    Fluentd {
        /// Where it is.
        address: LogAddress,
        /// Whether it is told parts of seconds.
        sub_second: bool,
        /// Whether it says that it has got the lines.
        acknowledged: bool,
    },
}

/// The form of a line for syslog.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SyslogFormat {
    /// As programs write to the syslog of their own machine: without its name.
    #[default]
    Local,
    /// RFC 3164.
    Rfc3164,
    /// RFC 5424.
    Rfc5424,
    /// RFC 5424, with microseconds.
    Rfc5424Micro,
}

/// What TLS takes; paths are those of the node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TlsFiles {
    /// Certificate of the authority that the server's is from; else those that the node trusts.
    pub ca: Option<String>,
    /// Certificate that the server is shown.
    pub cert: Option<String>,
    /// Its key.
    pub key: Option<String>,
    /// Whether any server will do.
    pub skip_verify: bool,
}

/// How datagrams are made smaller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Compression {
    /// RFC 1952, at a level from 0 to 9.
    Gzip(u32),
    /// RFC 1950, at a level from 0 to 9.
    Zlib(u32),
    /// Not at all.
    None,
}

/// Reads where a syslog server is, and what it wants; `None` if that is wrong.
pub(super) fn syslog(given: &mut Given<'_>) -> Option<LogTarget> {
    let schemes = ["udp", "tcp", "tcp+tls", "unix", "unixgram"];
    let is_given = given.text("syslog-address").is_some();
    let address = given.take("syslog-address", |text| LogAddress::read(text, &schemes, Some(SYSLOG_PORT)));
    let facility = given.take("syslog-facility", facility).unwrap_or(DAEMON);
    let format = given.take("syslog-format", |text| match text {
        "rfc3164" => Ok(SyslogFormat::Rfc3164),
        "rfc5424" => Ok(SyslogFormat::Rfc5424),
        "rfc5424micro" => Ok(SyslogFormat::Rfc5424Micro),
        _ => Err(format!("invalid syslog format `{text}`: use rfc3164, rfc5424 or rfc5424micro")),
    });
    let tls = TlsFiles {
        ca: given.text("syslog-tls-ca-cert"),
        cert: given.text("syslog-tls-cert"),
        key: given.text("syslog-tls-key"),
        skip_verify: given.switch("syslog-tls-skip-verify"),
    };
    if tls.cert.is_some() != tls.key.is_some() {
        given.refuse("syslog-tls-cert and syslog-tls-key must be set together");
    }
    let address = match address {
        None if is_given => return None,
        address => address.unwrap_or_else(|| LogAddress::Unix(SYSLOG_SOCKET.into())),
    };
    Some(LogTarget::Syslog { address, facility, format: format.unwrap_or_default(), tls })
}

fn facility(text: &str) -> Result<u8, String> {
    const NAMES: [&str; 12] = [
        "kern", "user", "mail", "daemon", "auth", "syslog", "lpr", "news", "uucp", "cron", "authpriv", "ftp",
    ];
    let named = NAMES.iter().position(|name| *name == text).and_then(|number| u8::try_from(number).ok());
    let local = || text.strip_prefix("local")?.parse().ok().filter(|n: &u8| *n <= 7).map(|n| 16 + n);
    let number = || text.parse().ok().filter(|n: &u8| *n <= 23);
    named.or_else(local).or_else(number).ok_or_else(|| {
        format!("invalid syslog facility `{text}`: use a name such as daemon, user or local0 to local7, or a number up to 23")
    })
}

/// Reads where a server for Graylog's format is; `None` if that is wrong.
pub(super) fn gelf(given: &mut Given<'_>) -> Option<LogTarget> {
    let is_given = given.text("gelf-address").is_some();
    if !is_given {
        given.refuse("gelf-address is a required parameter: use udp://HOST:PORT or tcp://HOST:PORT");
    }
    let address = given.take("gelf-address", |text| LogAddress::read(text, &["udp", "tcp"], None));
    let kind = given.take("gelf-compression-type", |text| match text {
        "gzip" | "zlib" | "none" => Ok(text.to_owned()),
        _ => Err(format!("unknown value `{text}`: use gzip, zlib or none")),
    });
    let level = given.take("gelf-compression-level", |text| {
        let level = text.parse::<i8>().ok().filter(|level| (-1..=9).contains(level));
        level.ok_or_else(|| format!("unknown value `{text}`: use -1 to 9"))
    });
    for name in ["gelf-tcp-max-reconnect", "gelf-tcp-reconnect-delay"] {
        if given.text(name).is_some() && matches!(address, Some(LogAddress::Udp(_))) {
            given.refuse(format!("'{name}' is only valid for TCP"));
        }
        given.check(name, COUNT, "a positive integer");
    }
    if matches!(address, Some(LogAddress::Tcp(_))) && (kind.is_some() || level.is_some()) {
        given.refuse("compression is only supported on UDP");
    }
    // As docker's: the fastest, and for -1 what zlib takes by itself.
    let level = level.map_or(1, |level| u32::try_from(level).unwrap_or(6));
    let compression = match kind.as_deref() {
        Some("none") => Compression::None,
        Some("zlib") => Compression::Zlib(level),
        _ => Compression::Gzip(level),
    };
    Some(LogTarget::Gelf { address: address?, compression })
}

/// Reads where a collector is; `None` if that is wrong.
pub(super) fn fluentd(given: &mut Given<'_>) -> Option<LogTarget> {
    let is_given = given.text("fluentd-address").is_some();
    let address = given.take("fluentd-address", |text| match text.contains("://") {
        true => LogAddress::read(text, &["tcp", "tls", "unix"], Some(FLUENTD_PORT)),
        false => HostPort::read(text, Some(FLUENTD_PORT)).map(LogAddress::Tcp),
    });
    // Nothing ever waits for a collector here, and it is tried again for as long as the files have the lines.
    if given.text("fluentd-async").is_some() && given.text("fluentd-async-connect").is_some() {
        given.refuse("conflicting options: cannot specify both 'fluentd-async' and 'fluentd-async-connect'");
    }
    given.switch("fluentd-async");
    given.switch("fluentd-async-connect");
    given.check("fluentd-async-reconnect-interval", SPAN, "a duration, such as 1s");
    given.check("fluentd-buffer-limit", SIZE, "a size, such as 1m");
    given.check("fluentd-write-timeout", SPAN, "a duration, such as 1s");
    given.check("fluentd-retry-wait", SPAN, "a duration, such as 1s");
    given.check("fluentd-max-retries", COUNT, "a number");
    let acknowledged = given.switch("fluentd-request-ack");
    let sub_second = given.switch("fluentd-sub-second-precision");
    let address = match address {
        None if is_given => return None,
        address => address.unwrap_or_else(|| {
            LogAddress::Tcp(HostPort { host: "127.0.0.1".to_owned(), port: FLUENTD_PORT })
        }),
    };
    Some(LogTarget::Fluentd { address, sub_second, acknowledged })
}
