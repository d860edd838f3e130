//! Service specs.

use super::{container::container_spec, placement_rules::placement_rules, text};
use crate::model::{
    Autoscale, Constraint, DeviceRate, FailureAction, ImageUpdates, IoLimits, JobConfig, Limits, MetricQuery,
    MinAvailable, Name, Overlap, PortMode, PortProtocol, PortTraffic, Preemption, Preference, Priority,
    PublishedPort, RateKind, Reservations, RestartCondition, RestartPolicy, RolloutConfig, RolloutOrder,
    ScalingPace, ScalingStep, Schedule, ScheduledBounds, ServiceMode, ServiceSpec, StepChoice, StepSize,
    SwapLimit, TaskNetwork, TaskSpec,
    log::{LogConfig, LogDriver},
    priority::PRIORITIES,
};
use proptest::{collection, option, prelude::*, sample::select};
use std::{collections::BTreeSet, num::NonZeroU16, time::Duration};

/// A service with any mixture of options that go together.
pub fn service_spec() -> impl Strategy<Value = ServiceSpec> {
    let rollouts = (rollout_config(&UPDATE_ACTIONS), rollout_config(&ROLLBACK_ACTIONS));
    let image_updates = option::of(image_updates());
    let beside =
        (min_available(), option::of(schedule()), option::of(autoscale()), image_updates, priority());
    // On the heap: a test's thread has no room for all of it.
    (name(), text::labels(), mode(), task_spec().boxed(), ports(), rollouts, beside.boxed()).prop_map(
        |(name, labels, mode, mut task, mut ports, (mut update, mut rollback), beside)| {
            let (min_available, schedule, autoscale, image_updates, priority) = beside;
            let mut job = JobConfig::default();
            if mode.is_job() {
                (update, rollback) = Default::default();
                job.backoff_limit = task.max_replicas_per_node;
                job.deadline = Some(Duration::from_millis(1 + task.force_update % 1_000_000));
            }
            if matches!(mode, ServiceMode::Global | ServiceMode::GlobalJob) {
                task.max_replicas_per_node = None;
                task.rules = Default::default();
            }
            if task.network != TaskNetwork::Node {
                ports.clear();
            }
            let endpoint_mode = Default::default();
            let stays = task.force_update % 2 == 1;
            let min_available = min_available.filter(|_| !mode.is_job());
            let image_updates = image_updates.filter(|_| !mode.is_job() || schedule.is_some());
            // Of several tasks at once each needs its own.
            task.container.confinement.mac_address = None;
            let is_replicated = matches!(mode, ServiceMode::Replicated { .. });
            let autoscale = autoscale.filter(|_| is_replicated).map(|autoscale| Autoscale {
                cpu: autoscale.cpu.filter(|_| task.cpu_base().is_some()),
                memory: autoscale.memory.filter(|_| task.memory_base().is_some()),
                ..autoscale
            });
            ServiceSpec {
                name,
                labels,
                mode,
                priority,
                task,
                ports,
                update,
                rollback,
                endpoint_mode,
                job,
                schedule: schedule.filter(|_| mode.is_job()),
                min_available,
                autoscale,
                image_updates,
                stays,
                client_data: String::new(),
                scope: Default::default(),
                routes: Vec::new(),
            }
        },
    )
}

fn image_updates() -> impl Strategy<Value = ImageUpdates> {
    let tags = option::of(select(vec!["1.25.x", "^1.2", ">=1.2, <1.5"]));
    (text::span(1000), tags).prop_map(|(interval, tags)| ImageUpdates {
        interval,
        tags: tags.map(|tags| tags.parse().expect("they are ranges")),
    })
}

