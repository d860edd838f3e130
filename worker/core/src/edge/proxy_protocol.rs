//! Parser of the PROXY protocol's header, versions 1 and 2, with which a load balancer names its client.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

const V1_SIGNATURE: &[u8] = b"PROXY ";
const V1_BYTES_MAX: usize = 107;
const V2_SIGNATURE: &[u8] = b"\r\n\r\n\0\r\nQUIT\n";
/// The signature, version and command, family and transport, and the length of the rest.
const V2_FIXED_BYTES: usize = 16;
/// The bound on a header with its extensions, which are skipped.
const V2_BYTES_MAX: usize = 4096;

/// A complete header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Header {
    /// Its length in bytes.
    pub length: usize,
    /// The client; `None` for the load balancer's own connections and for other protocols than TCP.
    pub source: Option<IpAddr>,
}

/// Error for a connection that does not start with a valid header.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HeaderError {
    /// It starts with something else.
    #[error("the PROXY protocol header is missing; enable it on the load balancer")]
    Missing,
    /// The header is invalid or too long.
    #[error("the PROXY protocol header is malformed")]
    Malformed,
}

/// Parses the first bytes of a connection. Returns `None` if more are needed.
pub fn parse(bytes: &[u8]) -> Result<Option<Header>, HeaderError> {
    if bytes.starts_with(V1_SIGNATURE) {
        parse_v1(bytes)
    } else if bytes.starts_with(V2_SIGNATURE) {
        parse_v2(bytes)
    } else if V1_SIGNATURE.starts_with(bytes) || V2_SIGNATURE.starts_with(bytes) {
        Ok(None)
    } else {
        Err(HeaderError::Missing)
    }
}

fn parse_v1(bytes: &[u8]) -> Result<Option<Header>, HeaderError> {
    let bytes = &bytes[..bytes.len().min(V1_BYTES_MAX)];
    let Some(end) = bytes.windows(2).position(|pair| pair == b"\r\n") else {
        return if bytes.len() < V1_BYTES_MAX { Ok(None) } else { Err(HeaderError::Malformed) };
    };
    let line = String::from_utf8_lossy(&bytes[V1_SIGNATURE.len()..end]);
    let fields: Vec<&str> = line.split(' ').collect();
    let source = match fields[..] {
        ["UNKNOWN", ..] => None,
        [family @ ("TCP4" | "TCP6"), source, destination, source_port, destination_port] => {
            let address = |field: &str| {
                field.parse::<IpAddr>().ok().filter(|address| address.is_ipv4() == (family == "TCP4"))
            };
            let is_valid = address(destination).is_some()
                && source_port.parse::<u16>().is_ok()
                && destination_port.parse::<u16>().is_ok();
            Some(address(source).filter(|_| is_valid).ok_or(HeaderError::Malformed)?.to_canonical())
        }
        _ => return Err(HeaderError::Malformed),
    };
    Ok(Some(Header { length: end + 2, source }))
}

fn parse_v2(bytes: &[u8]) -> Result<Option<Header>, HeaderError> {
    const LOCAL: u8 = 0x20;
    const PROXY: u8 = 0x21;
    const TCP4: u8 = 0x11;
    const TCP6: u8 = 0x21;

    let Some(&[.., command, family, high, low]) = bytes.first_chunk::<V2_FIXED_BYTES>() else {
        return Ok(None);
    };
    let length = V2_FIXED_BYTES + usize::from(u16::from_be_bytes([high, low]));
    if !matches!(command, LOCAL | PROXY) || length > V2_BYTES_MAX {
        return Err(HeaderError::Malformed);
    }
    let Some(addresses) = bytes.get(V2_FIXED_BYTES..length) else { return Ok(None) };
    // The source's address is followed by the destination's and both ports.
    let source = match (command, family, addresses.len()) {
        (PROXY, TCP4, 12..) => addresses.first_chunk::<4>().map(|octets| IpAddr::V4(Ipv4Addr::from(*octets))),
        (PROXY, TCP6, 36..) => {
            addresses.first_chunk::<16>().map(|octets| Ipv6Addr::from(*octets).to_canonical())
        }
        (PROXY, TCP4 | TCP6, _) => return Err(HeaderError::Malformed),
        _ => None,
    };
    Ok(Some(Header { length, source }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn v1(source: IpAddr) -> Vec<u8> {
        format!("PROXY TCP{} {source} {source} 50000 443\r\n", if source.is_ipv4() { 4 } else { 6 })
            .into_bytes()
    }

    fn v2(command: u8, family: u8, rest: &[u8]) -> Vec<u8> {
        let mut header = V2_SIGNATURE.to_vec();
        header.extend([command, family]);
        header.extend((rest.len() as u16).to_be_bytes());
        header.extend(rest);
        header
    }

    fn v2_tcp(source: IpAddr, extensions: &[u8]) -> Vec<u8> {
        let (family, octets) = match source {
            IpAddr::V4(address) => (0x11, address.octets().to_vec()),
            IpAddr::V6(address) => (0x21, address.octets().to_vec()),
        };
        v2(0x21, family, &[octets.clone(), vec![0; octets.len() + 4], extensions.to_vec()].concat())
    }

    #[test]
    fn a_health_check_has_no_source() {
        assert_eq!(parse(b"PROXY UNKNOWN\r\nGET"), Ok(Some(Header { length: 15, source: None })));
        assert_eq!(parse(&v2(0x20, 0, &[])), Ok(Some(Header { length: 16, source: None })));
    }

    #[test]
    fn other_protocols_are_recognized_at_once() {
        assert_eq!(parse(b"G"), Err(HeaderError::Missing));
        assert_eq!(parse(b"PRI "), Err(HeaderError::Missing));
    }

    #[test]
    fn malformed_and_oversized_headers_are_rejected() {
        let headers = [
            b"PROXY TCP4 ::1 ::1 1 2\r\n".to_vec(),
            b"PROXY TCP4 192.0.2.1 192.0.2.2 1 65536\r\n".to_vec(),
            b"PROXY TCP4 192.0.2.1 192.0.2.2 1\r\n".to_vec(),
            b"PROXY \r\n".to_vec(),
            format!("PROXY UNKNOWN {}\r\n", "x".repeat(100)).into_bytes(),
            v2(0x11, 0x11, &[0; 12]),
            v2(0x21, 0x21, &[0; 12]),
            v2(0x21, 0x11, &[0; V2_BYTES_MAX]),
        ];
        for header in headers {
            assert_eq!(parse(&header), Err(HeaderError::Malformed), "{header:?}");
        }
    }

    proptest! {
        #[test]
        fn a_header_is_incomplete_until_its_last_byte(
            source in any::<IpAddr>(),
            extra in prop::collection::vec(any::<u8>(), 0..20),
        ) {
            for header in [v1(source), v2_tcp(source, &extra)] {
                for length in 0..header.len() {
                    prop_assert_eq!(parse(&header[..length]), Ok(None));
                }
                let expected = Header { length: header.len(), source: Some(source.to_canonical()) };
                prop_assert_eq!(parse(&[header, extra.clone()].concat()), Ok(Some(expected)));
            }
        }

        #[test]
        fn a_damaged_header_never_reaches_beyond_the_input(
            source in any::<IpAddr>(),
            index in any::<usize>(),
            byte in any::<u8>(),
        ) {
            for mut header in [v1(source), v2_tcp(source, &[])] {
                let index = index % header.len();
                header[index] = byte;
                if let Ok(Some(parsed)) = parse(&header) {
                    prop_assert!(parsed.length <= header.len());
                }
            }
        }
    }
}
