//! Computes and caches the forecast of each node's loss, with the DNS lookups that it needs.

use crate::dispatcher::Hub;
use futures::{StreamExt, stream};
use manager_core::{
    node_loss::{self, Resolved},
    queries::contacts::Liveness,
    state::State,
};
use proto::{
    model::{HostPattern, User},
    wire::NodeLossForecast,
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::{
    net::lookup_host,
    sync::Mutex,
    task::{JoinError, spawn_blocking},
    time::{Instant, timeout},
};

/// A forecast is cached for this multiple of the time that it took, so clients cost at most 2% of a core.
const CACHE_FACTOR: u32 = 50;
const DNS_CACHE_TIME: Duration = Duration::from_secs(60);
/// How long the request that starts the lookups waits for them.
const DNS_WAIT: Duration = Duration::from_secs(1);
const LOOKUPS_MAX: usize = 4;

pub(super) struct Forecaster {
    hub: Hub,
    /// The last forecast and its expiry. Locked while it is computed, so that concurrent callers share it.
    cache: Arc<Mutex<Option<(Instant, NodeLossForecast)>>>,
    resolved: Arc<Mutex<Resolved>>,
    /// When the lookups expire. Locked while they run.
    dns_expiry: Arc<Mutex<Option<Instant>>>,
}

impl Forecaster {
    pub(super) fn new(hub: Hub) -> Self {
        Self { hub, cache: Arc::default(), resolved: Arc::default(), dns_expiry: Arc::default() }
    }

    pub(super) async fn get(
        &self,
        state: &State,
        user: Option<&User>,
    ) -> Result<NodeLossForecast, JoinError> {
        let (forecast, resolved) =
            tokio::join!(self.forecast(state.clone()), self.resolve(node_loss::hosts_to_resolve(state)));
        Ok(node_loss::for_user(state, user, forecast?, &resolved))
    }

    async fn forecast(&self, state: State) -> Result<NodeLossForecast, JoinError> {
        let mut cache = self.cache.clone().lock_owned().await;
        if let Some((expiry, forecast)) = &*cache
            && Instant::now() < *expiry
        {
            return Ok(forecast.clone());
        }
        let liveness = Liveness { contacts: self.hub.contacts(), ..Liveness::default() };
        spawn_blocking(move || {
            let start = Instant::now();
            let forecast = node_loss::forecast(&state, &liveness);
            *cache = Some((start + start.elapsed() * CACHE_FACTOR, forecast.clone()));
            forecast
        })
        .await
    }

    /// Returns the known addresses. Slow lookups continue for a later request.
    async fn resolve(&self, hosts: BTreeSet<HostPattern>) -> Resolved {
        if !hosts.is_empty()
            && let Ok(mut expiry) = self.dns_expiry.clone().try_lock_owned()
            && expiry.is_none_or(|at| at <= Instant::now())
        {
            let (hosts, resolved) = (hosts.clone(), self.resolved.clone());
            let lookups = tokio::spawn(async move {
                stream::iter(hosts)
                    .for_each_concurrent(LOOKUPS_MAX, |host| look_up(host, resolved.clone()))
                    .await;
                *expiry = Some(Instant::now() + DNS_CACHE_TIME);
            });
            _ = timeout(DNS_WAIT, lookups).await;
        }
        let mut resolved = self.resolved.lock().await;
        resolved.retain(|host, _| hosts.contains(host));
        resolved.clone()
    }
}

async fn look_up(host: HostPattern, resolved: Arc<Mutex<Resolved>>) {
    // The dot turns off the search list.
    let found = lookup_host((format!("{host}."), 0_u16)).await;
    let addresses = found.into_iter().flatten().map(|socket| socket.ip()).collect();
    resolved.lock().await.insert(host, addresses);
}
