//! A cluster in memory, with an adjustable clock and a leader that can be killed at any step.

use acme::{CommitError, Leader};
use futures::future::BoxFuture;
use manager_core::{
    certificates::{self, testing::host},
    state::{Change, State, Transaction, records::certificates::HostCertificate},
    testing::{TestHarness, route, service},
    updater::new_service,
};
use proto::model::{Challenge, Id, Route, RouteTls, Timestamp};
use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicI64, Ordering::SeqCst},
    },
    time::{Duration, UNIX_EPOCH},
};
use tokio::{
    sync::{Notify, watch},
    time::timeout,
};

/// The host of most tests.
pub const SHOP: &str = "shop.example";

/// Shorter than the backoff after a rejection, so an unexpected one fails the test.
const DEADLINE: Duration = Duration::from_secs(55);

#[derive(Default)]
pub struct FakeCluster {
    pub has_no_proxy: AtomicBool,
    /// Notified when the leader has reached the step at which it is killed.
    pub killed: Notify,
    harness: Mutex<TestHarness>,
    /// The proxies' configuration. It advances only when the leader waits for it.
    served: Mutex<State>,
    changes: watch::Sender<()>,
    clock_ahead: Mutex<Duration>,
    /// The leader is killed when this is decremented from 1.
    steps_left: AtomicI64,
}

impl FakeCluster {
    pub fn edit<T>(&self, edit: impl FnOnce(&mut TestHarness) -> T) -> T {
        let result = edit(&mut self.harness.lock().unwrap());
        self.changes.send_replace(());
        result
    }

    /// Replaces the routes of the only service.
    pub fn set_routes(&self, hosts: &[&str], tls: &RouteTls) {
        let mut spec = service("web").build();
        spec.routes = hosts.iter().map(|name| Route { tls: tls.clone(), ..route(name, 8000) }).collect();
        let web = new_service(Id::from_bits(7), spec, self.now());
        self.edit(|harness| harness.change(Change::PutService(Box::new(web))));
    }

    pub fn advance(&self, span: Duration) {
        *self.clock_ahead.lock().unwrap() += span;
    }

    /// Kills the leader at this step, counted from 1; 0 is never.
    pub fn kill_at(&self, step: i64) {
        self.steps_left.store(step, SeqCst);
    }

    /// Counts a step, and never returns from the one at which the leader is killed.
    pub async fn step(&self) {
        if self.steps_left.fetch_sub(1, SeqCst) == 1 {
            self.killed.notify_one();
            std::future::pending::<()>().await;
        }
    }

    pub fn record(&self, name: &str) -> HostCertificate {
        HostCertificate::of(&self.state(), &host(name))
    }

    pub fn chain(&self, name: &str) -> Option<String> {
        certificates::served(&self.state(), &host(name)).map(|served| served.chain_pem)
    }

    /// Returns the challenge that the proxies respond to.
    pub fn challenge(&self, name: &str) -> Option<Challenge> {
        certificates::challenge(&self.served.lock().unwrap(), &host(name))
    }

    /// Runs a leader until a condition holds.
    pub async fn run_until(self: &Arc<Self>, is_done: impl Fn() -> bool) {
        let mut changes = self.changes.subscribe();
        let leader: Arc<dyn Leader> = self.clone();
        tokio::select! {
            () = acme::run(leader) => panic!("the loop has ended"),
            done = timeout(DEADLINE, changes.wait_for(|_| is_done())) => {
                assert!(done.is_ok(), "{:#?}", self.state().certificates().collect::<Vec<_>>());
            }
        }
    }

    /// Runs a leader until the host has another certificate than now.
    pub async fn run_until_issued(self: &Arc<Self>, name: &str) {
        let before = self.chain(name);
        self.run_until(|| self.chain(name) != before).await;
    }
}

impl Leader for FakeCluster {
    fn state(&self) -> Arc<State> {
        Arc::new(self.harness.lock().unwrap().state.clone())
    }

    fn site_changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    fn now(&self) -> Timestamp {
        Timestamp(0) + UNIX_EPOCH.elapsed().unwrap() + *self.clock_ahead.lock().unwrap()
    }

    fn commit(&self, transactions: Vec<Transaction>) -> BoxFuture<'_, Result<u64, CommitError>> {
        Box::pin(async move {
            self.step().await;
            let version = self.edit(|harness| {
                for transaction in &transactions {
                    harness.state.apply(transaction).map_err(|_| CommitError::Stale)?;
                }
                Ok::<_, CommitError>(harness.state.version())
            });
            self.step().await;
            version
        })
    }

    fn proxies_serve(&self, version: u64) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            if self.has_no_proxy.load(SeqCst) {
                return Err("no proxy is running".to_owned());
            }
            let state = self.state();
            assert!(state.version() >= version);
            *self.served.lock().unwrap() = State::clone(&state);
            self.step().await;
            Ok(())
        })
    }
}
