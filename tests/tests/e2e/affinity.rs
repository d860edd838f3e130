//! Which tasks are together and apart, taints of nodes, and strategies of placement, on a real cluster of three nodes.

use anyhow::{Result, ensure};
use std::{collections::BTreeSet, fs};
use tests::cluster::{Load, SOON, TestCluster};

fn create(cluster: &TestCluster, name: &str, options: &[&str]) -> Result<()> {
    let head = ["service", "create", "-d", "--name", name];
    cluster.shoal(&[&head, options, &["test:1"]].concat())?;
    Ok(())
}

/// Waits until so many tasks of a service run; their nodes, in order.
fn nodes_of(cluster: &TestCluster, service: &str, count: usize) -> Result<Vec<String>> {
    let mut nodes = Vec::new();
    cluster.wait_until(&format!("{count} tasks of {service} run"), SOON, || {
        nodes = cluster.running(service)?.into_iter().map(|(_, node, _)| node).collect();
        Ok(nodes.len() == count)
    })?;
    nodes.sort();
    Ok(nodes)
}

/// Waits until a service says why a task of it waits.
fn waits(cluster: &TestCluster, service: &str, says: &str) -> Result<()> {
    cluster.wait_until(&format!("{service} says `{says}`"), SOON, || {
        Ok(cluster.shoal(&["service", "ps", "--no-trunc", service])?.contains(says))
    })
}

#[test]
fn tasks_keep_together_and_apart_and_leave_tainted_nodes() -> Result<()> {
    let cluster = TestCluster::start(1, 2)?;
    cluster.load_busybox()?;
    for (node, rack) in [("m1", "rack=a"), ("w1", "rack=a"), ("w2", "rack=b")] {
        cluster.shoal(&["node", "update", "--label-add", rack, node])?;
    }
    create(&cluster, "db", &["--constraint", "node.hostname==w1"])?;
    create(&cluster, "web", &["--replicas", "2", "--affinity", "service==db"])?;
    create(&cluster, "lone", &["--replicas", "4", "--anti-affinity", "service==lone"])?;
    create(&cluster, "few", &["--replicas", "3", "--max-replicas-per", "node.labels.rack=1"])?;
    create(&cluster, "soft", &["--affinity", "node.labels.rack==b,weight=50", "--toleration", "broken"])?;
    ensure!(nodes_of(&cluster, "web", 2)? == ["w1", "w1"]);
    ensure!(nodes_of(&cluster, "lone", 3)? == ["m1", "w1", "w2"]);
    ensure!(nodes_of(&cluster, "few", 2)?[1] == "w2");
    ensure!(nodes_of(&cluster, "soft", 1)? == ["w2"]);
    waits(&cluster, "lone", "3 have a task of service==lone, excluded by anti-affinity")?;
    waits(&cluster, "few", "3 have the maximum replicas per node.labels.rack, 1")?;
    let explained = cluster.shoal(&["service", "explain", "soft"])?;
    ensure!(explained.contains("not preferred: lacks node.labels.rack==b (weight 50)"), "{explained}");
    let shown = cluster.shoal(&["service", "inspect", "--pretty", "few"])?;
    ensure!(shown.contains("[node.labels.rack=1]"), "{shown}");

    cluster.shoal(&["node", "update", "--taint-add", "broken=yes:NoExecute", "w2"])?;
    let shown = cluster.shoal(&["node", "inspect", "--pretty", "w2"])?;
    ensure!(shown.contains("broken=yes:NoExecute"), "{shown}");
    cluster.wait_until("only who tolerates it stays", SOON, || Ok(cluster.containers_running("w2")? == 1))?;
    ensure!(nodes_of(&cluster, "soft", 1)? == ["w2"]);
    let explained = cluster.shoal(&["service", "explain", "few"])?;
    ensure!(explained.contains("tainted broken=yes:NoExecute"), "{explained}");
    cluster.shoal(&["node", "update", "--taint-rm", "broken", "w2"])?;
    ensure!(nodes_of(&cluster, "lone", 3)? == ["m1", "w1", "w2"]);

    cluster.shoal(&["swarm", "update", "--strategy", "binpack"])?;
    create(&cluster, "packed", &["--replicas", "3"])?;
    create(&cluster, "even", &["--replicas", "3", "--strategy", "spread"])?;
    let packed = nodes_of(&cluster, "packed", 3)?;
    ensure!(BTreeSet::from_iter(&packed).len() == 1, "{packed:?}");
    ensure!(nodes_of(&cluster, "even", 3)? == ["m1", "w1", "w2"]);

    let file = cluster.dir().join("shop.yaml");
    fs::write(
        &file,
        "services:\n  db: {image: 'test:1', deploy: {placement: {constraints: [node.hostname==m1]}}}\n  \
         web: {image: 'test:1', deploy: {replicas: 2, placement: {x-affinity: [service==db], x-strategy: spread}}}\n",
    )?;
    cluster.shoal(&["stack", "deploy", "-q", "-c", &file.display().to_string(), "shop"])?;
    ensure!(nodes_of(&cluster, "shop_web", 2)? == ["m1", "m1"]);

    for (options, says) in [
        (["--affinity", "db"], "invalid affinity `db`"),
        (["--anti-affinity", "node.labels.rack==a"], "use --constraint"),
        (["--max-replicas-per", "node.labels.rack"], "expected LABEL=COUNT"),
        (["--toleration", "broken:No"], "unknown taint effect `No`"),
        (["--strategy", "random"], "use spread or binpack"),
    ] {
        let refused = cluster.refused(&[&["service", "create"], &options[..], &["test:1"]].concat())?;
        ensure!(refused.contains(says), "{options:?}: {refused}");
    }
    let refused = cluster.refused(&["node", "update", "--taint-add", "broken", "w2"])?;
    ensure!(refused.contains("taint `broken` has no effect"), "{refused}");
    cluster.finish()
}

#[test]
fn taints_keep_tasks_off_and_drive_them_away_while_they_serve() -> Result<()> {
    let cluster = TestCluster::start(1, 2)?;
    cluster.load_busybox()?;
    cluster.load_example("1")?;
    for (node, taint) in [("m1", "managing:NoSchedule"), ("w1", "old:PreferNoSchedule")] {
        cluster.shoal(&["node", "update", "--taint-add", taint, node])?;
    }
    let web = "service create -q --name web --replicas 2 --label tier=front --publish 8080:8080 \
               --update-monitor 100ms --update-order start-first example:1";
    cluster.shoal(&web.split(' ').collect::<Vec<_>>())?;
    ensure!(nodes_of(&cluster, "web", 2)? == ["w2", "w2"]);
    create(&cluster, "apart", &["--anti-affinity", "service.labels.tier==front"])?;
    ensure!(nodes_of(&cluster, "apart", 1)? == ["w1"], "a node that is only discouraged is better than none");
    cluster.shoal(&["service", "rm", "apart"])?;

    let m1 = cluster.node("m1");
    let load = Load::start(m1.namespace(), &[(m1.addr(), 8080).into()]);
    cluster.shoal(&["node", "update", "--taint-add", "broken:NoExecute", "w2"])?;
    cluster.wait_until("the tasks have left", SOON, || Ok(cluster.containers_running("w2")? == 0))?;
    ensure!(nodes_of(&cluster, "web", 2)? == ["w1", "w1"]);
    let tally = load.end()?;
    ensure!(tally.failed.is_empty() && tally.answered > 0, "{tally:#?}");
    cluster.finish()
}
