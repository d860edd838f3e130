//! Headers that apply to one connection (RFC 9110, 7.6.1), and protocol upgrades.

/// Returns whether a header, by its lowercase name, is never forwarded.
///
/// `Proxy` is no standard header, but CGI-style servers turn it into `HTTP_PROXY`.
pub fn is_hop_by_hop(name: &str) -> bool {
    matches!(
        name,
        "connection"
            | "http2-settings"
            | "keep-alive"
            | "proxy"
            | "proxy-authenticate"
            | "proxy-authorization"
            | "proxy-connection"
            | "te"
            | "transfer-encoding"
            | "upgrade"
    )
}

/// Returns the elements of a comma-separated header value.
pub fn tokens(list: &[u8]) -> impl Iterator<Item = &[u8]> {
    list.split(|byte| *byte == b',').map(<[u8]>::trim_ascii).filter(|token| !token.is_empty())
}

/// Returns whether the protocols of an `Upgrade` header may be tunnelled.
///
/// HTTP/2 and TLS may not: the client could send requests through the tunnel that no route has matched or authorized.
pub fn is_tunnelled(protocols: &[u8]) -> bool {
    let carries_http = |protocol: &[u8]| {
        ["h2", "http", "tls"].into_iter().any(|prefix| {
            protocol.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix.as_bytes()))
        })
    };
    tokens(protocols).next().is_some() && !tokens(protocols).any(carries_http)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn websocket_is_tunnelled_and_http_is_not() {
        for protocols in ["websocket", "WebSocket", "tcp", "SPDY/3.1"] {
            assert!(is_tunnelled(protocols.as_bytes()), "{protocols}");
        }
        for protocols in ["", " , ", "h2c", "websocket, H2C", "HTTP/2.0", "TLS/1.2"] {
            assert!(!is_tunnelled(protocols.as_bytes()), "{protocols}");
        }
    }

    proptest! {
        #[test]
        fn a_list_yields_its_tokens(names in prop::collection::vec("[a-z-]{1,5}", 0..5), separator in "[ \t]?,[ ,]{0,2}") {
            let list = names.join(separator.as_str());
            prop_assert!(tokens(list.as_bytes()).eq(names.iter().map(String::as_bytes)));
        }
    }
}
