//! How fast tasks are moved.

use super::{arrivals::Arrivals, choice::is_at_rest};
use crate::{moment::Moment, queries::slots::SlotTasks, state::State};
use proto::model::{Cluster, Rebalance, RebalanceMode, Service, ServiceId, SlotKey, Task, Timestamp};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// How long others wait for a task that was moved and does not come to run.
const MOVE_TIME_MAX: Duration = Duration::from_secs(600);

/// The number of concurrent moves in the default mode.
pub const REPLICA_MOVES: u32 = 8;

/// Returns the pace of the cluster's settings, or `None` if nothing is moved. Only gradual moves have pauses between them.
pub(super) fn asked_for(cluster: &Cluster) -> Option<Rebalance> {
    let settings = cluster.spec.rebalance;
    match (cluster.rebalancing_since, settings.mode) {
        (Some(_), _) => Some(without_pauses(settings)),
        (None, RebalanceMode::Gradual) => Some(settings),
        (None, RebalanceMode::Replicas) => {
            Some(Rebalance { moves: REPLICA_MOVES, ..without_pauses(settings) })
        }
        (None, RebalanceMode::Off) => None,
    }
}

fn without_pauses(settings: Rebalance) -> Rebalance {
    let none = Duration::ZERO;
    Rebalance { min_uptime: none, cooldown: none, service_cooldown: none, ..settings }
}

/// What may be moved just now, as far as that depends on what was moved lately.
pub(super) struct Pace {
    settings: Rebalance,
    recent: Recent,
    moment: Moment,
    /// Set in the default mode, which moves only replicas, and only to these nodes.
    pub arrivals: Option<Arrivals>,
}

impl Pace {
    /// What the settings leave to be moved.
    pub fn new(settings: Rebalance, arrivals: Option<Arrivals>, state: &State, moment: Moment) -> Self {
        Self { settings, recent: Recent::of(state, moment), moment, arrivals }
    }

    /// Nothing is waited for.
    pub fn unhurried(moment: Moment) -> Self {
        Self {
            settings: without_pauses(Rebalance::default()),
            recent: Recent::default(),
            moment,
            arrivals: None,
        }
    }

    /// Whether no move is under way.
    pub fn is_idle(&self) -> bool {
        self.recent.under_way.is_empty()
    }

    /// When the first of the moves under way is not waited for any more.
    pub fn ends_at(&self) -> Option<Timestamp> {
        self.recent.ends_at
    }

    /// How many may be begun at the same moment: as many as are not on the move yet, or one if there are pauses between them.
    pub fn at_once(&self) -> usize {
        let free = (self.settings.moves as usize).saturating_sub(self.recent.under_way.len());
        if self.settings.cooldown.is_zero() { free } else { free.min(1) }
    }

    /// The same of one service: no more of its tasks are on the move than an update replaces at the same time.
    pub fn at_once_of(&self, service: &Service) -> usize {
        if self.arrivals.is_some() && service.replicas() < Some(2) {
            return 0;
        }
        let under_way = self.recent.under_way.iter().filter(|(moved, _)| *moved == service.id).count();
        let free = match service.spec.update.parallelism {
            0 => usize::MAX,
            most => (most as usize).saturating_sub(under_way),
        };
        if self.settings.service_cooldown.is_zero() { free } else { free.min(1) }
    }

    /// Until when nothing is moved, if that is so.
    pub fn next_at(&self) -> Option<Timestamp> {
        later(self.recent.last, self.settings.cooldown, self.moment)
    }

    /// Until when a service is left alone, if it is.
    pub fn service_at(&self, service: ServiceId) -> Option<Timestamp> {
        let last = self.recent.of_service.get(&service).copied();
        later(last, self.settings.service_cooldown, self.moment)
    }

    /// Until when a task has to stay, if it has to.
    pub fn task_at(&self, task: &Task) -> Option<Timestamp> {
        let since = task.status.running_at.map_or(task.created_at, |at| at.max(task.created_at));
        later(Some(since), self.settings.min_uptime, self.moment)
    }
}

/// When a pause is over that began then; `None` if it is.
fn later(since: Option<Timestamp>, pause: Duration, moment: Moment) -> Option<Timestamp> {
    since.map(|at| moment.due(at + pause, pause)).filter(|&at| at > moment.now)
}

/// The moves that were made lately, as far as the tasks tell of them.
#[derive(Debug, Default)]
struct Recent {
    /// Those that have not come to an end.
    under_way: BTreeSet<(ServiceId, SlotKey)>,
    /// When the first of these is not waited for any more.
    ends_at: Option<Timestamp>,
    last: Option<Timestamp>,
    of_service: BTreeMap<ServiceId, Timestamp>,
}

impl Recent {
    fn of(state: &State, moment: Moment) -> Self {
        let mut recent = Self::default();
        for (task, moved) in state.tasks().filter_map(|task| Some((task, task.moved.as_ref()?))) {
            recent.last = recent.last.max(Some(moved.at));
            let of_service = recent.of_service.entry(task.service).or_insert(moved.at);
            *of_service = moved.at.max(*of_service);
            if let Some(until) = later(Some(moved.at), MOVE_TIME_MAX, moment)
                && !has_settled(state, task.service, task.slot)
            {
                recent.under_way.insert((task.service, task.slot));
                recent.ends_at = Some(recent.ends_at.map_or(until, |at| at.min(until)));
            }
        }
        recent
    }
}

/// Whether a slot has come to rest, or is of a service that goes.
pub(super) fn has_settled(state: &State, service: ServiceId, slot: SlotKey) -> bool {
    let tasks: Vec<&Task> = state.tasks_in(service, slot).map(AsRef::as_ref).collect();
    state.service(service).is_none_or(|service| service.removing)
        || is_at_rest(state, &SlotTasks { key: slot, tasks: &tasks })
}
