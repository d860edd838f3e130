//! Names of states, as docker's API writes them.

use proto::{
    model::log::LogDriver,
    wire::{self, DesiredState, RolloutState, TaskState, min_available::Amount, service_spec::Mode},
};

/// The state of a release or run whose canaries wait for a user.
const AWAITING_PROMOTION: &str = "awaiting-promotion";

/// Says that a word is none of those that are known.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown value `{word}`: use {}", known.join(", "))]
pub struct WordError {
    word: String,
    known: Vec<&'static str>,
}

/// Returns the outcome of a release.
pub fn release(release: &wire::Release) -> &'static str {
    use wire::release::State;
    match release.state() {
        _ if release.awaits_promotion => AWAITING_PROMOTION,
        State::Running => "running",
        State::Succeeded => "succeeded",
        State::Failed => "failed",
        State::Superseded => "superseded",
        State::Unspecified => "unknown",
    }
}

/// Returns the user who started a release, or `(local)` for a manager's socket.
pub fn release_user(release: &wire::Release) -> &str {
    if release.user.is_empty() { "(local)" } else { &release.user }
}

/// Returns the state of a run of a followed stack.
pub fn run(run: &wire::StackRun) -> &'static str {
    use wire::stack_run::State;
    match run.state() {
        _ if run.awaits_promotion => AWAITING_PROMOTION,
        State::Running => "running",
        State::Succeeded => "succeeded",
        State::Failed => "failed",
        State::Canceled => "canceled",
        State::Unspecified => "unknown",
    }
}

/// Returns what has started a run.
pub fn run_trigger(trigger: wire::stack_run::Trigger) -> &'static str {
    use wire::stack_run::Trigger;
    match trigger {
        Trigger::Commit => "new commit",
        Trigger::Variables => "variables",
        Trigger::Follow => "follow",
        Trigger::Sync => "sync",
        Trigger::Unspecified => "unknown",
    }
}

/// Summarizes a source that follows a repository, such as `run 3 failed`. It is empty for any other.
pub fn source_state(source: &wire::StackSource) -> String {
    let Some(git) = &source.git else { return String::new() };
    match git.runs.last() {
        _ if source.is_suspended => "following is suspended".to_owned(),
        _ if git.awaits_images => format!("waiting for stack {}", git.images_from),
        _ if !git.fetch_error.is_empty() => "cannot fetch".to_owned(),
        _ if let Some(template) = source.template.as_ref().filter(|_| git.requested_run == 0) => {
            format!(
                "{} of {} previews",
                template.previews.len(),
                template.options.as_ref().map_or(0, |it| it.max)
            )
        }
        Some(last) if last.state() == wire::stack_run::State::Running => {
            format!("deploying {}", short_commit(&last.commit))
        }
        Some(last) if git.requested_run == 0 => match last.state() {
            wire::stack_run::State::Succeeded if git.is_rejected => {
                format!("{} was rolled back", short_commit(&last.commit))
            }
            wire::stack_run::State::Succeeded if !last.awaits_promotion => {
                format!("follows Git at {}", short_commit(&last.commit))
            }
            _ => format!("run {} {}", last.number, run(last)),
        },
        _ => "fetching".to_owned(),
    }
}

/// Describes a restore that has not started: which data returns, and which services stop.
pub fn restore_plan(operation: &wire::VolumeOperation) -> Vec<String> {
    let data = match operation.snapshot_created_at {
        Some(at) => format!("the snapshot of {}", crate::times::rfc3339(at)),
        None => "the data that the last restore replaced".to_owned(),
    };
    let mut lines =
        vec![format!("returns {} to {data}, on {}", operation.volumes.join(", "), operation.hostname)];
    if !operation.services.is_empty() {
        lines.push(format!("stops {} during the switch", operation.services.join(", ")));
    }
    lines.extend(operation.notes.iter().cloned());
    lines
}

/// Abbreviates a Git commit, and keeps a suffix such as `-dirty`.
pub fn short_commit(commit: &str) -> String {
    let digits = commit.bytes().take_while(u8::is_ascii_hexdigit).count();
    if digits < 40 { commit.to_owned() } else { format!("{}{}", &commit[..8], &commit[digits..]) }
}

/// The one of `all` that a word names; the default for none.
pub fn read<T: Copy + Default>(
    all: &[T],
    name: impl Fn(T) -> &'static str,
    word: &str,
) -> Result<T, WordError> {
    if word.is_empty() {
        return Ok(T::default());
    }
    let found = all.iter().copied().find(|one| name(*one) == word);
    found.ok_or_else(|| WordError {
        word: word.chars().take(40).collect(),
        known: all.iter().map(|one| name(*one)).collect(),
    })
}

/// The ways to answer a service's name.
pub const ENDPOINT_MODES: [wire::EndpointMode; 2] = [wire::EndpointMode::Vip, wire::EndpointMode::Dnsrr];
/// The protocols of ports.
pub const PROTOCOLS: [wire::published_port::Protocol; 3] = {
    use wire::published_port::Protocol;
    [Protocol::Tcp, Protocol::Udp, Protocol::Sctp]
};
/// The ways to publish.
pub const PUBLISH_MODES: [wire::published_port::Mode; 2] =
    [wire::published_port::Mode::Ingress, wire::published_port::Mode::Host];
/// The choices of tasks behind a port.
pub const TRAFFICS: [wire::published_port::Traffic; 2] =
    [wire::published_port::Traffic::Cluster, wire::published_port::Traffic::LocalFirst];