fn schedule() -> impl Strategy<Value = Schedule> {
    let expressions = select(vec!["0 3 * * *", "*/5 * * * *", "15 0 0 1 jan,jul *", "@hourly"]);
    let zones = select(vec!["UTC", "Europe/Berlin", "America/New_York"]);
    let overlaps = select(vec![Overlap::Skip, Overlap::Replace, Overlap::Queue]);
    let deadline = option::of((1..100_000_u64).prop_map(Duration::from_millis));
    (expressions, zones, overlaps, deadline, 0..=100_u32, 1..=100_u32, any::<bool>()).prop_map(
        |(expression, zone, overlap, start_deadline, catch_up, history, suspended)| Schedule {
            expression: expression.parse().expect("they are expressions"),
            zone: zone.parse().expect("they are zones"),
            overlap,
            start_deadline,
            catch_up,
            history,
            suspended,
        },
    )
}

/// What each task is, with any mixture of its options.
pub fn task_spec() -> impl Strategy<Value = TaskSpec> {
    let generic = collection::btree_map("[a-z]{1,4}", 1..10u64, 0..3);
    let platforms = select(vec!["linux", "linux/amd64", "linux/arm64", "windows/amd64"]);
    let platforms = platforms.prop_map(|text| text.parse().expect("they are platforms"));
    let platforms = collection::vec(platforms, 0..3);
    let placement = (constraints(), preferences(), option::of(1..u32::MAX), generic, platforms);
    let network = select(vec![TaskNetwork::Node, TaskNetwork::Host, TaskNetwork::None]);
    (
        container_spec(),
        limits(),
        reservations(),
        restart_policy(),
        placement,
        network,
        log_config(),
        (any::<u64>(), io_limits(), placement_rules()),
    )
        .prop_map(
            |(
                container,
                limits,
                reservations,
                restart,
                placement,
                network,
                log,
                (force_update, io, rules),
            )| {
                let (constraints, preferences, max_replicas_per_node, generic, platforms) = placement;
                TaskSpec {
                    container,
                    limits,
                    reservations,
                    restart,
                    constraints,
                    preferences,
                    max_replicas_per_node,
                    network,
                    log,
                    force_update,
                    attachments: Vec::new(),
                    generic,
                    platforms,
                    io,
                    rules,
                    edge: false,
                    follows: None,
                }
            },
        )
}

fn autoscale() -> impl Strategy<Value = Autoscale> {
    let share = || option::of(1..200u32);
    let schedules = collection::vec((schedule(), 1..1_000_000u64, 1..50u32, 50..99u32), 0..3);
    let idle = option::of((10..10_000u64).prop_map(Duration::from_secs));
    let beside = (share(), schedules, idle);
    (1..50u32, 0..50u32, share(), share(), 1..100u32, 0..100u32, scaling_pace(), scaling_pace(), beside)
        .prop_map(|(min, more, cpu, memory, target, tolerance, up, down, (connections, schedules, idle))| {
            // It can always be asked for, whatever the tasks are.
            let query = MetricQuery {
                url: "http://prometheus.lan:9090".into(),
                query: "sum(rate(requests_total{code=\"200\", job=\"web\"}[1m]))".into(),
                target: target.into(),
                // What people are told of it leads to no login.
                login: None,
            };
            let bounds = |(schedule, millis, min, max): (Schedule, u64, u32, u32)| ScheduledBounds {
                expression: schedule.expression,
                zone: schedule.zone,
                lasts: Duration::from_millis(millis),
                min,
                max,
            };
            Autoscale {
                min,
                max: min + more,
                cpu,
                memory,
                query: Some(query),
                tolerance,
                up,
                down,
                connections: connections.map(f64::from),
                schedules: schedules.into_iter().map(bounds).collect(),
                idle,
                requests: None,
                concurrency: None,
            }
        })
}

fn scaling_pace() -> impl Strategy<Value = ScalingPace> {
    let size = prop_oneof![(1..9u32).prop_map(StepSize::Tasks), (1..200u32).prop_map(StepSize::Percent)];
    let period = (1..3600u64).prop_map(Duration::from_secs);
    let step = (size, period).prop_map(|(size, period)| ScalingStep { size, period });
    let counts = select(vec![StepChoice::Largest, StepChoice::Smallest]);
    let window = (0..1000u64).prop_map(Duration::from_secs);
    (window, collection::vec(step, 0..3), counts).prop_map(|(window, steps, counts)| {
        let counts = if steps.is_empty() { StepChoice::Largest } else { counts };
        ScalingPace { window, steps: steps.into(), counts }
    })
}

