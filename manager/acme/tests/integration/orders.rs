//! Orders and renewals.

use crate::{fake_ca::setup, fake_cluster::SHOP};
use futures::future::join_all;
use manager_core::certificates::testing::DAY;
use proto::model::ChallengeKind;
use std::{sync::atomic::Ordering::SeqCst, time::Duration};

const HOUR: Duration = Duration::from_secs(3600);

/// Kills the leader at a step of the first order or of a renewal, and lets another finish. Returns whether that step exists.
async fn kill_at(step: i64, is_renewal: bool) -> bool {
    let (cluster, ca) = setup().await;
    if is_renewal {
        ca.data().suggests_renewal = true;
        cluster.run_until_issued(SHOP).await;
        cluster.advance(DAY * 61);
    }
    let (before, count) = (cluster.chain(SHOP), ca.data().issued.len());
    cluster.kill_at(step);
    let was_killed = tokio::select! {
        () = cluster.killed.notified() => true,
        () = cluster.run_until_issued(SHOP) => false,
    };
    cluster.kill_at(0);
    cluster.run_until(|| cluster.chain(SHOP) != before).await;
    let issued = ca.data().issued.split_off(count);
    assert_eq!(issued, [cluster.chain(SHOP).unwrap()], "step {step}");
    assert_eq!(cluster.record(SHOP).order, None);
    was_killed
}

#[tokio::test]
async fn one_certificate_is_issued_at_whichever_step_the_leader_is_killed() {
    let killed = join_all((1..=24).map(|step| kill_at(step, false))).await;
    assert_eq!((killed.first(), killed.last()), (Some(&true), Some(&false)), "not all steps are covered");
}

#[tokio::test]
async fn a_renewal_issues_one_certificate_at_whichever_step_the_leader_is_killed() {
    let killed = join_all((1..=20).map(|step| kill_at(step, true))).await;
    assert_eq!((killed.first(), killed.last()), (Some(&true), Some(&false)), "not all steps are covered");
}

#[tokio::test]
async fn two_leaders_at_once_renew_a_certificate_once() {
    let (cluster, ca) = setup().await;
    cluster.run_until_issued(SHOP).await;
    cluster.advance(DAY * 61);
    tokio::join!(cluster.run_until_issued(SHOP), cluster.run_until_issued(SHOP));
    assert_eq!(ca.data().issued.len(), 2);
}

#[tokio::test]
async fn tls_alpn_is_tried_after_http_fails_and_is_kept_for_the_renewal() {
    let (cluster, ca) = setup().await;
    ca.data().is_port_80_closed = true;
    cluster.run_until(|| cluster.record(SHOP).failure.is_some()).await;
    let error = cluster.record(SHOP).failure.unwrap().error;
    assert!(
        error.starts_with("the CA cannot validate shop.example by HTTP-01: timed out (connection)"),
        "{error}"
    );
    for _ in 0..2 {
        cluster.advance(DAY * 61);
        cluster.run_until_issued(SHOP).await;
    }
    let tried: Vec<_> = ca.data().orders.iter().filter_map(|order| order.validation).collect();
    assert_eq!(
        tried,
        [(ChallengeKind::Http, false), (ChallengeKind::TlsAlpn, true), (ChallengeKind::TlsAlpn, true)]
    );
}

#[tokio::test]
async fn the_ca_is_not_asked_to_validate_before_the_proxies_serve_the_challenge() {
    let (cluster, ca) = setup().await;
    cluster.has_no_proxy.store(true, SeqCst);
    cluster.run_until(|| cluster.record(SHOP).failure.is_some()).await;
    assert_eq!(
        cluster.record(SHOP).failure.unwrap().error,
        "cannot serve the challenge: no proxy is running"
    );
    assert_eq!(ca.data().orders[0].validation, None);
    cluster.has_no_proxy.store(false, SeqCst);
    cluster.run_until_issued(SHOP).await;
    assert_eq!(ca.data().orders.len(), 1);
}