/// What is done when too many tasks fail.
pub const FAILURE_ACTIONS: [wire::rollout_config::FailureAction; 3] = {
    use wire::rollout_config::FailureAction;
    [FailureAction::Pause, FailureAction::Continue, FailureAction::Rollback]
};
/// The orders in which a task is replaced.
pub const ORDERS: [wire::rollout_config::Order; 2] =
    [wire::rollout_config::Order::StopFirst, wire::rollout_config::Order::StartFirst];
/// When a task is started again.
pub const RESTART_CONDITIONS: [wire::restart_policy::Condition; 3] = {
    use wire::restart_policy::Condition;
    [Condition::None, Condition::OnFailure, Condition::Any]
};
/// The kinds of mounts.
pub const MOUNTS: [wire::mount::Kind; 3] =
    [wire::mount::Kind::Bind, wire::mount::Kind::Volume, wire::mount::Kind::Tmpfs];

/// The name of a task's observed state.
pub fn task(state: TaskState) -> &'static str {
    // The numbers are the same, so every one of them has a name.
    proto::model::TaskState::try_from(i32::from(state)).map_or("unknown", proto::model::TaskState::as_str)
}

/// The name of a desired state.
pub fn desired(state: DesiredState) -> &'static str {
    match state {
        DesiredState::Ready => "ready",
        DesiredState::Running => "running",
        DesiredState::Shutdown => "shutdown",
        DesiredState::Remove => "remove",
    }
}

/// The name of a service's mode.
pub fn mode(mode: Option<Mode>) -> &'static str {
    match mode {
        Some(Mode::Global(_)) => "global",
        Some(Mode::ReplicatedJob(_)) => "replicated-job",
        Some(Mode::GlobalJob(_)) => "global-job",
        Some(Mode::Replicated(_)) | None => "replicated",
    }
}

/// The name of a rollout's stage.
pub fn rollout(state: RolloutState) -> &'static str {
    match state {
        RolloutState::Unspecified => "",
        RolloutState::Updating => "updating",
        RolloutState::Paused => "paused",
        RolloutState::Completed => "completed",
        RolloutState::RollbackStarted => "rollback_started",
        RolloutState::RollbackPaused => "rollback_paused",
        RolloutState::RollbackCompleted => "rollback_completed",
        RolloutState::AwaitingPromotion => "awaiting_promotion",
    }
}

/// The name of a node's state.
pub fn node(state: wire::NodeState) -> &'static str {
    match state {
        wire::NodeState::Unknown => "unknown",
        wire::NodeState::Down => "down",
        wire::NodeState::Ready => "ready",
    }
}

/// The name of an availability.
pub fn availability(availability: wire::Availability) -> &'static str {
    match availability {
        wire::Availability::Unspecified | wire::Availability::Active => "active",
        wire::Availability::Pause => "pause",
        wire::Availability::Drain => "drain",
    }
}

/// The name of a log driver.
pub fn log_driver(driver: wire::LogDriver) -> &'static str {
    LogDriver::from(driver).name()
}

/// The name of a role.
pub fn role(role: wire::Role) -> &'static str {
    match role {
        wire::Role::Unspecified | wire::Role::Worker => "worker",
        wire::Role::Manager => "manager",
    }
}

/// The name of a restart condition.
pub fn restart(condition: wire::restart_policy::Condition) -> &'static str {
    use wire::restart_policy::Condition;
    match condition {
        Condition::None => "none",
        Condition::OnFailure => "on-failure",
        Condition::Unspecified | Condition::Any => "any",
    }
}

/// The name of what is done when too many tasks fail.
pub fn failure_action(action: wire::rollout_config::FailureAction) -> &'static str {
    use wire::rollout_config::FailureAction;
    match action {
        FailureAction::Unspecified | FailureAction::Pause => "pause",
        FailureAction::Continue => "continue",
        FailureAction::Rollback => "rollback",
    }
}

/// The name of an order.
pub fn order(order: wire::rollout_config::Order) -> &'static str {
    use wire::rollout_config::Order;
    match order {
        Order::Unspecified | Order::StopFirst => "stop-first",
        Order::StartFirst => "start-first",
    }
}

/// The name of a kind of mount.
pub fn mount(kind: wire::mount::Kind) -> &'static str {
    use wire::mount::Kind;
    match kind {
        Kind::Bind => "bind",
        Kind::Unspecified | Kind::Volume => "volume",
        Kind::Tmpfs => "tmpfs",
    }
}

/// The name of a way to answer a service's name.
pub fn endpoint_mode(mode: wire::EndpointMode) -> &'static str {
    match mode {
        wire::EndpointMode::Unspecified | wire::EndpointMode::Vip => "vip",
        wire::EndpointMode::Dnsrr => "dnsrr",
    }
}

/// The name of a protocol.
pub fn protocol(protocol: wire::published_port::Protocol) -> &'static str {
    use wire::published_port::Protocol;
    match protocol {
        Protocol::Unspecified | Protocol::Tcp => "tcp",
        Protocol::Udp => "udp",
        Protocol::Sctp => "sctp",
    }
}

/// The name of a choice of tasks, if it is another than the usual one.
pub fn port_traffic(traffic: wire::published_port::Traffic) -> Option<&'static str> {
    use wire::published_port::Traffic;
    match traffic {
        Traffic::Unspecified | Traffic::Cluster => None,
        Traffic::LocalFirst => Some("local-first"),
    }
}

/// The name of a way to publish.
pub fn publish_mode(mode: wire::published_port::Mode) -> &'static str {
    use wire::published_port::Mode;
    match mode {
        Mode::Unspecified | Mode::Ingress => "ingress",
        Mode::Host => "host",
    }
}

/// How many tasks stay up, as a number or a share.
pub fn min_available(min: wire::MinAvailable) -> Option<String> {
    Some(match min.amount? {
        Amount::Count(count) => count.to_string(),
        Amount::Percent(percent) => format!("{percent}%"),
    })
}
