//! Leader-only loops: orchestration decisions and Raft membership changes.

pub(crate) mod autoscaling;
mod certificates;
pub(crate) mod down_node_probe;
mod encryption;
mod error_rates;
mod expiry;
pub mod image_watch;
mod measured_memory;
pub mod membership;
pub(crate) mod rebalancing;
mod volumes;

use crate::{
    clock::{Clock, ManyIds},
    consensus::{
        elections::LeaderTransfer,
        leadership::{Leadership, REACH_PERIOD},
        raft::Raft,
        store::{ProposeError, Store},
    },
    dispatcher::{AWAKE_PERIOD, Hub, VolumeRefresh},
    images::{Images, replication},
    recovery::backup,
    replication::Replication,
    volume_backups::{self, VolumeBackups, bucket::Bucket},
};
use image_watch::LookUp;
use manager_core::{
    queries::contacts::Liveness,
    reconcile::{Backlog, Reconciler},
    scope::PAUSE_MAX,
};
use membership::Membership;
use proto::{aligned_timer::nap, h2_coalesce::aside, model::Node};
use rebalancing::Rebalancing;
use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::{
    task::{JoinSet, yield_now},
    time::{Instant, sleep_until, timeout},
};
use tracing::{Instrument, debug, error, info, info_span, warn};

/// After a decision was refused because something changed at the same moment, the change itself
/// wakes the loop; this is for the case that it has already been seen.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// After a pass that was not over at once, as it never is with thousands of nodes, others have the processor for as long, but no
/// longer than this. What changes meanwhile is decided together.
const REST_MAX: Duration = Duration::from_millis(20);
/// The shortest rest after a pass that found nothing to do. Where hundreds of changes a second leave nothing to decide, each would have a
/// pass of its own, at the moment at which somebody waits for the answer.
const REST_CALM: Duration = Duration::from_millis(5);
/// So many times as long as such a pass took the rest is: passes over many changes take longer, and come as often.
const REST_CALM_SHARE: u32 = 10;
/// A pass that is over at once. After a longer one the next is made beside what else its thread has to do, which costs waking another.
const SHORT_PASS: Duration = Duration::from_millis(1);
/// A plan of more changes takes several entries of the log.
const LARGE_PLAN: usize = 5_000;
/// Before a change of the group that failed is tried again.
const DEMOTE_PAUSE: Duration = Duration::from_secs(1);
/// Before a leader whose decisions have died hands over.
const DEATH_PAUSE: Duration = Duration::from_millis(500);
/// Before a leader that is drained or cut off tries again to hand the lead over.
const HAND_OVER_PAUSE: Duration = Duration::from_secs(30);
/// How long a leader whose decisions have died waits for another one: several elections' time.
const STEP_DOWN_TIME: Duration = Duration::from_secs(5);

/// Runs the decisions whenever this manager leads.
pub struct LeaderLoop {
    /// The consensus group.
    pub raft: Raft,
    /// The way to let another manager lead.
    pub succession: LeaderTransfer,
    /// The state.
    pub store: Store,
    /// Who leads.
    pub leadership: Leadership,
    /// The agents' sessions.
    pub hub: Hub,
    /// The managers' group.
    pub membership: Membership,
    /// The leader's clock.
    pub clock: Clock,
    /// The way to ask for images.
    pub registries: Arc<dyn LookUp>,
    /// Image distribution.
    pub images: Images,
    /// Updates the volume records.
    pub volumes: VolumeRefresh,
    /// Snapshots, restores and moves of volumes.
    pub volume_backups: VolumeBackups,
    /// Replicated volumes.
    pub replication: Replication,
    /// Copies the state to the bucket, and restores volumes from it.
    pub bucket: Bucket,
}

impl LeaderLoop {
    /// Waits for leadership, decides while it lasts, and begins anew; for ever.
    pub async fn run(self) {
        let this = Arc::new(self);
        let (mut term, mut resumes) = (None, false);
        loop {
            this.leadership.my_term_changed(term).await;
            term = this.leadership.my_term();
            // Sessions and contacts belong to a leadership.
            if !std::mem::take(&mut resumes) {
                this.hub.clear();
            }
            let Some(number) = term else { continue };
            info!(term = number, "this manager is now the leader");
            // A task of its own, so that this one outlives its panic.
            let mut leading = JoinSet::new();
            leading.spawn(this.clone().lead().instrument(info_span!("leader", term = number)));
            leading.spawn(this.clone().stay_awake());
            tokio::select! {
                ended = leading.join_next() => {
                    error!(?ended, "a leader control loop exited; stepping down");
                    this.step_down(term).await;
                    // A group that has nobody else decides anew here.
                    term = None;
                }
                // Nothing is lost by stopping in the middle: what a decision needs is in the state.
                () = this.leadership.my_term_changed(term) => info!("this manager is no longer the leader"),
                () = this.cut_off() => {
                    leading.shutdown().await;
                    warn!("leader lost quorum; disconnecting nodes so that they try other managers");
                    // Whoever else leads by now would take them for lost. Nothing can be decided here anyway.
                    this.hub.clear();
                    this.wait_for_majority(term).await;
                    // Nodes may have come back already.
                    resumes = this.leadership.my_term() == term;
                    term = None;
                }
            }
            leading.shutdown().await;
        }
    }

