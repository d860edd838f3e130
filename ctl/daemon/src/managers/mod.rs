//! Tracks the managers that a node knows, and dials one of them.

pub(crate) mod contact_failures;
pub(crate) mod dial_order;

use crate::{
    config::DEFAULT_PORT,
    identity::{IdentityStore, Membership, upgrade_hold::UpgradeHold},
};
use contact_failures::ContactFailures;
use dial_order::{DialOrders, Purpose};
use futures::{FutureExt, future::BoxFuture};
use pki::{ClockSkew, Credentials, Peer};
use proto::{model::Role, wire::CertificateValidity};
use std::sync::{
    Arc, Mutex, MutexGuard, PoisonError,
    atomic::{AtomicBool, Ordering},
};
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tonic::{Code, Status, transport::Channel};
use tracing::{info, warn};
use worker::{ConnectError, Connector, ManagerPeer};

/// How many addresses are remembered of managers that are none any more, or have moved.
const FORMER_MAX: usize = 8;
/// A node's own manager is probed no more often than this: it is in the same process, and is neither cut off nor stopped alone.
const OWN_PROBE_PERIOD: Duration = Duration::from_secs(10);

/// What people decided this node is to be, as the managers last told.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DesiredNodeState {
    /// The role.
    pub role: Role,
    /// Whether the consensus group has this node as a member.
    pub in_group: bool,
}

/// What managers said last when they refused something to this node; nothing once they have granted it.
#[derive(Debug, Default)]
struct Refusals {
    /// A session to its agent.
    session: Option<String>,
    /// A place in their group to its manager.
    place: Option<String>,
    /// This node's own rejection of a manager's certificate.
    clock: Option<ClockSkew>,
}

/// The managers a node knows. Clones share them.
#[derive(Clone)]
pub struct Managers {
    inner: Arc<Inner>,
}

struct Inner {
    credentials: Credentials,
    store: IdentityStore,
    hold: UpgradeHold,
    membership: Mutex<Membership>,
    /// Where managers may be besides.
    further: Vec<String>,
    told: watch::Sender<Option<DesiredNodeState>>,
    /// The root certificates to trust (PEM), as the managers last told; `None` before that.
    roots: watch::Sender<Option<String>>,
    turns: Mutex<DialOrders>,
    /// How often managers want to hear this node, as they last told.
    heartbeat_period: Mutex<Duration>,
    /// The agent's calls since it last had a session.
    silence: watch::Sender<ContactFailures>,
    /// Why managers do not take this node as what it is to be, in their own words.
    refusals: Mutex<Refusals>,
    /// Whether this node is leaving the cluster, so that its agent opens no session any more.
    leaving: AtomicBool,
    /// The channel of the agent's latest session.
    session: Mutex<Option<Channel>>,
    /// The last probe ID in the leader's demands for replication reports.
    replication_demands: watch::Sender<u64>,
}

impl Managers {
    /// The managers of a membership that is kept in this store, and where others may be.
    pub fn new(
        membership: Membership,
        credentials: Credentials,
        store: IdentityStore,
        further: Vec<String>,
    ) -> Self {
        let inner = Inner {
            credentials,
            hold: UpgradeHold::read(&store),
            store,
            membership: Mutex::new(membership),
            further,
            told: watch::Sender::new(None),
            roots: watch::Sender::new(None),
            turns: Mutex::default(),
            heartbeat_period: Mutex::default(),
            silence: watch::Sender::default(),
            refusals: Mutex::default(),
            leaving: AtomicBool::new(false),
            session: Mutex::default(),
            replication_demands: watch::Sender::default(),
        };
        Self { inner: Arc::new(inner) }
    }

    /// The membership as it is now.
    pub fn membership(&self) -> Membership {
        self.lock().clone()
    }

    /// What the managers say this node is to be.
    pub fn told(&self) -> watch::Receiver<Option<DesiredNodeState>> {
        self.inner.told.subscribe()
    }

    /// The root certificates that the managers say are to be trusted.
    pub fn roots(&self) -> watch::Receiver<Option<String>> {
        self.inner.roots.subscribe()
    }

    /// Returns a receiver that is notified of each demand for replication reports, and has the last probe ID.
    pub(crate) fn replication_demands(&self) -> watch::Receiver<u64> {
        self.inner.replication_demands.subscribe()
    }

    /// Forgets what managers said that are not followed any more.
    pub fn forget_told(&self) {
        self.inner.told.send_replace(None);
        self.inner.roots.send_replace(None);
    }

    /// Changes the membership, and keeps it if that changed anything.
    pub fn change(
        &self,
        change: impl FnOnce(&mut Membership),
    ) -> Result<Membership, crate::identity::IdentityError> {
        let mut kept = self.lock();
        let mut changed = kept.clone();
        change(&mut changed);
        if changed != *kept {
            self.inner.store.save_membership(&changed)?;
            *kept = changed;
        }
        Ok(kept.clone())
    }

