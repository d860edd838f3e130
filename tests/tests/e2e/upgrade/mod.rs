//! Rolling upgrades from the previous release. `deploy/check` builds it, and sets `SHOAL_BIN_BEFORE` to its binary.
//!
//! It can be a manager only until the cluster's feature level has risen.

mod applications;
mod over_ssh;
mod storage;

use crate::isolation::{reaches, serve, urls};
use anyhow::{Context, Result, anyhow, ensure};
use proto::{
    feature_level::{FEATURE_LEVEL, PREVIOUS_LEVEL},
    wire::GetClusterRequest,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
};
use tests::{
    cluster::{ANY_DISK, Container, Load, SOON, TestCluster, namespace_of, program, program_before},
    history::{Call, ClientResponse, Clients, Operation, Registers, check},
    images,
};

const MANAGERS: [&str; 3] = ["m1", "m2", "m3"];
const WORKERS: [&str; 2] = ["w1", "w2"];
const REGISTERS: usize = 6;
const CLIENTS: usize = 6;

const SECRET: &str = "a secret stored by the released binary";
const CONFIG: &str = "a config stored by the released binary";
/// The file in each node's volume, which holds the node's name.
const VOLUME_FILE: &str = "/data/node";

/// Returns the cluster's feature level.
fn level(cluster: &TestCluster) -> Result<u32> {
    let client = cluster.on(cluster.node("m1").client())?;
    cluster.call(async move {
        Ok(client.control().get_cluster(GetClusterRequest {}).await?.into_inner().feature_level)
    })
}

/// Stops a node's daemon gracefully and starts `binary` in its place. Containers keep running.
fn restart(cluster: &TestCluster, name: &str, binary: &Path) -> Result<()> {
    let node = cluster.node(name).with_program(binary);
    cluster.on(node.stop())?;
    cluster.on(node.start())
}

/// Runs a command line against m1 with `binary` as the CLI, in the test's directory. Returns its standard output.
fn cli(cluster: &TestCluster, binary: &Path, line: &str) -> Result<String> {
    let output = cluster
        .client(fs::canonicalize(binary)?, &cluster.dir())
        .args(line.split_whitespace())
        .env("SHOAL_HOST", format!("unix://{}", cluster.node("m1").socket().display()))
        .env("NO_COLOR", "1")
        .output()?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "shoal {line} failed: {stderr}{}", cluster.logs());
    Ok(String::from_utf8(output.stdout)?)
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

/// Deploys `web` with a `client` in its network, and `store`, which has a secret, a config and a volume with data on every node.
fn deploy(cluster: &TestCluster, released: &Path) -> Result<()> {
    // Version 3 first runs after the upgrade.
    for archive in [images::example("1")?, images::example("2")?, images::example("3")?, cluster.busybox()?] {
        cluster.load_on(&cluster.names(), &archive)?;
    }
    for (name, content) in [("content", "a content"), ("password", SECRET), ("settings", CONFIG)] {
        fs::write(cluster.dir().join(name), content)?;
    }
    for line in [
        "network create --ipv6 front",
        "secret create password password",
        "config create settings settings",
        "service create -q --name web --mode global --network front --publish 8080:8080 example:1",
        "service create -q --name client --network front --constraint node.hostname==w1 test:1",
        "service create -q --name store --mode global --secret password --config settings \
         --mount source=data,target=/data test:1",
    ] {
        cli(cluster, released, line)?;
    }
    for (node, container) in stores(cluster)? {
        fs::write(path_in(&container, VOLUME_FILE), node)?;
    }
    Ok(())
}

/// Returns the host's path to a file in a container.
fn path_in(container: &Container, path: &str) -> PathBuf {
    PathBuf::from(format!("/proc/{}/root{path}", container.pid))
}

/// Returns the running containers of `store` by node name.
fn stores(cluster: &TestCluster) -> Result<BTreeMap<String, Container>> {
    let pids = cluster.processes("m1", "store")?;
    let tasks = cluster.running("store")?.into_iter();
    Ok(tasks.filter_map(|(_, node, task)| Some((node, Container { pid: *pids.get(&task)?, task }))).collect())
}

