//! Shortens the backoff of a host whose DNS records have appeared or changed. Users often add them hours after the route.

use crate::leader::Leader;
use futures::{StreamExt, stream};
use manager_core::state::{State, records::certificates::HostCertificate};
use proto::model::HostPattern;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    time::Duration,
};
use tokio::{net::lookup_host, time::sleep};
use tracing::info;

const PERIOD: Duration = Duration::from_secs(60);
const LOOKUPS_MAX: usize = 4;

/// Looks up the hosts in a long backoff every minute.
pub(crate) async fn run(leader: &dyn Leader) {
    // The addresses that have caused a retry. A new leader starts without, which costs each host at most one.
    let (mut changes, mut tried) = (leader.site_changes(), BTreeMap::new());
    loop {
        changes.mark_unchanged();
        if !waiting(&leader.state()).is_empty() {
            check(leader, &mut tried, resolve).await;
            sleep(PERIOD).await;
        } else if changes.changed().await.is_err() {
            return;
        }
    }
}

fn waiting(state: &State) -> Vec<HostPattern> {
    let can_gain =
        |record: &HostCertificate| record.failure.as_ref().is_some_and(|it| it.early_retry().is_some());
    state
        .certificates()
        .filter(|it| !it.host.is_wildcard() && can_gain(it))
        .map(|it| it.host.clone())
        .collect()
}

async fn resolve(host: HostPattern) -> Vec<IpAddr> {
    // The dot turns off the search list.
    let found = lookup_host((format!("{host}."), 0)).await;
    found.into_iter().flatten().map(|socket| socket.ip()).collect()
}

async fn check<F: Future<Output = Vec<IpAddr>> + Send>(
    leader: &dyn Leader,
    tried: &mut BTreeMap<HostPattern, BTreeSet<IpAddr>>,
    resolve: fn(HostPattern) -> F,
) {
    tried.retain(|host, _| leader.state().certificate(host).is_some_and(|record| record.failure.is_some()));
    let hosts = waiting(&leader.state());
    let found: Vec<_> = stream::iter(hosts.clone()).map(resolve).buffered(LOOKUPS_MAX).collect().await;
    for (host, addresses) in hosts.into_iter().zip(found) {
        let known = tried.entry(host.clone()).or_default();
        let mut record = HostCertificate::of(&leader.state(), &host);
        if !addresses.iter().all(|address| known.contains(address))
            && let Some(failure) = &mut record.failure
            && let Some(earliest) = failure.early_retry()
        {
            failure.retry_at = earliest;
            // After a failed commit, the next check finds the addresses again.
            if leader.commit(vec![record.put()]).await.is_ok() {
                info!(%host, ?addresses, "a host without a certificate has new addresses; retrying early");
                known.extend(addresses);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::leader::CommitError;
    use futures::future::{BoxFuture, ready};
    use manager_core::{
        certificates::{FailureCause, FailureKind, testing::host},
        state::Transaction,
        testing::TestHarness,
    };
    use proto::model::Timestamp;
    use std::sync::{Arc, Mutex};
    use tokio::sync::watch;

    #[derive(Default)]
    struct InMemory(Mutex<TestHarness>);

    impl Leader for InMemory {
        fn state(&self) -> Arc<State> {
            Arc::new(self.0.lock().unwrap().state.clone())
        }

        fn site_changes(&self) -> watch::Receiver<()> {
            watch::channel(()).1
        }

        fn now(&self) -> Timestamp {
            Timestamp(0)
        }

        fn commit(&self, transactions: Vec<Transaction>) -> BoxFuture<'_, Result<u64, CommitError>> {
            transactions.iter().for_each(|transaction| self.0.lock().unwrap().apply(transaction));
            Box::pin(ready(Ok(0)))
        }

        fn proxies_serve(&self, _: u64) -> BoxFuture<'_, Result<(), String>> {
            Box::pin(ready(Ok(())))
        }
    }

    #[tokio::test]
    async fn only_a_new_address_shortens_the_backoff() {
        let (leader, mut tried) = (InMemory::default(), BTreeMap::new());
        let record = || HostCertificate::of(&leader.state(), &host("shop.example"));
        let fail = || {
            let mut failed = record();
            failed.fail(&FailureCause::new(FailureKind::Validation, "NXDOMAIN"), None, Timestamp(0));
            leader.0.lock().unwrap().apply(&failed.put());
        };
        let delay = || record().failure.unwrap().retry_at.0 / 1000;
        (0..6).for_each(|_| fail());
        check(&leader, &mut tried, |_| ready(Vec::new())).await;
        assert_eq!(delay(), 4800);
        let found = |_| ready(vec![IpAddr::from([192, 0, 2, 1])]);
        check(&leader, &mut tried, found).await;
        assert_eq!(delay(), 720);
        fail();
        check(&leader, &mut tried, found).await;
        assert_eq!(delay(), 9600);
    }
}
