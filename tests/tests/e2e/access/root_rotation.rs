//! The cluster's root certificate is replaced while everything runs.

use super::{callers, from_node, join_token, people, user_token};
use anyhow::{Result, ensure};
use pki::{Credentials, Peer};
use tests::cluster::{SOON, TestCluster};

/// Whether a connection to a manager comes about with these credentials.
fn opens(cluster: &TestCluster, manager: &str, credentials: &Credentials) -> Result<bool> {
    let (addr, credentials) = (format!("{}:2377", cluster.node(manager).addr()), credentials.clone());
    from_node(cluster, "w1", async move || {
        let channel = pki::channel(&addr, Peer::AnyManager, &credentials)?;
        Ok(callers::Caller { channel, token: None }.call("/shoal.v1.Ca/GetRoot").await.is_ok())
    })
}

/// What `swarm ca` says beside the certificate.
fn progress(cluster: &TestCluster) -> Result<String> {
    Ok(String::from_utf8(cluster.run("m2", &["swarm", "ca"])?.stderr)?)
}

#[test]
fn the_root_certificate_is_replaced_and_nobody_notices_but_those_that_are_off() -> Result<()> {
    let cluster = TestCluster::start(3, 2)?;
    cluster.load_busybox()?;
    cluster.shoal_on("w2", &["swarm", "leave"])?;
    cluster.wait_until("w2 is removed", SOON, || Ok(cluster.shoal(&["node", "rm", "w2"]).is_ok()))?;
    let on_worker = ["--replicas", "3", "--constraint", "node.role==worker", "test:1"];
    cluster.shoal(&[&["service", "create", "-q", "--name", "app"], &on_worker[..]].concat())?;
    let processes = cluster.processes("m1", "app")?;
    ensure!(processes.len() == 3, "{processes:?}");
    let (old_root, old_token) = (cluster.shoal(&["swarm", "ca"])?, join_token(&cluster, "worker")?);
    let addr = format!("{}:2377", cluster.node("m1").addr());
    for name in ["uma", "nora"] {
        let token = user_token(&cluster, name, "viewer", &[])?;
        people::done(&cluster, &format!("context create --host {addr} --token {token} {name}"))?;
    }
    // It joins, and is never seen again.
    let (manager, token) = (addr.clone(), old_token.clone());
    let ghost =
        from_node(&cluster, "w1", async move || Ok(callers::node(&manager, &token, "ghost").await?.1))?;

    cluster.shoal(&["swarm", "ca", "--rotate", "--detach"])?;
    cluster.on(cluster.node("m1").kill())?;
    cluster.wait_until("a context uses a manager that it was not given", SOON, || {
        people::done(&cluster, "-c uma service ls").map(|_| true)
    })?;
    cluster.on(cluster.node("m1").start())?;
    cluster.wait_until("all that are up have a certificate by the new root", SOON, || {
        let said = progress(&cluster)?;
        Ok(said.contains("4 of 5 nodes have a certificate from the new root") && said.contains("down: ghost"))
    })?;
    ensure!(cluster.shoal(&["swarm", "ca"])? == old_root && join_token(&cluster, "worker")? == old_token);
    ensure!(opens(&cluster, "m1", &ghost)?, "a node that is waited for is shut out");
    people::done(&cluster, "-c uma service ls")?;

    let new_root = cluster.shoal(&["swarm", "ca", "--rotate", "--deadline", "0s"])?;
    ensure!(new_root != old_root && cluster.shoal(&["swarm", "ca"])? == new_root);
    for manager in ["m1", "m2", "m3"] {
        cluster.wait_until("the old root opens nothing", SOON, || Ok(!opens(&cluster, manager, &ghost)?))?;
    }
    let of_ghost = cluster.shoal(&["node", "inspect", "--format", "{{.Status.Message}}", "ghost"])?;
    ensure!(of_ghost.contains("join it again"), "{of_ghost}");
    people::done(&cluster, "-c uma service ls")?;
    people::refused(&cluster, "-c nora service ls", "a new token")?;

    let refused = cluster.refused_on("w2", &["swarm", "join", "--token", &old_token, &addr])?;
    ensure!(refused.contains("predates a root CA rotation"), "{refused}");
    let token = join_token(&cluster, "worker")?;
    cluster.shoal_on("w2", &["swarm", "join", "--token", &token, &addr])?;
    cluster.wait_until("every node is ready", SOON, || {
        let nodes = cluster.shoal(&["node", "ls", "--format", "{{.Status}} {{.TLSStatus}}"])?;
        Ok(nodes.lines().filter(|status| *status == "Ready Ready").count() == 5)
    })?;
    ensure!(cluster.processes("m1", "app")? == processes, "tasks were replaced");
    cluster.finish()
}