    /// A channel to a manager, another one than the time before if that was of no use.
    pub fn dial(&self) -> Result<Channel, ConnectError> {
        self.dial_next(Purpose::General, &self.addrs())
    }

    /// Returns a channel to the next manager to ask for a new certificate.
    pub(crate) fn dial_for_renewal(&self) -> Result<Channel, ConnectError> {
        self.dial_next(Purpose::Renewal, &self.addrs())
    }

    /// Returns the channel of the agent's latest session, so that other RPCs need no connection of their own.
    pub fn session_channel(&self) -> Option<Channel> {
        self.inner.session.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// A channel to a manager that is not this node, another one than the time before.
    pub fn dial_other(&self) -> Result<Channel, ConnectError> {
        let own = self.membership().advertise_addr;
        self.dial_next(
            Purpose::General,
            &self.addrs().into_iter().filter(|addr| *addr != own).collect::<Vec<_>>(),
        )
    }

    fn dial_next(&self, purpose: Purpose, addrs: &[String]) -> Result<Channel, ConnectError> {
        let addr = self
            .turns()
            .next(purpose, addrs)
            .ok_or("this node has no manager address: join it to the cluster again")?;
        let period = *self.inner.heartbeat_period.lock().unwrap_or_else(PoisonError::into_inner);
        let is_own = addr == self.lock().advertise_addr;
        let period = if is_own { period.max(OWN_PROBE_PERIOD) } else { period };
        Ok(pki::patient_channel(addr, Peer::AnyManager, &self.inner.credentials, period)?)
    }

    /// The managers to dial, in this order.
    pub fn addrs(&self) -> Vec<String> {
        let membership = self.membership();
        let former = membership.former.clone();
        let known = in_order(membership, *self.inner.told.borrow());
        if !self.silence().is_from_all(known.len()) {
            return known;
        }
        // All may have moved, or the cluster have been founded anew with one that was given up.
        distinct(known.iter().chain(&self.inner.further).chain(&former))
    }

    /// Whether managers take this node's certificate: its agent has a session, or did not try in vain yet.
    pub fn is_certificate_taken(&self) -> bool {
        self.silence().calls() <= 1
    }

    /// Why this node has no part in its cluster, if it is a worker that has called everybody it knows in vain.
    pub fn trouble(&self) -> Option<String> {
        if self.lock().role != Role::Worker {
            return None;
        }
        let addrs = self.addrs();
        self.silence().is_from_all(addrs.len()).then(|| {
            if let Some(skew) = self.refusals().clock.filter(ClockSkew::persists) {
                return format!("cannot connect to a manager ({}): {skew}", addrs.join(", "));
            }
            let reason = match &self.refusals().session {
                Some(refusal) => format!("one responded: {refusal}"),
                None => "see the daemon log for the cause".to_owned(),
            };
            format!(
                "no known manager accepts this node ({}; {reason}); retrying. If the managers were replaced, the new \
                 ones find this node within 15 minutes if they can reach its port {DEFAULT_PORT}. Otherwise add \
                 `manager-addrs = [\"HOST:{DEFAULT_PORT}\"]` to /etc/shoal/config.toml and run `systemctl restart \
                 shoal`",
                addrs.join(", ")
            )
        })
    }

    /// Notes why the group does not take this node's manager in; `None` once it has, or before it was asked.
    pub fn set_left_out(&self, refusal: Option<String>) {
        self.refusals().place = refusal;
    }

    /// Why this node is no manager yet though it is to be one. Calls may find the leader through it all the same.
    pub fn left_out(&self) -> Option<String> {
        let refusal = self.refusals().place.clone().filter(|_| self.lock().role == Role::Manager)?;
        Some(format!("this node's manager is not a Raft member yet and is retrying: {refusal}"))
    }

    /// Waits until this node has called everybody it knows in vain, for so long that others may have taken their place.
    pub async fn lost(&self) {
        let mut calls = self.inner.silence.subscribe();
        loop {
            let silence = *calls.borrow_and_update();
            if silence.is_for_good(self.addrs().len(), Instant::now()) {
                return;
            }
            // The sender lives as long as this.
            let _ = calls.changed().await;
        }
    }

    /// Waits until a node that was [`lost`](Self::lost) has a session again.
    pub async fn regained(&self) {
        let mut calls = self.inner.silence.subscribe();
        loop {
            let silence = *calls.borrow_and_update();
            if !silence.is_for_good(self.addrs().len(), Instant::now()) {
                return;
            }
            // The sender lives as long as this.
            let _ = calls.changed().await;
        }
    }

    /// Goes by a manager that has found this node, in the place of those that it knew.
    pub fn go_by(&self, manager: String) -> Result<(), crate::identity::IdentityError> {
        self.change(|membership| remember(membership, vec![manager]))?;
        // It is the next to be dialled.
        *self.turns() = DialOrders::default();
        self.inner.silence.send_modify(ContactFailures::begin_anew);
        Ok(())
    }

    fn silence(&self) -> ContactFailures {
        *self.inner.silence.borrow()
    }

    /// Says whether this node is leaving the cluster: its agent then opens no session any more.
    pub fn set_leaving(&self, leaving: bool) {
        self.inner.leaving.store(leaving, Ordering::Relaxed);
    }

    fn turns(&self) -> MutexGuard<'_, DialOrders> {
        self.inner.turns.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn refusals(&self) -> MutexGuard<'_, Refusals> {
        self.inner.refusals.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock(&self) -> MutexGuard<'_, Membership> {
        // A panic elsewhere can't have left it half changed: it is replaced whole.
        self.inner.membership.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Each address once.
fn distinct<'a>(addrs: impl Iterator<Item = &'a String>) -> Vec<String> {
    let mut all: Vec<String> = Vec::new();
    for addr in addrs {
        if !all.contains(addr) {
            all.push(addr.clone());
        }
    }
    all
}

/// Remembers other managers than before, and where those were that are not among them.
pub(crate) fn remember(membership: &mut Membership, managers: Vec<String>) {
    let before = std::mem::replace(&mut membership.managers, managers);
    let gone = before.iter().chain(&membership.former).filter(|addr| !membership.managers.contains(addr));
    let mut former = distinct(gone);
    former.truncate(FORMER_MAX);
    membership.former = former;
}

/// The addresses of a node's managers, the first to be dialled first.
fn in_order(membership: Membership, told: Option<DesiredNodeState>) -> Vec<String> {
    let Membership { node, role, advertise_addr: own, managers, following, .. } = membership;
    let mut others: Vec<String> = managers.into_iter().filter(|addr| *addr != own).collect();
    let outside = following.has_outlived_manager
        || told.is_some_and(|told| told.role == Role::Worker || !told.in_group);
    if role == Role::Manager && (!outside || others.is_empty()) {
        // A manager's own listener knows the leader while its group has it, and else keeps callers
        // waiting for one. The group may have let it go while nobody could tell it.
        others.insert(0, own);
    } else if !others.is_empty() {
        // Nodes begin with different managers, so that no manager has all of them.
        let first = node.bits() as usize % others.len();
        others.rotate_left(first);
    }
    others
}

impl Connector for Managers {
    fn channel(&self) -> BoxFuture<'_, Result<Channel, ConnectError>> {
        let leaving = self.inner.leaving.load(Ordering::Relaxed);
        self.inner.silence.send_modify(|silence| silence.call(Instant::now()));
        let channel = if leaving { Err("this node is leaving the cluster".into()) } else { self.dial() };
        *self.inner.session.lock().unwrap_or_else(PoisonError::into_inner) = channel.as_ref().ok().cloned();
        std::future::ready(channel).boxed()
    }

