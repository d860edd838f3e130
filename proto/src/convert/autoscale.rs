//! Autoscaling, with all that people can get wrong about it.

use super::{REPLICAS_MAX, bounds, scaling_pace, schedule::times, time::millis};
use crate::{
    model::{
        Autoscale, Autoscaling, EndpointMode, MetricLogin, MetricQuery, Problems, ScalingPace,
        ScheduledBounds, ServiceMode, TaskSpec,
        autoscale::TOLERANCE_PERCENT,
        field_path::{self as field, Field},
    },
    wire,
};
use std::time::Duration;

pub(super) const OPTION: Field = field::AUTOSCALE;
/// The most that a target can be, in percent: tasks may use more than what is reserved for them.
const TARGET_MAX: u32 = 10_000;
/// The longest login: tokens may have some thousand bytes, and web servers take no more.
const LOGIN_BYTES_MAX: usize = 8000;
/// The shortest time without connections that counts: nodes tell of them every few seconds.
const IDLE_MIN: Duration = Duration::from_secs(10);
/// The scaling triggers, for messages.
const FOLLOWED: &str = "requests, concurrency, cpu, memory, connections, query or a schedule";
const SCHEDULE_OPTION: Field = field::AUTOSCALE_SCHEDULE;
/// The most schedules, as the leader looks at all of them every few seconds.
const SCHEDULES_MAX: usize = 50;

impl From<&Autoscale> for wire::Autoscale {
    fn from(autoscale: &Autoscale) -> Self {
        wire::Autoscale {
            min: autoscale.min,
            max: autoscale.max,
            cpu_percent: autoscale.cpu.unwrap_or(0),
            memory_percent: autoscale.memory.unwrap_or(0),
            query: autoscale.query.as_ref().map(|query| wire::MetricQuery {
                url: query.url.clone(),
                query: query.query.clone(),
                target: query.target,
                login: query.login.iter().map(|_| MetricLogin::SHOWN).collect(),
            }),
            tolerance_percent: Some(autoscale.tolerance),
            up: Some((&autoscale.up).into()),
            down: Some((&autoscale.down).into()),
            connections: autoscale.connections.unwrap_or(0.0),
            schedules: autoscale.schedules.iter().map(Into::into).collect(),
            idle_ms: autoscale.idle.map_or(0, millis),
            requests: autoscale.requests.unwrap_or(0.0),
            concurrency: autoscale.concurrency.unwrap_or(0.0),
        }
    }
}

impl From<&ScheduledBounds> for wire::ScheduledBounds {
    fn from(schedule: &ScheduledBounds) -> Self {
        wire::ScheduledBounds {
            cron: schedule.expression.to_string(),
            time_zone: schedule.zone.to_string(),
            duration_ms: millis(schedule.lasts),
            min: schedule.min,
            max: schedule.max,
        }
    }
}

impl From<&Autoscaling> for wire::Autoscaling {
    fn from(last: &Autoscaling) -> Self {
        wire::Autoscaling { replicas: last.replicas, decided_at: last.at.0, reason: last.reason.clone() }
    }
}

