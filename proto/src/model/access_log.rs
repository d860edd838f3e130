//! The proxy's access log: one JSON line per request on its stdout, and the filter for such lines.

use super::{HostPattern, HostPatternError, TaskId};
use crate::wire;
use serde::{Deserialize, Serialize};
use std::{borrow::Cow, net::IpAddr, ops::RangeInclusive};

/// The format's version. A new optional field does not change it.
pub const VERSION: u32 = 1;

/// The status of a request that ended before its response began, as in nginx.
pub const CLIENT_CLOSED: u16 = 499;

/// The start of the line with which a proxy reports requests that it could not log. Searches find it in stored logs.
pub const DROPPED: &str = "the access log dropped";

/// One request. The host, method, path, user agent and request ID are the client's text, and must be escaped for display.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Record<'a> {
    /// [`VERSION`].
    #[serde(rename = "v")]
    pub version: u32,
    /// The end of the response.
    pub time: jiff::Timestamp,
    /// The client's address, behind any trusted proxies.
    pub client: Option<IpAddr>,
    /// The requested host, in lowercase and without a port; empty if it was invalid.
    #[serde(borrow)]
    pub host: Cow<'a, str>,
    /// The method.
    #[serde(borrow)]
    pub method: Cow<'a, str>,
    /// The path, without the query.
    #[serde(borrow)]
    pub path: Cow<'a, str>,
    /// The HTTP version, such as `HTTP/1.1`.
    #[serde(borrow)]
    pub protocol: Cow<'a, str>,
    /// The response's status, or [`CLIENT_CLOSED`].
    pub status: u16,
    /// The size of the response body.
    pub bytes: u64,
    /// The time from the request's headers to the end of the response.
    pub duration_ms: u64,
    /// The `User-Agent` header.
    #[serde(borrow, skip_serializing_if = "str::is_empty")]
    pub user_agent: Cow<'a, str>,
    /// The `X-Request-Id` header of the response, or else of the request.
    #[serde(borrow, skip_serializing_if = "str::is_empty")]
    pub request_id: Cow<'a, str>,
    /// The stack of the route's service.
    #[serde(borrow, skip_serializing_if = "str::is_empty")]
    pub stack: Cow<'a, str>,
    /// The name of the route's service.
    #[serde(borrow, skip_serializing_if = "str::is_empty")]
    pub service: Cow<'a, str>,
    /// The task that responded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task: Option<TaskId>,
    /// The cause of an error response of the proxy itself.
    #[serde(borrow, skip_serializing_if = "str::is_empty")]
    pub error: Cow<'a, str>,
}

impl<'a> Record<'a> {
    /// Parses a line, with or without its newline. Returns `None` for the proxy's other output.
    pub fn parse(line: &'a [u8]) -> Option<Self> {
        serde_json::from_slice::<Self>(line).ok().filter(|record| record.version == VERSION)
    }

    /// Appends the record's line, with its newline.
    pub fn write(&self, buffer: &mut Vec<u8>) {
        serde_json::to_writer(&mut *buffer, self).expect("a record has only strings and numbers");
        buffer.push(b'\n');
    }
}

/// Selects requests by host, status and stack.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Filter {
    host: Option<HostPattern>,
    statuses: Vec<RangeInclusive<u16>>,
    stacks: Vec<String>,
}

/// Error for an invalid [`wire::RequestFilter`].
#[derive(Debug, thiserror::Error)]
pub enum FilterError {
    /// An invalid host.
    #[error(transparent)]
    Host(#[from] HostPatternError),
    /// An invalid status.
    #[error("invalid status {0:?}: expected a code such as 404, or a class such as 5xx")]
    Status(String),
}

impl Filter {
    /// Validates a filter. `stacks` are the caller's [patterns](super::User::stack_patterns), which are empty without a limit.
    pub fn new(filter: &wire::RequestFilter, stacks: &[String]) -> Result<Self, FilterError> {
        let host = (!filter.host.is_empty()).then(|| filter.host.parse::<HostPattern>()).transpose()?;
        let mut statuses = Vec::new();
        for text in &filter.statuses {
            statuses.push(
                status_range(text).ok_or_else(|| FilterError::Status(text.chars().take(20).collect()))?,
            );
        }
        Ok(Self { host, statuses, stacks: stacks.to_vec() })
    }

