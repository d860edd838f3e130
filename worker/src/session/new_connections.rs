//! Tells managers how many connections to services begin at this node, where these are scaled by it.

use super::{message, usage::PERIOD_MIN};
use crate::session::network_checks::NetworkChecks;
use proto::{
    error_chain::Chain,
    model::{NetworkId, ServiceId},
    wire::{AgentMessage, ServiceConnections, UsageDemand, UsageReport, agent_message},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep, timeout},
};
use tracing::{debug, warn};
use worker_core::growth::Growth;
use worker_network::Counted;

/// How long a new session has to ask for what the last one did: meanwhile it goes on being counted.
const PATIENCE: Duration = Duration::from_secs(10);

pub(super) async fn tell(
    networks: NetworkChecks,
    outbound: mpsc::Sender<AgentMessage>,
    mut demand: watch::Receiver<UsageDemand>,
) {
    if let Ok(Err(_)) = timeout(PATIENCE, demand.changed()).await {
        return;
    }
    let begun = Instant::now();
    let mut growths: BTreeMap<(NetworkId, ServiceId), Growth> = BTreeMap::new();
    let mut has_failed = false;
    loop {
        let UsageDemand { service_ids, period_ms, .. } = demand.borrow_and_update().clone();
        let wanted: BTreeSet<ServiceId> = service_ids.iter().filter_map(|id| id.parse().ok()).collect();
        let (totals, failure) = networks.count_connections(&wanted).await;
        if let Some(error) = failure.as_ref().filter(|_| !has_failed) {
            warn!(error = %Chain(error), "cannot count connections to services");
        }
        has_failed = failure.is_some();
        let services = rates(&mut growths, &totals, begun.elapsed());
        let report = UsageReport { services, ..UsageReport::default() };
        if !report.services.is_empty()
            && outbound.try_send(message(agent_message::Kind::Usage(report))).is_err()
        {
            debug!("cannot send connection counts; deferring to the next report");
        }
        let pause = match wanted.is_empty() {
            true => Duration::MAX,
            false => Duration::from_millis(period_ms).max(PERIOD_MIN),
        };
        tokio::select! {
            // Both only lead to the next look.
            changed = demand.changed() => if changed.is_err() { return },
            () = sleep(pause) => {}
        }
    }
}

/// How many connections begin in a second, for each service that was looked at for long enough in all its networks. Of one that can't
/// be counted in some nothing is said.
fn rates(
    growths: &mut BTreeMap<(NetworkId, ServiceId), Growth>,
    totals: &Counted,
    now: Duration,
) -> Vec<ServiceConnections> {
    growths.retain(|key, _| totals.contains_key(key));
    let mut rates: BTreeMap<ServiceId, Option<f64>> = BTreeMap::new();
    for (&(network, service), &total) in totals {
        let growth = growths.entry((network, service)).or_default();
        let rate = total.and_then(|total| growth.note(now, total));
        let sum = rates.entry(service).or_insert(Some(0.0));
        *sum = sum.zip(rate).map(|(sum, rate)| sum + rate);
    }
    let known = rates.into_iter().filter_map(|(service, rate)| Some((service.to_string(), rate?)));
    known.map(|(service_id, per_second)| ServiceConnections { service_id, per_second }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_services_networks_are_summed_once_all_of_them_are_known() {
        let (web, front, ingress) =
            (ServiceId::from_bits(1), NetworkId::from_bits(2), NetworkId::from_bits(3));
        let mut growths = BTreeMap::new();
        let mut told = |second: u64, totals: &[(NetworkId, u64)]| {
            let totals = totals.iter().map(|&(network, total)| ((network, web), Some(total))).collect();
            let rates = rates(&mut growths, &totals, Duration::from_secs(second));
            rates.first().map(|told| told.per_second)
        };
        assert_eq!(told(0, &[(front, 0)]), None);
        assert_eq!(told(4, &[(front, 40), (ingress, 0)]), None);
        assert_eq!(told(8, &[(front, 80), (ingress, 8)]), Some(12.0));
        assert_eq!(told(10, &[(front, 100)]), Some(10.0));
    }

    #[test]
    fn a_network_that_can_not_be_counted_silences_its_own_services_only() {
        let [web, shop] = [1, 2].map(ServiceId::from_bits);
        let [front, broken] = [3, 4].map(NetworkId::from_bits);
        let mut growths = BTreeMap::new();
        let mut told = |second: u64| {
            let counted = [((front, web), Some(10 * second)), ((front, shop), Some(20 * second))];
            let totals = counted.into_iter().chain([((broken, web), None)]).collect();
            rates(&mut growths, &totals, Duration::from_secs(second))
        };
        assert!(told(0).is_empty());
        assert_eq!(told(5), [ServiceConnections { service_id: shop.to_string(), per_second: 20.0 }]);
    }
}