    /// Hands the lead over. If nobody takes it, sends no heartbeats for a while and does not claim to lead, so that the
    /// others elect one of themselves.
    async fn step_down(&self, term: Option<u64>) {
        // What has died here may die there as well, and the lead should not go round and round at full speed.
        tokio::time::sleep(DEATH_PAUSE).await;
        if self.succession.hand_over("a control loop exited").await {
            return;
        }
        let resigns = &self.succession.voter.resigns;
        resigns.store(true, Ordering::Relaxed);
        self.raft.runtime_config().heartbeat(false);
        let replaced = timeout(STEP_DOWN_TIME, self.leadership.my_term_changed(term)).await.is_ok();
        self.raft.runtime_config().heartbeat(true);
        resigns.store(false, Ordering::Relaxed);
        info!(replaced, "stepped down");
    }

    /// Waits until no majority of the managers answers this one any more, which leads.
    async fn cut_off(&self) {
        loop {
            self.leadership.others_vote().await;
            nap(REACH_PERIOD).await;
            if !self.leadership.reaches_majority() && !self.succession.voter.is_answered().await {
                return;
            }
        }
    }

    /// Waits until a majority answers again, or this leadership is over. Whoever still hears this manager votes for nobody else, and
    /// may reach those that it does not reach: so that one is asked to lead.
    async fn wait_for_majority(&self, term: Option<u64>) {
        loop {
            self.succession.hand_over("it lost quorum").await;
            if timeout(HAND_OVER_PAUSE, self.leadership.heard_again(term)).await.is_ok() {
                return;
            }
        }
    }

