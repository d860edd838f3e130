//! Autoscaler loop: scales services with their load while this manager is the leader.

mod container_routes;
mod prometheus;

use crate::{clock::Clock, consensus::store::Store, dispatcher::Hub};
use futures::future::join_all;
use manager_core::{
    autoscaler::{Answers, Autoscaler},
    state::{State, Transaction},
};
use prometheus::Prometheus;
use proto::model::{MetricQuery, ServiceId};
use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::time::{MissedTickBehavior, interval};
use tracing::{debug, info};

/// How often loads are looked at.
const PERIOD: Duration = Duration::from_secs(3);

/// Decides time after time while any service is scaled by its load, and as soon as clients wait for one, for ever.
pub async fn decide_always(store: &Store, hub: &Hub, clock: Clock) {
    let autoscaler = Mutex::default();
    tokio::join!(follow_loads(store, hub, clock, &autoscaler), wake_services(store, hub, clock, &autoscaler));
}

async fn follow_loads(store: &Store, hub: &Hub, clock: Clock, autoscaler: &Mutex<Autoscaler>) {
    let (loads, prometheus) = (hub.loads(), Prometheus::default());
    let mut ticks = interval(PERIOD);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut states, is_needed) =
        (store.watch(), |state: &State| state.services_autoscaled().next().is_some());
    loop {
        if !is_needed(&store.snapshot()) {
            *locked(autoscaler) = Autoscaler::default();
            loads.clear();
            // Fails only when the sender is gone, and the lead with it.
            if states.wait_for(is_needed).await.is_err() {
                return;
            }
        }
        ticks.tick().await;
        let answers = answers(&prometheus, &store.snapshot()).await;
        // To ask takes time, in which the state goes on.
        let (state, now) = (store.snapshot(), clock.now());
        let (transactions, findings) = {
            let mut autoscaler = locked(autoscaler);
            let moment = (now, Clock::wall());
            (autoscaler.pass(&state, &loads.usage(now), &answers, moment), autoscaler.findings())
        };
        propose(store, transactions).await;
        loads.found(findings);
    }
}

/// Beside the loads, as it takes time to ask for them, and clients wait.
async fn wake_services(store: &Store, hub: &Hub, clock: Clock, autoscaler: &Mutex<Autoscaler>) {
    loop {
        let awaited = hub.awaited().next().await;
        let transactions = locked(autoscaler).wake(&store.snapshot(), &awaited, clock.now());
        propose(store, transactions).await;
    }
}

async fn propose(store: &Store, transactions: Vec<Transaction>) {
    for transaction in transactions {
        match store.propose(transaction.clone()).await {
            Ok(_) => info!(change = ?transaction.changes, "service autoscaled"),
            // If it is still so, it is decided again.
            Err(error) => debug!(%error, "cannot apply the autoscaling decision yet"),
        }
    }
}

fn locked(autoscaler: &Mutex<Autoscaler>) -> MutexGuard<'_, Autoscaler> {
    // Should a decision have panicked, the next one begins with what it left.
    autoscaler.lock().unwrap_or_else(PoisonError::into_inner)
}

/// What Prometheus says for each service that is scaled by a query.
async fn answers(prometheus: &Prometheus, state: &State) -> Answers {
    let asked = state.services_autoscaled().filter_map(|service| {
        let query = service.spec.autoscale.as_ref()?.query.clone()?;
        Some((service.id, query))
    });
    let answer = |(service, query): (ServiceId, MetricQuery)| async move {
        let answer = prometheus.ask(&query).await;
        (service, (query, answer.map_err(|error| error.to_string())))
    };
    join_all(asked.map(answer)).await.into_iter().collect()
}