    fn advertise_addr(&self) -> Option<String> {
        let membership = self.membership();
        (membership.role == Role::Manager).then_some(membership.advertise_addr)
    }

    fn on_refusal(&self, refusal: &Status) {
        if let Some(skew) = ClockSkew::find(refusal) {
            self.refusals().clock = Some(skew);
        }
        // Who can't be reached, or has no leader, says nothing of this node.
        if !matches!(
            refusal.code(),
            Code::Unavailable | Code::Unknown | Code::Cancelled | Code::DeadlineExceeded
        ) {
            self.refusals().session = Some(refusal.message().to_owned());
        }
    }

    fn on_generation(&self, generation: u64) -> Result<Duration, ConnectError> {
        let now = manager::clock::Clock::start().now();
        let mut met = Ok(Duration::ZERO);
        self.change(|membership| met = membership.following.meet(generation, now))?;
        Ok(met?)
    }

    fn on_heartbeat_period(&self, period: Duration) -> bool {
        let mut known = self.inner.heartbeat_period.lock().unwrap_or_else(PoisonError::into_inner);
        let before = std::mem::replace(&mut *known, period);
        pki::patience(before) != pki::patience(period)
    }

    fn certificate_issuer(&self) -> String {
        self.inner.credentials.issuer()
    }

    fn feature_level(&self) -> u32 {
        self.inner.hold.level(&self.inner.store)
    }

    fn certificate_validity(&self) -> Option<CertificateValidity> {
        pki::validity(&self.inner.credentials.material().cert_pem)
    }

    fn on_roots(&self, roots_pem: String) {
        self.inner.roots.send_if_modified(|roots| {
            let is_news = roots.as_ref() != Some(&roots_pem);
            *roots = Some(roots_pem);
            is_news
        });
    }

