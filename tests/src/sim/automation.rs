//! Services that change by themselves: jobs with a schedule, and services that follow their load, their clients or their image.

use super::{
    rng::Rng,
    schedules,
    wishes::{named, replicas, with_restarts, with_rollouts},
};
use manager_core::testing::ServiceBuilder;
use proto::model::{Autoscale, Overlap, ScalingPace, Schedule, ScheduledBounds, ServiceSpec};
use serde_json::json;
use std::time::Duration;

/// What a task of a service that follows its load sets aside: thousandths of a processor, and memory.
const RESERVED: u64 = 300;
const RESERVED_BYTES: u64 = 1 << 28;
/// The share of that which is aimed at.
const TARGET_PERCENT: u32 = 50;

/// From which times on there are more tasks, and for how long. The hour after two o'clock begins or ends soon after a history does.
const TIMES: [(&str, u64); 3] = [("0 2 * * *", 3600), ("0 2 * * *", 3600), ("* * * * *", 20)];
/// How many there are then, at least and at most; zero is as many as at other times.
const RAISED: [(u32, u32); 4] = [(2, 0), (3, 0), (0, 9), (3, 9)];

/// A load that so many tasks meet exactly.
pub fn load_for(tasks: u64) -> u64 {
    tasks * RESERVED * u64::from(TARGET_PERCENT) / 100
}

/// One of these kinds.
pub fn any_service(name: &str, rng: &mut Rng) -> ServiceSpec {
    let spec = named(name);
    if rng.chance(33) {
        let job = spec.image("job:1").job(rng.pick(&[1, 1, 3]).unwrap_or(1), 2).at("* * * * *");
        return job.scheduled(|schedule| *schedule = any_schedule(rng)).build();
    }
    let tasks = replicas(rng);
    let spec = spec.image(&format!("app:{}", rng.between(1, 4))).replicas(tasks);
    // Somebody has to be able to connect to it.
    let with_work = |spec: ServiceBuilder| spec.cpus(RESERVED).memory(RESERVED_BYTES).chosen_port(90);
    let spec = match rng.between(0, 9) {
        0..=2 => with_work(spec).autoscale(Autoscale { schedules: some_schedules(rng), ..any_bounds(rng) }),
        3..=5 => with_work(spec).autoscale(any_idle(tasks.max(1), rng)),
        _ => spec.follow(rng.between(3, 15)),
    };
    let spec = with_rollouts(spec, rng);
    with_restarts(spec, rng).build()
}

/// A service that follows no load, and so scales to zero soon after its last connection.
pub fn idle_service(name: &str) -> ServiceSpec {
    let bounds = Autoscale { idle: Some(Duration::from_secs(10)), ..Autoscale::between(1, 1) };
    let spec = named(name).image("app:1").replicas(1).cpus(RESERVED).memory(RESERVED_BYTES);
    spec.chosen_port(90).autoscale(bounds).build()
}

/// What people change about that; nothing of other services.
pub fn changed(spec: &ServiceSpec, rng: &mut Rng) -> Option<ServiceSpec> {
    let mut spec = spec.clone();
    match (&mut spec.schedule, &mut spec.autoscale, &mut spec.image_updates) {
        (Some(schedule), ..) if rng.chance(70) => schedule.suspended = !schedule.suspended,
        (Some(schedule), ..) => *schedule = any_schedule(rng),
        (None, Some(bounds), _) => {
            let idle = bounds.idle.filter(|_| rng.chance(80));
            let schedules = if idle.is_none() { some_schedules(rng) } else { Vec::new() };
            *bounds = Autoscale { idle, schedules, ..any_bounds(rng) };
        }
        (None, None, Some(updates)) => updates.interval = Duration::from_secs(rng.between(3, 15)),
        (None, None, None) => return None,
    }
    Some(spec)
}

fn any_schedule(rng: &mut Rng) -> Schedule {
    let known: Vec<_> = schedules::all().collect();
    let (expression, zone) = rng.pick(&known).expect("there are some");
    // A run that never ends is replaced again and again: so seldom that the cluster comes to rest in between.
    let is_fast = expression.starts_with("*/");
    let overlaps = [Overlap::Skip, Overlap::Queue, if is_fast { Overlap::Skip } else { Overlap::Replace }];
    Schedule {
        zone: zone.parse().expect("they are zones"),
        overlap: rng.pick(&overlaps).unwrap_or_default(),
        start_deadline: rng.pick(&[None, None, Some(Duration::from_secs(30))]).flatten(),
        catch_up: rng.pick(&[0, 1, 1, 3]).unwrap_or(1),
        history: rng.pick(&[10, 100]).unwrap_or(10),
        ..Schedule::at(expression.parse().expect("they are expressions"))
    }
}

fn any_bounds(rng: &mut Rng) -> Autoscale {
    let window = |rng: &mut Rng| Duration::from_secs(rng.pick(&[0, 0, 5]).unwrap_or(0));
    let (min, max) = (rng.pick(&[1, 1, 2]).unwrap_or(1), rng.pick(&[3, 5, 7]).unwrap_or(5));
    let mut bounds = Autoscale {
        up: ScalingPace { window: window(rng), ..ScalingPace::UP },
        down: ScalingPace { window: window(rng), ..ScalingPace::DOWN },
        ..Autoscale::between(min, max)
    };
    // The largest wish counts.
    for _ in 0..rng.between(1, 2) {
        match rng.between(0, 3) {
            0 => bounds.cpu = Some(TARGET_PERCENT),
            1 => bounds.memory = Some(TARGET_PERCENT),
            2 => bounds.connections = Some(2.5),
            _ => {
                let query = json!({ "url": "http://prometheus:9090", "query": "jobs", "target": 10.0 });
                bounds.query = Some(serde_json::from_value(query).expect("it is a query"));
            }
        }
    }
    bounds
}

/// Now and then there are more tasks at certain times.
fn some_schedules(rng: &mut Rng) -> Vec<ScheduledBounds> {
    let raised = rng.pick(&TIMES).zip(rng.pick(&RAISED)).filter(|_| rng.chance(40));
    let bounds = raised.map(|((times, seconds), (min, max))| ScheduledBounds {
        expression: times.parse().expect("they are expressions"),
        zone: "Europe/Berlin".parse().expect("it is a zone"),
        lasts: Duration::from_secs(seconds),
        min,
        max,
    });
    bounds.into_iter().collect()
}

/// All tasks or none, by who is connected; or as many as the load asks for, or none.
fn any_idle(all: u32, rng: &mut Rng) -> Autoscale {
    let bounds = if rng.chance(60) { Autoscale::between(all, all) } else { any_bounds(rng) };
    Autoscale { idle: rng.pick(&[10, 15, 30]).map(Duration::from_secs), ..bounds }
}