    async fn lead(self: Arc<Self>) {
        // What was planned before, here or by earlier leaders, may still be on its way, and a second plan beside it would start
        // everything twice: nothing is decided before an entry that comes after all of it is applied.
        while let Err(error) = self.store.propose_all(Vec::new()).await {
            debug!(%error, "the state is not up to date yet");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        tokio::join!(
            self.decide_always(),
            self.let_demoted_go_always(),
            self.leave_when_drained(),
            backup::begin_always(&self.store, self.clock),
            autoscaling::decide_always(&self.store, &self.hub, self.clock),
            certificates::run(&self.store, &self.hub),
            encryption::run(&self.store, &self.hub, self.clock),
            error_rates::run(&self.store, &self.hub, self.clock),
            image_watch::follow_always(&self.store, self.clock, self.registries.clone()),
            replication::run(&self.images),
            expiry::run(&self.volumes, self.clock),
            volumes::run(&self.volumes),
            measured_memory::run(&self.store, &self.volumes.queries, self.clock),
            volume_backups::run(&self.volume_backups),
            Box::pin(self.replication.run()),
            Box::pin(self.bucket.run(&self.store)),
            down_node_probe::knock_always(&self.store, &self.leadership)
        );
    }

    fn own_node<'a>(&self, state: &'a manager_core::state::State) -> Option<&'a Node> {
        let is_own =
            |node: &&Node| node.manager.as_ref().is_some_and(|it| it.raft_id == self.succession.voter.me);
        state.managers().map(AsRef::as_ref).find(is_own)
    }

    /// Transfers the leadership while this node is drained or shuts down.
    async fn leave_when_drained(&self) {
        let (mut states, mut changes) = (self.store.watch(), self.store.cluster_changes());
        loop {
            states.mark_unchanged();
            changes.mark_unchanged();
            let is_drained = self.own_node(&self.store.snapshot()).is_some_and(Node::is_vacating);
            if is_drained
                && self.succession.has_better()
                && !self.succession.hand_over("its node is drained or shuts down").await
            {
                tokio::time::sleep(HAND_OVER_PAUSE).await;
            }
            // By the next change of anything a successor may have the whole log.
            let changed = if is_drained { states.changed().await } else { changes.changed().await };
            if changed.is_err() {
                return;
            }
        }
    }

    async fn decide_always(&self) {
        let since = self.clock.now();
        let mut states = self.store.watch();
        let (mut reconciler, mut rebalancing) = (Reconciler::default(), Rebalancing::default());
        let mut contacts = Arc::default();
        // A new leader looks at everything.
        let mut is_long = true;
        loop {
            // What connections have put off on this thread (`proto::h2_coalesce`) goes first.
            yield_now().await;
            let state = states.borrow_and_update().clone();
            let now = self.clock.now();
            self.hub.awake(now);
            let (managers, late) = (self.leadership.reachable(&state), self.leadership.late(&state));
            // They are asked for in any case before a node may be taken for down.
            if self.hub.has_news() || reconciler.needs_contacts(&state, now) {
                contacts = self.hub.contacts();
            }
            let (contacts, wall_ahead_ms) = (contacts.clone(), self.clock.wall_ahead_ms());
            let leader = self.own_node(&state).map(|node| node.id);
            let liveness = Liveness { leader_since: since, leader, contacts, managers, late, wall_ahead_ms };
            let begun = Instant::now();
            let mut decide = || {
                let decision = reconciler.pass(&state, now, &mut ManyIds::default(), &liveness);
                rebalancing.after(decision, &state, now, &liveness)
            };
            let decision = if is_long { aside(decide) } else { decide() };
            // It may take long to make the changes, each of which would leave in memory what was there before.
            drop(state);
            let (ended, took) = (Instant::now(), begun.elapsed());
            is_long = took > SHORT_PASS;
            let rest = match decision.is_empty() {
                true => (took * REST_CALM_SHARE).clamp(REST_CALM, REST_MAX),
                false if is_long => took.min(REST_MAX),
                false => Duration::ZERO,
            };
            let backlog = Backlog::of(&decision.transactions);
            let refused = self.propose(decision.transactions).await;
            if let Some(backlog) = backlog.filter(|_| !refused) {
                // Whatever comes of it, the next pass sees that.
                let _ = timeout(
                    Backlog::WAIT_MAX,
                    self.store.watch().wait_for(|state| backlog.is_worked_off(state)),
                )
                .await;
            }
            let wake_at = decision.wake_at.map_or(PAUSE_MAX, |at| at.since(self.clock.now()));
            let sleep = if refused { RETRY_PAUSE } else { wake_at.min(PAUSE_MAX) };
            tokio::select! {
                // All three only say "look again", so none of them can be missed by being cancelled.
                changed = states.changed() => if changed.is_err() { return },
                () = self.hub.changed() => {}
                () = tokio::time::sleep(sleep) => {}
            }
            // A timer that is over already would wake a thread all the same.
            if ended.elapsed() < rest {
                sleep_until(ended + rest).await;
            }
        }
    }

    /// A process that stood still has heard nobody, which is no fault of the nodes. While a large cluster is decided about, which
    /// may take seconds, they are heard: so this is no part of the same task.
    async fn stay_awake(self: Arc<Self>) {
        loop {
            self.hub.awake(self.clock.now());
            nap(AWAKE_PERIOD).await;
        }
    }

    /// Beside the decisions, because a change of the group may wait long for a manager to catch up.
    async fn let_demoted_go_always(&self) {
        let mut changes = self.store.cluster_changes();
        loop {
            changes.mark_unchanged();
            if let Err(error) = self.membership.let_demoted_go().await {
                warn!(%error, "a demoted manager is still in the Raft membership");
                tokio::time::sleep(DEMOTE_PAUSE).await;
                continue;
            }
            if changes.changed().await.is_err() {
                return;
            }
        }
    }

    /// Proposes a plan; says whether it was refused, so that it is made anew.
    async fn propose(&self, transactions: Vec<manager_core::state::Transaction>) -> bool {
        if transactions.is_empty() {
            return false;
        }
        let changes: usize = transactions.iter().map(|transaction| transaction.changes.len()).sum();
        let brake = (changes > LARGE_PLAN).then(|| self.hub.turns.brake());
        let proposed = self.store.propose_all(transactions).await;
        drop(brake);
        match proposed {
            Ok(version) => {
                debug!(changes, version, "plan committed");
                false
            }
            Err(ProposeError::Refused(refusal)) => {
                debug!(changes, %refusal, "plan was stale");
                true
            }
            Err(error @ ProposeError::Unconfirmed) => {
                warn!(changes, %error, "plan not committed yet");
                // It may still be. What comes after it in the log is answered when that is known; a second plan beside it
                // would start everything twice.
                while matches!(self.store.propose_all(Vec::new()).await, Err(ProposeError::Unconfirmed)) {}
                true
            }
            Err(error) => {
                warn!(changes, %error, "plan not committed");
                true
            }
        }
    }
}