/// Reads what a service is scaled by, and whether that can be measured of its tasks.
pub(super) fn autoscale(
    wire: Option<wire::Autoscale>,
    (mode, task): (ServiceMode, &TaskSpec),
    problems: &mut Problems,
) -> Option<Autoscale> {
    let wire = wire?;
    let mut wrong = |what: String| problems.add(OPTION, what);
    if !matches!(mode, ServiceMode::Replicated { .. }) {
        wrong("only replicated services can be autoscaled: remove the option".into());
    }
    let idle = Some(Duration::from_millis(wire.idle_ms)).filter(|idle| !idle.is_zero());
    if idle.is_some_and(|idle| idle < IDLE_MIN) {
        wrong(format!("idle is too short: must be at least {IDLE_MIN:?}"));
    }
    let follows_load = wire.cpu_percent > 0
        || wire.memory_percent > 0
        || [wire.connections, wire.requests, wire.concurrency] != [0.0; 3]
        || wire.query.is_some();
    let (min, max) = match mode {
        // There are as many as people ask for, or none.
        ServiceMode::Replicated { replicas } if idle.is_some() && !follows_load && wire.max == 0 => {
            let all = wire.min.max(replicas);
            (all, all)
        }
        _ => (wire.min, wire.max),
    };
    if min == 0 {
        wrong(
            "min=0 is not supported: use at least 1, and add idle=10m to scale to zero while there are no connections"
                .into(),
        );
    }
    if max == 0 && min > 0 {
        wrong("max is required: set the maximum number of replicas, such as max=10".into());
    } else if max < min || max > REPLICAS_MAX {
        wrong(format!("max={max} must be at least min ({min}) and at most {REPLICAS_MAX}"));
    }
    for (name, percent, base, options) in [
        ("cpu", wire.cpu_percent, task.cpu_base(), "--reserve-cpu or --limit-cpu"),
        ("memory", wire.memory_percent, task.memory_base(), "--reserve-memory or --limit-memory"),
    ] {
        if percent > TARGET_MAX {
            wrong(format!("{name}={percent} is too high: must be at most {TARGET_MAX} percent"));
        }
        if percent > 0 && base.is_none() {
            wrong(format!(
                "{name}={percent} is a percentage and requires a reservation or limit: set {options} with `shoal service update`"
            ));
        }
    }
    let query = wire.query.and_then(|asked| query(asked, problems));
    let (cpu, memory) =
        (Some(wire.cpu_percent).filter(|&it| it > 0), Some(wire.memory_percent).filter(|&it| it > 0));
    let connections = target("connections", wire.connections, "new connections per second", problems);
    let requests = target("requests", wire.requests, "requests per second", problems);
    let concurrency = target("concurrency", wire.concurrency, "requests in flight", problems);
    if !follows_load && wire.schedules.is_empty() {
        match idle {
            None => problems.add(
                OPTION,
                format!(
                    "a scaling trigger is required: set {FOLLOWED}, or idle to scale to zero while there are no connections"
                ),
            ),
            Some(_) if min < max => problems.add(
                OPTION,
                format!(
                    "scaling above min={min} requires a trigger: set {FOLLOWED}, or remove max"
                ),
            ),
            Some(_) => {}
        }
    }
    let schedules = schedules(wire.schedules, max, problems);
    let tolerance = wire.tolerance_percent.unwrap_or(TOLERANCE_PERCENT);
    if tolerance >= 100 {
        problems.add(OPTION, format!("tolerance={tolerance} is too high: must be less than 100"));
    }
    let up = scaling_pace::read(wire.up, ScalingPace::UP, problems);
    let down = scaling_pace::read(wire.down, ScalingPace::DOWN, problems);
    Some(Autoscale {
        min,
        max,
        cpu,
        memory,
        query,
        tolerance,
        up,
        down,
        connections,
        schedules,
        idle,
        requests,
        concurrency,
    })
}

/// Reads a target per task; zero is none.
fn target(key: &str, value: f64, unit: &str, problems: &mut Problems) -> Option<f64> {
    if !value.is_finite() || value < 0.0 {
        problems.add(OPTION, format!("{key} must be greater than 0: it is the target of {unit} per task"));
    }
    (value != 0.0).then_some(value)
}

/// Reads when the bounds are higher than between `min` and `max`.
fn schedules(wires: Vec<wire::ScheduledBounds>, max: u32, problems: &mut Problems) -> Vec<ScheduledBounds> {
    if wires.len() > SCHEDULES_MAX {
        problems.add(
            SCHEDULE_OPTION,
            format!("too many schedules ({}): the limit is {SCHEDULES_MAX}", wires.len()),
        );
    }
    let read = |(index, wire)| schedule(SCHEDULE_OPTION.at(index), wire, max, problems);
    wires.into_iter().enumerate().filter_map(read).collect()
}

fn schedule(
    entry: Field,
    wire: wire::ScheduledBounds,
    usual_max: u32,
    problems: &mut Problems,
) -> Option<ScheduledBounds> {
    let wire::ScheduledBounds { cron, time_zone, duration_ms, min, max } = wire;
    let mut wrong = |what: String| problems.add(entry, what);
    if (min, max) == (0, 0) {
        wrong(format!("`{cron}` has no effect: set min, max or both"));
    }
    if duration_ms == 0 {
        wrong(format!("`{cron}` requires a duration, such as for=10h"));
    }
    let most = usual_max.max(max);
    if min > most {
        wrong(format!("`{cron}` has min={min}, which must be at most {most}: raise the schedule's max too"));
    }
    if max > REPLICAS_MAX {
        wrong(format!("`{cron}` has max={max}, which must be at most {REPLICAS_MAX}"));
    }
    let lasts = bounds::span(entry, duration_ms, problems);
    let (expression, zone) = times(&cron, &time_zone, [entry; 2], problems)?;
    Some(ScheduledBounds { expression, zone, lasts, min, max })
}

/// Notes that nobody could connect to a service that has no task.
pub(super) fn check_idle(
    autoscale: Option<&Autoscale>,
    endpoint_mode: EndpointMode,
    problems: &mut Problems,
) {
    if autoscale.is_some_and(|by| by.idle.is_some()) && endpoint_mode == EndpointMode::Dnsrr {
        problems.add(
            OPTION,
            "idle conflicts with --endpoint-mode dnsrr, which has no VIP to receive connections at zero replicas: use vip, or remove idle",
        );
    }
}

