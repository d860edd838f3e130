//! Validation of the absolute HTTP URLs in redirects and ACME settings.

use super::bounds::shown;
use std::{net::Ipv6Addr, num::NonZeroU16};

/// The maximum length of a URL in bytes.
const URL_BYTES_MAX: usize = 2000;

/// The parts of a valid URL.
pub(super) struct Url<'a> {
    pub(super) is_https: bool,
    /// The host with its port, if it has one.
    pub(super) authority: &'a str,
    pub(super) has_path: bool,
}

/// Parses a URL that is safe to put into a header.
pub(super) fn parse(url: &str) -> Result<Url<'_>, String> {
    let invalid = |reason: &str| format!("invalid URL `{}`: {reason}", shown(url));
    let (is_https, rest) = match url.split_once("://") {
        Some(("https", rest)) => (true, rest),
        Some(("http", rest)) => (false, rest),
        _ => return Err(invalid("it must start with https:// or http://")),
    };
    let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    if authority.contains('@') {
        Err("a URL must not contain credentials: remove the part before `@`".to_owned())
    } else if url.len() > URL_BYTES_MAX {
        Err(invalid(&format!("use at most {URL_BYTES_MAX} bytes")))
    } else if !url.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\') {
        Err(invalid("percent-encode spaces, backslashes and characters outside ASCII"))
    } else if !is_authority(authority) {
        Err(invalid("expected HOST or HOST:PORT after the scheme"))
    } else if path.starts_with(['?', '#']) {
        Err(invalid("add `/` before the query or fragment"))
    } else {
        Ok(Url { is_https, authority, has_path: !path.is_empty() })
    }
}

fn is_authority(authority: &str) -> bool {
    let is_port = |port: &str| !port.starts_with('+') && port.parse::<NonZeroU16>().is_ok();
    let host = match authority.rsplit_once(':') {
        Some((host, port)) if is_port(port) => host,
        _ => authority,
    };
    match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        Some(address) => address.parse::<Ipv6Addr>().is_ok(),
        None => {
            !host.is_empty()
                && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::near;
    use proptest::prelude::*;

    #[test]
    fn only_absolute_http_urls_without_credentials_are_accepted() {
        for good in ["https://a.test", "http://a.test:81/x?y#z", "https://[fd00::1]", "https://[fd00::1]:8/"]
        {
            assert!(parse(good).is_ok(), "{good}");
        }
        for bad in [
            "/x",
            "ftp://a",
            "https://",
            "https://a:0",
            "https://a:b",
            "https://u@a",
            "https://a?x",
            "https://a/\r\nb",
        ] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }

    proptest! {
        #![proptest_config(crate::testing::seeded())]

        #[test]
        fn an_accepted_url_is_a_valid_header_value(url in near(&["https://a.test:8443/x?y", "http://[fd00::1]"])) {
            prop_assert!(parse(&url).is_err() || url.bytes().all(|byte| byte.is_ascii_graphic()));
        }
    }
}