/// Waits for a task of `store` on each of `nodes` that is not among `old`, and checks its secret, config and volume.
fn check_new_stores(cluster: &TestCluster, nodes: &[&str], old: &BTreeMap<String, i32>) -> Result<()> {
    let mut new = BTreeMap::new();
    cluster.wait_until("new tasks of store run", SOON, || {
        new = stores(cluster)?;
        Ok(nodes.iter().all(|node| new.get(*node).is_some_and(|it| !old.contains_key(&it.task))))
    })?;
    for &node in nodes {
        let files = [("/run/secrets/password", SECRET), ("/settings", CONFIG), (VOLUME_FILE, node)];
        for (path, expected) in files {
            let found = fs::read_to_string(path_in(&new[node], path))
                .with_context(|| format!("cannot read {path} in the new task on {node}"))?;
            ensure!(found == expected, "{path} on {node} holds {found:?}, not {expected:?}");
        }
    }
    Ok(())
}

/// Returns the PIDs of the containers that `deploy` started, by task.
fn deployed_pids(cluster: &TestCluster) -> Result<BTreeMap<String, i32>> {
    let mut pids = BTreeMap::new();
    for service in ["web", "client", "store"] {
        pids.extend(cluster.processes("m1", service)?);
    }
    Ok(pids)
}

/// Returns the kind, ID and name of every service, secret, config and network.
fn objects(cluster: &TestCluster) -> Result<BTreeSet<String>> {
    let mut objects = BTreeSet::new();
    for kind in ["service", "secret", "config", "network"] {
        let listed = cluster.shoal(&[kind, "ls", "--format", "{{.ID}} {{.Name}}"])?;
        objects.extend(listed.lines().map(|line| format!("{kind} {line}")));
    }
    Ok(objects)
}

/// Starts sending requests to `web` through every node's ingress port and through its VIPs.
fn load(cluster: &TestCluster) -> Result<[Load; 2]> {
    let client = cluster.container("client")?;
    let vips: Result<Vec<SocketAddr>> =
        client.resolve("web")?.iter().map(|vip| Ok(SocketAddr::new(vip.parse()?, 8080))).collect();
    let nodes = cluster.names();
    let ports: Vec<SocketAddr> = nodes.iter().map(|name| (cluster.node(name).addr(), 8080).into()).collect();
    Ok([Load::start(cluster.node("w2").namespace(), &ports), Load::start(namespace_of(client.pid), &vips?)])
}

/// Creates, updates, rolls back and scales a new service through one manager.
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

/// Upgrades every node under load, and checks that no write is lost, no request fails and no container restarts.
fn upgrade_under_load(cluster: &TestCluster, released: &Path, current: &Path) -> Result<()> {
    let pids = deployed_pids(cluster)?;
    let registers = Registers::create(cluster, REGISTERS)?;
    let load = load(cluster)?;
    let clients =
        Clients::start(MANAGERS.map(|name| cluster.node(name).clone()).to_vec(), &registers, CLIENTS, 1);

    // m1 is rolled back midway, which is allowed because the feature level cannot rise before m3 is upgraded.
    let steps = [
        ("m1", current),
        ("m2", current),
        ("m1", released),
        ("w1", current),
        ("m1", current),
        ("w2", current),
        ("m3", current),
    ];
    for (turn, (name, binary)) in steps.into_iter().enumerate() {
        ensure!(level(cluster)? == PREVIOUS_LEVEL, "the feature level rose before m3 was upgraded");
        restart(cluster, name, binary)?;
        all_ready(cluster)?;
        work(cluster, MANAGERS[turn % MANAGERS.len()], turn)?;
    }
    cluster
        .wait_until("the feature level is the current one", SOON, || Ok(level(cluster)? == FEATURE_LEVEL))?;
    work(cluster, "m2", steps.len())?;

    let histories = clients.end(|histories| Ok(histories.to_vec()))?;
    for history in &histories {
        check(history).map_err(|anomaly| anyhow!("a write is lost:\n{anomaly}"))?;
    }
    let is_change = |it: &&Operation| it.call != Call::Read && it.answer == ClientResponse::Done;
    let changes = histories.iter().flatten().filter(is_change).count();
    ensure!(changes > 100, "only {changes} changes were made");
    for load in load {
        let tally = load.end()?;
        ensure!(tally.failed.is_empty(), "of {} requests these failed: {:#?}", tally.answered, tally.failed);
        ensure!(tally.answered > 100, "only {} requests were answered", tally.answered);
    }
    let now = deployed_pids(cluster)?;
    ensure!(now == pids, "containers were restarted: {pids:?} became {now:?}");
    cluster.check_agreement(&MANAGERS)
}

