//! Cron expressions, as robfig/cron reads them too: `@every 1h30m`, and a time zone before the rest.

use super::zone::{Clock, ZoneName};
use croner::{
    Cron, CronDateTime,
    parser::{CronParser, FixedTimeRule, Seconds, Year},
};
use jiff::SignedDuration;
use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// A cron expression that comes to pass. One that this program can't read, as a newer one wrote it, never does.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct CronExpression(String);

/// What to write.
const RIGHT: &str = "expected minute, hour, day of month, month and day of week, such as `0 3 * * *` for 03:00 every day, with an optional leading \
                     seconds field, or @hourly, @daily, @weekly, @monthly, @yearly, or `@every 1h30m`";
/// What the fields of an expression are; the first may be left out.
const FIELDS: [&str; 6] = ["second", "minute", "hour", "day of the month", "month", "day of the week"];
/// The least and the largest value of each.
const BOUNDS: [[u8; 2]; 6] = [[0, 59], [0, 59], [0, 23], [1, 31], [1, 12], [0, 6]];

/// Says why a text is no cron expression.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CronExpressionError {
    /// It is empty.
    #[error("the cron expression is empty: {RIGHT}")]
    Missing,
    /// It can't be read.
    #[error("`{text}` is not a cron expression ({why}): {RIGHT}")]
    Malformed {
        /// What was given.
        text: String,
        /// What is wrong with it.
        why: String,
    },
    /// No date is like that.
    #[error("`{0}` never matches: there is no such date")]
    Never(String),
}

/// What an expression means.
enum Times {
    /// Dates and times of day.
    Dated(Box<Cron>),
    /// Each so many seconds, counted from 1970: so every manager finds the same times, whenever it looks.
    Every(i64),
}

impl CronExpression {
    /// The time zone that it begins with, if it does.
    pub fn zone(&self) -> Option<ZoneName> {
        split(&self.0).0?.parse().ok()
    }

    pub(super) fn next(&self, after: &Clock) -> Option<Clock> {
        parse(&self.0).ok()?.next(after)
    }

    pub(super) fn last(&self, until: &Clock) -> Option<Clock> {
        match parse(&self.0).ok()? {
            Times::Dated(cron) => cron.find_previous_occurrence(until, true).ok(),
            Times::Every(seconds) => until.checked_add_seconds(-until.second().rem_euclid(seconds)),
        }
    }
}

impl Times {
    fn next(&self, after: &Clock) -> Option<Clock> {
        match self {
            Times::Dated(cron) => cron.find_next_occurrence(after, false).ok(),
            Times::Every(seconds) => after.checked_add_seconds(seconds - after.second().rem_euclid(*seconds)),
        }
    }
}

/// The time zone that an expression begins with, and the rest.
fn split(text: &str) -> (Option<&str>, &str) {
    let named = text.strip_prefix("CRON_TZ=").or(text.strip_prefix("TZ="));
    named.and_then(|named| named.split_once(' ')).map_or((None, text), |(zone, times)| (Some(zone), times))
}

fn parse(text: &str) -> Result<Times, String> {
    let (zone, times) = split(text);
    if let Some(Err(error)) = zone.map(str::parse::<ZoneName>) {
        return Err(error.to_string());
    }
    match times.strip_prefix("@every ") {
        Some(span) => match interval_seconds(span) {
            Some(seconds @ 1..) => Ok(Times::Every(seconds)),
            _ => Err(format!("`{span}` is not a duration of at least 1s, in the units s, m, h, d and w")),
        },
        None => dated(times).map(|cron| Times::Dated(Box::new(cron))),
    }
}

/// Go's syntax has days and weeks here. jiff's also has units in words, such as `90seconds`.
fn interval_seconds(span: &str) -> Option<i64> {
    let go = crate::duration::parse_ms(span).ok().and_then(|ms| i64::try_from(ms / 1000).ok());
    go.or_else(|| Some(span.parse::<SignedDuration>().ok()?.as_secs()))
}

fn dated(text: &str) -> Result<Cron, String> {
    // Times of day that are named, even several, come once a day whatever clocks do; steps go on at their pace.
    let rule = FixedTimeRule::NoWildcard;
    let parser =
        CronParser::builder().seconds(Seconds::Optional).year(Year::Disallowed).fixed_time_rule(rule).build();
    parser.parse(&with_ranges(text)).map_err(|_| wrong_with(&parser, text))
}

/// Writes a single value with a step as the range that robfig/cron takes it for: `5/15` is `5-59/15`. What the parser itself can make of
/// it has Sunday in `1/3`, as day 7.
fn with_ranges(text: &str) -> String {
    let fields: Vec<&str> = text.split(' ').collect();
    let Some(first) = BOUNDS.len().checked_sub(fields.len()) else { return text.to_owned() };
    let ranged = |part: &str, [least, largest]: [u8; 2]| {
        let single = part.split_once('/').filter(|_| !part.contains(['*', '?', '-', '#']));
        match single {
            Some((start, step)) if start.parse::<u8>() == Ok(least) => format!("*/{step}"),
            Some((start, step)) => format!("{start}-{largest}/{step}"),
            None => part.to_owned(),
        }
    };
    let fields = fields.iter().zip(&BOUNDS[first..]).map(|(field, &bounds)| {
        let parts: Vec<String> = field.split(',').map(|part| ranged(part, bounds)).collect();
        parts.join(",")
    });
    fields.collect::<Vec<String>>().join(" ")
}

/// Says what the parser does not take.
fn wrong_with(parser: &CronParser, text: &str) -> String {
    let fields: Vec<&str> = text.split(' ').collect();
    match fields.len() {
        _ if text.starts_with('@') => format!("unknown macro `{text}`"),
        count @ (5 | 6) => {
            let is_wrong = |nth: &usize| {
                let mut others = vec!["*"; count];
                others[*nth] = fields[*nth];
                parser.parse(&with_ranges(&others.join(" "))).is_err()
            };
            let wrong = (0..count).find(is_wrong);
            let told = |nth: usize| {
                format!("`{}` is not a valid {}", fields[nth], FIELDS[FIELDS.len() - count + nth])
            };
            wrong.map_or_else(|| "invalid combination of fields".to_owned(), told)
        }
        count => format!("expected 5 or 6 fields, got {count}"),
    }
}

impl FromStr for CronExpression {
    type Err = CronExpressionError;

    fn from_str(text: &str) -> Result<Self, CronExpressionError> {
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        match parse(&text) {
            _ if text.is_empty() => Err(CronExpressionError::Missing),
            Err(why) => Err(CronExpressionError::Malformed { text, why }),
            Ok(times) if times.next(&Clock::default()).is_none() => Err(CronExpressionError::Never(text)),
            Ok(_) => Ok(Self(text)),
        }
    }
}

impl fmt::Display for CronExpression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
