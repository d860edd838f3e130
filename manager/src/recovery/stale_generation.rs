//! Detects that this manager belongs to a stale generation: the cluster was re-created without it, by
//! force-new-cluster or a restore.
//!
//! Managers that were given up for lost may come back, and be a majority of the old group. Whoever leads it, or finds no
//! leader, asks at the addresses of those members that don't answer. One with which the cluster was founded anew has no such
//! members; as long as it is the only manager it asks where those were that it went on without. If one of them belongs to a
//! later generation, this manager stops: its node follows the others, and becomes a worker of theirs. It may know what nobody else
//! does, so it writes a backup first.

use crate::{
    clock::Clock,
    consensus::{
        leadership::Leadership,
        raft::{AddressBook, Member, Raft, RaftId},
        store::Store,
    },
    recovery::backup::{Folder, write_last},
};
use manager_core::cluster::force_new_cluster;
use pki::{Credentials, Peer};
use proto::{
    aligned_timer::nap,
    wire::{GetGenerationRequest, backups_client::BackupsClient},
};
use std::{collections::BTreeSet, time::Duration};
use tokio::{sync::watch, time::timeout};
use tracing::{error, warn};

/// How often members that don't answer are asked.
const PERIOD: Duration = Duration::from_secs(2);
/// How long one may take to answer.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(2);

/// A cluster that was founded anew without this manager.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Successor {
    /// Its generation.
    pub generation: u64,
    /// `HOST:PORT` of the manager that said so.
    pub addr: String,
}

/// What it takes to ask.
pub(crate) struct StaleGenerationCheck {
    /// The consensus group.
    pub raft: Raft,
    /// This member of it.
    pub me: RaftId,
    /// The state.
    pub store: Store,
    /// Who leads, and who answers.
    pub leadership: Leadership,
    /// Where the others are.
    pub addresses: AddressBook,
    /// This manager's certificate.
    pub credentials: Credentials,
    /// Where its backups are.
    pub folder: Folder,
    /// The time.
    pub clock: Clock,
    /// Where managers may be besides.
    pub further: Vec<String>,
    /// Told of the later generation.
    pub found: watch::Sender<Option<Successor>>,
}

impl StaleGenerationCheck {
    /// Asks until a later generation is found; then the consensus group stops on this manager.
    pub async fn watch(self) {
        loop {
            nap(PERIOD).await;
            let Some(own) = self.store.snapshot().cluster().map(|cluster| cluster.generation.number) else {
                continue;
            };
            for addr in self.silent() {
                let Some(generation) = self.generation_at(&addr).await.filter(|other| *other > own) else {
                    continue;
                };
                error!(
                    own,
                    other = generation,
                    at = addr,
                    "the cluster was re-created without this manager; stopping"
                );
                self.found.send_replace(Some(Successor { generation, addr }));
                // By itself, since this task is ended with the manager as soon as the group has stopped.
                tokio::spawn(async move {
                    if let Err(error) = self.raft.shutdown().await {
                        warn!(%error, "Raft did not shut down cleanly");
                    }
                    write_last(self.store.snapshot(), Clock::wall(), self.folder).await;
                });
                return;
            }
        }
    }

    /// Where managers are that should answer this one and do not. Those that follow a leader leave it to that one.
    fn silent(&self) -> BTreeSet<String> {
        let state = self.store.snapshot();
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow();
        if metrics.current_leader.is_some_and(|leader| leader != self.me) {
            return BTreeSet::new();
        }
        let nodes = metrics.membership_config.membership().nodes();
        let silent = nodes.filter(|(id, _)| !self.leadership.is_reachable(**id));
        let addr = |(id, member): (&RaftId, &Member)| {
            self.addresses.find(*id).map_or_else(|| member.addr.clone(), |it| it.addr)
        };
        let mut silent: BTreeSet<String> = silent.map(addr).collect();
        silent.extend(force_new_cluster::absent(&state, self.clock.now()));
        if !silent.is_empty() {
            silent.extend(self.further.iter().cloned());
        }
        silent
    }

    async fn generation_at(&self, addr: &str) -> Option<u64> {
        // Whoever is there now may be another node.
        let channel = pki::channel(addr, Peer::AnyManager, &self.credentials).ok()?;
        let mut client = BackupsClient::new(channel);
        let answer = timeout(ANSWER_TIME_MAX, client.get_generation(GetGenerationRequest {})).await;
        Some(answer.ok()?.ok()?.into_inner().generation)
    }
}
