//! What people ask for: specs of services of many kinds, and how their images behave.

use super::{automation, places, rng::Rng, secrets::some_secrets};
use manager_core::{
    state::State,
    testing::{ServiceBuilder, service},
};
use proto::model::{
    FailureAction, NetworkAttachment, NetworkId, Probe, ProbeKind, RestartCondition, RolloutOrder,
    ServiceMode, ServiceSpec,
};
use std::{num::NonZeroU16, time::Duration};

/// How digests of images begin whose containers fail at once, whatever their names are.
pub const BROKEN_DIGEST: &str = "sha256:bad";

/// How the container of an image behaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Behaviour {
    /// It runs until it is stopped.
    Good,
    /// It is good, but takes long to be pulled.
    Large,
    /// It is good, but has to be killed.
    Stubborn,
    /// It runs for a while and fails.
    Flaky,
    /// It fails at once.
    Broken,
    /// It does its work and completes.
    Job,
    /// There is no such image.
    Missing,
}

impl Behaviour {
    /// How containers of that image behave.
    pub fn of(image: &str) -> Self {
        let digest = image.split_once('@').map(|(_, digest)| digest);
        match image.split(':').next() {
            _ if digest.is_some_and(|digest| digest.starts_with(BROKEN_DIGEST)) => Behaviour::Broken,
            Some("large") => Behaviour::Large,
            Some("stubborn") => Behaviour::Stubborn,
            Some("flaky") => Behaviour::Flaky,
            Some("broken") => Behaviour::Broken,
            Some("job") => Behaviour::Job,
            Some("missing") => Behaviour::Missing,
            _ => Behaviour::Good,
        }
    }

    /// Whether its containers go on running.
    pub fn lasts(self) -> bool {
        matches!(self, Behaviour::Good | Behaviour::Large | Behaviour::Stubborn)
    }
}

/// When a container ends by itself, and with which code; `None` if it does not.
pub fn end_of_life(behaviour: Behaviour, rng: &mut Rng) -> Option<(Duration, i32)> {
    match behaviour {
        Behaviour::Good | Behaviour::Large | Behaviour::Stubborn | Behaviour::Missing => None,
        Behaviour::Flaky => Some((rng.millis(500, 40_000), 1)),
        Behaviour::Broken => Some((rng.millis(0, 300), 1)),
        Behaviour::Job => Some((rng.millis(200, 15_000), 0)),
    }
}

/// An image that works most of the time.
pub fn image(rng: &mut Rng) -> String {
    let names = ["app", "app", "app", "app", "large", "stubborn", "flaky", "broken", "job", "missing"];
    let name = rng.pick(&names).unwrap_or("app");
    format!("{name}:{}", rng.between(1, 4))
}

/// A service of any kind.
pub fn any_service(name: &str, rng: &mut Rng) -> ServiceSpec {
    let mut spec = named(name).image(&format!("app:{}", rng.between(1, 4)));
    if rng.chance(20) {
        let image = image(rng);
        spec = spec.image(&image);
    }
    if rng.chance(12) {
        return any_job(spec, rng);
    }
    spec = match rng.chance(25) {
        true => spec.global(),
        false => some_replicas(spec, rng),
    };
    spec = with_rollouts(spec, rng);
    spec = with_restarts(spec, rng);
    let mut spec = with_needs(spec, rng).build();
    if rng.chance(25) {
        let kind = ProbeKind::Tcp { port: NonZeroU16::MIN };
        spec.task.container.readiness = Some(Probe { kind, ..Probe::default() });
    }
    spec
}

/// A service of that name, which says how much it matters, so that it keeps its priority. Some of those that matter
/// more have nobody stopped for them.
pub(super) fn named(name: &str) -> ServiceBuilder {
    let spec = service(name);
    match name.bytes().map(u32::from).sum::<u32>() % 6 {
        0 | 3 => spec.priority(5),
        1 => spec.priority(-5),
        2 => spec.priority(2).never_preempts(),
        _ => spec,
    }
}

/// A job; most of them have tasks that complete.
fn any_job(spec: ServiceBuilder, rng: &mut Rng) -> ServiceSpec {
    let mut spec = if rng.chance(80) { spec.image(&format!("job:{}", rng.between(1, 4))) } else { spec };
    spec = match rng.chance(25) {
        true => spec.global_job(),
        false => spec.job(replicas(rng), rng.pick(&[1, 2, 6]).unwrap_or(1)),
    };
    spec = spec.bounded(|job| {
        job.deadline = rng.pick(&[None, None, Some(Duration::from_secs(90))]).flatten();
        // One with a time to live would go though nobody removed it.
        job.backoff_limit = rng.pick(&[None, None, Some(2)]).flatten();
    });
    spec = with_restarts(spec, rng);
    with_needs(spec, rng).build()
}

/// Some replicas; seldom none at all.
pub(super) fn replicas(rng: &mut Rng) -> u32 {
    rng.pick(&[0, 1, 1, 2, 2, 3, 3, 4, 5, 6]).unwrap_or(1)
}

fn some_replicas(spec: ServiceBuilder, rng: &mut Rng) -> ServiceBuilder {
    let spec = spec.replicas(replicas(rng));
    if !rng.chance(10) {
        return spec;
    }
    // Two ways to ask for the same.
    let name = spec.clone().build().name;
    match name.as_str().ends_with(['1', '3', '5', '7', '9']) {
        true => spec.anti_affinity(&format!("service=={name}")),
        false => spec.max_per_node(1),
    }
}

