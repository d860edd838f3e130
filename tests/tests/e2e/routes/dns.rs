//! DNS zones: wildcard certificates by DNS-01, and the records of the edge name.

use super::{
    authority::DAY,
    await_nodes, await_output, await_proxies,
    bind::{Bind, SECRET},
    client::Client,
    create, diagnose,
    gate::Mode,
    pebble::Pebble,
    prepare, rejected, shoal,
};
use anyhow::{Context, Result, ensure};
use std::{collections::BTreeSet, net::IpAddr, time::Duration};
use tests::cluster::{SOON, TestCluster};

const CHALLENGE: &str = "_acme-challenge.apps.shop.example";

#[test]
fn a_wildcard_is_issued_through_a_leader_change_and_a_lost_node_leaves_the_zone() -> Result<()> {
    let cluster = prepare(TestCluster::start(3, 0)?)?;
    diagnose(&cluster, || {
        let bind = Bind::start(&cluster)?;
        let pebble = Pebble::start_with(&cluster, DAY, 80, Some(bind.address))?;
        rejected(&cluster, "swarm update --acme-wildcard *.apps.shop.example", "shoal dns zone add")?;
        let error = String::from_utf8(bind.add_zone(&cluster, "d3Jvbmc=")?.stderr)?;
        ensure!(error.contains("check the key's name, algorithm and secret"), "{error}");
        let added = bind.add_zone(&cluster, SECRET)?;
        ensure!(added.status.success(), "{added:?}");
        let listed = shoal(&cluster, "dns zone ls --format json")?;
        ensure!(listed.contains("rfc2136") && !listed.contains(SECRET), "{listed}");
        await_records(&cluster, &bind, "TXT", "_acme-challenge.shop.example", &[])?;

        check_wildcard(&cluster, &bind, &pebble)?;
        check_edge_name(&cluster, &bind)
    })?;
    cluster.finish()
}

fn check_wildcard(cluster: &TestCluster, bind: &Bind, pebble: &Pebble) -> Result<()> {
    pebble.gate.set(Mode::HoldRequest("/chalZ/"));
    shoal(cluster, "swarm update --acme-accept-terms --acme-wildcard *.apps.shop.example")?;
    create(cluster, "web", "-d --route pr-1.apps.shop.example:8080 --route pr-2.apps.shop.example:8080")?;
    cluster
        .wait_until("the leader requests the validation", SOON, || Ok(pebble.gate.held_client().is_some()))?;
    ensure!(bind.records("TXT", CHALLENGE)?.len() == 2, "the record is not published before the validation");
    let is_client = |name: &String| pebble.gate.held_client() == Some(IpAddr::V4(cluster.node(name).addr()));
    let leader = cluster.names().into_iter().find(is_client).context("the client is not a manager")?;
    cluster.on(cluster.node(&leader).kill())?;
    pebble.gate.set(Mode::Open);
    // The new leader finishes the order, and removes only its own value.
    await_records(cluster, bind, "TXT", CHALLENGE, &["foreign".to_owned()])?;
    cluster.on(cluster.node(&leader).start())?;
    await_nodes(cluster)?;

    let client = Client::new(cluster, &pebble.root_pem)?;
    client.await_status("https://pr-1.apps.shop.example/", 200)?;
    let issued = pebble.issued()?;
    ensure!(issued.len() == 1, "pebble has issued {issued:?}");

    // A CNAME delegates the challenge of a zone that the cluster cannot change.
    shoal(cluster, "service update -d --route-add other.example:8080,tls=dns web")?;
    await_output(cluster, "status", &["3 of 3 proxies"])?;
    client.await_status("https://other.example/", 200)?;
    // The restarted node's proxy has caught up by now.
    client.expect("--http2 -H Host:pr-2.apps.shop.example https://pr-1.apps.shop.example/", 200, &[])?;
    await_records(cluster, bind, "TXT", "other.delegated.shop.example", &[])?;
    rejected(cluster, "dns zone rm shop.example", "--acme-wildcard needs it")?;

    // A wildcard CNAME matches the challenge's name, and the update policy denies TXT records at its target.
    shoal(cluster, "service update -d --route-add *.cname.shop.example:8080 web")?;
    client.await_status("https://a.cname.shop.example/", 200)?;
    Ok(())
}

fn check_edge_name(cluster: &TestCluster, bind: &Bind) -> Result<()> {
    await_proxies(cluster, 3)?;
    await_output(cluster, "status", &["3 of 3 proxies"])?;
    shoal(cluster, "node update --label-add shoal.public-addr=192.0.2.1,2001:db8::1 m1")?;
    // The name's stale address gives way after 30 s, and the ready nodes then take its place at once.
    shoal(cluster, "swarm update --edge-dns edge.shop.example")?;
    let mut addresses = vec!["192.0.2.1".to_owned()];
    addresses.extend(["m2", "m3"].map(|name| cluster.node(name).addr().to_string()));
    await_records(cluster, bind, "A", "edge.shop.example", &addresses)?;
    await_records(cluster, bind, "AAAA", "edge.shop.example", &["2001:db8::1".to_owned()])?;

    cluster.on(cluster.node("m3").power_off())?;
    await_records(cluster, bind, "A", "edge.shop.example", &addresses[..2])?;
    cluster.on(cluster.node("m3").start())?;
    await_nodes(cluster)
}

fn await_records(
    cluster: &TestCluster,
    bind: &Bind,
    kind: &str,
    name: &str,
    expected: &[String],
) -> Result<()> {
    cluster.wait_until(
        &format!("{name} has the {kind} records {expected:?}"),
        SOON + Duration::from_secs(60),
        || {
            let found = bind.records(kind, name)?;
            ensure!(found == BTreeSet::from_iter(expected.iter().cloned()), "it has {found:?}");
            Ok(true)
        },
    )
}
