//! The application in `deploy/shop` goes through three incidents.

use super::{
    form_cluster, history, kill_leader, leader_via,
    receivers::{self, Receivers},
};
use crate::{
    routes::{await_nodes, await_output, printed, shoal},
    shop::fixture::Shop,
};
use anyhow::{Context, Result, ensure};
use tests::cluster::{SOON, TestCluster};

const DEPLOY: &[&str] = &["stack", "deploy", "-c", "compose.yaml", "-c", "compose.routes.yaml", "shop"];
/// The last branch of the shop's GET handler, and its broken version. The health check does not reach it.
const WORKING: &str = "case _:\n                self.send_error(HTTPStatus.NOT_FOUND)";
const BROKEN: &str = "case _:\n                self.send_error(500, 'checkout is broken')";
/// More than the minimum sample of the 5xx rule.
pub const FAILED_REQUESTS: usize = 120;

#[test]
fn each_incident_sends_one_alert_and_one_recovery() -> Result<()> {
    let Some(ntfy) = receivers::installed() else { return Ok(()) };
    let cluster = TestCluster::standalone_with(3, 0, &["--alert-delay=4s"])?;
    let shop = deploy_on_m1(&cluster)?;
    let mut receivers = Receivers::start(&cluster, &ntfy)?;

    let mut stages = || -> Result<()> {
        release_a_bug(&shop, &mut receivers).context("a release returns 500")?;
        history::check(&shop).context("the history of the release")?;
        lose_the_leader(&cluster, &mut receivers).context("the leader dies")?;
        fail_a_backup(&cluster, &mut receivers).context("a backup fails")
    };
    stages().with_context(|| {
        ["status", "alert ls --all"].map(|line| printed(&cluster, line).unwrap_or_default()).concat()
    })?;

    receivers.ensure_url_is_hidden()?;
    drop(receivers);
    shoal(&cluster, "stack rm shop")?;
    cluster.finish()
}

/// Forms a healthy cluster in which m1 runs every task, so that the other managers can fail.
fn deploy_on_m1(cluster: &TestCluster) -> Result<Shop<'_>> {
    form_cluster(cluster)?;
    shoal(cluster, "swarm update --dispatcher-heartbeat 5s --edge-constraint node.hostname==m1")?;
    shoal(cluster, "node update --availability pause m2")?;
    shoal(cluster, "node update --availability pause m3")?;
    let shop = Shop::prepare(cluster)?;
    shop.write(".env", "SHOP_TLS=off\n")?;
    shop.shoal(DEPLOY)?;
    cluster.wait_until("the shop is healthy", 2 * SOON, || {
        ensure!(cluster.run("m1", &["status"])?.status.success(), "{}", printed(cluster, "status")?);
        Ok(shop.routed("/healthz")? == "ok\n" && shoal(cluster, "alert ls -q")?.is_empty())
    })?;
    Ok(shop)
}

fn release_a_bug(shop: &Shop<'_>, receivers: &mut Receivers<'_>) -> Result<()> {
    shop.edit("shop.py", WORKING, BROKEN)?;
    shop.shoal(DEPLOY)?;
    for _ in 0..FAILED_REQUESTS {
        let response = shop.routed_response("/checkout?card=hunter2")?;
        ensure!(response.status == 500, "{response:?}");
    }
    receivers.expect("Problem:", "shop_web")?;
    let status = shop.run(&["status"])?;
    ensure!(
        status.status.code() == Some(1) && String::from_utf8_lossy(&status.stdout).contains("5xx"),
        "{status:?}"
    );

    shop.edit("shop.py", BROKEN, WORKING)?;
    shop.shoal(DEPLOY)?;
    shop.cluster.wait_until("successful requests end the problem", SOON, || {
        (0..FAILED_REQUESTS).try_for_each(|_| shop.routed("/healthz").map(drop))?;
        Ok(shop.run(&["status"])?.status.success())
    })?;
    receivers.expect("Resolved:", "shop_web")
}

fn lose_the_leader(cluster: &TestCluster, receivers: &mut Receivers<'_>) -> Result<()> {
    // Under load, an election can outlast the delay, and so count as a lost quorum.
    shoal(cluster, "alert silence --for 1h --all")?;
    let mut leader = leader_via(cluster, "m1")?;
    while leader == "m1" {
        // Its containers outlive its daemon.
        kill_leader(cluster, "m1", "m2")?;
        cluster.on(cluster.node("m1").start())?;
        await_nodes(cluster)?;
        leader = leader_via(cluster, "m1")?;
    }
    shoal(cluster, &format!("alert silence --end {leader}"))?;
    kill_leader(cluster, &leader, "m1")?;
    await_output(cluster, "node ls --format {{.Status}}", &["Down"])?;
    cluster.wait_until("the unreachable manager and the down node are one alert", SOON, || {
        Ok(shoal(cluster, "alert ls --format {{.Subject}}={{.State}}")? == format!("node/{leader}=silenced"))
    })?;
    receivers.expect_no_more()?;
    shoal(cluster, "alert silence --end --all")?;
    receivers.expect("Problem:", &leader)?;
    cluster.on(cluster.node(&leader).start())?;
    receivers.expect("Resolved:", &leader)
}

fn fail_a_backup(cluster: &TestCluster, receivers: &mut Receivers<'_>) -> Result<()> {
    // A new policy starts with a snapshot.
    shoal(cluster, "volume update --backup @yearly,mode=live --backup-before false shop_pgdata")?;
    receivers.expect("Problem:", "shop_pgdata")?;
    shoal(cluster, "volume update --backup @yearly,mode=live shop_pgdata")?;
    cluster.wait_until("a snapshot succeeds", SOON, || {
        shoal(cluster, "volume snapshot create shop_pgdata").map(|_| true)
    })?;
    receivers.expect("Resolved:", "shop_pgdata")
}