pub(super) fn with_rollouts(spec: ServiceBuilder, rng: &mut Rng) -> ServiceBuilder {
    let order = if rng.chance(30) { RolloutOrder::StartFirst } else { RolloutOrder::StopFirst };
    let actions = [FailureAction::Pause, FailureAction::Continue, FailureAction::Rollback];
    let action = rng.pick(&actions).unwrap_or(FailureAction::Pause);
    let parallelism = rng.pick(&[0, 1, 1, 1, 2, 3]).unwrap_or(1);
    let (delay, monitor) = (rng.millis(0, 3000), rng.millis(0, 6000));
    let ratio = if rng.chance(30) { 0.4 } else { 0.0 };
    let canary = rng.pick(&[0, 0, 0, 0, 1, 2]).unwrap_or(0);
    let deadline = rng.pick(&[600, 600, 60, 20, 0]).unwrap_or(600);
    let spec = match rng.chance(35) {
        // What leaves nothing to take down is refused, unless replacements start first.
        true => spec.min_available(rng.pick(&["1", "2", "50%", "75%", "100%"]).unwrap_or("1")),
        false => spec,
    };
    spec.order(order).update(|config| {
        config.failure_action = action;
        config.parallelism = parallelism;
        (config.delay, config.monitor, config.max_failure_ratio) = (delay, monitor, ratio);
        (config.canary, config.progress_deadline) = (canary, Duration::from_secs(deadline));
    })
}

pub(super) fn with_restarts(spec: ServiceBuilder, rng: &mut Rng) -> ServiceBuilder {
    let conditions =
        [RestartCondition::Any, RestartCondition::Any, RestartCondition::OnFailure, RestartCondition::None];
    let condition = rng.pick(&conditions).unwrap_or(RestartCondition::Any);
    let attempts = rng.pick(&[0, 0, 0, 2]).unwrap_or(0);
    let (delay, window) = (rng.millis(0, 5000), rng.pick(&[0, 20]).unwrap_or(0));
    spec.restart(|policy| {
        (policy.condition, policy.delay, policy.max_attempts) = (condition, delay, attempts);
        policy.window = Duration::from_secs(window);
    })
}

fn with_needs(mut spec: ServiceBuilder, rng: &mut Rng) -> ServiceBuilder {
    if rng.chance(30) {
        spec = spec.host_port(rng.pick(&[80, 81]).unwrap_or(80));
    }
    if rng.chance(10) {
        spec = spec.ingress_port(rng.pick(&[82, 8080]).unwrap_or(82));
    }
    if rng.chance(10) {
        spec = spec.chosen_port(90);
    }
    if rng.chance(30) {
        spec = spec.memory(rng.between(1, 3) << 30);
    }
    if rng.chance(20) {
        spec = spec.cpus(rng.between(500, 2500));
    }
    if rng.chance(20) {
        spec = spec.constraint("node.labels.disk==ssd");
    }
    if rng.chance(15) {
        spec = spec.spread("disk");
    }
    if rng.chance(12) {
        spec = spec.generic("gpu", rng.between(1, 2));
    } else if rng.chance(5) {
        spec = spec.device(rng.pick(&["gpu=a", "gpu=b", "gpu=all"]).unwrap_or("gpu=a"));
    }
    if rng.chance(8) {
        spec = spec.generic("ssd", 1);
    }
    if rng.chance(12) {
        spec = spec.platform(rng.pick(&["linux", "linux/amd64", "linux/arm64"]).unwrap_or("linux"));
    }
    places::with_rules(spec, rng)
}

/// None, one or both of the networks that services can attach to.
pub fn some_networks(state: &State, rng: &mut Rng) -> Vec<NetworkAttachment> {
    let networks = state.networks().filter(|network| !network.spec.ingress);
    let chosen: Vec<NetworkId> = networks.map(|network| network.id).filter(|_| rng.chance(30)).collect();
    chosen.into_iter().map(NetworkAttachment::new).collect()
}

/// A spec with a change that people often make.
pub fn changed(spec: &ServiceSpec, state: &State, rng: &mut Rng) -> ServiceSpec {
    if let Some(changed) = automation::changed(spec, rng).filter(|_| rng.chance(40)) {
        return changed;
    }
    let mut spec = spec.clone();
    match rng.between(0, 11) {
        10 => spec.task.attachments = some_networks(state, rng),
        11 => spec.task.container.secrets = some_secrets(state, rng),
        0..=4 => spec.task.container.image = image(rng),
        5..=6 => match &mut spec.mode {
            ServiceMode::Replicated { replicas: number }
            | ServiceMode::ReplicatedJob { total: number, .. } => {
                *number = replicas(rng);
            }
            ServiceMode::Global | ServiceMode::GlobalJob => {}
        },
        7 => spec.task.force_update += 1,
        8 => {
            let stop_grace_period = Some(rng.millis(500, 12_000));
            spec.task.container.stop_grace_period = stop_grace_period;
        }
        _ => {
            let name: &str = spec.name.as_str();
            let mode = spec.mode;
            let other = any_service(name, rng);
            if std::mem::discriminant(&other.mode) == std::mem::discriminant(&mode) {
                spec = other;
            }
        }
    }
    spec
}