/// Returns the node access setting.
fn node_access(cluster: &TestCluster) -> Result<bool> {
    let client = cluster.on(cluster.node("m1").client())?;
    cluster.call(async move {
        let spec = client.control().get_cluster(GetClusterRequest {}).await?.into_inner().spec;
        spec.and_then(|spec| spec.node_access).context("the leader does not report node access")
    })
}

/// Checks that the upgrade kept the node access setting, and that changing it applies to a container of the released binary.
fn toggle_node_access(cluster: &TestCluster, released: &Path) -> Result<()> {
    serve(cluster, "w1")?;
    let (client, [url, _]) = (cluster.container("client")?, urls(cluster, "w1"));
    cli(cluster, released, "swarm update --task-history-limit 6")?;
    ensure!(node_access(cluster)? && reaches(&client, &url), "the upgrade changed node access");
    cluster.shoal(&["swarm", "update", "--node-access=false"])?;
    cli(cluster, released, "swarm update --task-history-limit 5")?;
    ensure!(!node_access(cluster)?, "the released CLI reset node access");
    cluster.wait_until("the setting applies to the client", SOON, || Ok(!reaches(&client, &url)))
}

/// Rolls m2 back after the upgrade, and upgrades it again. The released binary must not rejoin Raft.
fn roll_back_after_upgrade(cluster: &TestCluster, released: &Path, current: &Path) -> Result<()> {
    restart(cluster, "m2", released)?;
    await_too_old(cluster, "m2")?;
    restart(cluster, "m2", current)?;
    all_ready(cluster)?;
    cluster.check_agreement(&MANAGERS)
}

/// Waits until a manager logs that it does not support the cluster's feature level.
fn await_too_old(cluster: &TestCluster, manager: &str) -> Result<()> {
    cluster.wait_until("the released binary logs that it is too old", SOON, || {
        let log = fs::read_to_string(cluster.node(manager).log())?;
        Ok(log.contains(&format!("uses feature level {FEATURE_LEVEL}")))
    })
}

/// Removes all services and the networks that the backup lacks. After a restore, nodes keep networks that it does not know for ten
/// minutes, which the final audit would report.
fn remove_workloads(cluster: &TestCluster) -> Result<()> {
    for service in cluster.shoal(&["service", "ls", "--format", "{{.Name}}"])?.lines() {
        cluster.shoal(&["service", "rm", service])?;
    }
    cluster.wait_until("the services and the later networks are removed", SOON, || {
        let networks = cluster.shoal(&["network", "ls", "--format", "{{.Name}}"])?;
        for network in networks.lines().filter(|name| name.starts_with("network-")) {
            cluster.shoal(&["network", "rm", network])?;
        }
        Ok(cluster.shoal(&["service", "ls", "-q"])?.is_empty())
    })?;
    for name in WORKERS {
        let node = cluster.node(name);
        cluster.wait_until(&format!("{name} has left its networks"), SOON, || {
            let namespaces: Vec<_> =
                fs::read_dir(node.socket().with_file_name("netns"))?.collect::<Result<_, _>>()?;
            Ok(!namespaces.iter().any(|entry| entry.file_name().to_string_lossy().starts_with("net-")))
        })?;
        // A graceful stop flushes the ledger.
        cluster.on(node.stop())?;
    }
    Ok(())
}

