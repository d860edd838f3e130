//! Applies the managers' network assignments and the node's local networks to the kernel.
//!
//! ```text
//! session --take--> known --follow--> kernel --> carried out --> tasks that wait for a network
//!                     |'------------> name servers of containers
//!          ledger <---'
//! ```

use crate::{
    ledger::Ledger,
    network::{
        kernel::Kernel,
        members::Members,
        states::{NetworkStates, Progress, Usable},
    },
};
use proto::{
    blocking,
    error_chain::Chain,
    model::{NetworkId, NetworkInfo, NetworkTable, Task, TaskId},
};
use std::{
    collections::BTreeSet,
    mem,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::{sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};
use worker_core::{
    acknowledgement,
    known::Known,
    network::local::{LocalNetwork, LocalNetworkError, LocalNetworks},
    overlay::failover::PeerFaults,
    tables::{Row, Tables, TablesUpdate, UnknownNetwork},
};

/// How long after a fault it is tried again.
const RETRY: Duration = Duration::from_secs(1);

/// How long a task waits for a network that fails or was not told, before it fails itself: several tries.
const PATIENCE: Duration = Duration::from_secs(10);

/// How long changes are gathered before they are written down: tasks that start together are one write.
const GATHER: Duration = Duration::from_millis(200);

/// What the managers told, and how much of it is carried out. What they told before a restart is in the ledger; what they
/// tell again is carried out where it is different.
#[derive(Debug)]
pub(crate) struct Networks {
    known: watch::Sender<Known>,
    carried_out: watch::Sender<acknowledgement::Progress>,
    applied_ingress: Mutex<Option<Arc<NetworkTable>>>,
    /// What is not in the ledger yet.
    unsaved: Mutex<BTreeSet<Row>>,
    states: NetworkStates,
    /// The standalone containers that are in networks.
    pub members: Members,
    /// The heartbeat period of the last session, for the failure detector; zero before the first.
    pub heartbeat_period: watch::Sender<Duration>,
    /// Local networks that were removed, but may still be in the kernel.
    removed: Mutex<BTreeSet<NetworkId>>,
    /// Held while a local network is created or removed.
    local_lock: Mutex<()>,
    retry: Duration,
    patience: Duration,
}

impl Default for Networks {
    fn default() -> Self {
        Self::recovered(None)
    }
}

/// Says why a task's network can't be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NetworkFault {
    #[error("cannot set up network `{name}` on this node: {reason}")]
    SetUp { name: String, reason: String },
    #[error(
        "this node has not received the task's network {0} from the managers; if it still exists, recreate \
         the task with `shoal service update --force`"
    )]
    Untold(NetworkId),
}

impl Networks {
    /// Begins with what the ledger has.
    pub(crate) fn recovered(tables: Option<Tables>) -> Self {
        Self {
            known: watch::Sender::new(Known::recovered(tables)),
            carried_out: watch::Sender::default(),
            applied_ingress: Mutex::default(),
            unsaved: Mutex::default(),
            states: NetworkStates::default(),
            members: Members::default(),
            heartbeat_period: watch::Sender::default(),
            removed: Mutex::default(),
            local_lock: Mutex::default(),
            retry: RETRY,
            patience: PATIENCE,
        }
    }

    /// Takes in what the managers told, at the cost of what is new, and returns which edition it leads to.
    pub(crate) fn take(&self, told: TablesUpdate) -> Result<u64, UnknownNetwork> {
        let mut taken = Ok(0);
        self.known.send_if_modified(|known| match known.take(told) {
            Ok(rows) => {
                let is_new = rows.is_some();
                self.unsaved().extend(rows.into_iter().flatten());
                taken = Ok(known.edition());
                is_new
            }
            Err(unknown) => {
                taken = Err(unknown);
                false
            }
        });
        taken
    }

    /// Sets the peers that this node cannot reach. The kernel, the DNS servers and the proxies follow.
    pub(crate) fn set_peer_faults(&self, faults: PeerFaults) {
        self.known.send_modify(|known| known.set_peer_faults(faults));
    }

    /// What is known now and whenever it changes.
    pub(crate) fn known(&self) -> watch::Receiver<Known> {
        self.known.subscribe()
    }

