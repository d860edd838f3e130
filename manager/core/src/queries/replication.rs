//! The health of replication groups as far as the state shows it, and their effect on tasks.

use crate::state::{
    State,
    derived::nodes::{hostname, is_available},
    invariants::{holds::Mounter, replication::is_restored},
};
use proto::{
    model::{Node, NodeId, NodeState, ServiceSpec, SlotKey, Task, TaskState},
    shell::quote_if_needed,
};
use replication_core::{group::Group, pair::Phase};

const SIGKILL_CODE: i32 = 137;

/// Returns whether a group's standby is in sync, and can take tasks.
pub(crate) fn can_fail_over(state: &State, group: &Group) -> bool {
    matches!(group.pair.phase, Phase::InSync(_) | Phase::Handover(_))
        && (group.degraded_since.is_none() || group.is_switching)
        && !is_restored(state, group)
        && group.pair.standby.is_some_and(|it| is_available(state, it.node))
}

/// Returns the suffix for the message of a task that cannot run on the primary of its volume.
pub(crate) fn standby_hint(state: &State, name: &str, primary: NodeId) -> Option<String> {
    let replication = &state.backups().replication;
    let group = replication.group_of(name, primary)?;
    let standby = hostname(state, state.node(group.pair.standby?.node)?.id);
    if state.node(primary).is_some_and(|it| it.status.state == NodeState::Ready) {
        return (!is_available(state, primary)).then(|| {
            format!("; its standby on node {standby} takes over once it is in sync and can run the task")
        });
    }
    replication.has_synced(group.id, name).then(|| {
        format!(
            "; its standby takes over only if it provably has every write; to use it regardless: shoal volume adopt --node {standby} {}",
            quote_if_needed(name)
        )
    })
}

/// Returns whether a task may have been killed because its node gave up a replicated device.
pub(crate) fn was_killed_on_device(state: &State, task: &Task) -> bool {
    let Some(node) = task.node else { return false };
    let mut groups = state.backups().replication.groups.values().filter(|it| it.pair.member(node).is_some());
    task.status.state == TaskState::Failed
        && task.status.exit.is_some_and(|exit| exit.code == SIGKILL_CODE && !exit.oom_killed)
        && groups.any(|it| it.volumes.keys().any(|name| Mounter::of(state, task, node).mounts(name)))
}

/// Returns whether a switchover is under way, or a current standby is available for one.
pub(crate) fn can_switch_over(state: &State, group: &Group) -> bool {
    let standby = group.pair.members().find(|member| *member != group.pair.primary);
    group.is_switching
        || matches!(group.pair.phase, Phase::InSync(_) | Phase::Handover(_))
            && standby.is_some_and(|member| is_available(state, member.node))
}

/// Returns whether a slot runs on a drained node until a switchover stops it, because that is the primary of its data. It thus
/// outlasts a switchover that fails. A deadline ends this.
pub(crate) fn awaits_switchover(state: &State, spec: &ServiceSpec, slot: SlotKey, node: &Node) -> bool {
    let is_mounted = |name: &String| {
        let specs = state.followers_of(spec).into_iter().map(|follower| &*follower.spec).chain([spec]);
        specs.into_iter().any(|spec| Mounter { state, spec, slot, node: node.id }.mounts(name))
    };
    let mut groups = state.backups().replication.groups.values();
    node.drain_until.is_none()
        && matches!(slot, SlotKey::Replica(_))
        && groups.any(|group| group.pair.primary.node == node.id && group.volumes.keys().any(is_mounted))
}