fn priority() -> impl Strategy<Value = Priority> {
    let preemption = select(vec![Preemption::Lower, Preemption::Never]);
    (PRIORITIES, preemption).prop_map(|(value, preemption)| Priority { value, preemption })
}

fn min_available() -> impl Strategy<Value = Option<MinAvailable>> {
    let count = (1..100u32).prop_map(MinAvailable::Count);
    option::of(prop_oneof![count, (1..=100u8).prop_map(MinAvailable::Percent)])
}

fn name() -> impl Strategy<Value = Name> {
    "[a-z0-9]([a-z0-9_-]{0,20}[a-z0-9])?".prop_map(|text| text.parse().expect("the pattern makes names"))
}

fn mode() -> impl Strategy<Value = ServiceMode> {
    prop_oneof![
        (0..=1000u32).prop_map(|replicas| ServiceMode::Replicated { replicas }),
        Just(ServiceMode::Global),
        (1..=1000u32, 1..=1000u32)
            .prop_map(|(total, max_concurrent)| ServiceMode::ReplicatedJob { total, max_concurrent }),
        Just(ServiceMode::GlobalJob),
    ]
}

/// A few ports that differ.
fn ports() -> impl Strategy<Value = Vec<PublishedPort>> {
    let protocol = select(vec![PortProtocol::Tcp, PortProtocol::Udp, PortProtocol::Sctp]);
    let number = || (1..=u16::MAX).prop_map(|number| NonZeroU16::new(number).expect("the range begins at 1"));
    let host_ip = select(vec!["10.0.0.5", "10.1.0.0/16", "0.0.0.0", "fd00::5", "::"]);
    let host_ip = option::of(host_ip.prop_map(|text| text.parse().expect("they are addresses")));
    // No two of one target without a published port.
    collection::btree_map((protocol, number()), (number(), mode_of_port(), host_ip), 0..4).prop_map(|ports| {
        let port = |((protocol, target), (number, mode, host_ip)): (_, (_, OfMode, _))| {
            let (published, mode, traffic) = mode(number);
            PublishedPort { is_filtered: false, protocol, published, target, mode, host_ip, traffic }
        };
        let ports: Vec<PublishedPort> = ports.into_iter().map(port).collect();
        let mut seen = BTreeSet::new();
        let is_new =
            |port: &PublishedPort| port.published.is_none_or(|number| seen.insert((port.protocol, number)));
        ports.into_iter().filter(is_new).collect()
    })
}

type OfMode = fn(NonZeroU16) -> (Option<NonZeroU16>, PortMode, PortTraffic);

/// What goes together with each mode.
fn mode_of_port() -> impl Strategy<Value = OfMode> {
    select(vec![
        (|number| (Some(number), PortMode::Host, PortTraffic::Cluster)) as OfMode,
        |number| (Some(number), PortMode::Ingress, PortTraffic::LocalFirst),
        |_| (None, PortMode::Ingress, PortTraffic::Cluster),
    ])
}

const UPDATE_ACTIONS: [FailureAction; 3] =
    [FailureAction::Pause, FailureAction::Continue, FailureAction::Rollback];
const ROLLBACK_ACTIONS: [FailureAction; 2] = [FailureAction::Pause, FailureAction::Continue];

fn rollout_config(actions: &'static [FailureAction]) -> impl Strategy<Value = RolloutConfig> {
    let order = select(vec![RolloutOrder::StopFirst, RolloutOrder::StartFirst]);
    let canaries = if actions.contains(&FailureAction::Rollback) { 0..5u32 } else { 0..1 };
    let counts = (any::<u32>(), canaries);
    (counts, text::span(0), select(actions), text::span(0), 0.0..=1.0f32, order, text::span(0)).prop_map(
        |((parallelism, canary), delay, failure_action, monitor, max_failure_ratio, order, deadline)| {
            RolloutConfig {
                parallelism,
                delay,
                failure_action,
                monitor,
                max_failure_ratio,
                order,
                progress_deadline: deadline,
                canary,
                canary_weight: None,
                max_error_rise: None,
                order_is_default: false,
                pause_is_explicit: false,
                canary_steps: Vec::new(),
                canary_interval: None,
            }
        },
    )
}

