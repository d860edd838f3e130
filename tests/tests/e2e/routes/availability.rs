//! No request fails while tasks, daemons, certificates and proxies are replaced.

use super::{
    await_exit, await_nodes, await_proxies, await_tasks, certificate, client::Client, create, diagnose,
    prepare, replace_proxies, shoal,
};
use anyhow::{Result, ensure};
use std::collections::BTreeSet;
use tests::cluster::{SOON, TestCluster};

const HOST: &str = "shop.test";

#[test]
fn no_request_fails_through_an_update_a_restart_a_renewal_a_new_proxy_or_a_drain() -> Result<()> {
    let cluster = prepare(TestCluster::start(1, 2)?)?;
    diagnose(&cluster, || {
        shoal(&cluster, "swarm update --edge-constraint node.platform.os==linux")?;
        create(&cluster, "web", "--replicas 3 --route shop.test:8080")?;
        let proxies = await_proxies(&cluster, 3)?;
        let client = Client::internal(&cluster)?;
        client.await_status("https://shop.test/", 200)?;

        for order in ["stop-first", "start-first"] {
            client.under_load(HOST, &format!("{order} update"), || {
                let old: BTreeSet<i32> = cluster.processes("m1", "web")?.into_values().collect();
                shoal(&cluster, &format!("service update -q --update-order {order} --hostname {order} web"))?;
                await_exit(&cluster, &old)
            })?;
            client.expect("https://shop.test/", 200, &[&format!("task={order}")])?;
        }

        check_update_that_never_listens(&cluster, &client)?;

        client.under_load(HOST, "restart of a worker's daemon", || {
            cluster.on(cluster.node("w1").stop())?;
            cluster.on(cluster.node("w1").start())?;
            await_nodes(&cluster)
        })?;
        client.under_load(HOST, "crash of the only manager, and a worker's restart without it", || {
            cluster.on(cluster.node("m1").kill())?;
            cluster.on(cluster.node("w2").kill())?;
            cluster.on(cluster.node("w2").start())?;
            cluster.on(cluster.node("m1").start())?;
            await_nodes(&cluster)
        })?;

        // It also shows that the restarted daemons configure their proxies again.
        client.under_load(HOST, "certificate renewal", || {
            let old = certificate(&cluster, HOST, "Serial")?;
            shoal(&cluster, "cert renew shop.test")?;
            let new = certificate(&cluster, HOST, "Serial")?;
            ensure!(new != old);
            client.await_serial(HOST, &new)
        })?;
        ensure!(await_proxies(&cluster, 3)? == proxies, "a proxy was replaced");

        client.under_load(HOST, "replacement of the proxies", || {
            await_exit(&cluster, &replace_proxies(&cluster, 3)?)
        })?;

        // The drained node's ports lead to the other proxies.
        client.under_load(HOST, "drain", || {
            shoal(&cluster, "node drain w1")?;
            await_tasks(&cluster, "web", 3)?;
            cluster.wait_until("w1 has no containers", SOON, || Ok(cluster.containers_running("w1")? == 0))
        })
    })?;
    cluster.finish()
}

/// Checks that requests wait while the only task is replaced stop-first by one that never listens, and then restored.
fn check_update_that_never_listens(cluster: &TestCluster, client: &Client<'_>) -> Result<()> {
    shoal(cluster, "service update -q --replicas 1 --update-order stop-first --rollback-monitor 100ms web")?;
    let broken = "--update-progress-deadline 8s --stop-signal SIGKILL --entrypoint sleep --args 600";
    shoal(cluster, &format!("service update -d {broken} web"))?;
    let inspect = "service inspect --format {{.UpdateStatus.State}}:{{.UpdateStatus.Message}} web";
    let status = loop {
        client.expect("https://shop.test/", 200, &[])?;
        let status = shoal(cluster, inspect)?;
        if !status.starts_with("updating") && !status.starts_with("rollback_started") {
            break status;
        }
    };
    ensure!(status.starts_with("rollback_completed") && status.contains("listen"), "{status}");
    shoal(cluster, "service update -q --replicas 3 --update-order start-first web").map(drop)
}