    /// Returns the current tables.
    pub(crate) fn snapshot(&self) -> Known {
        self.known.borrow().clone()
    }

    /// Returns the current table of the ingress network.
    pub(crate) fn ingress(&self) -> Option<Arc<NetworkTable>> {
        self.known.borrow().tables().ingress().cloned()
    }

    /// Returns the descriptions of all local and cluster networks of this node.
    pub(crate) fn infos(&self) -> Vec<NetworkInfo> {
        self.known.borrow().all_tables().map(|(_, table)| table.info.clone()).collect()
    }

    /// Whether a network is a local one, including one that is being removed.
    pub(crate) fn is_local(&self, id: NetworkId) -> bool {
        let exists = self.known.borrow().local.get(id).is_some();
        exists || self.removed().contains(&id)
    }

    /// Serializes the creation and removal of local networks, which also write to the task store.
    pub(crate) fn lock_local(&self) -> MutexGuard<'_, ()> {
        self.local_lock.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the local networks atomically. The kernel and the DNS servers follow.
    pub(crate) fn change_local<T>(&self, change: impl FnOnce(&mut LocalNetworks) -> T) -> T {
        let mut result = None;
        self.known.send_modify(|known| result = Some(change(&mut known.local)));
        result.expect("send_modify calls its closure")
    }

    /// Releases a container's address in one local network, or in all.
    pub(crate) fn release_local(&self, container: TaskId, only: Option<NetworkId>) {
        self.known.send_if_modified(|known| known.local.release(container, only));
    }

    /// Removes a local network that has no members.
    pub(crate) fn remove_local(&self, id: NetworkId) -> Result<LocalNetwork, LocalNetworkError> {
        self.change_local(|local| local.remove(id).inspect(|_| _ = self.removed().insert(id)))
    }

    /// How far the kernel is, now and whenever that changes.
    pub(crate) fn carried_out(&self) -> watch::Receiver<acknowledgement::Progress> {
        self.carried_out.subscribe()
    }