#[tokio::test]
async fn an_order_that_the_ca_has_deleted_is_replaced() {
    let (cluster, ca) = setup().await;
    cluster.has_no_proxy.store(true, SeqCst);
    cluster.run_until(|| cluster.record(SHOP).failure.is_some()).await;
    ca.data().orders.clear();
    cluster.has_no_proxy.store(false, SeqCst);
    cluster.run_until_issued(SHOP).await;
}

#[tokio::test]
async fn an_outage_or_a_rate_limit_delays_the_renewal_and_leaves_the_certificate() {
    for status in [503, 429] {
        let (cluster, ca) = setup().await;
        cluster.run_until_issued(SHOP).await;
        let served = cluster.chain(SHOP);
        ca.data().outage = Some((status, 7200));
        cluster.advance(DAY * 61);
        cluster.run_until(|| cluster.record(SHOP).failure.is_some()).await;
        let failure = cluster.record(SHOP).failure.unwrap();
        assert!(failure.error.contains(&format!("the server responded with {status}")), "{}", failure.error);
        assert_eq!((failure.retry_at.since(failure.at), cluster.chain(SHOP)), (HOUR * 2, served));
        ca.data().outage = None;
        cluster.advance(HOUR * 2);
        cluster.run_until_issued(SHOP).await;
        assert_eq!(cluster.record(SHOP).failure, None);
    }
}

#[tokio::test]
async fn a_suggested_window_brings_the_renewal_forward_and_the_order_names_its_predecessor() {
    let (cluster, ca) = setup().await;
    ca.data().suggests_renewal = true;
    cluster.run_until(|| cluster.record(SHOP).issued.is_some_and(|it| it.renew_at == it.at + HOUR)).await;
    cluster.advance(HOUR);
    cluster.run_until_issued(SHOP).await;
    let replaces: Vec<bool> = ca.data().orders.iter().map(|order| order.replaces.is_string()).collect();
    assert_eq!(replaces, [false, true]);
}

#[tokio::test]
async fn a_token_that_is_not_base64url_never_reaches_the_proxies() {
    let (cluster, ca) = setup().await;
    ca.data().token = Some("../<b>");
    cluster.run_until(|| cluster.record(SHOP).failure.is_some()).await;
    let record = cluster.record(SHOP);
    assert_eq!(record.failure.unwrap().error, "the CA has sent an invalid challenge token");
    assert_eq!((record.order, cluster.challenge(SHOP)), (None, None));
}

#[tokio::test]
async fn a_404_from_a_lagging_replica_is_retried_within_the_order() {
    join_all(["authorization", "order", "finalize", "certificate"].map(async |resource| {
        let (cluster, ca) = setup().await;
        ca.data().lagging = vec![resource];
        cluster.run_until_issued(SHOP).await;
        let data = ca.data();
        assert_eq!((data.lagging.len(), data.orders.len(), data.issued.len()), (0, 1, 1), "{resource}");
    }))
    .await;
}

#[tokio::test]
async fn an_order_that_stays_pending_is_replaced_after_five_attempts() {
    let (cluster, ca) = setup().await;
    ca.data().stalls_first_order = true;
    for attempt in 1..=5 {
        cluster.run_until(|| cluster.record(SHOP).failure.is_some_and(|it| it.count == attempt)).await;
        let record = cluster.record(SHOP);
        assert_eq!(record.failure.unwrap().error, "the CA has not completed the order within 120 s");
        assert_eq!((ca.data().orders.len(), record.order.is_some()), (1, attempt < 5));
        cluster.advance(HOUR);
    }
    cluster.run_until_issued(SHOP).await;
    assert_eq!(ca.data().orders.len(), 2);
}

#[tokio::test]
async fn a_validation_that_the_ca_keeps_retrying_is_reported_and_the_other_challenge_is_tried() {
    let (cluster, ca) = setup().await;
    ca.data().stalls_first_order = true;
    ca.data().is_port_80_closed = true;
    cluster.run_until(|| cluster.record(SHOP).failure.is_some()).await;
    let error = cluster.record(SHOP).failure.unwrap().error;
    assert!(error.contains("by HTTP-01: timed out"), "{error}");
    cluster.advance(HOUR);
    cluster.run_until_issued(SHOP).await;
    assert_eq!(ca.data().orders[1].validation, Some((ChallengeKind::TlsAlpn, true)));
}
