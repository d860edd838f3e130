//! What the number of a service's tasks follows, from options, and from the one line that `--autoscale` takes.

pub use deployment::spec::autoscale::{new, percent, target_value};

use super::{autoscale_schedules, scaling_steps};
use crate::{
    args::service::AutoscaleOptions,
    parse::{csv, duration},
};
use proto::{
    model::Problems,
    wire::{MetricQuery, ScalingPace, ServiceSpec},
};
use std::fmt::Display;

const OPTION: &str = "--autoscale";

/// Changes what the line names; `off` ends it.
pub fn apply_line(line: &str, spec: &mut ServiceSpec, problems: &mut Problems) {
    if line == "off" {
        spec.autoscale = None;
        return;
    }
    if let Some(options) = problems.take(OPTION, options_of(line)) {
        apply(&options, |_| OPTION.to_owned(), spec, problems);
    }
}

/// Reads `min=2,max=10,cpu=70`.
fn options_of(line: &str) -> Result<AutoscaleOptions, String> {
    let form = || {
        format!(
            "invalid value `{line}`: expected comma-separated KEY=VALUE pairs, such as min=2,max=10,cpu=70, or off"
        )
    };
    let mut options = AutoscaleOptions::default();
    for field in csv::split(line).ok_or_else(form)? {
        let (key, value) = field.split_once('=').ok_or_else(form)?;
        let option = match key {
            "min" => &mut options.min,
            "max" => &mut options.max,
            "cpu" => &mut options.cpu,
            "memory" => &mut options.memory,
            "connections" => &mut options.connections,
            "requests" => &mut options.requests,
            "concurrency" => &mut options.concurrency,
            "query" => &mut options.query,
            "url" => &mut options.url,
            "login" => &mut options.login,
            "target" => &mut options.target,
            "tolerance" => &mut options.tolerance,
            "up-window" => &mut options.up_window,
            "down-window" => &mut options.down_window,
            "up-step" => &mut options.up_step,
            "down-step" => &mut options.down_step,
            "idle" => &mut options.idle,
            _ => {
                return Err(format!(
                    "unknown key `{key}`: expected min, max, cpu, memory, connections, requests, concurrency, \
                     query, url, login, target, tolerance, up-window, down-window, up-step, down-step or idle"
                ));
            }
        };
        *option = Some(value.to_owned());
    }
    Ok(options)
}

/// Changes what was given; `option` tells by what name people know each.
pub fn apply(
    options: &AutoscaleOptions,
    option: impl Fn(&str) -> String,
    spec: &mut ServiceSpec,
    problems: &mut Problems,
) {
    autoscale_schedules::apply(&options.schedule, &option("schedule"), &mut spec.autoscale, problems);
    let autoscale = spec.autoscale.get_or_insert_with(new);
    for (name, given, number) in [
        ("min", &options.min, &mut autoscale.min),
        ("max", &options.max, &mut autoscale.max),
        ("cpu", &options.cpu, &mut autoscale.cpu_percent),
        ("memory", &options.memory, &mut autoscale.memory_percent),
    ] {
        set(problems, &option(name), given, percent, |read| *number = read);
    }
    for (name, given, target) in [
        ("connections", &options.connections, &mut autoscale.connections),
        ("requests", &options.requests, &mut autoscale.requests),
        ("concurrency", &options.concurrency, &mut autoscale.concurrency),
    ] {
        set(problems, &option(name), given, target_value, |read| *target = read);
    }
    set(problems, &option("tolerance"), &options.tolerance, percent, |read| {
        autoscale.tolerance_percent = Some(read);
    });
    for (name, window, step, pace) in [
        ("up", &options.up_window, &options.up_step, &mut autoscale.up),
        ("down", &options.down_window, &options.down_step, &mut autoscale.down),
    ] {
        set(problems, &option(&format!("{name}-window")), window, duration::parse_ms, |read| {
            pace.get_or_insert_default().window_ms = Some(read);
        });
        set(problems, &option(&format!("{name}-step")), step, scaling_steps::read, |read| {
            let window_ms = pace.as_ref().and_then(|pace| pace.window_ms);
            *pace = Some(ScalingPace { window_ms, ..read });
        });
    }
    set(problems, &option("idle"), &options.idle, duration::parse_ms, |read| autoscale.idle_ms = read);
    if options.query.as_deref() == Some("") {
        autoscale.query = None;
        return;
    }
    if [&options.query, &options.url, &options.login, &options.target].iter().all(|given| given.is_none()) {
        return;
    }
    let query: &mut MetricQuery = autoscale.query.get_or_insert_default();
    query.query = options.query.clone().unwrap_or(std::mem::take(&mut query.query));
    query.url = options.url.clone().unwrap_or(std::mem::take(&mut query.url));
    query.login = options.login.clone().unwrap_or(std::mem::take(&mut query.login));
    set(problems, &option("target"), &options.target, target_value, |read| query.target = read);
}

