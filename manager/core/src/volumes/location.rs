//! Finds the nodes on which a task has its data.
//!
//! A slot that has run returns to the copies that it is bound to. Any other task looks for an existing copy of each claim, and
//! for the services that it shares one with. The user's view of these rules is in `docs/reference/volumes.md`.

use super::{Sharing, pending_adoption, sharing::must_spread};
use crate::{
    queries::{backups::is_restorable, followers::companions, placement},
    state::{
        State,
        derived::{
            claims::{Claim, claims, describe, first_slot, is_host_path, mounted_name, replicas},
            nodes::is_available,
            volume_binding::{is_of_one_slot, shown},
        },
        records::volumes::{Contents, Owner, Status, VolumeRecord, hostname},
    },
};
use proto::model::{NodeId, ServiceSpec, SlotKey, stack::stack_of};
use std::collections::BTreeSet;

pub(crate) type Nodes = BTreeSet<NodeId>;

/// Where a task may run, as far as its data is concerned.
#[derive(Debug, Default)]
pub(crate) struct Location<'a> {
    /// The only nodes that it may run on, with the volume or host path that they have.
    pub required: Option<(String, Nodes)>,
    /// Nodes to choose from if one of them fits, in order of importance.
    pub preferred: Vec<Nodes>,
    /// The other services that must fit on the same node.
    pub group: Vec<&'a ServiceSpec>,
    /// Whether the service's other replicas must follow the task.
    pub holds_replicas: bool,
}

/// Why no node has a task's data.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Missing {
    #[error("cannot return to its data ({} on node {node}): the node was removed; {}", describe(.name), recovery(.name, .has_snapshot))]
    Lost { name: String, node: String, has_snapshot: bool },
    #[error(
        "cannot choose its data: {} has copies on nodes {nodes}; to pick one: shoal volume adopt --node NODE {name}",
        describe(.name)
    )]
    Ambiguous { name: String, nodes: String },
    #[error("cannot return to its data ({} on node {nodes}): {} is on another node", describe(.name), describe(.other))]
    Apart { name: String, nodes: String, other: String },
    #[error("cannot return to its data ({} on node {node}): that copy was given up, and another one is in use", describe(.name))]
    Replaced { name: String, node: String },
}

fn recovery(name: &str, has_snapshot: &bool) -> String {
    let adopt = format!("to use a copy on another node: shoal volume adopt --node NODE {name}");
    if *has_snapshot {
        format!("to restore its last snapshot: shoal volume restore {name}; {adopt}")
    } else if is_host_path(name) {
        adopt
    } else {
        format!("to restore it: shoal volume import --node NODE {name}; {adopt}")
    }
}

/// Returns where the next task of a slot finds its data, and its followers theirs.
pub(crate) fn locate<'a>(
    sharing: &Sharing<'a>,
    spec: &ServiceSpec,
    slot: SlotKey,
) -> Result<Location<'a>, Missing> {
    let mut location = locate_one(sharing, spec, slot)?;
    for follower in sharing.state.followers_of(spec) {
        let Location { required, preferred, holds_replicas, .. } = locate_one(sharing, &follower.spec, slot)?;
        location.holds_replicas |= holds_replicas;
        if let Some((name, nodes)) = required {
            location.require(sharing.state, &name, nodes)?;
        }
        location.preferred.extend(preferred);
    }
    Ok(location)
}

