//! People who use the cluster at every manager, whether it leads or not.

use crate::{
    chance::Dice,
    invariants::{
        Broken,
        reads_see_what_was_acknowledged::{Known, Reads},
    },
    trace::Trace,
};
use manager::consensus::{
    raft::RaftId,
    store::{ProposeError, Store},
};
use manager_core::{
    state::{Change, State, Transaction},
    testing,
};
use std::{
    ops::Range,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use tokio::time::sleep;

/// How many there are at each manager.
const AT_EACH: u64 = 2;
/// The label that they write.
const LABEL: &str = "value";
/// What all users know together. Clones share it.
#[derive(Clone)]
pub struct Users {
    /// What their chance comes from.
    pub seed: u64,
    /// Where what they are told is written down.
    pub trace: Trace,
    /// Log entries from one snapshot to the next, as they set it.
    snapshot_interval: u64,
    book: Arc<Mutex<Book>>,
}

/// What they have done.
#[derive(Default)]
pub struct Book {
    /// Changes that were acknowledged.
    pub writes: u64,
    /// Reads that were answered.
    pub reads: u64,
    /// The state's version after the last acknowledged change.
    pub version: u64,
    /// Whether all leave the cluster as it is for now.
    pub rests: bool,
    /// Whether nobody hands the lead over for now.
    pub keeps_leader: bool,
    /// The first answer that was wrong.
    pub broken: Option<Broken>,
    next: u64,
    answers: Reads,
}

impl Users {
    /// Before anyone has done anything.
    pub fn new(seed: u64, trace: Trace, snapshot_interval: u64) -> Self {
        Self { seed, trace, snapshot_interval, book: Arc::default() }
    }

    /// What they have done.
    pub fn book(&self) -> MutexGuard<'_, Book> {
        self.book.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The users at a manager.
pub fn at(manager: RaftId) -> Range<u64> {
    manager * AT_EACH..(manager + 1) * AT_EACH
}

/// What a user does all day: each writes rising numbers to a place of their own, and reads everybody's.
pub async fn work(user: u64, store: Store, users: Users, mut dice: Dice) {
    loop {
        sleep(dice.millis(5, 60)).await;
        let (begun, number) = {
            let mut book = users.book();
            if book.rests {
                continue;
            }
            book.next += 1;
            (book.answers.known(), book.next)
        };
        let judged = if dice.percent(50) {
            let result = store.propose(change(user, number, users.snapshot_interval)).await;
            note(&users, user, "write", result.as_ref().copied());
            let Ok(version) = result else { continue };
            let mut book = users.book();
            book.writes += 1;
            book.version = book.version.max(version);
            book.answers.wrote(&begun, place(user).into(), number, version)
        } else {
            let result = store.current().await.map(|state| known(&state));
            note(&users, user, "read", result.as_ref().map(|known| known.version));
            let Ok(read) = result else { continue };
            let mut book = users.book();
            book.reads += 1;
            book.answers.read(&begun, read)
        };
        if let Err(broken) = judged {
            users.book().broken.get_or_insert(broken);
        }
    }
}

fn note(users: &Users, user: u64, what: &str, result: Result<u64, &ProposeError>) {
    match result {
        Ok(version) => users.trace.note(format_args!("user {user}: {what} at version {version}")),
        // What managers that do not lead say all the time.
        Err(ProposeError::NotLeader) => {}
        Err(error) => users.trace.note(format_args!("user {user}: {what} failed: {error}")),
    }
}

fn change(user: u64, number: u64, snapshot_interval: u64) -> Transaction {
    let node = testing::node(place(user)).label(LABEL, &number.to_string()).build();
    let mut changes = vec![Change::PutNode(Box::new(node))];
    // Whoever comes first brings the settings along, and so does everybody else: they are always the same.
    if number % 50 == 1 {
        let mut cluster = testing::cluster();
        cluster.spec.snapshot_interval = snapshot_interval;
        changes.push(Change::PutCluster(Box::new(cluster)));
    }
    Transaction::of(changes)
}

/// The number of the node that bears a user's label.
fn place(user: u64) -> u32 {
    100 + u32::try_from(user).expect("there are few users")
}

fn known(state: &State) -> Known {
    let values = state.nodes().filter_map(|node| {
        let place = u64::try_from(node.id.bits()).ok()?;
        Some((place, node.spec.labels.get(LABEL)?.parse().ok()?))
    });
    Known { version: state.version(), values: values.collect() }
}
