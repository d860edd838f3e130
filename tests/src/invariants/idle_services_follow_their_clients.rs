//! A service that may be idle has tasks for whoever connects and for work, keeps them while somebody is connected and for as long after
//! that as people say, and has none in the end.
//!
//! That there are as many as people want while there are any is a promise of its own (`numbers_stay_in_bounds`).
//!
//! Seen red: with the task that was quiet for longest speaking for all.

use super::{Broken, Kept, converged};
use crate::sim::{
    World,
    clients::{Clients, Contact},
};
use manager_core::{
    networks,
    queries::failover::is_lost_replica,
    state::{Change, State, Transaction},
};
use proto::model::Service;
use std::time::Duration;

const PROMISE: &str = "idle_services_follow_their_clients";

/// So late may a leader hear of a client: a node that says nothing counts as silent after 7 s.
const HEARD: Duration = Duration::from_secs(10);

/// Looks at what a leader decides by what nodes have told.
pub fn decided(state: &State, decided: &Transaction, clients: &Clients, now: Duration) -> Kept {
    for change in &decided.changes {
        let Change::SetAutoscaling { service, autoscaling } = change else { continue };
        let service = state.service(*service).filter(|_| autoscaling.replicas == 0);
        let Some((service, idle)) = service.and_then(|service| Some((service, service.spec.idle()?))) else {
            continue;
        };
        let was_there = |contact: &Contact| {
            let is_known = state
                .task(contact.task)
                .is_some_and(|task| task.is_runnable() && !is_lost_replica(state, task));
            let ended = contact.ended.unwrap_or(now);
            is_known && contact.since + HEARD <= now && ended + idle >= now + HEARD
        };
        let of_it = clients.iter().filter(|client| client.service == service.id);
        if let Some(contact) = of_it.filter_map(|client| client.contact).find(was_there) {
            let name = &service.spec.name;
            let what =
                format!("{name} is to have no task after {idle:?}, at {now:?}, and there was {contact:?}");
            return Err(Broken::new(PROMISE, what));
        }
    }
    Ok(())
}

/// Looks at every such service once nothing has gone wrong for a while.
pub(super) fn check(world: &World) -> Kept {
    let state = world.state();
    for service in state.services_autoscaled().filter(|service| service.spec.idle().is_some()) {
        if converged::is_held_up(state, service) || !networks::sees_clients(state, &service.spec) {
            continue;
        }
        let (mut wanted, name) = (false, &service.spec.name);
        for client in world.clients.of(service.id) {
            wanted = true;
            if client.connected_to().is_none() {
                return Err(Broken::new(PROMISE, format!("somebody waits for a task of {name}")));
            }
        }
        let (work, is_idle) = (Work::of(world, service), service.replicas() == Some(0));
        if !wanted && work == Work::None && !is_idle {
            return Err(Broken::new(PROMISE, format!("{name} has tasks, and nobody is connected")));
        }
        if work == Work::Waits && is_idle {
            return Err(Broken::new(PROMISE, format!("work waits for a task of {name}")));
        }
    }
    Ok(())
}

/// What a service has to do besides its clients.
#[derive(Debug, PartialEq, Eq)]
enum Work {
    None,
    /// It is seen once there are tasks, or nobody says how much there is.
    Unseen,
    /// It is seen in any case.
    Waits,
}

impl Work {
    fn of(world: &World, service: &Service) -> Self {
        let Some(by) = &service.spec.autoscale else { return Self::None };
        let (waits, uses) = (by.query.is_some() || by.connections.is_some(), by.cpu.is_some());
        match world.loads.get(&service.id) {
            Some(0) => Self::None,
            Some(_) if waits => Self::Waits,
            Some(_) if uses => Self::Unseen,
            None if waits || uses || by.memory.is_some() => Self::Unseen,
            _ => Self::None,
        }
    }
}
