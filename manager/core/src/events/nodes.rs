//! Events of nodes.

use super::{Action, ClusterEvent, Kind, action, named, note};
use crate::{orchestrator::taints, state::State};
use proto::model::{DiskCondition, Node};
use std::sync::Arc;

/// What happened to a node.
pub(super) fn change(old: Option<&Arc<Node>>, new: Option<&Arc<Node>>, version: u64) -> Option<ClusterEvent> {
    let (action, node) = action(old, new, is_same)?;
    let version = if action == Action::Remove { version } else { node.version };
    let mut event = named(version, Kind::Node, action, &node.id, &hostname(node));
    if let (Some(old), Some(new)) = (old, new) {
        let attributes = &mut event.attributes;
        note(attributes, "state", Some(old.status.state), Some(new.status.state));
        note(attributes, "availability", Some(old.spec.availability), Some(new.spec.availability));
        note(attributes, "role", Some(old.spec.role), Some(new.spec.role));
        note(attributes, "taints", taints_of(old), taints_of(new));
        note(attributes, "pressure", Some(disk(old).pressure), Some(disk(new).pressure));
        // Nobody asked for it just now, so it says why.
        if let Some(news) = taints::news(old, new) {
            attributes.insert("message".to_owned(), news);
        }
        if old.spec.role != new.spec.role && old.status.message != new.status.message {
            attributes.insert("message".to_owned(), new.status.message.clone());
        }
    }
    Some(event)
}

/// The images that a node has removed since, as docker tells of a prune.
pub(super) fn reclaimed(old: Option<&Arc<Node>>, node: &Node) -> Option<ClusterEvent> {
    let reclaimed = disk(node).reclaimed?;
    if old.is_none_or(|old| disk(old).reclaimed.as_ref() == Some(&reclaimed)) {
        return None;
    }
    let mut event = named(node.version, Kind::Image, Action::Prune, &node.id, &reclaimed.images);
    event.attributes.insert("reclaimed".to_owned(), reclaimed.bytes.to_string());
    event.attributes.insert("node".to_owned(), hostname(node).to_owned());
    Some(event)
}

/// What it is to two nodes that one leads in the place of the other. They are known by their numbers in the managers' group.
pub fn leader_change(state: &State, before: u64, now: u64) -> Vec<ClusterEvent> {
    let event = |raft_id: u64, leads: bool| {
        let is_it = |node: &&Arc<Node>| node.manager.as_ref().is_some_and(|it| it.raft_id == raft_id);
        let node = state.managers().find(is_it)?;
        // It is no part of the state, and comes after all that this one has.
        let version = state.version() + 1;
        let mut event = named(version, Kind::Node, Action::Update, &node.id, &hostname(node));
        note(&mut event.attributes, "leader", Some(!leads), Some(leads));
        Some(event)
    };
    [event(before, false), event(now, true)].into_iter().flatten().collect()
}

pub(super) fn hostname(node: &Node) -> &str {
    node.description.as_ref().map_or("", |said| &said.hostname)
}

fn taints_of(node: &Node) -> Option<String> {
    let taints: Vec<String> = node.spec.taints.iter().map(ToString::to_string).collect();
    Some(taints.join(" ")).filter(|taints| !taints.is_empty())
}

fn disk(node: &Node) -> DiskCondition {
    node.description.as_ref().map(|said| said.disk.clone()).unwrap_or_default()
}

/// Whether people see no difference; what a node says of itself anew at each start is none.
fn is_same(old: &Node, new: &Node) -> bool {
    old.spec == new.spec
        && old.status.state == new.status.state
        && disk(old).pressure == disk(new).pressure
        && taints::news(old, new).is_none()
}
