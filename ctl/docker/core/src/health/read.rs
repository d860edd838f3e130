//! The way back: what clients say of a health check.

use super::Healthcheck;
use crate::times::millis;
use proto::wire::{
    self,
    probe::{Exec, Grpc, Http, Kind, Tcp},
};

/// Says that a test is in none of the known forms.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "unknown test type `{0}`: use [\"CMD\", EXECUTABLE, ARGUMENTS..], [\"CMD-SHELL\", COMMAND] or [\"NONE\"]"
)]
pub struct TestError(String);

impl Healthcheck {
    /// Returns the names of the durations that are below Docker's minimum of 1 ms. Zero means unset.
    pub(crate) fn too_short(&self) -> Vec<&'static str> {
        let durations = [
            ("Interval", self.interval),
            ("Timeout", self.timeout),
            ("StartPeriod", self.start_period),
            ("StartInterval", self.start_interval),
        ];
        let short = durations.into_iter().filter(|(_, nanos)| matches!(nanos, Some(1..1_000_000)));
        short.map(|(name, _)| name).collect()
    }

    /// Reads it; nothing, if it says nothing.
    pub fn into_wire(self) -> Result<Option<wire::Probe>, TestError> {
        let probe = wire::Probe {
            kind: kind(&self.test)?,
            interval_ms: given(self.interval),
            timeout_ms: given(self.timeout),
            retries: self.retries.unwrap_or_default(),
            start_period_ms: self.start_period.map(millis),
            start_interval_ms: given(self.start_interval),
        };
        Ok((probe != wire::Probe::default()).then_some(probe))
    }
}

/// A span, of which docker says that zero means the image's.
fn given(span: Option<u64>) -> Option<u64> {
    span.filter(|span| *span > 0).map(millis)
}

fn kind(test: &[String]) -> Result<Option<Kind>, TestError> {
    let Some((word, rest)) = test.split_first() else { return Ok(None) };
    let one = || match rest {
        [one] => Some(one.as_str()),
        _ => None,
    };
    let port = |text: &str| text.parse().ok();
    let http = |tls| {
        let text = one()?;
        let (number, path) = text.split_at(text.find('/').unwrap_or(text.len()));
        Some(Kind::Http(Http { port: port(number)?, path: path.to_owned(), tls }))
    };
    let kind = match word.as_str() {
        "" if rest.is_empty() => return Ok(None),
        "NONE" => Some(Kind::Disabled(true)),
        "CMD" => Some(Kind::Exec(Exec { args: rest.to_vec() })),
        "CMD-SHELL" => one().map(|command| Kind::Shell(command.to_owned())),
        "TCP" => one().and_then(port).map(|port| Kind::Tcp(Tcp { port })),
        "HTTP" => http(false),
        "HTTPS" => http(true),
        "GRPC" => one().and_then(|text| {
            let (number, service) = text.split_once('/').unwrap_or((text, ""));
            Some(Kind::Grpc(Grpc { port: port(number)?, service: service.to_owned() }))
        }),
        _ => None,
    };
    kind.map(Some).ok_or_else(|| TestError(test.join(" ").chars().take(40).collect()))
}