fn limits() -> impl Strategy<Value = Limits> {
    (option::of(cpus()), option::of(memory()), option::of(1..=100_000u64), 0..3u64, option::of(0..=100u8))
        .prop_map(|(nano_cpus, memory_bytes, pids, swap, swappiness)| {
            let swap = match (swap, memory_bytes) {
                (0, _) => SwapLimit::None,
                (factor, Some(memory)) => SwapLimit::Total(memory * factor),
                (_, None) => SwapLimit::Unlimited,
            };
            Limits { nano_cpus, memory_bytes, pids, swap, swappiness }
        })
}

fn io_limits() -> impl Strategy<Value = IoLimits> {
    let device = (select(RateKind::ALL.to_vec()), "/dev/[a-z]{1,4}");
    let rates = collection::vec((device, 1..=u64::MAX), 0..4).prop_map(|rates| {
        let rate = |((kind, device), per_second)| DeviceRate { kind, device, per_second };
        let mut rates: Vec<DeviceRate> = rates.into_iter().map(rate).collect();
        rates.sort_by_key(|rate| (rate.kind, rate.device.clone()));
        rates.dedup_by_key(|rate| (rate.kind, rate.device.clone()));
        rates
    });
    (option::of(10..=1000u16), rates).prop_map(|(weight, rates)| IoLimits { weight, rates })
}

fn reservations() -> impl Strategy<Value = Reservations> {
    let or_nothing = |amount: Option<u64>| amount.unwrap_or(0);
    (option::of(cpus()).prop_map(or_nothing), option::of(memory()).prop_map(or_nothing))
        .prop_map(|(nano_cpus, memory_bytes)| Reservations { nano_cpus, memory_bytes })
}

fn cpus() -> impl Strategy<Value = u64> {
    1_000_000..=64_000_000_000u64
}

fn memory() -> impl Strategy<Value = u64> {
    4 << 20..=1u64 << 40
}

fn restart_policy() -> impl Strategy<Value = RestartPolicy> {
    let condition = select(vec![RestartCondition::None, RestartCondition::OnFailure, RestartCondition::Any]);
    (condition, text::span(0), any::<u32>(), text::span(0)).prop_map(
        |(condition, delay, max_attempts, window)| RestartPolicy { condition, delay, max_attempts, window },
    )
}

fn log_config() -> impl Strategy<Value = LogConfig> {
    let driver = (0..LogDriver::ALL.len()).prop_map(|nth| LogDriver::ALL[nth]);
    (1024..=1u64 << 40, 1..=1000u32, driver, any::<bool>()).prop_map(
        |(max_size_bytes, max_files, driver, is_named)| {
            let options = match driver {
                LogDriver::Gelf => [("gelf-address".to_owned(), "udp://logs:12201".to_owned())].into(),
                _ => Default::default(),
            };
            let is_named = is_named && driver == LogDriver::JsonFile;
            LogConfig { max_size_bytes, max_files, driver, options, is_named, ..LogConfig::default() }
        },
    )
}

fn constraints() -> impl Strategy<Value = Vec<Constraint>> {
    let text = "(node\\.(id|hostname|role|ip|platform\\.os)|(node|engine)\\.labels\\.[a-z]{1,8})(==|!=)[a-z0-9.]{1,8}";
    collection::vec(text.prop_map(|text| text.parse().expect("the pattern makes constraints")), 0..4)
}

fn preferences() -> impl Strategy<Value = Vec<Preference>> {
    let text = "spread=(node|engine)\\.labels\\.[a-z]{1,8}";
    collection::vec(text.prop_map(|text| text.parse().expect("the pattern makes preferences")), 0..3)
}
