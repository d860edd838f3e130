//! The `Alerts` check.

use crate::problem::{Check, Harm, Object};
use proto::wire::AlertChannel;

/// Checks the last delivery of each channel. Returns `None` without channels.
pub(crate) fn check(channels: &[AlertChannel]) -> Option<Check> {
    let (working, failing): (Vec<_>, Vec<_>) = channels.iter().partition(|it| it.error.is_empty());
    let problems = failing.iter().map(|channel| {
        let AlertChannel { name, error, queued, dropped, .. } = channel;
        let reason = format!("cannot deliver alerts ({queued} queued, {dropped} dropped): {error}");
        let command = format!("shoal alert channel test {name}");
        // Only another channel can report it.
        Object::new("channel", name, "", "alerts")
            .problem(Harm::Risk, reason, &command)
            .alerts_if(!working.is_empty())
    });
    let summary = format!("{} of {} channels working", working.len(), channels.len());
    (!channels.is_empty()).then(|| Check::new(summary, problems.collect()))
}