/// Powers every node off, deletes the managers' data, and restores `released.backup` on m1. The workers keep their volumes.
fn restore(cluster: &TestCluster, current: &Path) -> Result<()> {
    let nodes = cluster.shoal(&["node", "ls", "--format", "{{.ID}} {{.Hostname}}"])?;
    for name in cluster.names() {
        cluster.on(cluster.node(&name).power_off())?;
    }
    for name in MANAGERS {
        fs::remove_dir_all(cluster.node(name).data_dir())?;
    }
    let start = |name: &str| cluster.on(cluster.node(name).with_program(current).start());
    MANAGERS.into_iter().try_for_each(start)?;
    // The backup has no images.
    for archive in [images::example("1")?, cluster.busybox()?] {
        cluster.load_on(&["m1"], &archive)?;
    }
    let addr = cluster.node("m1").addr();
    let line =
        format!("swarm backup restore --advertise-addr {addr} --key-file released.key released.backup");
    cli(cluster, current, &line)?;
    // The backup's managers never return: the restored m1 is a new node.
    for (id, _) in
        nodes.lines().filter_map(|line| line.split_once(' ')).filter(|(_, name)| MANAGERS.contains(name))
    {
        cluster.shoal(&["node", "rm", "--force", id])?;
    }
    WORKERS.into_iter().try_for_each(start)
}

#[test]
fn a_released_cluster_is_upgraded_under_load_and_keeps_its_data() -> Result<()> {
    let Some(released) = program_before() else { return Ok(()) };
    let current = program()?;
    let cluster = TestCluster::start_as(&released, 3, 2, &ANY_DISK)?;
    let found = level(&cluster)?;
    ensure!(
        found == PREVIOUS_LEVEL,
        "{} is not the released binary: feature level {found}",
        released.display()
    );
    deploy(&cluster, &released)?;
    let backed_up = objects(&cluster)?;
    let old_stores = cluster.processes("m1", "store")?;
    fs::write(cluster.dir().join("released.key"), cli(&cluster, &released, "swarm backup key")?)?;
    cli(&cluster, &released, "swarm backup create released.backup")?;

    upgrade_under_load(&cluster, &released, &current)?;
    toggle_node_access(&cluster, &released)?;
    roll_back_after_upgrade(&cluster, &released, &current)?;

    cli(&cluster, &current, "service update -q --force --update-parallelism 0 --update-monitor 100ms store")?;
    check_new_stores(&cluster, &[&MANAGERS[..], &WORKERS[..]].concat(), &old_stores)?;
    cli(&cluster, &current, "service create -q --name late --publish 8081:8080 example:3")?;
    cluster.wait_until("the image loaded before the upgrade serves", SOON, || {
        Ok(cluster.http("w1", "m1", 8081)?.starts_with("shoal example 3"))
    })?;

    let verified = cli(&cluster, &current, "swarm backup verify --key-file released.key released.backup")?;
    ensure!(verified.contains("can be restored") && verified.contains("services: 3,"), "{verified}");
    remove_workloads(&cluster)?;
    restore(&cluster, &current)?;
    let restored = objects(&cluster)?;
    ensure!(restored == backed_up, "the backup had {backed_up:#?}, but {restored:#?} was restored");
    ensure!(node_access(&cluster)?, "restoring the released backup changed node access");
    check_new_stores(&cluster, &WORKERS, &old_stores)?;
    cluster.wait_until("the restored service serves", SOON, || {
        Ok(cluster.http("w2", "w1", 8080)?.starts_with("shoal example 1"))
    })?;
    cluster.finish()
}

/// Runs a command that would make a node with the released binary a manager, and checks that it is rejected.
fn check_too_old(cluster: &TestCluster, via: &str, args: &[&str]) -> Result<()> {
    let error = cluster.refused_on(via, args)?;
    ensure!(error.contains("too old to be a manager here"), "{error}");
    Ok(())
}

/// Waits until these nodes are the cluster's managers, and checks that they have the same state.
fn check_managers(cluster: &TestCluster, expected: &[&str]) -> Result<()> {
    cluster.wait_until(&format!("the managers are {expected:?}"), SOON, || {
        let listed = cluster.shoal(&["node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}"])?;
        let managers = listed
            .lines()
            .filter_map(|line| line.strip_suffix(" Leader").or(line.strip_suffix(" Reachable")));
        Ok(managers.collect::<BTreeSet<_>>() == expected.iter().copied().collect())
    })?;
    cluster.check_agreement(expected)
}

