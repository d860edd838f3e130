//! Lines for syslog: as on one machine, RFC 3164 and RFC 5424.

use crate::{LoggedContainer, message::severity};
use jiff::{Timestamp, tz::TimeZone};
use proto::model::log::{LogAddress, SyslogFormat};
use worker_runtime::logs::LogEntry;

/// Writes a container's lines for syslog.
#[derive(Debug, Clone)]
pub(crate) struct Syslog {
    pub facility: u8,
    pub format: SyslogFormat,
    pub framing: Framing,
    /// The older forms have local time, without saying which.
    pub zone: TimeZone,
    /// The daemon's process, which is what sends.
    pub pid: u32,
    pub host: String,
    pub tag: String,
}

/// Where one line ends and the next one begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Framing {
    /// Each is a datagram of its own.
    None,
    /// A line feed follows.
    LineFeed,
    /// Its length stands before it (RFC 5425).
    Length,
}

impl Framing {
    /// As docker has it: the newer form has its length only within TLS.
    pub fn of(address: &LogAddress, format: SyslogFormat) -> Self {
        let is_new = matches!(format, SyslogFormat::Rfc5424 | SyslogFormat::Rfc5424Micro);
        match address {
            LogAddress::Udp(_) | LogAddress::Unixgram(_) => Self::None,
            LogAddress::Tls(_) if is_new => Self::Length,
            LogAddress::Tcp(_) | LogAddress::Tls(_) | LogAddress::Unix(_) => Self::LineFeed,
        }
    }
}

impl Syslog {
    pub fn new(
        container: &LoggedContainer,
        facility: u8,
        format: SyslogFormat,
        address: &LogAddress,
    ) -> Self {
        Self {
            facility,
            format,
            framing: Framing::of(address, format),
            zone: TimeZone::system(),
            pid: std::process::id(),
            host: container.node.clone(),
            // The older forms have it as it is: a line feed in it would begin another message.
            tag: container.tag.replace(char::is_control, "_"),
        }
    }

    /// One line, framed.
    pub fn message(&self, entry: &LogEntry) -> Vec<u8> {
        let Self { host, tag, pid, .. } = self;
        let priority = self.facility * 8 + severity(entry);
        let head = match self.format {
            SyslogFormat::Local => format!("<{priority}>{} {tag}[{pid}]: ", self.local(entry.time)),
            SyslogFormat::Rfc3164 => {
                format!("<{priority}>{} {} {tag}[{pid}]: ", self.local(entry.time), header(host, 255))
            }
            SyslogFormat::Rfc5424 => self.new_header(priority, entry.time, "%Y-%m-%dT%H:%M:%SZ"),
            SyslogFormat::Rfc5424Micro => self.new_header(priority, entry.time, "%Y-%m-%dT%H:%M:%S.%6fZ"),
        };
        let length = head.len() + entry.line().len();
        let mut message = match self.framing {
            Framing::Length => format!("{length} ").into_bytes(),
            Framing::None | Framing::LineFeed => Vec::with_capacity(length + 1),
        };
        message.extend_from_slice(head.as_bytes());
        message.extend_from_slice(entry.line());
        if self.framing == Framing::LineFeed {
            message.push(b'\n');
        }
        message
    }

    fn local(&self, time: Timestamp) -> String {
        time.to_zoned_datetime(self.zone.clone()).strftime("%b %e %H:%M:%S").to_string()
    }

    /// Docker gives the tag both as the program's name and as the kind of message.
    fn new_header(&self, priority: u8, time: Timestamp, form: &str) -> String {
        let (host, tag, kind) = (header(&self.host, 255), header(&self.tag, 48), header(&self.tag, 32));
        format!("<{priority}>1 {} {host} {tag} {} {kind} - ", time.strftime(form), self.pid)
    }
}

/// A field of the header: printable characters without spaces, so many at most.
fn header(text: &str, longest: usize) -> String {
    let printable = |c: char| if c.is_ascii_graphic() { c } else { '_' };
    let field: String = text.chars().take(longest).map(printable).collect();
    if field.is_empty() { "-".to_owned() } else { field }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::{container, entry};
    use jiff::tz::Offset;
    use proptest::prelude::*;
    use worker_runtime::logs::Stream;

    fn syslog(format: SyslogFormat, framing: Framing) -> Syslog {
        let LoggedContainer { node: host, tag, .. } = container();
        let zone = TimeZone::fixed(Offset::constant(2));
        Syslog { facility: 3, format, framing, zone, pid: 42, host, tag }
    }

    #[test]
    fn lines_have_the_forms_of_the_rfcs() {
        let (out, err) = (entry(Stream::Stdout, "hello\n"), entry(Stream::Stderr, "oh no"));
        for (format, framing, entry, expected) in [
            (SyslogFormat::Local, Framing::None, &out, "<30>May  6 09:08:09 0123456789ab[42]: hello"),
            (
                SyslogFormat::Rfc3164,
                Framing::LineFeed,
                &err,
                "<27>May  6 09:08:09 node-7 0123456789ab[42]: oh no\n",
            ),
            (
                SyslogFormat::Rfc5424,
                Framing::Length,
                &out,
                "70 <30>1 2024-05-06T07:08:09Z node-7 0123456789ab 42 0123456789ab - hello",
            ),
            (
                SyslogFormat::Rfc5424Micro,
                Framing::None,
                &err,
                "<27>1 2024-05-06T07:08:09.123456Z node-7 0123456789ab 42 0123456789ab - oh no",
            ),
        ] {
            let message = syslog(format, framing).message(entry);
            assert_eq!(String::from_utf8(message).unwrap(), expected);
        }
    }

    #[test]
    fn a_tag_makes_no_message_of_its_own() {
        let container = LoggedContainer { tag: "a\n<0>b\0".into(), ..container() };
        for format in [SyslogFormat::Local, SyslogFormat::Rfc3164] {
            let sender = Syslog::new(&container, 3, format, &LogAddress::Unix("/dev/log".into()));
            let message = String::from_utf8(sender.message(&entry(Stream::Stdout, "hello\n"))).unwrap();
            assert!(message.contains(" a_<0>b_[") && message.lines().count() == 1, "{message}");
        }
    }

    proptest! {
        /// RFC 5424, section 6: a header has seven fields between single spaces, whatever a tag or a node is called.
        #[test]
        fn no_name_breaks_the_header(tag in "(?s).{0,60}", host in "(?s).{0,20}", text in "[^\n]{0,40}") {
            let sender = Syslog { tag, host, ..syslog(SyslogFormat::Rfc5424, Framing::Length) };
            let message = String::from_utf8(sender.message(&entry(Stream::Stdout, &text))).unwrap();
            let (length, message) = message.split_once(' ').unwrap();
            prop_assert_eq!(length.parse::<usize>().unwrap(), message.len());
            let fields: Vec<&str> = message.splitn(8, ' ').collect();
            prop_assert_eq!((fields[0], fields[4], fields[6], fields[7]), ("<30>1", "42", "-", text.as_str()));
            prop_assert!(fields[3].len() <= 48 && fields[5].len() <= 32);
        }
    }
}
