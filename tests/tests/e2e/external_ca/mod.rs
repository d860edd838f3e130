//! Root certificates that people bring, and certificates that an authority outside of the cluster signs.

mod authority;

use anyhow::{Context, Result, ensure};
use authority::{Authority, Root, option};
use proto::wire::GetClusterRequest;
use serde_json::{Value, json};
use std::fs;
use tests::cluster::{SOON, TestCluster};

/// What signs certificates of nodes, and nothing else.
fn nodes_only() -> Value {
    json!({ "default": { "usages": ["signing", "server auth", "client auth"], "expiry": "2160h" } })
}

/// The same, and the keys of new roots.
fn nodes_and_roots() -> Value {
    let mut policy = nodes_only();
    let ca = json!({ "is_ca": true });
    policy["profiles"]["root-rotation"] =
        json!({ "usages": ["cert sign"], "expiry": "2160h", "ca_constraint": ca });
    policy
}

/// Lets a node join that is outside.
fn join(cluster: &TestCluster, node: &str, role: &str) -> Result<()> {
    cluster.shoal_on(node, &join_args(cluster, role)?.each_ref().map(String::as_str)).map(drop)
}

fn join_args(cluster: &TestCluster, role: &str) -> Result<[String; 5]> {
    let token = cluster.shoal(&["swarm", "join-token", "-q", role])?.trim().to_owned();
    let addr = format!("{}:2377", cluster.node("m1").addr());
    Ok(["swarm".into(), "join".into(), "--token".into(), token, addr])
}

/// Takes a worker out of the cluster.
fn leave(cluster: &TestCluster, node: &str) -> Result<()> {
    cluster.shoal_on(node, &["swarm", "leave"])?;
    cluster.wait_until("it is removed", SOON, || Ok(cluster.shoal(&["node", "rm", node]).is_ok()))
}

fn managers(cluster: &TestCluster) -> Result<usize> {
    let status = cluster.shoal(&["node", "ls", "--format", "{{.ManagerStatus}}"])?;
    Ok(status.lines().filter(|status| ["Leader", "Reachable"].contains(status)).count())
}

/// Three containers on a worker that is not touched otherwise.
fn run_app(cluster: &TestCluster) -> Result<()> {
    cluster.load_busybox()?;
    let app = ["--name", "app", "--replicas", "3", "--constraint", "node.hostname==w1", "test:1"];
    cluster.shoal(&[&["service", "create", "-q"], &app[..]].concat()).map(drop)
}