#[test]
fn a_released_node_runs_tasks_in_a_new_cluster_but_needs_its_level_to_be_a_manager() -> Result<()> {
    let Some(released) = program_before() else { return Ok(()) };
    let current = program()?;
    let cluster = TestCluster::start(1, 2)?;
    cluster.load_on(&cluster.names(), &cluster.busybox()?)?;
    for name in WORKERS {
        cluster.shoal_on(name, &["swarm", "leave"])?;
        cluster.shoal(&["node", "rm", name])?;
        restart(&cluster, name, &released)?;
    }
    let addr = format!("{}:2377", cluster.node("m1").addr());
    let token = |role| cluster.shoal(&["swarm", "join-token", "-q", role]);
    cluster.shoal_on("w1", &["swarm", "join", "--token", token("worker")?.trim(), &addr])?;
    cli(&cluster, &current, "service create -q --name app --constraint node.hostname==w1 test:1")?;
    let container = cluster.container("app")?;

    let manager_token = token("manager")?;
    let join = ["swarm", "join", "--token", manager_token.trim(), addr.as_str()];
    check_too_old(&cluster, "w2", &join)?;
    check_too_old(&cluster, "m1", &["node", "promote", "w1"])?;
    check_managers(&cluster, &["m1"])?;

    restart(&cluster, "w1", &current)?;
    // The promotion is rejected until the node has reported its new feature level.
    cluster.wait_until("w1 is promoted", SOON, || Ok(cluster.shoal(&["node", "promote", "w1"]).is_ok()))?;
    check_managers(&cluster, &["m1", "w1"])?;
    let now = cluster.container("app")?;
    ensure!(now.task == container.task && now.pid == container.pid, "{container:?} became {now:?}");
    cluster.finish()
}

#[test]
fn standalone_containers_of_the_released_binary_are_listed_and_controlled() -> Result<()> {
    let Some(released) = program_before() else { return Ok(()) };
    let current = program()?;
    let cluster = TestCluster::start_as(&released, 1, 0, &ANY_DISK)?;
    cluster.load_busybox()?;
    for line in [
        "network create --attachable front",
        "run -d --name running test:1",
        "run -d --name attached --network front test:1",
        "run -d --name exited -v /data test:1",
        "exec running touch /layer",
        "exec exited touch /layer /data/volume",
        "stop exited",
        "create --name created test:1",
        "network create --scope local old",
        "run -d --name web --network old -p 8080:80 test:1 httpd -f -h /etc",
    ] {
        cli(&cluster, &released, line)?;
    }
    let pid = || cluster.shoal(&["inspect", "--format", "{{.State.Pid}}", "running"]);
    let before = cli(&cluster, &released, "inspect --format {{.State.Pid}} running")?;

    restart(&cluster, "m1", &current)?;
    let listed = cluster.shoal(&["ps", "-a", "--format", "{{.Names}} {{.State}}"])?;
    let expected = ["attached running", "created created", "exited exited", "running running", "web running"];
    ensure!(listed.lines().collect::<BTreeSet<_>>() == expected.into(), "{listed}");
    ensure!(pid()? == before, "the running container was restarted");
    for line in [
        "start exited created",
        "exec exited ls /layer /data/volume",
        "exec created true",
        "restart attached",
    ] {
        cli(&cluster, &current, line)?;
    }
    cli(&cluster, &current, "network create --scope local bridged")?;
    for change in ["network connect bridged web", "restart web"] {
        cli(&cluster, &current, change)?;
        cluster.wait_until("the port is served", SOON, || {
            Ok(cluster
                .sh_on("m1", "host", "curl -sm5 --noproxy '*' http://127.0.0.1:8080/passwd")?
                .contains("root"))
        })?;
        for network in ["old", "bridged"] {
            cli(
                &cluster,
                &current,
                &format!("run --rm --network {network} test:1 wget -qO- http://web/passwd"),
            )?;
        }
    }
    cli(&cluster, &current, "rm -f web")?;
    cluster.shoal(&["swarm", "leave", "--force"])?;
    ensure!(pid()? == before, "leaving restarted the running container");
    for line in ["restart running", "exec running ls /layer", "rm -f -v running attached exited created"] {
        cli(&cluster, &current, line)?;
    }
    cluster.finish()
}
