//! Status badges. Each has a color, an icon and a word.

use super::{format::sentence, icon::Icon, incident};
use crate::objects;
use docker_core::{node::pressure, words};
use maud::{Html, html};
use proto::wire::{
    Availability, Incident, JobStatus, Node, NodeState, RolloutState, Service, SiteCertificate, Task,
    TaskState, site_certificate::State,
};

/// The severity of a status, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tone {
    Bad,
    Warning,
    Busy,
    Good,
    Neutral,
}

impl Tone {
    pub fn class(self) -> &'static str {
        match self {
            Self::Bad => "bad",
            Self::Warning => "warning",
            Self::Busy => "busy",
            Self::Good => "good",
            Self::Neutral => "neutral",
        }
    }

    pub fn icon(self) -> Icon {
        match self {
            Self::Bad => Icon::Cross,
            Self::Warning => Icon::Warning,
            Self::Busy => Icon::Progress,
            Self::Good => Icon::Check,
            Self::Neutral => Icon::Dash,
        }
    }

    pub fn badge(self, word: &str) -> Html {
        html! { span class={ "badge " (self.class()) } { (self.icon()) (sentence(word)) } }
    }
}

/// The status of an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Health(pub Tone, pub &'static str);

impl Health {
    pub fn badge(self) -> Html {
        self.0.badge(self.1)
    }
}

/// Returns the state of a service, unless that looks healthy although the service has an incident.
pub fn checked_service(subject: &Service, incidents: &[Incident]) -> Health {
    let (state, name) = (service(subject), objects::service_name(subject));
    match incidents.iter().flat_map(incident::parts).find(|part| incident::is_about_service(part, name)) {
        Some(part) if state.0 >= Tone::Good => Health(incident::tone(part), "unhealthy"),
        _ => state,
    }
}

/// Returns the state of a service's tasks and rollout.
pub fn service(service: &Service) -> Health {
    if service.removing {
        return Health(Tone::Busy, "removing");
    }
    if objects::is_job(service) {
        return service
            .job
            .as_ref()
            .filter(|run| run.iteration > 0)
            .map_or(Health(Tone::Neutral, "scheduled"), job);
    }
    let unfinished =
        service.rollout.as_ref().map(|status| rollout(status.state())).filter(|it| it.0 < Tone::Good);
    unfinished.unwrap_or(match (service.running_tasks, expected_tasks(service)) {
        (0, 0) if service.completed_replicas > 0 => Health(Tone::Good, "succeeded"),
        (0, 0) => Health(Tone::Neutral, "no tasks"),
        (0, _) => Health(Tone::Bad, "down"),
        (running, desired) if running < desired => Health(Tone::Warning, "degraded"),
        _ => Health(Tone::Good, "running"),
    })
}

/// Returns the number of tasks that should be running.
pub fn expected_tasks(service: &Service) -> u32 {
    service.desired_tasks.saturating_sub(service.completed_replicas)
}

pub fn job(run: &JobStatus) -> Health {
    match run.ended_at {
        _ if !run.failure.is_empty() => Health(Tone::Bad, "failed"),
        Some(_) => Health(Tone::Good, "succeeded"),
        None => Health(Tone::Busy, "in progress"),
    }
}

pub fn rollout(state: RolloutState) -> Health {
    match state {
        RolloutState::Updating => Health(Tone::Busy, "updating"),
        RolloutState::Paused => Health(Tone::Warning, "update paused"),
        RolloutState::AwaitingPromotion => Health(Tone::Warning, "awaiting promotion"),
        RolloutState::RollbackStarted => Health(Tone::Busy, "rolling back"),
        RolloutState::RollbackPaused => Health(Tone::Bad, "rollback paused"),
        RolloutState::RollbackCompleted => Health(Tone::Neutral, "rolled back"),
        RolloutState::Completed | RolloutState::Unspecified => Health(Tone::Good, "completed"),
    }
}

/// Returns the state of a task, which is unknown while its node is down.
pub fn task(task: &Task, nodes: &[Node]) -> Health {
    let is_down = |node: &Node| node.status.as_ref().is_some_and(|it| it.state() == NodeState::Down);
    if objects::task_state(task) <= TaskState::Running
        && nodes.iter().any(|it| it.id == task.node_id && is_down(it))
    {
        return Health(Tone::Bad, "node down");
    }
    let health = task.status.as_ref().and_then(|status| status.health.as_ref());
    let state = objects::task_state(task);
    let tone = match state {
        TaskState::Running if health.is_some_and(|health| !health.ready) => {
            return Health(Tone::Warning, "not ready");
        }
        TaskState::Running => Tone::Good,
        TaskState::Pending => Tone::Warning,
        TaskState::Failed | TaskState::Rejected | TaskState::Orphaned => Tone::Bad,
        TaskState::Complete | TaskState::Shutdown => Tone::Neutral,
        _ => Tone::Busy,
    };
    Health(tone, words::task(state))
}

pub fn node(node: &Node) -> Health {
    let state = node.status.as_ref().map_or(NodeState::Unknown, |status| status.state());
    match (state, node.spec.as_ref().map(|spec| spec.availability())) {
        (NodeState::Down, _) => Health(Tone::Bad, "down"),
        _ if node.manager.as_ref().is_some_and(|it| !it.reachable && !it.leader) => {
            Health(Tone::Bad, "unreachable")
        }
        (NodeState::Unknown, _) => Health(Tone::Warning, "unknown"),
        (_, Some(Availability::Drain)) => Health(Tone::Neutral, "drained"),
        (_, Some(Availability::Pause)) => Health(Tone::Neutral, "paused"),
        _ if pressure(node).is_some() => Health(Tone::Warning, "under pressure"),
        _ => Health(Tone::Good, "ready"),
    }
}

pub fn certificate(certificate: &SiteCertificate) -> Health {
    match certificate.state() {
        State::Valid if certificate.error.is_empty() => Health(Tone::Good, "valid"),
        State::Valid => Health(Tone::Warning, "renewal failed"),
        State::Pending | State::Unspecified => Health(Tone::Busy, "pending"),
        State::NeedsTerms => Health(Tone::Warning, "terms not accepted"),
        State::Failed => Health(Tone::Bad, "failed"),
        State::Expired => Health(Tone::Bad, "expired"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;
    use proto::wire::RolloutStatus;

    #[test]
    fn running_tasks_do_not_hide_an_incident() {
        let web = Service { running_tasks: 1, desired_tasks: 1, ..fixtures::service("web") };
        let word = |kind: &str| checked_service(&web, &[fixtures::incident(kind, "web")]).1;
        assert_eq!(["service", "node"].map(word), ["unhealthy", "running"]);
    }

    #[test]
    fn a_finished_rollout_does_not_hide_missing_tasks() {
        let word = |state: RolloutState| {
            let rollout = Some(RolloutStatus { state: state.into(), ..Default::default() });
            service(&Service { running_tasks: 1, desired_tasks: 2, rollout, ..Default::default() }).1
        };
        assert_eq!(
            [RolloutState::Paused, RolloutState::RollbackCompleted].map(word),
            ["update paused", "degraded"]
        );
    }

    #[test]
    fn a_service_has_succeeded_once_all_replicas_have_completed() {
        let word = |completed_replicas| {
            service(&Service { desired_tasks: 2, completed_replicas, ..Default::default() }).1
        };
        assert_eq!([1, 2].map(word), ["down", "succeeded"]);
    }
}
