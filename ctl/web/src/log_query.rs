//! The log search that a page's URL describes.

use crate::{params::Params, ui::format::shell_word};
use docker_core::times::{read_time_or_age, rfc3339};
use proto::wire::{LogOptions, RequestFilter, SearchLogsRequest};
use tonic::Status;

/// The longest pattern that managers accept.
const PATTERN_BYTES_MAX: usize = 1024;

/// The owner of a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LogTarget {
    /// A service, or one task.
    Service(String),
    Stack(String),
    /// The access log of a host.
    Requests(String),
}

impl LogTarget {
    pub fn name(&self) -> &str {
        let (Self::Service(name) | Self::Stack(name) | Self::Requests(name)) = self;
        name
    }
}

#[derive(Debug, Clone)]
pub struct LogQuery {
    pub target: LogTarget,
    /// Words that lines must contain, in any case.
    pub text: String,
    since: Option<i64>,
    until: Option<i64>,
    statuses: Vec<String>,
}

impl LogQuery {
    /// Reads the parameters `q`, `since`, `until` and `status`.
    pub fn parse(target: LogTarget, params: &Params, now_ms: i64) -> Result<Self, Status> {
        let (since, until) = (time(params, "since", now_ms)?, time(params, "until", now_ms)?);
        if since.zip(until).is_some_and(|(since, until)| since > until) {
            return Err(Status::invalid_argument(
                "the time range ends before it starts: swap Since and Until",
            ));
        }
        let statuses = params.get("status").split([',', ' ']).filter(|status| !status.is_empty());
        let statuses = statuses.map(str::to_owned).collect();
        Ok(Self { target, text: params.get("q").trim().to_owned(), since, until, statuses })
    }

    /// Whether new lines can match.
    pub fn is_open_ended(&self) -> bool {
        self.until.is_none()
    }

    /// Returns the options that select all stored lines of the time range.
    pub fn options(&self) -> LogOptions {
        LogOptions { since: self.since, until: self.until, stdout: true, stderr: true, ..Default::default() }
    }

    /// Returns the search for all stored matches.
    pub fn request(&self) -> SearchLogsRequest {
        let all =
            SearchLogsRequest { grep: self.pattern(), options: Some(self.options()), ..Default::default() };
        match self.target.clone() {
            LogTarget::Service(service) => SearchLogsRequest { service, ..all },
            LogTarget::Stack(stack) => SearchLogsRequest { stack, ..all },
            LogTarget::Requests(host) => {
                let requests = Some(RequestFilter { host, statuses: self.statuses.clone() });
                SearchLogsRequest { requests, ..all }
            }
        }
    }

    /// Returns the equivalent command.
    pub fn command(&self) -> String {
        let noun = match self.target {
            LogTarget::Service(_) => "service",
            LogTarget::Stack(_) => "stack",
            LogTarget::Requests(_) => "route",
        };
        let mut words = vec![format!("shoal {noun} logs")];
        words.extend(self.statuses.iter().map(|status| format!("--status {}", shell_word(status))));
        words.extend(self.since.map(|at| format!("--since {}", rfc3339(at))));
        words.push(self.until.map_or_else(|| "--follow".to_owned(), |at| format!("--until {}", rfc3339(at))));
        if !self.text.is_empty() {
            words.push(format!("--grep {}", shell_word(&self.pattern())));
        }
        words.push(shell_word(self.target.name()));
        words.join(" ")
    }

    /// Matches up to three words in any order, and more in the given one: without lookahead, each order is an alternative.
    fn pattern(&self) -> String {
        let words: Vec<String> = self.text.split_whitespace().map(escape).collect();
        let any_order = match words.as_slice() {
            [] => Some(String::new()),
            [a, b] => Some(format!("(?i){a}.*{b}|{b}.*{a}")),
            [a, b, c] => {
                let orders = [(a, b, c), (b, a, c), (c, a, b)];
                let orders = orders.map(|(a, b, c)| format!("{a}.*{b}.*{c}|{a}.*{c}.*{b}"));
                Some(format!("(?i){}", orders.join("|")))
            }
            _ => None,
        };
        any_order
            .filter(|it| it.len() <= PATTERN_BYTES_MAX)
            .unwrap_or_else(|| format!("(?i){}", words.join(".*")))
    }
}

fn escape(word: &str) -> String {
    let mut escaped = String::new();
    for character in word.chars() {
        if r"\.+*?()|[]{}^$".contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

fn time(params: &Params, name: &str, now_ms: i64) -> Result<Option<i64>, Status> {
    let text = params.get(name).trim();
    if text.is_empty() {
        return Ok(None);
    }
    let age_ms = if text == "now" { Some(0) } else { proto::duration::parse_ms(text).ok() };
    let age = age_ms.map(|age_ms| now_ms.saturating_sub_unsigned(age_ms).max(0));
    // A small number is an age without its unit, and no time in 1970.
    let is_small = text.parse::<f64>().is_ok_and(|seconds| seconds < 1e8);
    age.or_else(|| read_time_or_age(text, now_ms).filter(|_| !is_small)).map(Some).ok_or_else(|| {
        let expected = "expected an age such as 90m or 2d, or a time in UTC such as 2026-01-31 23:00";
        Status::invalid_argument(format!("invalid {name} {text:?}: {expected}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: i64 = 86_400_000;

    fn parse(query: &str) -> Result<LogQuery, Status> {
        LogQuery::parse(LogTarget::Stack("shop".into()), &Params::parse(query.as_bytes()), 3 * DAY_MS)
    }

    #[test]
    fn words_are_searched_literally_and_separately() {
        assert_eq!(
            parse("q=f(1.5)").unwrap().command(),
            r"shoal stack logs --follow --grep '(?i)f\(1\.5\)' shop"
        );
        let grep = |query: &str| parse(query).unwrap().request().grep;
        assert_eq!(grep(""), "");
        assert_eq!(grep("q=a+b"), "(?i)a.*b|b.*a");
        assert_eq!(grep("q=a+b+c"), "(?i)a.*b.*c|a.*c.*b|b.*a.*c|b.*c.*a|c.*a.*b|c.*b.*a");
        assert_eq!(grep("q=a+b+c+d"), "(?i)a.*b.*c.*d");
    }

    #[test]
    fn a_range_consists_of_ages_or_times() {
        let options = parse("since=2d&until=1970-01-03+00:00").unwrap().options();
        assert_eq!((options.since, options.until), (Some(DAY_MS), Some(2 * DAY_MS)));
        assert_eq!(parse("until=now").unwrap().options().until, Some(3 * DAY_MS));
        for query in ["since=yesterday", "since=5", "since=1h&until=2h"] {
            assert!(parse(query).is_err(), "{query}");
        }
    }

    proptest::proptest! {
        #![proptest_config(crate::fixtures::seeded())]

        #[test]
        fn a_time_is_applied_or_rejected(since in "[0-9dhT:.-]{1,22}") {
            if let Ok(query) = parse(&format!("since={since}")) {
                assert!(query.command().contains("--since"));
            }
        }
    }
}