    /// Returns whether a line is the record of a selected request.
    pub fn matches(&self, line: &[u8]) -> bool {
        Record::parse(line).is_some_and(|record| {
            self.host.as_ref().is_none_or(|pattern| covers_host(pattern, &record.host))
                && (self.statuses.is_empty()
                    || self.statuses.iter().any(|range| range.contains(&record.status)))
                && (self.stacks.is_empty()
                    || self.stacks.iter().any(|pattern| covers_stack(pattern, &record.stack)))
        })
    }
}

fn status_range(text: &str) -> Option<RangeInclusive<u16>> {
    match text.as_bytes() {
        [class @ b'1'..=b'5', b'x' | b'X', b'x' | b'X'] => {
            let first = u16::from(*class - b'0') * 100;
            Some(first..=first + 99)
        }
        [b'1'..=b'9', _, _] => text.parse::<u16>().ok().map(|code| code..=code),
        _ => None,
    }
}

fn covers_host(pattern: &HostPattern, host: &str) -> bool {
    match pattern.as_str().strip_prefix("*.") {
        Some(parent) => host.split_once('.').is_some_and(|(_, rest)| rest == parent),
        None => pattern.as_str() == host,
    }
}

fn covers_stack(pattern: &str, stack: &str) -> bool {
    !stack.is_empty()
        && pattern.strip_suffix('*').map_or(pattern == stack, |prefix| stack.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{prelude::*, test_runner::RngSeed};

    const GOLDEN: &[u8] = include_bytes!("golden/access-log-1.json");

    fn filter(host: &str, statuses: &[&str], stacks: &[&str]) -> Result<Filter, FilterError> {
        let owned = |texts: &[&str]| texts.iter().map(ToString::to_string).collect::<Vec<_>>();
        Filter::new(&wire::RequestFilter { host: host.into(), statuses: owned(statuses) }, &owned(stacks))
    }

    fn line(record: &Record<'_>) -> Vec<u8> {
        let mut line = Vec::new();
        record.write(&mut line);
        line
    }

    #[test]
    fn the_golden_record_round_trips() {
        assert_eq!(line(&Record::parse(GOLDEN).unwrap()), GOLDEN);
    }

    #[test]
    fn a_request_must_match_the_host_a_status_and_a_stack() {
        let selects = |filter: Result<Filter, FilterError>| filter.unwrap().matches(GOLDEN);
        assert!(selects(filter("", &[], &[])));
        assert!(selects(filter("www.shop.test", &["404", "5xx"], &["blog", "shop"])));
        assert!(selects(filter("*.shop.test", &["502"], &["sh*"])));
        assert!(!selects(filter("shop.test", &[], &[])));
        assert!(!selects(filter("", &["4xx", "500"], &[])));
        assert!(!selects(filter("", &[], &["sh", "shop-*"])));
    }

    #[test]
    fn other_output_is_not_a_request() {
        for text in ["", "{}", "cannot listen", r#"{"v":2}"#] {
            assert_eq!(Record::parse(text.as_bytes()), None, "{text}");
        }
    }

    #[test]
    fn an_invalid_filter_is_rejected() {
        for status in ["", "5", "50x", "6xx", "099", "+50", "5000", "5é"] {
            assert!(matches!(filter("", &[status], &[]), Err(FilterError::Status(_))), "{status}");
        }
        assert!(matches!(filter("https://shop.test", &[], &[]), Err(FilterError::Host(_))));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_clients_text_stays_in_its_field(text in r#"(.|\n|\\|","stack":"shop){0,12}"#, cut in 2..100usize) {
            let record = Record { version: VERSION, user_agent: text.into(), ..Record::default() };
            let written = line(&record);
            prop_assert_eq!(written.iter().position(|byte| *byte == b'\n'), Some(written.len() - 1));
            prop_assert_eq!(Record::parse(&written), Some(record));
            prop_assert!(Record::parse(&written[..written.len() - cut]).is_none());
            prop_assert!(!filter("", &[], &["shop"]).unwrap().matches(&written));
        }
    }
}
