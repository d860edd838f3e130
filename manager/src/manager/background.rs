//! Registers a manager's background tasks.

use super::components::Components;
use crate::{
    consensus::{member_discovery, raft::AddressBook, store::Store},
    leader::LeaderLoop,
    recovery::{
        autolock,
        backup::{self, Folder},
        stale_generation::{StaleGenerationCheck, Successor},
    },
};
use tokio::{sync::watch, task::JoinSet};

impl Components {
    /// Spawns the background tasks. A newer generation of the cluster is reported to `successor`.
    pub(super) fn spawn_tasks(&self, successor: watch::Sender<Option<Successor>>) -> JoinSet<()> {
        let Self { config, consensus, addresses, store, leadership, hub, events, .. } = self;
        let mut tasks = JoinSet::new();
        tasks.spawn(follow_addresses(store.clone(), addresses.clone()));
        tasks.spawn(autolock::keep_always(store.clone(), config.vault.clone()));
        tasks.spawn(backup::write_always(store.clone(), Folder::new(config.backup_dir.clone())));
        tasks.spawn(backup::store_key_always(store.clone(), config.backup_keys.clone()));
        tasks.spawn(self.stale_generation_check(successor).watch());
        tasks.spawn(hub.clone().follow(store.clone(), store.changes(), self.clock));
        tasks.spawn(events.clone().follow(store.steps(), store.snapshot(), leadership.clone(), self.clock));
        tasks.spawn(member_discovery::look(consensus.voter.clone(), config.further_addrs.clone()));
        tasks.spawn(consensus.snapshots());
        tasks.spawn(consensus.elections());
        tasks.spawn(self.leader_loop().run());
        tasks
    }

    fn stale_generation_check(&self, successor: watch::Sender<Option<Successor>>) -> StaleGenerationCheck {
        StaleGenerationCheck {
            raft: self.consensus.raft.clone(),
            me: self.config.raft_id,
            store: self.store.clone(),
            leadership: self.leadership.clone(),
            addresses: self.addresses.clone(),
            credentials: self.config.credentials.clone(),
            folder: Folder::new(self.config.backup_dir.clone()),
            clock: self.clock,
            further: self.config.further_addrs.clone(),
            found: successor,
        }
    }

    fn leader_loop(&self) -> LeaderLoop {
        LeaderLoop {
            raft: self.consensus.raft.clone(),
            succession: self.leader_transfer.clone(),
            store: self.store.clone(),
            leadership: self.leadership.clone(),
            hub: self.hub.clone(),
            membership: self.membership.clone(),
            clock: self.clock,
            registries: self.config.registries.clone(),
            images: self.images.clone(),
            volumes: self.volumes.clone(),
            volume_backups: self.volume_backups.clone(),
            replication: self.replication.clone(),
            bucket: self.bucket.clone(),
        }
    }
}

/// Keeps the address book in sync with the cluster state.
async fn follow_addresses(store: Store, addresses: AddressBook) {
    let mut changes = store.cluster_changes();
    loop {
        changes.mark_unchanged();
        addresses.read_from(&store.snapshot());
        if changes.changed().await.is_err() {
            return;
        }
    }
}