#[test]
fn an_authority_outside_of_the_cluster_signs_for_nodes_that_have_no_key_to_do_it() -> Result<()> {
    let cluster = TestCluster::start(1, 3)?;
    run_app(&cluster)?;
    let processes = cluster.processes("m1", "app")?;
    ensure!(processes.len() == 3, "{processes:?}");
    let own_root = cluster.shoal(&["swarm", "ca"])?;
    let root = Root::make(cluster.dir().join("ca"), "ecdsa", 256)?;
    let (cert, external) = (root.cert(), option(&cluster));
    let rotate = ["swarm", "ca", "--rotate", "--ca-cert", &cert, "--external-ca", &external];

    let refused = cluster.refused(&rotate)?;
    ensure!(refused.contains("https://") && refused.contains("is unreachable"), "{refused}");
    ensure!(cluster.shoal(&["swarm", "ca"])? == own_root, "a root is taken up for which nobody signs");
    let client = cluster.on(cluster.node("m1").client())?;
    let told =
        cluster.call(async { Ok(client.control().get_cluster(GetClusterRequest {}).await?.into_inner()) })?;
    let listed = told.spec.and_then(|spec| spec.external_cas).context("they are told")?.list;
    ensure!(listed.is_empty(), "half of what was refused is left");

    let authority = Authority::start(&cluster, &root, &own_root, &nodes_only())?;
    ensure!(cluster.shoal(&rotate)?.trim() == fs::read_to_string(&cert)?.trim());
    ensure!(cluster.processes("m1", "app")? == processes, "tasks were replaced");
    let refused = cluster.refused(&["swarm", "update", "--external-ca", "none"])?;
    ensure!(refused.contains("no CA would be left to sign"), "{refused}");

    // Nobody else has the key.
    leave(&cluster, "w2")?;
    join(&cluster, "w2", "manager")?;
    cluster.wait_until("there are two managers", SOON, || Ok(managers(&cluster)? == 2))?;
    leave(&cluster, "w3")?;
    drop(authority);
    let refused = cluster.refused_on("w3", &join_args(&cluster, "worker")?.each_ref().map(String::as_str))?;
    ensure!(refused.contains(":8888/api/v1/cfssl/sign is unreachable"), "{refused}");
    cluster.shoal(&["node", "promote", "w1"])?;

    // It needs another certificate for that, and goes on asking.
    let all_may_sign = json!({ "default": { "usages": ["signing", "server auth", "client auth"], "expiry": "2160h",
        "ca_constraint": { "is_ca": true } } });
    let wrong = Authority::start(&cluster, &root, &own_root, &all_may_sign)?;
    let refused = cluster.refused_on("w3", &join_args(&cluster, "worker")?.each_ref().map(String::as_str))?;
    ensure!(
        refused.contains("does not match the request") && refused.contains("is a CA certificate"),
        "{refused}"
    );
    ensure!(managers(&cluster)? == 2);
    drop(wrong);
    let _authority = Authority::start(&cluster, &root, &own_root, &nodes_and_roots())?;
    join(&cluster, "w3", "worker")?;
    cluster.wait_until("the promoted node is a manager", SOON, || Ok(managers(&cluster)? == 3))?;

    let backup = cluster.dir().join("backup").display().to_string();
    cluster.shoal(&["swarm", "backup", "create", &backup])?;
    cluster.shoal(&["swarm", "backup", "verify", &backup])?;

    // Back to a root of the cluster's own, for whose key the authority has to vouch.
    let new_root = cluster.shoal(&["swarm", "ca", "--rotate"])?;
    ensure!(![own_root, fs::read_to_string(&cert)?].contains(&new_root));
    ensure!(cluster.processes("m1", "app")? == processes, "tasks were replaced");
    cluster.shoal(&["swarm", "update", "--external-ca", "none"])?;
    cluster.finish()
}

#[test]
fn a_root_certificate_that_people_bring_takes_the_place_of_the_clusters() -> Result<()> {
    let cluster = TestCluster::start(1, 2)?;
    run_app(&cluster)?;
    let processes = cluster.processes("m1", "app")?;
    let root = Root::make(cluster.dir().join("one"), "rsa", 2048)?;
    let other = Root::make(cluster.dir().join("other"), "ecdsa", 384)?;
    let rotate = |cert: &str, key: &str| {
        ["swarm", "ca", "--rotate", "--ca-cert", cert, "--ca-key", key].map(str::to_owned)
    };
    let refused = cluster.refused(&rotate(&root.cert(), &other.key()).each_ref().map(String::as_str))?;
    ensure!(refused.contains("--ca-key: does not match the certificate"), "{refused}");
    let refused = cluster.refused(&["swarm", "ca", "--rotate", "--ca-cert", &root.cert()])?;
    ensure!(refused.contains("--ca-key: is required"), "{refused}");

    for root in [root, other] {
        let taken = cluster.shoal(&rotate(&root.cert(), &root.key()).each_ref().map(String::as_str))?;
        ensure!(taken.trim() == fs::read_to_string(root.cert())?.trim());
        leave(&cluster, "w2")?;
        join(&cluster, "w2", "worker")?;
    }
    ensure!(cluster.processes("m1", "app")? == processes, "tasks were replaced");
    cluster.finish()
}
