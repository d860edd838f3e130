//! Which of the two tasks of a move acts first.
//!
//! The replacement runs before the task is stopped, also with `--update-order stop-first`: services have that unless somebody thought
//! about it, and a better spread is worth no outage. As the two are on different nodes, ports and devices of nodes are free for both.
//! Not to be used by both are files that they write to, if another node may show the same, and a hardware address. Then the task is
//! stopped first, as its service has it; it stays unless another one serves meanwhile.

use super::choice::{Nodes, by_nodes, is_at_rest, may_change};
use crate::{
    queries::{
        budget::is_available,
        contacts::Liveness,
        slots::{SlotTasks, Slots},
    },
    state::{
        State,
        derived::{claims::is_host_path, volume_binding},
    },
};
use proto::model::{RolloutOrder, Service};
use std::fmt;

/// What keeps a task from running until its replacement does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Obstacle<'a> {
    /// Its data is in this volume of its node.
    Data(&'a str),
    /// Both would write there, where otherwise one task does.
    Written(&'a str),
    /// Both would have the same hardware address.
    Address,
    /// Both would have the same fixed IP address.
    FixedAddress,
}

impl<'a> Obstacle<'a> {
    /// What both tasks of any move of the service would use.
    fn of(service: &'a Service) -> Option<Self> {
        // Who says start-first says that they may.
        if service.spec.update.order == RolloutOrder::StartFirst {
            return None;
        }
        let container = &service.spec.task.container;
        // Where all tasks write to the same, one more does no harm.
        let is_only_one = service.replicas() == Some(1);
        let is_alone = |name: &&str| is_only_one || volume_binding::is_of_one_slot(name);
        let written =
            container.mounts.iter().filter_map(volume_binding::written).find(is_alone).map(Self::Written);
        let fixed = service.spec.task.has_fixed_address().then_some(Self::FixedAddress);
        written.or(container.confinement.mac_address.map(|_| Self::Address)).or(fixed)
    }
}

impl fmt::Display for Obstacle<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Data(path) if is_host_path(path) => {
                write!(f, "its data is in `{path}` on its node")
            }
            Self::Data(volume) => write!(f, "its data is in volume `{volume}` of its node"),
            Self::Written(name) => write!(
                f,
                "its replacement would write to `{name}` at the same time; allow that with --update-order \
                 start-first"
            ),
            Self::Address => {
                f.write_str("its replacement would have the same --mac-address at the same time")
            }
            Self::FixedAddress => {
                f.write_str("its replacement would have the same ipv4_address at the same time")
            }
        }
    }
}

/// Which task acts first, if both may be there or not; `None` if the task has to stay.
pub(super) fn choose(
    state: &State,
    service: &Service,
    slots: &Slots<'_>,
    may_both_be: bool,
) -> Option<RolloutOrder> {
    if may_both_be && Obstacle::of(service).is_none() {
        return Some(RolloutOrder::StartFirst);
    }
    let order = service.spec.update.order;
    (order == RolloutOrder::StopFirst && are_several_served(state, slots)).then_some(order)
}

fn are_several_served(state: &State, slots: &Slots<'_>) -> bool {
    slots.iter().filter(|slot| is_available(state, slot)).nth(1).is_some()
}

/// What keeps all tasks of a service where they are.
pub(super) fn held<'a>(state: &State, service: &'a Service, slots: &Slots<'_>) -> Option<Obstacle<'a>> {
    let data = |slot: SlotTasks<'_>| state.homes_of(&service.spec, slot.key).next().map(|(volume, _)| volume);
    let is_bound = slots.iter().all(|slot| data(slot).is_some());
    let volume = if is_bound { slots.iter().find_map(data) } else { None };
    let alone = || Obstacle::of(service).filter(|_| !are_several_served(state, slots));
    volume.map(Obstacle::Data).or_else(alone)
}

/// The services that would be spread better if nothing held their tasks, and what does.
pub(super) fn all_held<'a>(state: &'a State, liveness: &Liveness) -> Vec<(&'a Service, Obstacle<'a>)> {
    let nodes = Nodes::of(state, liveness);
    let services = state.services().filter(|service| may_change(state, service));
    let found = services.filter_map(|service| {
        let slots = Slots::of(state, service.id);
        let obstacle = held(state, service, &slots)?;
        let at_rest = by_nodes(&slots, |slot| is_at_rest(state, slot));
        (!nodes.relieve(state, service, &at_rest).is_empty()).then_some((service.as_ref(), obstacle))
    });
    found.collect()
}