fn query(wire: wire::MetricQuery, problems: &mut Problems) -> Option<MetricQuery> {
    let wire::MetricQuery { url, query, target, login } = wire;
    let is_web = |url: &str| {
        url.strip_prefix("http://").or(url.strip_prefix("https://")).is_some_and(|rest| !rest.is_empty())
    };
    if !is_web(&url) {
        problems
            .add(OPTION, "url must be the URL of a Prometheus server, such as http://prometheus.lan:9090");
    }
    if url.contains(['?', '#']) {
        problems.add(
            OPTION,
            "url must not have a query or fragment, because the API path is appended to it: remove everything from `?` or `#` on",
        );
    }
    let has_login = |url: &str| {
        let rest = url.split_once("://").map(|(_, rest)| rest);
        rest.and_then(|rest| rest.split('/').next()).is_some_and(|server| server.contains('@'))
    };
    if has_login(&url) {
        problems.add(
            OPTION,
            "url must not contain credentials, because all users can read it: remove the part before `@` and set login=USER:PASSWORD",
        );
    }
    if login.len() > LOGIN_BYTES_MAX || login.contains(char::is_control) {
        problems.add(
            OPTION,
            format!("login must be USER:PASSWORD or a token, on one line of at most {LOGIN_BYTES_MAX} bytes"),
        );
    }
    if !(target.is_finite() && target > 0.0) {
        problems.add(OPTION, "target must be greater than 0: it is the target query value per task");
    }
    let url = bounds::text(OPTION, url, problems)?;
    let query = bounds::text(OPTION, query, problems);
    if query.is_none() {
        problems.add(OPTION, "url requires query: set url, query and target");
    }
    let login = Some(login).filter(|login| !login.is_empty()).map(MetricLogin);
    Some(MetricQuery { url, query: query?, target, login })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{ServiceSpec, ZoneName};

    fn read(autoscale: wire::Autoscale, limit_cpu: u64) -> Result<Option<Autoscale>, String> {
        let container = Some(wire::ContainerSpec { image: "app".into(), ..Default::default() });
        let limits = Some(wire::Resources { nano_cpus: limit_cpu, ..Default::default() });
        let task = Some(wire::TaskSpec { container, limits, ..Default::default() });
        let spec =
            wire::ServiceSpec { name: "web".into(), task, autoscale: Some(autoscale), ..Default::default() };
        ServiceSpec::try_from(spec).map(|spec| spec.autoscale).map_err(|problems| problems.to_string())
    }

    #[test]
    fn what_is_not_given_is_as_kubernetes_has_it() {
        let given = wire::Autoscale { min: 1, max: 9, cpu_percent: 70, ..Default::default() };
        let expected = Autoscale { cpu: Some(70), ..Autoscale::between(1, 9) };
        assert_eq!(read(given, 1_000_000_000), Ok(Some(expected)));
    }

    #[test]
    fn nobody_is_told_the_login_of_a_prometheus_server() {
        let (url, query) = ("http://p".into(), "up".into());
        let asked = wire::MetricQuery { url, query, target: 1.0, login: "me:secret".into() };
        let by_query = wire::Autoscale { min: 1, max: 9, query: Some(asked), ..Default::default() };
        let read = read(by_query, 0).unwrap().unwrap();
        assert_eq!(read.query.as_ref().unwrap().login, Some(MetricLogin("me:secret".into())));
        assert!(!format!("{read:?}").contains("secret"));
        assert_eq!(wire::Autoscale::from(&read).query.unwrap().login, "***");
    }

    #[test]
    fn a_service_that_is_only_to_be_idle_has_all_its_tasks_or_none() {
        let idle = wire::Autoscale { min: 1, idle_ms: 600_000, ..Default::default() };
        let numbers = |autoscale| read(autoscale, 0).map(|read| read.map(|by| (by.min, by.max, by.idle)));
        let expected = |number| Ok(Some((number, number, Some(Duration::from_secs(600)))));
        assert_eq!(numbers(idle.clone()), expected(1));
        assert_eq!(numbers(wire::Autoscale { min: 3, ..idle.clone() }), expected(3));
        assert_eq!(numbers(wire::Autoscale { min: 3, max: 3, ..idle.clone() }), expected(3));
        let more = wire::Autoscale { max: 3, ..idle };
        let refused = numbers(more.clone()).unwrap_err();
        assert!(refused.contains("scaling above min=1"), "{refused}");
        let daily =
            wire::ScheduledBounds { cron: "@daily".into(), duration_ms: 1000, min: 3, ..Default::default() };
        let (min, max, _) = numbers(wire::Autoscale { schedules: vec![daily], ..more }).unwrap().unwrap();
        assert_eq!((min, max), (1, 3));
    }

    #[test]
    fn a_name_that_leads_to_tasks_can_not_have_the_first_one_start() {
        let container = Some(wire::ContainerSpec { image: "app".into(), ..Default::default() });
        let spec = wire::ServiceSpec {
            name: "web".into(),
            task: Some(wire::TaskSpec { container, ..Default::default() }),
            endpoint_mode: wire::EndpointMode::Dnsrr.into(),
            autoscale: Some(wire::Autoscale { min: 1, idle_ms: 600_000, ..Default::default() }),
            ..Default::default()
        };
        let refused = ServiceSpec::try_from(spec).unwrap_err().to_string();
        assert!(refused.starts_with("--autoscale: idle conflicts with --endpoint-mode dnsrr"), "{refused}");
    }

    #[test]
    fn schedules_alone_are_enough_and_each_has_to_change_something() {
        let daily = wire::ScheduledBounds {
            cron: "0 8 * * *".into(),
            duration_ms: 36_000_000,
            min: 5,
            ..Default::default()
        };
        let given = |schedule: &wire::ScheduledBounds| {
            read(
                wire::Autoscale { min: 1, max: 9, schedules: vec![schedule.clone()], ..Default::default() },
                0,
            )
        };
        let lasts = Duration::from_secs(36_000);
        let expected = ScheduledBounds {
            expression: "0 8 * * *".parse().unwrap(),
            zone: ZoneName::default(),
            lasts,
            min: 5,
            max: 0,
        };
        assert_eq!(given(&daily).unwrap().unwrap().schedules, [expected]);
        for (wrong, says) in [
            (wire::ScheduledBounds { cron: "often".into(), ..daily.clone() }, "not a cron expression"),
            (wire::ScheduledBounds { time_zone: "Mars".into(), ..daily.clone() }, "not a time zone"),
            (wire::ScheduledBounds { duration_ms: 0, ..daily.clone() }, "such as for=10h"),
            (wire::ScheduledBounds { min: 0, ..daily.clone() }, "has no effect"),
            (wire::ScheduledBounds { min: 10, ..daily.clone() }, "must be at most 9"),
        ] {
            let refused = given(&wrong).unwrap_err();
            assert!(
                refused.contains("--autoscale-schedule: ") && refused.contains(says),
                "{says}: {refused}"
            );
        }
        assert!(given(&wire::ScheduledBounds { min: 10, max: 20, ..daily }).is_ok());
    }

    #[test]
    fn bounds_and_targets_that_make_no_sense_are_refused_with_what_would() {
        let good = wire::Autoscale { min: 1, max: 9, cpu_percent: 70, ..Default::default() };
        let query = |url: &str, target| wire::MetricQuery {
            url: url.into(),
            query: "up".into(),
            target,
            ..Default::default()
        };
        let login = |login: &str| wire::MetricQuery { login: login.into(), ..query("http://p", 1.0) };
        for (wrong, says) in [
            (wire::Autoscale { min: 0, ..good.clone() }, "min=0"),
            (wire::Autoscale { min: 10, ..good.clone() }, "max=9 must be at least min"),
            (wire::Autoscale { max: 0, ..good.clone() }, "max is required"),
            (wire::Autoscale { cpu_percent: 0, ..good.clone() }, "cpu, memory, connections, query"),
            (
                wire::Autoscale { memory_percent: 50, ..good.clone() },
                "set --reserve-memory or --limit-memory",
            ),
            (
                wire::Autoscale { query: Some(query("prometheus:9090", 1.0)), ..good.clone() },
                "such as http://",
            ),
            (
                wire::Autoscale { query: Some(query("http://p/?a=b", 1.0)), ..good.clone() },
                "everything from `?`",
            ),
            (wire::Autoscale { query: Some(query("http://p/#graph", 1.0)), ..good.clone() }, "or `#`"),
            (
                wire::Autoscale { query: Some(query("http://p", f64::NAN)), ..good.clone() },
                "target must be greater than 0",
            ),
            (
                wire::Autoscale { query: Some(query("http://me:secret@p/x", 1.0)), ..good.clone() },
                "set login=USER:PASSWORD",
            ),
            (wire::Autoscale { query: Some(login("token\n")), ..good.clone() }, "on one line"),
            (wire::Autoscale { tolerance_percent: Some(100), ..good.clone() }, "less than 100"),
            (wire::Autoscale { connections: -1.0, ..good.clone() }, "new connections per second"),
            (wire::Autoscale { requests: f64::NAN, ..good.clone() }, "requests per second"),
            (wire::Autoscale { concurrency: -1.0, ..good.clone() }, "requests in flight"),
            (wire::Autoscale { idle_ms: 9000, ..good.clone() }, "must be at least 10s"),
        ] {
            let refused = read(wrong, 1_000_000_000).unwrap_err();
            assert!(refused.starts_with("--autoscale: ") && refused.contains(says), "{says}: {refused}");
        }
        assert!(read(good, 0).unwrap_err().contains("set --reserve-cpu or --limit-cpu"));
    }
}