fn set<T, E: Display>(
    problems: &mut Problems,
    option: &str,
    given: &Option<String>,
    read: impl FnOnce(&str) -> Result<T, E>,
    set: impl FnOnce(T),
) {
    if let Some(value) = super::given(problems, option, given, read) {
        set(value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::Autoscale;
    use proto::wire::ScalingStep;

    fn applied(lines: &[&str]) -> Result<Option<Autoscale>, String> {
        let (mut spec, mut problems) = (ServiceSpec::default(), Problems::default());
        lines.iter().for_each(|line| apply_line(line, &mut spec, &mut problems));
        problems.finish(spec.autoscale).map_err(|problems| problems.to_string())
    }

    #[test]
    fn a_line_changes_what_it_names_and_off_ends_it() {
        let first = "max=9,cpu=70%,down-window=1m,down-step=1";
        let steps = vec![ScalingStep { tasks: 1, ..Default::default() }];
        let down = Some(ScalingPace { window_ms: Some(60_000), steps, ..Default::default() });
        let expected = Autoscale { min: 1, max: 9, cpu_percent: 70, down, ..Default::default() };
        assert_eq!(applied(&[first]), Ok(Some(expected.clone())));
        let query = r#"cpu=0,url=http://p,login=me:secret,target=2.5,"query=sum(up{a=""b"",c=""d""})""#;
        let asked = MetricQuery {
            url: "http://p".into(),
            query: r#"sum(up{a="b",c="d"})"#.into(),
            target: 2.5,
            login: "me:secret".into(),
        };
        let changed = Autoscale { cpu_percent: 0, query: Some(asked), ..expected.clone() };
        assert_eq!(applied(&[first, query]), Ok(Some(changed)));
        assert_eq!(applied(&[first, query, "query=,cpu=70"]), Ok(Some(expected.clone())));
        let idle = Autoscale { idle_ms: 600_000, ..expected.clone() };
        assert_eq!(applied(&[first, "idle=10m"]), Ok(Some(idle)));
        assert_eq!(applied(&[first, "idle=10m", "idle=0s"]), Ok(Some(expected)));
        assert_eq!(applied(&[first, "off"]), Ok(None));
    }

    #[test]
    fn requests_and_concurrency_are_set_and_disabled_separately() {
        let autoscale = applied(&["max=9,requests=50,concurrency=2.5", "requests=0"]).unwrap().unwrap();
        assert_eq!((autoscale.requests, autoscale.concurrency), (0.0, 2.5));
    }

    #[test]
    fn what_is_wrong_with_a_line_is_said_with_what_would_be_right() {
        for (line, says) in [
            ("on", "such as min=2,max=10,cpu=70"),
            ("replicas=3", "unknown key `replicas`"),
            ("requests=many", "invalid number `many`"),
            ("max=many", "`many` is not a count"),
            ("connections=many", "invalid number `many`"),
            ("up-step=few", "invalid step"),
            ("url=http://p,query=up,target=much", "invalid number `much`"),
            ("down-window=5", "invalid duration"),
        ] {
            let refused = applied(&[line]).unwrap_err();
            assert!(refused.starts_with("--autoscale: ") && refused.contains(says), "{line}: {refused}");
        }
    }
}