fn locate_one<'a>(sharing: &Sharing<'a>, spec: &ServiceSpec, slot: SlotKey) -> Result<Location<'a>, Missing> {
    let (state, mut location) = (sharing.state, Location::default());
    for (source, home) in state.homes_of(spec, slot) {
        let name = mounted_name(source, &spec.name, slot).unwrap_or_else(|| shown(source, &spec.name, slot));
        let search = Search { sharing, spec, name: &name };
        if is_abandoned(state, &name, home)
            && !sharing.is_per_node(spec, &name)
            && !search.in_use().is_empty()
        {
            return Err(Missing::Replaced { node: hostnames(state, &name, &[home].into()), name });
        }
        location.require(state, &name, search.reachable(&[home].into())?)?;
    }
    if location.required.is_none()
        && let Some((source, node)) = pending_adoption(state, spec, slot)
    {
        location.require(state, &shown(source, &spec.name, slot), [node].into())?;
    }
    // A binding wins over the claims that were added since: waiting would stop a service that has its data.
    if location.required.is_some() {
        return Ok(location);
    }
    let mut abandoned = Nodes::new();
    for claim in claims(spec) {
        // A container may have written to it since the node's last report.
        if let Some(node) = state.dispensable_home(spec, slot, claim.source) {
            location.preferred.push([node].into());
            continue;
        }
        let Some(name) = mounted_name(claim.source, &spec.name, slot) else { continue };
        let search = Search { sharing, spec, name: &name };
        location.require(state, &name, search.required(claim)?)?;
        location.preferred.extend(search.preferred(claim));
        location.holds_replicas |= replicas(spec) > Some(1) && sharing.has_one_copy(spec, claim, &name);
        abandoned
            .extend(state.volumes_named(&name).filter(|it| it.status == Status::Abandoned).map(|it| it.node));
    }
    location.group = sharing.group(spec);
    // `locate` finds the data of followers by slot, and a follower's node is its owner's in any case.
    let companions = companions(state, spec);
    let is_companion = |member: &ServiceSpec| companions.iter().any(|it| it.spec.name == member.name);
    for member in location.group.clone().into_iter().filter(|member| !is_companion(member)) {
        for claim in claims(member)
            .filter(|it| state.dispensable_home(member, first_slot(member), it.source).is_none())
        {
            let Some(name) = mounted_name(claim.source, &member.name, first_slot(member)) else { continue };
            let mut nodes = Search { sharing, spec: member, name: &name }.required(claim).unwrap_or_default();
            nodes.retain(|node| is_eligible(state, spec, *node) && !abandoned.contains(node));
            // If the member's data is elsewhere, it is the member that reports the conflict.
            _ = location.require(state, &name, nodes);
        }
    }
    Ok(location)
}

impl Location<'_> {
    /// Returns whether the choice among the allowed nodes is left to the scheduler, and affects no other task.
    pub fn is_free(&self) -> bool {
        self.preferred.is_empty() && self.group.is_empty() && !self.holds_replicas
    }

    /// Restricts the task to the nodes that have a name. An empty set is no restriction.
    fn require(&mut self, state: &State, name: &str, nodes: Nodes) -> Result<(), Missing> {
        match &mut self.required {
            _ if nodes.is_empty() => {}
            None => self.required = Some((name.to_owned(), nodes)),
            Some((first, known)) if known.is_disjoint(&nodes) => {
                let nodes = hostnames(state, first, known);
                return Err(Missing::Apart { name: first.clone(), nodes, other: name.to_owned() });
            }
            Some((_, known)) if known.is_subset(&nodes) => {}
            Some(required) => *required = (name.to_owned(), &required.1 & &nodes),
        }
        Ok(())
    }
}

/// The search for one volume or host path of a service.
struct Search<'s, 'a> {
    sharing: &'s Sharing<'a>,
    spec: &'s ServiceSpec,
    name: &'s str,
}

