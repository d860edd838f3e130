//! Whom a cluster lets in, and whom its nodes trust.

use anyhow::{Context, Result, ensure};
use std::process::Output;
use tests::cluster::{SOON, TestCluster};

fn said(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn a_join_token_lets_in_as_many_as_it_says_though_all_come_at_once() -> Result<()> {
    let cluster = TestCluster::start(1, 3)?;
    let workers = ["w1", "w2", "w3"];
    workers.iter().try_for_each(|node| cluster.shoal_on(node, &["swarm", "leave"]).map(drop))?;
    let addr = format!("{}:2377", cluster.node("m1").addr());
    let bounded = ["swarm", "join-token", "-q", "--expires", "1h", "--uses", "2", "worker"];
    let token = cluster.shoal(&bounded)?.trim().to_owned();
    let join = ["swarm", "join", "--token", &token, &addr];
    let coming = workers.map(|node| cluster.spawn(node, &join));
    let mut outside = Vec::new();
    for (node, child) in workers.iter().zip(coming) {
        let output = child?.wait_with_output()?;
        if !output.status.success() {
            ensure!(said(&output).contains("used up"), "{}", said(&output));
            outside.push(*node);
        }
    }
    ensure!(outside.len() == 1, "left outside: {outside:?}");
    cluster.wait_until("the others are there", SOON, || {
        let nodes = cluster.shoal(&["node", "ls", "--format", "{{.Status}}"])?;
        Ok(nodes.lines().filter(|status| *status == "Ready").count() == 3)
    })?;
    ensure!(cluster.shoal(&["swarm", "join-token", "ls", "-q"])?.is_empty(), "it is still listed");

    let token = cluster.shoal(&["swarm", "join-token", "-q", "--expires", "1h", "worker"])?;
    let join = ["swarm", "join", "--token", token.trim(), &addr];
    let id = cluster.shoal(&["swarm", "join-token", "ls", "-q"])?;
    cluster.shoal(&["swarm", "join-token", "rm", id.trim()])?;
    let last = outside.first().context("one is outside")?;
    let refused = cluster.refused_on(last, &join)?;
    ensure!(refused.contains("revoked"), "{refused}");
    cluster.finish()
}
