//! Resource pressure stops new placements, but not a slot's return to its node if no other fits.

use super::{
    Placing,
    filter::{self, Need},
};
use crate::queries::{placement::pressure, slots::last_node};
use proto::model::Task;

impl<'a> Placing<'a> {
    /// Places the tasks that only pressure keeps from their slots' last nodes. Returns the others.
    pub(super) fn return_under_pressure(&mut self, tasks: &[&'a Task], group: &Need<'a>) -> Vec<&'a Task> {
        let mut rest = tasks.to_vec();
        if self.rooms.iter().any(|room| pressure(room.node).is_some()) {
            rest.retain(|&task| self.place_on_last_node(task, group).is_none());
        }
        rest
    }

    fn place_on_last_node(&mut self, task: &'a Task, group: &Need<'a>) -> Option<()> {
        let node = last_node(self.state, task.service, task.slot, task.task_version)?;
        let index = self.rooms.place_of(node)?;
        let scarce = self.addresses.scarce(&task.spec.task, &group.networks).ok()?;
        let mut need = Need::of(task, scarce, &group.networks).under(self.company.rules());
        (need.home, need.data) = (Some(node), group.data.clone());
        filter::check(&self.rooms[index], &need).ok()?;
        let generic = self.rooms.take(index, &need);
        self.assign(task, index, &group.networks, generic);
        Some(())
    }
}