impl Search<'_, '_> {
    /// Returns the nodes that an unbound task must choose from; none if any node will do.
    fn required(&self, claim: Claim<'_>) -> Result<Nodes, Missing> {
        let Self { sharing, spec, name } = *self;
        if !claim.binds && spec.has_copy_of(claim.source) {
            return Ok(Nodes::new());
        }
        let (sharers, partners) = (sharing.sharers(spec, name), sharing.partners(spec, name));
        let is_own = is_of_one_slot(claim.source);
        // A node creates such a volume at its first use, so the records do not show which nodes have the directory.
        if claim.is_device
            && (!claim.binds && partners.is_empty()
                || sharing.is_external(name)
                || !self.copies(|copy| copy.contents == Contents::External).is_empty())
        {
            return Ok(Nodes::new());
        }
        if sharing.is_external(name) {
            let mounted = self.sources(|copy| copy.contents == Contents::External);
            if !mounted.is_empty() {
                return Ok(mounted);
            }
        }
        let is_per_node = !is_own && sharing.is_per_node(spec, name);
        if is_per_node && must_spread(spec) {
            return Ok(Nodes::new());
        }
        if !claim.binds && partners.is_empty() {
            return Ok(self.sources(|copy| copy.contents != Contents::Empty));
        }
        // Only a service that may have put a socket there attracts the task.
        if claim.is_system() {
            let nodes = partners.iter().flat_map(|partner| sharing.nodes_of(partner, name));
            return Ok(nodes
                .filter(|&node| is_available(sharing.state, node) && is_eligible(sharing.state, spec, node))
                .collect());
        }
        if is_per_node && replicas(spec) > Some(1) && partners.is_empty() {
            return Ok(self.sources(|copy| {
                copy.contents == Contents::External || copy.is_provided && copy.contents == Contents::Data
            }));
        }
        // A service that excludes this one has the copy.
        if partners.is_empty() && sharers.iter().any(|other| !must_spread(other)) {
            return Ok(Nodes::new());
        }
        let in_use = self.in_use();
        if !in_use.is_empty() {
            return self.reachable(&in_use);
        }
        let best = self.best_copies();
        let are_interchangeable = sharers.len() > partners.len()
            || best.is_subset(&self.copies(|copy| copy.is_provided || copy.contents != Contents::Data));
        if best.len() > 1 && !are_interchangeable {
            return Err(self.ambiguous(&best));
        }
        self.reachable(&best)
    }

    /// Returns the nodes that are better than others: first those with data that no replica uses, then those with the source.
    fn preferred(&self, claim: Claim<'_>) -> impl Iterator<Item = Nodes> + use<> {
        let taken = self.sharing.nodes_of(self.spec, self.name);
        let vacant =
            self.copies(|copy| claim.binds && copy.contents == Contents::Data && !taken.contains(&copy.node));
        let present = self.sources(|copy| !claim.creates || !claim.binds && copy.contents != Contents::Empty);
        [vacant, present].into_iter().filter(|nodes| !nodes.is_empty())
    }

    /// Returns the nodes on which the service or its partners use the name.
    fn in_use(&self) -> Nodes {
        let Self { sharing, spec, name } = *self;
        let mut nodes = sharing.nodes_of(spec, name);
        nodes.extend(
            sharing.partners(spec, name).into_iter().flat_map(|partner| sharing.nodes_of(partner, name)),
        );
        // A task whose constraints exclude the only copy waits.
        let has_choice = sharing.is_per_node(spec, name);
        nodes.retain(|&node| {
            (!has_choice || is_eligible(sharing.state, spec, node))
                && !is_abandoned(sharing.state, name, node)
        });
        nodes
    }

    /// Returns the copies that are most likely to be the current data, when no service uses any.
    fn best_copies(&self) -> Nodes {
        let state = self.sharing.state;
        let owner = stack_of(&self.spec.labels).map(|stack| Owner::Stack(stack.to_owned()));
        // Unrelated services bind paths such as /var/log, and should not follow each other.
        let was_used = |copy: &VolumeRecord| {
            copy.status == Status::Used && (!copy.is_provided || Some(&copy.owner) == owner.as_ref())
        };
        // An unavailable node may have written to a copy since it was last seen empty.
        let may_have_data =
            |copy: &VolumeRecord| copy.contents != Contents::Empty || !is_available(state, copy.node);
        let tiers = [
            self.copies(|copy| copy.status == Status::Imported && !copy.is_lost(state)),
            self.copies(|copy| was_used(copy) && may_have_data(copy)),
            self.copies(|copy| copy.contents != Contents::Empty),
            self.copies(was_used),
            self.copies(|copy| copy.is_provided),
        ];
        tiers.into_iter().find(|nodes| !nodes.is_empty()).unwrap_or_default()
    }

