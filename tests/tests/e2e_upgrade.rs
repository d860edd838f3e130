//! Clusters whose nodes run different programs: this one, and that of the feature level before, which `SHOAL_BIN_BEFORE` names
//! (`deploy/check upgrade` builds it).

use anyhow::{Context, Result, ensure};
use proto::{model::cluster::FEATURE_LEVEL, wire::GetClusterRequest};
use std::{
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
};
use tests::{
    cluster::{Load, SOON, TestCluster, namespace_of, program, program_before},
    history::{Answer, Call, Clients, Registers, check},
};

const MANAGERS: [&str; 3] = ["m1", "m2", "m3"];
const REGISTERS: usize = 6;
const CLIENTS: usize = 6;

/// The feature level that all managers understand.
fn level(cluster: &TestCluster) -> Result<u32> {
    let client = cluster.on(cluster.node("m1").client())?;
    cluster.call(async move {
        Ok(client.control().get_cluster(GetClusterRequest {}).await?.into_inner().feature_level)
    })
}

/// Ends a node's daemon as its service does, and starts another program in its place.
fn restart(cluster: &TestCluster, name: &str, program: &Path) -> Result<()> {
    let node = cluster.node(name).with_program(program);
    cluster.on(node.stop())?;
    cluster.on(node.start())
}

/// Waits until every node is back.
fn all_ready(cluster: &TestCluster) -> Result<()> {
    let via = |manager: &str| -> Result<bool> {
        let args = ["node", "ls", "--format", "{{.Status}} {{.ManagerStatus}}"];
        let listed = cluster.shoal_on(manager, &args)?;
        let managers =
            listed.lines().filter(|line| ["Ready Leader", "Ready Reachable"].contains(line)).count();
        Ok(managers == MANAGERS.len() && listed.lines().all(|line| line.starts_with("Ready")))
    };
    cluster.wait_until("every node is back", SOON, || Ok(via("m1")? && via("m2")? && via("m3")?))
}

/// A service of which every node has a task, in a network with a client, and what these are started with.
fn deploy(cluster: &TestCluster) -> Result<()> {
    cluster.load_example("1")?;
    cluster.load_example("2")?;
    cluster.load_busybox()?;
    fs::write(cluster.dir().join("content"), "a content")?;
    cluster.shoal(&["network", "create", "--ipv6", "front"])?;
    let web =
        ["--name", "web", "--mode", "global", "--network", "front", "--publish", "8080:8080", "example:1"];
    cluster.shoal(&[&["service", "create", "-q"], &web[..]].concat())?;
    let client = ["--name", "client", "--network", "front", "--constraint", "node.hostname==w1", "test:1"];
    cluster.shoal(&[&["service", "create", "-q"], &client[..]].concat())?;
    Ok(())
}

/// Requests to the service through every node's port, and by its virtual addresses.
fn load(cluster: &TestCluster) -> Result<[Load; 2]> {
    let client = cluster.container("client")?;
    let vips: Result<Vec<SocketAddr>> =
        client.resolve("web")?.iter().map(|vip| Ok(SocketAddr::new(vip.parse()?, 8080))).collect();
    let nodes = cluster.names();
    let ports: Vec<SocketAddr> = nodes.iter().map(|name| (cluster.node(name).addr(), 8080).into()).collect();
    Ok([Load::start(cluster.node("w2").namespace(), &ports), Load::start(namespace_of(client.pid), &vips?)])
}

/// Does what people do, with a service of its own, through one manager.
fn work(cluster: &TestCluster, via: &str, turn: usize) -> Result<()> {
    let shoal =
        |args: &[&str]| cluster.shoal_on(via, args).with_context(|| format!("turn {turn} through {via}"));
    let [service, secret, network] = ["service", "secret", "network"].map(|noun| format!("{noun}-{turn}"));
    let content = cluster.dir().join("content").display().to_string();
    shoal(&["secret", "create", &secret, &content])?;
    shoal(&["network", "create", &network])?;
    let uses = ["--name", &service, "--secret", &secret, "--network", &network, "--replicas", "2"];
    shoal(&[&["service", "create", "-q"], &uses[..], &["example:1"]].concat())?;
    shoal(&["service", "update", "-q", "--update-monitor", "100ms", "--image", "example:2", &service])?;
    shoal(&["service", "rollback", "-q", &service])?;
    shoal(&["service", "scale", "-q", &format!("{service}=1")])?;
    Ok(())
}

