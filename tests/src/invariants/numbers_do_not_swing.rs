//! The number of a service's tasks does not go up and down again and again while the load stays what it is but for a few percent.
//!
//! Seen red in `sim/scenarios.rs`, each time, with a service whose number follows each percent.

use super::{Broken, Kept, Step, converged};
use manager_core::state::Change;
use proto::model::ServiceId;
use std::{cmp::Ordering, collections::BTreeMap};

/// How often a number may turn: it may go beyond what is needed and come back, and what was mended last moves load as well.
const TURNS_MAX: usize = 2;

/// How numbers have changed since loads are steady.
#[derive(Debug, Default)]
pub struct Swings(Option<BTreeMap<ServiceId, Ways>>);

/// The ways in which a number went, while its service had the same spec.
#[derive(Debug, Default)]
struct Ways {
    spec_version: u64,
    ways: Vec<Ordering>,
}

impl Swings {
    /// No load changes from now on.
    pub fn begin(&mut self) {
        self.0 = Some(BTreeMap::new());
    }

    /// Looks at what was decided by a service's load.
    pub(super) fn check(&mut self, step: &Step<'_>) -> Kept {
        let Some(swings) = &mut self.0 else { return Ok(()) };
        for change in &step.transaction.changes {
            let Change::SetAutoscaling { service, autoscaling } = change else { continue };
            let Some(before) = step.before.service(*service) else { continue };
            let is_by_clients = autoscaling.replicas == 0 || before.replicas() == Some(0);
            let is_by_clock = before.spec.autoscale.as_ref().is_some_and(|it| !it.schedules.is_empty());
            if is_by_clients || is_by_clock || converged::is_held_up(step.before, before) {
                // Its tasks come and go, and those that are there have more to do or less.
                swings.remove(service);
                continue;
            }
            let known = swings.entry(*service).or_default();
            if known.spec_version != before.spec_version {
                *known = Ways { spec_version: before.spec_version, ways: Vec::new() };
            }
            let way = Some(autoscaling.replicas).cmp(&before.replicas());
            if known.ways.last() != Some(&way) {
                known.ways.push(way);
            }
            if known.ways.len() > TURNS_MAX + 1 {
                let (name, ways) = (&before.spec.name, &known.ways);
                let what = format!("the number of tasks of {name} goes up and down: {ways:?}");
                return Err(Broken::new("numbers_do_not_swing", what));
            }
        }
        Ok(())
    }
}
