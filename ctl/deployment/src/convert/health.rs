//! Converts `healthcheck`.

use super::converter::{Converter, is_true, unless_default};
use crate::parse::duration;
use compose::{At, model::Healthcheck};
use proto::{
    model::field_path::HEALTH_CMD,
    wire::{
        Probe,
        probe::{Exec, Kind},
    },
};

/// Returns the health check, or `None` to use the image's unchanged.
pub fn convert(check: &Healthcheck, cx: &mut Converter) -> Option<Probe> {
    cx.record(HEALTH_CMD, &check.at);
    let form = check.test.first().map(|word| word.as_str());
    if form == Some("NONE") || is_true(&check.disable) {
        return Some(Probe { kind: Some(Kind::Disabled(true)), ..Default::default() });
    }
    let args: Vec<String> = check.test.iter().skip(1).map(|word| word.value.clone()).collect();
    // Deployed services rely on the joined form, and would become unhealthy with Docker's meaning.
    if let (Some("CMD-SHELL"), Some(extra)) = (form, check.test.get(2)) {
        let message = "the items after CMD-SHELL are joined into one command, but Docker runs only the first: \
             write the command as one string, or use CMD";
        cx.warn(extra, message);
    }
    let kind = form.and_then(|form| match form {
        "CMD-SHELL" => Some(args.join(" ")).filter(|command| !command.is_empty()).map(Kind::Shell),
        "CMD" => Some(Kind::Exec(Exec { args })),
        // The loader has reported it.
        _ => None,
    });
    let mut time =
        |name, text: &Option<At<String>>| cx.parse(HEALTH_CMD.child(name), text, duration::parse_ms);
    // Zero selects the default, except for the start period.
    unless_default(Probe {
        kind,
        interval_ms: time("interval_ms", &check.interval).filter(|ms| *ms > 0),
        timeout_ms: time("timeout_ms", &check.timeout).filter(|ms| *ms > 0),
        start_period_ms: time("start_period_ms", &check.start_period),
        start_interval_ms: time("start_interval_ms", &check.start_interval).filter(|ms| *ms > 0),
        retries: cx.copy(HEALTH_CMD.child("retries"), &check.retries).unwrap_or_default(),
    })
}
