//! Published ports end to end: every node answers for them, wherever the tasks are, and tasks see who asks.

mod choices;
mod clients;

use anyhow::{Result, ensure};
use std::collections::BTreeSet;
use tests::cluster::{SOON, TestCluster};

const WEB: [&str; 6] = ["service", "create", "-q", "--name", "web", "--publish"];

fn prepare(cluster: TestCluster) -> Result<TestCluster> {
    cluster.load_example("1")?;
    cluster.load_example("2")?;
    Ok(cluster)
}

/// What a node answers to a few requests, each of another one.
fn answers(cluster: &TestCluster, node: &str) -> Result<BTreeSet<String>> {
    let other = if node == "m1" { "w1" } else { "m1" };
    (0..6).map(|_| cluster.http(other, node, 8080)).collect()
}

#[test]
fn every_node_answers_for_a_published_port_and_follows_the_tasks() -> Result<()> {
    let cluster = prepare(TestCluster::shared(1, 2)?)?;
    cluster.shoal(&[&WEB[..], &["8080:8080", "--replicas", "2", "example:1"]].concat())?;
    let all_nodes_answer = |count: usize, start: &str| {
        cluster.wait_until("every node answers", SOON, || {
            for node in cluster.names() {
                let Ok(answers) = answers(&cluster, &node) else { return Ok(false) };
                if answers.len() != count || !answers.iter().all(|answer| answer.starts_with(start)) {
                    return Ok(false);
                }
            }
            Ok(true)
        })
    };
    all_nodes_answer(2, "shoal example 1")?;
    for (node, from) in [("w1", "w1"), ("w2", "w1")] {
        ensure!(cluster.http(from, node, 8080).is_ok(), "{from} asks {node}");
    }
    cluster.shoal(&["service", "scale", "web=1"])?;
    all_nodes_answer(1, "shoal example 1")?;
    cluster.shoal(&["service", "update", "-q", "--image", "example:2", "--replicas", "3", "web"])?;
    all_nodes_answer(3, "shoal example 2")?;

    let second = ["service", "create", "--name", "other", "--publish", "8080:80", "example:1"];
    let refused = cluster.refused(&second)?;
    ensure!(refused.contains("port 8080/tcp conflicts with a port of service `web`"), "{refused}");

    cluster.shoal(&["service", "rm", "web"])?;
    cluster.wait_until("nobody answers any more", SOON, || {
        Ok(cluster.names().iter().all(|node| cluster.http("m1", node, 8080).is_err()))
    })?;
    cluster.finish()
}

#[test]
fn a_service_of_other_networks_publishes_too_and_keeps_its_names() -> Result<()> {
    let cluster = prepare(TestCluster::shared(1, 1)?)?;
    for network in [&["front"][..], &["--internal", "back"]] {
        cluster.shoal(&[&["network", "create"], network].concat())?;
        let name = network[network.len() - 1];
        let args = ["8080:8080", "--network", name, "--constraint", "node.hostname==w1", "example:1"];
        cluster.shoal(&[&WEB[..], &args].concat())?;
        cluster.wait_until("m1 answers", SOON, || Ok(cluster.http("w1", "m1", 8080).is_ok()))?;
        ensure!(cluster.container("web")?.http("http://web:8080/")?.starts_with("shoal example 1"));
        cluster.shoal(&["service", "rm", "web"])?;
        cluster.wait_until("the service is gone", SOON, || {
            Ok(!cluster.shoal(&["service", "ls"])?.contains("web"))
        })?;
    }
    cluster.finish()
}

#[test]
fn a_server_at_its_host_names_address_passes_probes_and_answers_both_families() -> Result<()> {
    let cluster = TestCluster::shared(1, 1)?;
    cluster.load_busybox()?;
    cluster.shoal(&["network", "create", "front"])?;
    let options = "8080:80 --publish published=8081,target=80,mode=host --network front --stop-grace-period 1s \
                   --label shoal.allow.80=0.0.0.0/0,::/0 \
                   --constraint node.hostname==w1 --health-probe tcp=80,interval=200ms,retries=100 test:1 sh -c";
    let options: Vec<&str> = options.split_whitespace().collect();
    let serve = "exec httpd -f -h /etc -p $(hostname -i | cut -d' ' -f1):80";
    cluster.shoal(&[&WEB[..], &options, &[serve]].concat())?;
    for (name, port) in [("m1", 8080), ("w1", 8081)] {
        let node = cluster.node(name);
        for host in [node.addr().to_string(), format!("[{}]", node.addr_v6()), "[::1]".to_owned()] {
            let command = format!("curl -fsS --noproxy '*' --max-time 5 'http://{host}:{port}/hostname'");
            cluster.wait_until(&command, SOON, || Ok(!cluster.sh_on(name, "host", &command)?.is_empty()))?;
        }
    }
    cluster.finish()
}
