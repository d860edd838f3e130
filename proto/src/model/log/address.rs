//! Where a log is sent: `tcp://HOST:PORT`, `unix:///PATH` and the like.

use std::{fmt, net::IpAddr, path::PathBuf};

/// Where a log is sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LogAddress {
    /// A datagram for each line.
    Udp(HostPort),
    /// One line after the other.
    Tcp(HostPort),
    /// The same, encrypted.
    Tls(HostPort),
    /// A socket of the node. One for datagrams will do as well.
    Unix(PathBuf),
    /// A socket of the node for datagrams.
    Unixgram(PathBuf),
}

/// A port of another machine, or of the node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostPort {
    /// A name or an address.
    pub host: String,
    /// The port.
    pub port: u16,
}

impl LogAddress {
    /// Whether an option's text, or a URL, names a socket of the node, or a port that only its own programs reach. So does what is
    /// not plain: whoever connects may read it otherwise.
    pub fn is_of_node(text: &str) -> bool {
        let (scheme, rest) = text.split_once("://").unwrap_or(("tcp", text));
        scheme.starts_with("unix") || HostPort::read(rest, Some(1)).map_or(true, |to| to.is_of_node())
    }

    /// Reads an address whose protocol is one of these. Without a default the port has to be there.
    pub(super) fn read(text: &str, schemes: &[&str], port: Option<u16>) -> Result<Self, String> {
        let form = || format!("should be in form proto://address, got `{text}`: use {}", schemes.join(", "));
        let (scheme, rest) = text.split_once("://").ok_or_else(form)?;
        if !schemes.contains(&scheme) {
            return Err(form());
        }
        let path = || match rest.starts_with('/') {
            true => Ok(PathBuf::from(rest)),
            false => Err(format!("`{text}` has no socket path: expected {scheme}:///PATH")),
        };
        Ok(match scheme {
            "udp" => Self::Udp(HostPort::read(rest, port)?),
            "tcp" => Self::Tcp(HostPort::read(rest, port)?),
            "tcp+tls" | "tls" => Self::Tls(HostPort::read(rest, port)?),
            "unix" => Self::Unix(path()?),
            "unixgram" => Self::Unixgram(path()?),
            _ => return Err(form()),
        })
    }
}

impl HostPort {
    fn is_of_node(&self) -> bool {
        let host = self.host.trim_end_matches('.').to_ascii_lowercase();
        if let Ok(address) = host.parse::<IpAddr>() {
            let address = address.to_canonical();
            return address.is_loopback() || address.is_unspecified();
        }
        // Resolvers take `127.1` and `0x7f000001` as well; no name ends in a part that begins with a digit.
        let is_number =
            host.rsplit('.').next().is_some_and(|part| part.starts_with(|c: char| c.is_ascii_digit()));
        let is_plain = host.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
        is_number || !is_plain || host.contains("localhost") || host == "ip6-loopback"
    }

    /// Reads `HOST:PORT`; an address of IPv6 is in brackets.
    pub(super) fn read(text: &str, default: Option<u16>) -> Result<Self, String> {
        let wrong = || format!("`{text}` is not HOST:PORT, such as logs.example.com:514 or [::1]:514");
        // What follows a slash has no meaning.
        let text = text.split('/').next().unwrap_or_default();
        let (host, port) = match text.strip_prefix('[') {
            Some(rest) => rest.split_once(']').ok_or_else(wrong)?,
            None => text.find(':').map_or((text, ""), |colon| text.split_at(colon)),
        };
        let port = match port.strip_prefix(':') {
            Some(port) => port.parse().ok(),
            None if port.is_empty() => default,
            None => None,
        };
        let port = port.filter(|port| *port > 0 && !host.is_empty()).ok_or_else(wrong)?;
        Ok(Self { host: host.to_owned(), port })
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

impl fmt::Display for LogAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Udp(to) => write!(f, "udp://{to}"),
            Self::Tcp(to) => write!(f, "tcp://{to}"),
            Self::Tls(to) => write!(f, "tcp+tls://{to}"),
            Self::Unix(path) => write!(f, "unix://{}", path.display()),
            Self::Unixgram(path) => write!(f, "unixgram://{}", path.display()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: [&str; 5] = ["udp", "tcp", "tcp+tls", "unix", "unixgram"];

    #[test]
    fn addresses_are_written_as_they_were_read() {
        for text in [
            "udp://logs.lan:1",
            "tcp://10.0.0.1:514",
            "tcp+tls://[::1]:6514",
            "unix:///dev/log",
            "unixgram:///run/s",
        ] {
            assert_eq!(LogAddress::read(text, &ALL, None).unwrap().to_string(), text);
        }
        assert_eq!(LogAddress::read("udp://a", &ALL, Some(514)).unwrap().to_string(), "udp://a:514");
        assert_eq!(LogAddress::read("udp://[::1]", &ALL, Some(514)).unwrap().to_string(), "udp://[::1]:514");
    }

    #[test]
    fn what_only_the_node_reaches_is_known_however_it_is_written() {
        for text in [
            "unix:///run/x",
            "unixgram:///dev/log",
            "tcp://127.0.0.1:2375",
            "udp://LocalHost.",
            "localhost:24224",
            "127.1",
            "tcp://0x7f000001:80",
            "tcp://0.0.0.0:80",
            "tcp+tls://[::1]:80",
            "tcp://[::ffff:127.0.0.1]:80",
            "http://127.0.0.1:9090/prometheus",
            "http:///127.0.0.1",
            "http://loc%61lhost",
        ] {
            assert!(LogAddress::is_of_node(text), "{text}");
        }
        for text in ["udp://logs.lan:514", "tcp://10.0.0.1:80", "3com.example.com", "tls://[2001:db8::1]"] {
            assert!(!LogAddress::is_of_node(text), "{text}");
        }
    }

    #[test]
    fn what_is_no_address_is_refused_with_what_would_be() {
        for (text, says) in [
            ("logs:514", "should be in form proto://address, got `logs:514`"),
            ("http://logs", "use udp, tcp"),
            ("tcp://logs", "is not HOST:PORT"),
            ("tcp://:514", "is not HOST:PORT"),
            ("tcp://a:0", "is not HOST:PORT"),
            ("tcp://a:b:5", "is not HOST:PORT"),
            ("tcp://[::1", "is not HOST:PORT"),
            ("tcp://[::1]x", "is not HOST:PORT"),
            ("unix://dev/log", "has no socket path: expected unix:///PATH"),
        ] {
            let refused = LogAddress::read(text, &ALL, None).unwrap_err();
            assert!(refused.contains(says), "{text}: {refused}");
        }
    }
}
