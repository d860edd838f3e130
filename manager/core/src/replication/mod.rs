//! The leader's rules of replicated volumes. The design is in `docs/design/replication.md`.
//!
//! | Module | Subject |
//! | --- | --- |
//! | `policy` | setting and declaring policies |
//! | `wanted` | which copies are to be replicated together |
//! | `view` | a group with the reports of its members |
//! | `groups` | the creation, next revision and removal of a group |
//! | `conversion` | moving volumes to and from the device |
//! | `first_start` | converting a new volume before its first task starts |
//! | `roles` | switchover and failover |
//! | `standby` | choosing and replacing the standby |
//! | `restored` | taking over the nodes' records after a restore of the cluster |
//! | `listing` | the state and the problem of each volume |

mod conversion;
mod first_start;
mod groups;
mod listing;
mod policy;
mod restored;
mod roles;
mod standby;
#[cfg(test)]
mod tests;
mod view;
mod wanted;

pub(crate) use first_start::start_delayed_until;
pub use groups::decide;
pub use listing::list;
pub use policy::{declare_policies, set_policy};
pub use view::Reports;

use crate::{
    backups::{self, mounts::mounters},
    state::{
        State, Transaction,
        invariants::replication::is_restored,
        records::{
            backups::BackupChange,
            catalog::Target,
            project_archives::{sent_with, used_by},
            replication::ReplicationChange,
        },
    },
};
use proto::{
    content_digest::ContentDigest,
    model::{NodeId, Service},
};
use replication_core::group::Group;
use std::collections::{BTreeMap, BTreeSet};

/// Returns whether a group exists, or a policy or the default is on.
pub fn is_used(state: &State) -> bool {
    let replication = &state.backups().replication;
    !replication.groups.is_empty()
        || replication.default_enabled == Some(true)
        || replication.policies.values().any(|policy| policy.enabled)
}

/// Returns the groups that a node is to be sent.
pub fn groups_on(state: &State, node: NodeId) -> Vec<&Group> {
    let groups = state.backups().replication.groups.values().filter(|it| !is_restored(state, it));
    groups.filter(|it| it.pair.member(node).is_some() || it.former.contains_key(&node)).collect()
}

/// Returns the services whose images a node needs as a standby, or until their tasks follow its promotion.
pub fn standby_services(state: &State, node: NodeId) -> Vec<&Service> {
    let mut names = BTreeSet::new();
    for group in state.backups().replication.groups.values() {
        let primary = group.pair.primary.node;
        if group.pair.member(node).is_some() && (node != primary || !group.is_linked) {
            let slots = group.volumes.keys().flat_map(|name| mounters(state, name, primary));
            names.extend(slots.map(|it| &it.spec.name));
        }
    }
    names.into_iter().filter_map(|name| state.service_named(name)).map(|service| &**service).collect()
}

/// Returns the archives of project files that each member of a group stores for a failover.
pub(crate) fn project_archives(state: &State) -> BTreeMap<NodeId, BTreeSet<ContentDigest>> {
    let mut archives = BTreeMap::<_, BTreeSet<_>>::new();
    for group in state.backups().replication.groups.values() {
        let slots = group.volumes.keys().flat_map(|name| mounters(state, name, group.pair.primary.node));
        for name in slots.flat_map(|it| used_by(it.spec).chain(sent_with(it.spec))) {
            let Target::Digest(digest) = name.target else { continue };
            for member in group.pair.members() {
                archives.entry(member.node).or_default().insert(digest.clone());
            }
        }
    }
    archives
}

fn transaction(changes: impl IntoIterator<Item = ReplicationChange>) -> Transaction {
    backups::transaction(changes.into_iter().map(BackupChange::Replication).collect())
}

fn removal(group: &Group) -> Transaction {
    transaction([ReplicationChange::RemoveGroup { id: group.id, expected: group.revision() }])
}
