//! Migrations of the state. They run when the entry that raises the feature level is applied, so all managers agree.

use super::{
    State,
    derived::{
        claims::{has_data, is_host_path},
        tasks::is_live,
        volume_usage::owner_of_new_copy,
    },
    levels::{STORAGE_LEVEL, VOLUMES_LEVEL},
    records::volumes::{Contents, Status, VolumeRecord},
};
use proto::model::Task;
use std::sync::Arc;

impl State {
    /// Runs the migrations of the levels after `from`, up to the cluster's.
    pub(super) fn migrate(&mut self, from: u32) {
        if from < VOLUMES_LEVEL && self.has_level(VOLUMES_LEVEL) {
            self.record_existing_volumes();
        }
        if from < STORAGE_LEVEL && self.has_level(STORAGE_LEVEL) {
            self.bind_existing_devices();
        }
    }

    /// Fills the records and binds the host paths of existing tasks, when the cluster reaches [`VOLUMES_LEVEL`].
    fn record_existing_volumes(&mut self) {
        let has_run = |task: &&Arc<Task>| has_data(&task.spec) && task.status.running_at.is_some();
        let mut tasks: Vec<Arc<Task>> = self.tasks().filter(has_run).cloned().collect();
        tasks.sort_by_key(|task| {
            std::cmp::Reverse((task.service, task.slot, is_live(task), task.created_at, task.id))
        });
        tasks.dedup_by_key(|task| (task.service, task.slot));
        for task in &tasks {
            // The volumes are bound already, unless the user has left them.
            let paths = self.claims(&task.spec).filter(|claim| claim.binds && is_host_path(claim.source));
            let mut volumes = self.claims(&task.spec).filter(|claim| !is_host_path(claim.source));
            let is_at_home = self.homes_of(&task.spec, task.slot).any(|(_, node)| Some(node) == task.node);
            if is_live(task) || is_at_home || volumes.next().is_none() {
                self.record_copies(task);
                paths.for_each(|claim| self.bind(task, claim.source));
            }
        }
        for (name, node) in self.bound_copies() {
            if let Some(node) = self.node(node).filter(|_| self.volume(&name, node).is_none()) {
                let (owner, new) = (owner_of_new_copy(self, &name, None), VolumeRecord::new(&name, node));
                self.put_volume(VolumeRecord {
                    owner,
                    status: Status::Used,
                    contents: Contents::Data,
                    ..new
                });
            }
        }
        // Specs do not show which volumes are `external`, so all count as such until their stack is deployed again.
        for copy in self.volumes().filter(|copy| !is_host_path(&copy.name)).cloned().collect::<Vec<_>>() {
            self.put_volume(VolumeRecord { is_declared_external: true, ..copy });
        }
    }

    /// Binds running tasks to the volumes that are host directories, when the cluster reaches the level at which those hold tasks.
    fn bind_existing_devices(&mut self) {
        let has_run = |task: &&Arc<Task>| is_live(task) && task.status.running_at.is_some();
        for task in self.tasks().filter(has_run).cloned().collect::<Vec<_>>() {
            for claim in self.claims(&task.spec).filter(|claim| claim.is_device && claim.binds) {
                self.bind(&task, claim.source);
            }
        }
    }
}