    /// Returns the ingress table that was last applied, also if that failed: stale backends would cost the proxies more than
    /// unreachable ones. [`Self::carried_out`] changes with it.
    pub(crate) fn applied_ingress(&self) -> Option<Arc<NetworkTable>> {
        self.applied_ingress.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns whether the table differs from the previous one.
    fn set_applied_ingress(&self, table: Option<&Arc<NetworkTable>>) -> bool {
        let mut applied = self.applied_ingress.lock().unwrap_or_else(PoisonError::into_inner);
        mem::replace(&mut *applied, table.cloned()).as_ref().map(Arc::as_ptr) != table.map(Arc::as_ptr)
    }

    /// Whether other tasks of a task's service get connections, or these are held, so that it need not get them.
    pub(crate) fn is_served_besides(&self, task: &Task) -> bool {
        self.known.borrow().assigned().is_served_besides(task)
    }

    /// Writes down what the managers tell, soon after they do, until it is stopped; then the rest. While the disk fails
    /// only a daemon that starts anew would notice: it would know what was written before.
    pub(crate) async fn keep(&self, ledger: &Ledger, stop: &CancellationToken) {
        let mut known = self.known.subscribe();
        known.mark_changed();
        let mut saved = None;
        while !stop.is_cancelled() {
            tokio::select! {
                // Fails only when the sender is gone, which `self` holds.
                _ = known.changed() => drop(stop.run_until_cancelled(sleep(GATHER)).await),
                () = stop.cancelled() => {}
            }
            // Changes of local networks leave the edition as it is, and need no write.
            let edition = Some(known.borrow_and_update().edition());
            let is_new = mem::replace(&mut saved, edition) != edition || !self.unsaved().is_empty();
            if is_new {
                self.save(ledger).await;
            }
        }
    }

    async fn save(&self, ledger: &Ledger) {
        // In this order what is told in between is written, perhaps twice.
        let rows = mem::take(&mut *self.unsaved());
        let known = self.known.borrow().clone();
        // What is from the ledger is there already.
        if !known.is_all() {
            return;
        }
        let (ledger, saved) = (ledger.clone(), rows.clone());
        if let Err(error) = blocking(move || ledger.keep_networks(saved, known.assigned())).await {
            warn!(error = %Chain(&error), "cannot persist network state");
            self.unsaved().extend(rows);
        }
    }

    /// What the managers told, and how far each network is.
    pub(crate) fn told(&self) -> Vec<(Arc<NetworkTable>, Progress)> {
        let known = self.known.borrow().clone();
        let progress =
            |(id, table): (NetworkId, &Arc<NetworkTable>)| (table.clone(), self.states.progress(id, table));
        known.tables().iter().map(progress).collect()
    }

    /// Waits until a network can be used, and returns what is carried out of it. While the managers are
    /// away after a restart this takes as long as they do; a fault has to last for a while to count.
    pub(crate) async fn ready(&self, id: NetworkId) -> Result<Arc<NetworkTable>, NetworkFault> {
        let may_be_ready = |known: &Known| known.is_all() || known.get(id).is_some();
        // Waiting fails only when the senders are gone, which `self` holds.
        drop(self.known.subscribe().wait_for(may_be_ready).await);
        loop {
            match self.states.usable(id, self.patience).await {
                Usable::Yes(table) => return Ok(table),
                Usable::No(table, reason) => {
                    return Err(NetworkFault::SetUp { name: table.info.name.to_string(), reason });
                }
                Usable::NotYet if self.wanted(id).is_none() => return Err(NetworkFault::Untold(id)),
                // Others are carried out before it.
                Usable::NotYet => {}
            }
        }
    }

    /// Carries out what is told, as it is told, until it is stopped between two networks.
    pub(crate) async fn follow(&self, kernel: &impl Kernel, stop: &CancellationToken) {
        let mut known = self.known.subscribe();
        while !stop.is_cancelled() {
            let wanted = known.borrow_and_update().clone();
            let retry = self.carry_out(&wanted, kernel, stop).await;
            let lacking = self.states.lacking(wanted.tables());
            let progress = acknowledgement::Progress { edition: wanted.edition(), lacking };
            // The tables from the ledger have no edition of their own.
            let has_new_ingress = self.set_applied_ingress(wanted.tables().ingress());
            self.carried_out
                .send_if_modified(|before| mem::replace(before, progress) != *before || has_new_ingress);
            tokio::select! {
                // Fails only when the sender is gone, which `self` holds.
                _ = known.changed() => {}
                () = sleep(self.retry), if retry => {}
                () = stop.cancelled() => {}
            }
        }
    }

    /// Carries out what is known; says whether something is to be tried again. What goes goes first: a new network may
    /// have got its number on the wire.
    async fn carry_out(&self, wanted: &Known, kernel: &impl Kernel, stop: &CancellationToken) -> bool {
        // From here on tasks wait for a network that goes, even if it is told again meanwhile.
        self.states.retain(wanted);
        let mut failed = false;
        // Until the managers send their tables, an unknown network may be one that the ledger lacks, and have containers.
        let goes =
            |id: &NetworkId| wanted.get(*id).is_none() && (wanted.is_all() || self.removed().contains(id));
        let present = kernel.list();
        // A request removes its bridge itself.
        self.removed().retain(|id| present.contains(id) || wanted.get(*id).is_some());
        for id in present.into_iter().filter(goes) {
            // One that was told again meanwhile may have a task in it that came before the line above.
            if stop.is_cancelled() || self.wanted(id).is_some() {
                continue;
            }
            match kernel.remove(id).await {
                Ok(()) => {
                    self.removed().remove(&id);
                    debug!(network = %id, "network removed");
                }
                Err(error) => {
                    failed = true;
                    warn!(network = %id, error = %Chain(&error), "cannot remove network");
                }
            }
        }
        for (id, table) in wanted.all_tables() {
            if !self.states.is_done(id, table) && !stop.is_cancelled() {
                failed |= !self.states.note(id, table, kernel.apply(table).await);
            }
        }
        failed
    }

    /// Returns the current table of a network.
    fn wanted(&self, id: NetworkId) -> Option<Arc<NetworkTable>> {
        self.known.borrow().get(id).cloned()
    }

    fn removed(&self) -> MutexGuard<'_, BTreeSet<NetworkId>> {
        self.removed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn unsaved(&self) -> MutexGuard<'_, BTreeSet<Row>> {
        // Every change is complete before anything can panic.
        self.unsaved.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
#[path = "networks_tests.rs"]
mod tests;