#[test]
fn nodes_are_upgraded_one_by_one_and_nobody_notices() -> Result<()> {
    let Some(before) = program_before() else { return Ok(()) };
    let after = program()?;
    let cluster = TestCluster::start_as(&before, 3, 2, &[])?;
    let old_level = level(&cluster)?;
    ensure!(old_level < FEATURE_LEVEL, "{} is of this feature level", before.display());
    deploy(&cluster)?;
    let containers = [cluster.processes("m1", "web")?, cluster.processes("m1", "client")?];
    let registers = Registers::create(&cluster, REGISTERS)?;
    let load = load(&cluster)?;
    let clients =
        Clients::start(MANAGERS.map(|name| cluster.node(name).clone()).to_vec(), &registers, CLIENTS, 1);

    // The first one goes back again: nothing has come up yet that the older program would not know.
    let steps: [(&str, &PathBuf); 7] = [
        ("m1", &after),
        ("m2", &after),
        ("m1", &before),
        ("w1", &after),
        ("m1", &after),
        ("w2", &after),
        ("m3", &after),
    ];
    for (turn, (name, program)) in steps.into_iter().enumerate() {
        ensure!(level(&cluster)? == old_level, "the level has risen while m3 has the older program");
        restart(&cluster, name, program)?;
        all_ready(&cluster)?;
        work(&cluster, MANAGERS[turn % MANAGERS.len()], turn)?;
    }
    cluster.wait_until("the level rises", SOON, || Ok(level(&cluster)? == FEATURE_LEVEL))?;
    work(&cluster, "m2", steps.len())?;

    let histories = clients.end(|histories| Ok(histories.to_vec()))?;
    for history in &histories {
        check(history).map_err(|anomaly| anyhow::anyhow!("a write is lost:\n{anomaly}"))?;
    }
    let is_change = |it: &&tests::history::Operation| it.call != Call::Read && it.answer == Answer::Done;
    let changes = histories.iter().flatten().filter(is_change).count();
    ensure!(changes > 100, "only {changes} changes were made");
    for load in load {
        let tally = load.end()?;
        ensure!(tally.failed.is_empty(), "of {} requests these failed: {:#?}", tally.answered, tally.failed);
        ensure!(tally.answered > 100, "only {} requests were answered", tally.answered);
    }
    let now = [cluster.processes("m1", "web")?, cluster.processes("m1", "client")?];
    ensure!(now == containers, "containers were restarted: {containers:?} became {now:?}");
    cluster.check_agreement(&MANAGERS)?;

    restart(&cluster, "m2", &before)?;
    // That of level 6 reads the log first, whose entries it does not know either.
    let reasons = [format!("features of level {FEATURE_LEVEL}"), "from a newer version".to_owned()];
    cluster.wait_until("the older program says that it is too old", SOON, || {
        let log = fs::read_to_string(cluster.node("m2").log())?;
        Ok(reasons.iter().any(|reason| log.contains(reason)))
    })?;
    restart(&cluster, "m2", &after)?;
    all_ready(&cluster)?;
    cluster.check_agreement(&MANAGERS)?;
    cluster.finish()
}

#[test]
fn a_node_with_the_older_program_may_work_but_not_manage() -> Result<()> {
    let Some(before) = program_before() else { return Ok(()) };
    let cluster = TestCluster::start_as(&program()?, 1, 1, &[])?;
    cluster.load_busybox()?;
    cluster.shoal_on("w1", &["swarm", "leave"])?;
    cluster.shoal(&["node", "rm", "w1"])?;
    restart(&cluster, "w1", &before)?;
    let addr = format!("{}:2377", cluster.node("m1").addr());
    let token = |role| cluster.shoal(&["swarm", "join-token", "-q", role]);
    let refused = cluster.refused_on("w1", &["swarm", "join", "--token", token("manager")?.trim(), &addr])?;
    ensure!(refused.contains("too old to be a manager here"), "{refused}");

    cluster.shoal_on("w1", &["swarm", "join", "--token", token("worker")?.trim(), &addr])?;
    let there = ["--constraint", "node.hostname==w1", "test:1"];
    cluster.shoal(&[&["service", "create", "-q", "--name", "app"], &there[..]].concat())?;
    let refused = cluster.refused(&["node", "promote", "w1"])?;
    ensure!(refused.contains("too old to be a manager here"), "{refused}");
    let containers = cluster.processes("m1", "app")?;
    restart(&cluster, "w1", &program()?)?;
    cluster.wait_until("it is promoted", SOON, || Ok(cluster.shoal(&["node", "promote", "w1"]).is_ok()))?;
    ensure!(cluster.processes("m1", "app")? == containers, "the container was restarted");
    cluster.finish()
}
