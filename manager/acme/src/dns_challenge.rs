//! The TXT record of a DNS-01 challenge (RFC 8555, 8.4).

use crate::{
    dns::{DnsError, Resolver, Value, Zone},
    job::{Context, Record, Stop},
    leader::CommitError,
};
use manager_core::{
    certificates::{FailureCause, FailureKind},
    state::records::certificates::{Failure, HostCertificate, TxtRecord},
};
use proto::{
    backoff::Backoff,
    model::{ClusterDns, HostPattern},
};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use tracing::warn;

/// The time for a record to reach all authoritative servers, after which an attempt fails and frees its slot. The next one continues
/// the wait.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(120);
/// The first delay between two checks. It doubles up to [`POLL_DELAY_MAX`].
const POLL_DELAY: Duration = Duration::from_millis(250);
const POLL_DELAY_MAX: Duration = Duration::from_secs(10);

/// Commits the record, adds it, and waits until the zone's servers have it.
pub(crate) async fn publish(context: &Context, record: &mut Record, value: String) -> Result<(), Stop> {
    let zones = zones(context);
    let (zone, name) = locate(&zones, &record.current.host).await?;
    let txt = TxtRecord { zone, name, value, failure: None };
    if record.current.txt_record.as_ref() != Some(&txt) {
        if let Some(old) = &record.current.txt_record
            && let Err(error) = remove(&zones, old).await
        {
            warn!(name = old.name, %error, "cannot remove the TXT record of an earlier order");
        }
        record.update(|record| record.txt_record = Some(txt.clone())).await?;
    }
    let failed = |error: DnsError| {
        Stop::failed(FailureKind::Transient, format!("cannot publish the TXT record {}: {error}", txt.name))
    };
    let zone = Zone::open(&zones, &txt.zone).await.map_err(failed)?;
    zone.change(&txt.name, &[Value::Txt(txt.value.clone())], &[]).await.map_err(failed)?;
    let deadline = Instant::now() + PROPAGATION_TIMEOUT;
    let mut backoff = Backoff::new(POLL_DELAY, POLL_DELAY_MAX);
    loop {
        match zone.check_served(&txt.name, &txt.value).await {
            Ok(()) => return Ok(()),
            Err(error) if Instant::now() >= deadline => return Err(failed(error)),
            Err(_) => sleep(backoff.next_delay()).await,
        }
    }
}

/// Removes the record of an order that has ended, and commits the result.
pub(crate) async fn clean_up(context: &Context, record: &mut Record) -> Result<(), CommitError> {
    let Some(txt) = record.current.txt_record.clone() else { return Ok(()) };
    let remaining = remove(&zones(context), &txt).await.err().map(|error| {
        warn!(name = txt.name, %error, "cannot remove a TXT record; retrying later");
        let cause = FailureCause::new(FailureKind::Transient, error.to_string());
        let failure = Some(Failure::after(txt.failure.as_ref(), &cause, None, context.leader.now()));
        TxtRecord { failure, ..txt.clone() }
    });
    let store = |record: &mut HostCertificate| {
        if record.txt_record.as_ref() == Some(&txt) {
            record.txt_record.clone_from(&remaining);
        }
    };
    record.update(store).await
}

fn zones(context: &Context) -> ClusterDns {
    context.leader.state().cluster().map(|cluster| cluster.dns.clone()).unwrap_or_default()
}

async fn remove(zones: &ClusterDns, txt: &TxtRecord) -> Result<(), DnsError> {
    Zone::open(zones, &txt.zone).await?.change(&txt.name, &[], &[Value::Txt(txt.value.clone())]).await
}

/// Returns the zone and the name for a host's record: the last name of its CNAME chain that is in one of the zones.
///
/// A wildcard CNAME also matches the challenge's name, but is no delegation: if its target is not writable, the record goes to the
/// challenge's own name. That is the second choice, because a record below a host stops the wildcard from matching the host
/// (RFC 4592, 2.2.2).
async fn locate(zones: &ClusterDns, host: &HostPattern) -> Result<(HostPattern, String), Stop> {
    let start = format!("_acme-challenge.{}", host.as_str().trim_start_matches("*."));
    let own = zones.zone_of(&start).map(|(_, zone)| zone.resolver);
    let resolver = own.unwrap_or_else(|| zones.zones.values().find_map(|zone| zone.resolver));
    let resolver = Resolver::new(resolver).await;
    let chain = resolver
        .aliases(&start)
        .await
        .map_err(|error| Stop::failed(FailureKind::Transient, format!("cannot look up {start}: {error}")))?;
    let found = chain.iter().rev().find_map(|name| Some((zones.zone_of(name)?.0.clone(), name.clone())));
    if let Some((own_zone, _)) = zones.zone_of(&start)
        && let Some((zone, target)) = found.as_ref().filter(|(_, name)| *name != start)
        && resolver.is_wildcard_alias(&start, &chain[1]).await
        && let Ok(zone) = Zone::open(zones, zone).await
        && zone.rejects_txt(target).await
    {
        return Ok((own_zone.clone(), start.clone()));
    }
    found.ok_or_else(|| {
        let remedy = "add its zone with `shoal dns zone add`, or make it a CNAME to a name in one";
        Stop::failed(
            FailureKind::Transient,
            format!("{start} is in none of the cluster's DNS zones: {remedy}"),
        )
    })
}
