//! Validates a search before any node receives it.

use prost::Message;
use proto::{
    model::{Problems, access_log::Filter},
    wire::SearchLogsRequest,
};
use regex::bytes::{Regex, RegexBuilder};

const LAST_MAX: u64 = 10_000;
const STATUSES_MAX: usize = 100;
const TEXT_BYTES_MAX: usize = 1024;
const COMPILED_BYTES_MAX: usize = 4 << 20;
/// The request travels in the nodes' sessions, which an oversized message would close.
const REQUEST_BYTES_MAX: usize = 1 << 20;

/// Checks a request, and returns its compiled pattern if it has one.
pub(super) fn check(request: &SearchLogsRequest) -> Result<Option<Regex>, Problems> {
    if request.encoded_len() > REQUEST_BYTES_MAX {
        return Err(Problems::one("request", format!("must be at most {REQUEST_BYTES_MAX} bytes")));
    }
    for (field, text) in [("service", &request.service), ("stack", &request.stack), ("--grep", &request.grep)]
    {
        if text.len() > TEXT_BYTES_MAX {
            return Err(Problems::one(field, format!("must be at most {TEXT_BYTES_MAX} bytes")));
        }
    }
    let mut problems = Problems::default();
    let targets = [!request.service.is_empty(), !request.stack.is_empty(), request.requests.is_some()];
    if targets.into_iter().filter(|is_set| *is_set).count() != 1 {
        problems.add("target", "specify exactly one of a service, a stack and a request filter");
    }
    if let Some(filter) = &request.requests {
        problems.take("requests", Filter::new(filter, &[]));
        if filter.statuses.len() > STATUSES_MAX {
            problems.add("--status", format!("specify at most {STATUSES_MAX}, or a class such as 5xx"));
        }
    }
    if request.last.is_some_and(|last| last > LAST_MAX) {
        problems.add("--tail", format!("must be at most {LAST_MAX}"));
    }
    let options = request.options.unwrap_or_default();
    // A resumed stream may start after its end.
    if !options.follow && options.since.zip(options.until).is_some_and(|(since, until)| since > until) {
        problems.add("--until", "is earlier than --since: swap them");
    }
    let grep = match request.grep.as_str() {
        "" => None,
        pattern => problems.take("--grep", RegexBuilder::new(pattern).size_limit(COMPILED_BYTES_MAX).build()),
    };
    problems.finish(grep)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::{LogOptions, RequestFilter};

    #[test]
    fn an_invalid_search_is_rejected_with_its_field() {
        let web = || SearchLogsRequest { service: "web".into(), ..Default::default() };
        assert!(check(&web()).unwrap().is_none());
        let requests = Some(RequestFilter { statuses: vec!["6xx".into()], ..Default::default() });
        let options = Some(LogOptions { since: Some(2), until: Some(1), ..Default::default() });
        for (field, request) in [
            ("target", SearchLogsRequest::default()),
            ("target", SearchLogsRequest { stack: "shop".into(), ..web() }),
            ("requests", SearchLogsRequest { requests, ..Default::default() }),
            ("--tail", SearchLogsRequest { last: Some(LAST_MAX + 1), ..web() }),
            ("--until", SearchLogsRequest { options, ..web() }),
            ("--grep", SearchLogsRequest { grep: "(".into(), ..web() }),
            ("--grep", SearchLogsRequest { grep: "a".repeat(TEXT_BYTES_MAX + 1), ..web() }),
            ("request", SearchLogsRequest { grep: "a".repeat(REQUEST_BYTES_MAX), ..web() }),
        ] {
            assert_eq!(check(&request).unwrap_err().0[0].field, field);
        }
    }
}
