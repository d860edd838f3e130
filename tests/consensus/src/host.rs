//! A machine with a manager: what runs on it, and what is left when that ends.

use crate::{
    chance::Dice,
    disk::FaultyDisk,
    regrouping::{Regrouping, group_of},
    users::{self, Users},
    wire::{Plain, member, serve},
};
use manager::consensus::{
    Consensus,
    raft::{AddressBook, Network, Raft, RaftId, settings},
    store::Store,
};
use manager_store::raft::DiskThread;
use openraft::ServerState;
use proto::wire::TakeOverRequest;
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

/// So few entries are kept behind a snapshot that those who were away need it.
const ENTRIES_KEPT: u64 = 10;
/// How long a manager may take to say that it has taken the lead over.
const HAND_OVER_TIME_MAX: Duration = Duration::from_secs(2);

/// The machine.
pub struct Host {
    /// The manager's number.
    pub id: RaftId,
    /// Its disk.
    pub disk: FaultyDisk,
    /// All managers there are.
    pub group: Vec<RaftId>,
    /// Who uses the cluster, at every manager.
    pub users: Users,
    /// How the group changes, if it does.
    pub regrouping: Option<Regrouping>,
    /// Bytes of a piece of a snapshot, if it has several.
    piece: Option<u64>,
    /// How many pieces of snapshots have come here.
    pieces: Arc<AtomicU64>,
    /// The manager while it runs.
    running: Mutex<Running>,
}

/// What can be asked of a manager from outside.
#[derive(Default)]
pub struct Running {
    /// Its handles.
    pub manager: Option<(Raft, Store)>,
    /// How often it was started.
    pub starts: u64,
}

impl Host {
    /// A machine that is off.
    pub fn new(
        id: RaftId,
        group: Vec<RaftId>,
        disk: FaultyDisk,
        users: Users,
        regrouping: Option<Regrouping>,
        piece: Option<u64>,
    ) -> Self {
        let (pieces, running) = (Arc::default(), Mutex::default());
        Self { id, disk, group, users, regrouping, piece, pieces, running }
    }

    /// How many pieces of snapshots have come here so far.
    pub fn pieces(&self) -> u64 {
        self.pieces.load(Ordering::Relaxed)
    }

    /// The manager, if there is one at present.
    pub fn running(&self) -> MutexGuard<'_, Running> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether its manager takes itself for the leader.
    pub fn leads(&self) -> bool {
        self.running().manager.as_ref().is_some_and(|(raft, _)| leads(raft))
    }
}

/// The process: ends when the manager stops by itself, as it does when its disk fails.
pub async fn run(host: Arc<Host>) -> turmoil::Result {
    host.disk.open();
    let disk = DiskThread::start(host.disk.clone())?;
    let mut settings = settings("simulation")?;
    settings.max_in_snapshot_log_to_keep = ENTRIES_KEPT;
    if let Some(piece) = host.piece {
        settings.snapshot_max_chunk_size = piece;
    }
    let network = Network::new(Plain, AddressBook::default());
    let manager = match Consensus::start(host.id, settings, disk, network.clone()).await {
        Ok(manager) => manager,
        // It is tried again, and if that never helps the managers don't converge.
        Err(error) => {
            host.users.trace.note(format_args!("manager {} can't be started: {error:?}", host.id));
            return Ok(());
        }
    };
    let starts = {
        let mut running = host.running();
        running.starts += 1;
        running.manager = Some((manager.raft.clone(), manager.store.clone()));
        running.starts
    };
    let mut tasks = JoinSet::new();
    let (service, signs, pieces) = (manager.service(), manager.signs(), host.pieces.clone());
    tasks.spawn(async move {
        if let Err(error) = serve(service, signs, pieces).await {
            panic!("the listener failed: {error}");
        }
    });
    tasks.spawn(manager.elections());
    tasks.spawn(manager.snapshots());
    if host.id == 1 && manager.raft.is_initialized().await.is_ok_and(|is| !is) {
        let members: BTreeMap<_, _> = host.group.iter().map(|&id| (id, member(id))).collect();
        // Refused if it has taken part meanwhile, and that is as well.
        let _ = manager.raft.initialize(members).await;
    }
    for user in users::at(host.id) {
        let dice = Dice::new(host.users.seed, user * 1_000 + starts);
        tasks.spawn(users::work(user, manager.store.clone(), host.users.clone(), dice));
    }
    let dice = Dice::new(host.users.seed, (starts << 32) | host.id);
    tasks.spawn(hand_over_at_times(host.clone(), manager.raft.clone(), network, dice));
    if let Some(regrouping) = &host.regrouping {
        let dice = Dice::new(host.users.seed, (starts << 32) | (host.id << 16));
        tasks.spawn(regrouping.clone().work(host.clone(), manager.raft.clone(), dice));
    }
    let mut metrics = manager.raft.metrics();
    // An error means the same: the group has ended.
    let _ = metrics.wait_for(|metrics| metrics.running_state.is_err()).await;
    Ok(())
}

fn leads(raft: &Raft) -> bool {
    raft.server_metrics().borrow().state == ServerState::Leader
}

/// Has another manager lead now and then, whether that one is up to it or not: more than `elections::LeaderTransfer` dares.
async fn hand_over_at_times(host: Arc<Host>, raft: Raft, network: Network, mut dice: Dice) {
    let others: Vec<RaftId> = host.group.iter().copied().filter(|id| *id != host.id).collect();
    loop {
        sleep(dice.millis(500, 6_000)).await;
        let next = others[dice.below(others.len() as u64) as usize];
        let Ok(mut client) = network.client(next, &member(next)) else { continue };
        let stays = {
            let book = host.users.book();
            book.rests || book.keeps_leader
        };
        if leads(&raft) && group_of(&raft).contains(&next) && !stays {
            let answer = client.take_over(TakeOverRequest { from: host.id });
            let took =
                matches!(timeout(HAND_OVER_TIME_MAX, answer).await, Ok(Ok(answer)) if answer.get_ref().leads);
            host.users.trace.note(format_args!("manager {} handed over to {next}: {took}", host.id));
        }
    }
}