    fn on_node_access(&self, enabled: bool) {
        if let Err(error) = self.change(|membership| membership.node_access = enabled) {
            warn!(%error, "cannot save the node access setting");
        }
    }

    fn on_replication_demand(&self, probe_id: u64) {
        self.inner.replication_demands.send_modify(|last| {
            if probe_id != 0 {
                *last = probe_id;
            }
        });
    }

    fn on_managers(&self, managers: Vec<ManagerPeer>, role: Role) {
        let node = self.membership().node;
        self.inner.silence.send_modify(ContactFailures::end);
        let in_group = managers.iter().any(|peer| peer.node == node);
        {
            let mut refusals = self.refusals();
            (refusals.session, refusals.clock) = (None, None);
            if in_group {
                refusals.place = None;
            }
        }
        let addrs: Vec<String> = managers.into_iter().map(|peer| peer.addr).collect();
        // An empty list can't be true: someone has sent it.
        if !addrs.is_empty()
            && let Err(error) = self.change(|membership| remember(membership, addrs))
        {
            warn!(%error, "cannot save the manager addresses");
        }
        if self.membership().role == Role::Manager {
            // What was dialled last works; the next time the own listener is the first again.
            *self.turns() = DialOrders::default();
        }
        let told = DesiredNodeState { role, in_group };
        if self.inner.told.send_replace(Some(told)) != Some(told) {
            info!(%role, in_group, "desired role received from the managers");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::model::{ClusterId, NodeId};

    const OWN: &str = "10.0.0.9:2377";

    fn membership(node: u128, role: Role, managers: &[&str]) -> Membership {
        Membership {
            node: NodeId::from_bits(node),
            cluster: ClusterId::from_bits(1),
            role,
            incarnation: 0,
            advertise_addr: OWN.into(),
            listen_addr: OWN.into(),
            data_path_addr: None,
            managers: managers.iter().map(|&addr| addr.into()).collect(),
            following: Default::default(),
            given: None,
            former: Vec::new(),
            node_access: false,
        }
    }

    #[test]
    fn a_manager_of_an_earlier_generation_asks_only_the_others() {
        let mut manager = membership(0, Role::Manager, &["a:1", OWN]);
        manager.following.has_outlived_manager = true;
        // As its own group had told last.
        assert_eq!(
            in_order(manager, Some(DesiredNodeState { role: Role::Manager, in_group: true })),
            ["a:1"]
        );
    }

    #[test]
    fn a_node_remembers_for_a_while_where_managers_were() {
        let mut worker = membership(0, Role::Worker, &["a:1", "b:1"]);
        remember(&mut worker, vec!["a:1".into()]);
        remember(&mut worker, vec!["c:1".into(), "d:1".into()]);
        assert_eq!(worker.former, ["a:1", "b:1"]);
        remember(&mut worker, vec!["b:1".into()]);
        assert_eq!(worker.former, ["c:1", "d:1", "a:1"]);
        for number in 0..20 {
            remember(&mut worker, vec![format!("{number}:1")]);
        }
        assert_eq!(worker.former.len(), FORMER_MAX);
    }

    #[test]
    fn a_manager_asks_itself_first_and_then_the_others() {
        let manager = membership(1, Role::Manager, &["a:1", OWN, "b:1"]);
        assert_eq!(
            in_order(manager, Some(DesiredNodeState { role: Role::Manager, in_group: true })),
            [OWN, "a:1", "b:1"]
        );
    }

    #[test]
    fn a_manager_that_was_let_go_asks_only_the_others() {
        let demoted = membership(0, Role::Manager, &[OWN, "a:1"]);
        assert_eq!(
            in_order(demoted, Some(DesiredNodeState { role: Role::Worker, in_group: false })),
            ["a:1"]
        );
    }

    #[test]
    fn a_manager_that_is_not_in_the_group_yet_does_not_wait_for_itself() {
        let newcomer = membership(0, Role::Manager, &["a:1"]);
        assert_eq!(
            in_order(newcomer, Some(DesiredNodeState { role: Role::Manager, in_group: false })),
            ["a:1"]
        );
    }

    #[test]
    fn a_manager_that_knows_nobody_else_still_asks_itself() {
        let alone = membership(1, Role::Manager, &[OWN]);
        assert_eq!(in_order(alone, Some(DesiredNodeState { role: Role::Worker, in_group: true })), [OWN]);
    }

    #[test]
    fn workers_begin_with_different_managers_and_never_with_themselves() {
        let of = |node| in_order(membership(node, Role::Worker, &["a:1", "b:1", OWN]), None);
        assert_eq!(of(0), ["a:1", "b:1"]);
        assert_eq!(of(1), ["b:1", "a:1"]);
    }
}