    /// Returns the nodes of some copies, or if all are lost, those of the imports that replace them.
    fn reachable(&self, nodes: &Nodes) -> Result<Nodes, Missing> {
        let (spec, name, state) = (self.spec, self.name, self.sharing.state);
        let Some(&first) = nodes.first() else { return Ok(Nodes::new()) };
        let members: Nodes = nodes.iter().copied().filter(|&node| state.node(node).is_some()).collect();
        if !members.is_empty() {
            return Ok(members);
        }
        let mut imported = self.copies(|copy| copy.status == Status::Imported && !copy.is_lost(state));
        // Replicas that had a copy per node each need an import of their own.
        let taken = self.sharing.nodes_of(spec, name);
        let is_per_node =
            self.sharing.is_per_node(spec, name) && self.sharing.partners(spec, name).is_empty();
        imported.retain(|node| !is_per_node || !taken.contains(node));
        match imported.len() {
            0 => Err(Missing::Lost {
                name: name.to_owned(),
                node: hostnames(state, name, nodes),
                has_snapshot: is_restorable(state, name, first),
            }),
            count if count == 1 || is_per_node => Ok(imported),
            _ => Err(self.ambiguous(&imported)),
        }
    }

    /// Returns the nodes that were seen to have a source.
    fn sources(&self, keep: impl Fn(&VolumeRecord) -> bool) -> Nodes {
        let state = self.sharing.state;
        self.copies(|copy| copy.is_observed && !copy.is_lost(state) && keep(copy))
    }

    /// Returns the nodes of the matching copies that the service may use.
    fn copies(&self, keep: impl Fn(&VolumeRecord) -> bool) -> Nodes {
        let state = self.sharing.state;
        let copies =
            state.volumes_named(self.name).filter(|copy| copy.status != Status::Abandoned && keep(copy));
        copies.map(|copy| copy.node).filter(|&node| is_eligible(state, self.spec, node)).collect()
    }

    fn ambiguous(&self, nodes: &Nodes) -> Missing {
        Missing::Ambiguous {
            name: self.name.to_owned(),
            nodes: hostnames(self.sharing.state, self.name, nodes),
        }
    }
}

pub(super) fn is_abandoned(state: &State, name: &str, node: NodeId) -> bool {
    state.volume(name, node).is_some_and(|copy| copy.status == Status::Abandoned)
}

/// Returns whether a service's constraints allow a node. Those of a removed node cannot be evaluated, so its data counts.
pub(super) fn is_eligible(state: &State, spec: &ServiceSpec, node: NodeId) -> bool {
    state.node(node).is_none_or(|node| placement::first_unmet(node, &spec.task.constraints).is_none())
}

/// Returns whether a slot's location depends on its bindings alone, and not on records or other services.
pub(crate) fn is_settled(state: &State, spec: &ServiceSpec, slot: SlotKey) -> bool {
    if matches!(slot, SlotKey::Node(_)) || claims(spec).next().is_none() {
        return true;
    }
    let mut homes = state.homes_of(spec, slot).peekable();
    homes.peek().is_some() && homes.all(|(source, node)| !is_host_path(source) && state.node(node).is_some())
}

/// Lists the first few nodes with a copy by hostname.
pub(crate) fn hostnames(state: &State, name: &str, nodes: &Nodes) -> String {
    const LISTED_MAX: usize = 5;
    let of = |&node: &NodeId| {
        let recorded =
            || state.volume(name, node).map_or_else(|| node.to_string(), |copy| copy.hostname.clone());
        state.node(node).map_or_else(recorded, |node| hostname(node))
    };
    let mut names: Vec<String> = nodes.iter().map(of).collect();
    names.sort();
    match names.split_at_checked(LISTED_MAX) {
        Some((first, rest)) if !rest.is_empty() => format!("{} and {} more", first.join(", "), rest.len()),
        _ => names.join(", "),
    }
}
