//! The states of replicated volumes, and which of them a command still waits for.

use proto::wire::{ReplicatedVolume, replicated_volume::State};
use std::path::Path;

/// The end of a wait.
#[derive(Debug)]
pub enum Goal {
    /// The volumes can fail over.
    InSync {
        /// Names, name templates or host paths.
        volumes: Vec<String>,
        /// Those that are known to be in use, and so must be listed.
        required: Vec<String>,
    },
    /// These volumes are no longer replicated.
    Plain(Vec<String>),
    /// The node with this ID has handed its volumes to their standbys.
    Drained(String),
}

/// A volume that has not reached the goal.
#[derive(Debug)]
pub struct Outstanding {
    /// Its name.
    pub name: String,
    /// Its state, as [`state`] formats it.
    pub state: String,
    /// The error, if this state persists.
    pub problem: Option<String>,
}

impl Goal {
    /// Returns the volumes to wait for.
    pub fn outstanding(&self, listed: &[ReplicatedVolume]) -> Vec<Outstanding> {
        let awaited = listed.iter().filter(|it| self.awaits(it));
        let mut found = Vec::from_iter(awaited.map(|it| Outstanding {
            name: it.name.clone(),
            state: state(it),
            problem: self.problem(it),
        }));
        if let Goal::InSync { required, .. } = self {
            let problem =
                "the managers have no record of its data on a node: see 'shoal volume ls --cluster'";
            let missing = required.iter().filter(|name| !listed.iter().any(|it| covers(name, &it.name)));
            found.extend(missing.map(|name| Outstanding {
                name: name.clone(),
                state: "pending".to_owned(),
                problem: Some(problem.to_owned()),
            }));
        }
        found
    }

    /// Returns the error for a volume whose problem has persisted.
    pub fn failure(&self, volume: &str, problem: &str) -> String {
        let outcome = match self {
            Goal::InSync { .. } => "is not protected",
            Goal::Plain(_) => "is not converted back",
            Goal::Drained(_) => "cannot switch to its standby",
        };
        format!(
            "volume {volume} {outcome}: {problem}\nthe change stays in effect, and the cluster keeps trying"
        )
    }

    fn awaits(&self, volume: &ReplicatedVolume) -> bool {
        match self {
            Goal::InSync { volumes, .. } => {
                volumes.iter().any(|name| covers(name, &volume.name))
                    && (volume.state() != State::InSync || !volume.problem.is_empty())
            }
            Goal::Plain(volumes) => volumes.contains(&volume.name),
            Goal::Drained(node) => {
                switches_from(volume, node)
                    || (volume.standby_node_id == *node && volume.state() == State::Switching)
            }
        }
    }

    fn problem(&self, volume: &ReplicatedVolume) -> Option<String> {
        let problem = match (self, volume.state()) {
            _ if !volume.problem.is_empty() => volume.problem.as_str(),
            (Goal::Plain(_), State::InSync) => {
                "it is still replicated: check the policies of the volumes that are mounted with it"
            }
            (Goal::Drained(_), State::InSync) => {
                "the switchover has not started: check that the standby is active and fits the services"
            }
            (_, State::Degraded | State::Unavailable) => "it has no current standby: see 'shoal status'",
            _ => return None,
        };
        Some(problem.to_owned())
    }
}

/// Returns whether a drain of the node switches the volume over.
pub fn switches_from(volume: &ReplicatedVolume, node_id: &str) -> bool {
    volume.node_id == node_id && !matches!(volume.state(), State::Pending | State::Reverting)
}

/// Removes the volumes that a drain switches over from the list of a node's data.
pub fn omit_switched(
    listed: &mut proto::wire::ListNodeDataResponse,
    volumes: &[ReplicatedVolume],
    node_id: &str,
) {
    listed.data.retain(|data| !volumes.iter().any(|it| it.name == data.name && switches_from(it, node_id)));
}

/// Formats a volume's state.
pub fn state(volume: &ReplicatedVolume) -> String {
    let word = match volume.state() {
        State::Pending => "pending",
        State::Converting => "converting",
        State::CatchingUp => return format!("catching up {}%", volume.synced_percent),
        State::InSync => "in sync",
        State::Degraded => "degraded",
        State::Switching => "switching",
        State::Unavailable => "unavailable",
        State::Reverting => "reverting",
    };
    word.to_owned()
}

/// Returns whether a policy's name covers a volume. A template is matched by its literal start and end.
fn covers(policy: &str, volume: &str) -> bool {
    match policy.split_once("{{").zip(policy.rsplit_once("}}")) {
        Some(((start, _), (_, end))) => volume.starts_with(start) && volume.ends_with(end),
        None => Path::new(policy).starts_with(volume),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns `None` if the goal is reached, and otherwise whether there is a problem.
    fn check(goal: &Goal, state: State, problem: &str) -> Option<bool> {
        let volume = ReplicatedVolume {
            name: "db-1".into(),
            node_id: "a".into(),
            standby_node_id: "b".into(),
            state: state.into(),
            problem: problem.into(),
            ..Default::default()
        };
        goal.outstanding(&[volume]).first().map(|it| it.problem.is_some())
    }

    #[test]
    fn a_volume_is_protected_only_if_it_is_listed_in_sync_without_a_problem() {
        let volumes = vec!["db-{{.Task.Slot}}".to_owned()];
        let goal = Goal::InSync { required: volumes.clone(), volumes };
        assert_eq!(check(&goal, State::InSync, ""), None);
        assert_eq!(check(&goal, State::CatchingUp, ""), Some(false));
        assert_eq!(check(&goal, State::InSync, "the standby is too small"), Some(true));
        assert!(goal.outstanding(&[])[0].problem.is_some());
    }

    #[test]
    fn turning_replication_off_waits_until_the_volume_is_unlisted() {
        let goal = Goal::Plain(vec!["db-1".into()]);
        assert_eq!(check(&goal, State::InSync, ""), Some(true));
        assert_eq!(check(&goal, State::Reverting, ""), Some(false));
        assert!(goal.outstanding(&[]).is_empty());
    }

    #[test]
    fn a_drain_waits_until_the_other_node_has_taken_over() {
        for (node, state, expected) in [
            ("a", State::Pending, None),
            ("a", State::CatchingUp, Some(false)),
            ("a", State::Degraded, Some(true)),
            ("b", State::Switching, Some(false)),
            ("b", State::Degraded, None),
        ] {
            assert_eq!(check(&Goal::Drained(node.into()), state, ""), expected, "{node} {state:?}");
        }
    }
}
