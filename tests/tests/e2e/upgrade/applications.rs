//! Upgrades with  routes, certificates, encryption, builds and Docker Compose.

use super::{cli, level, restart};
use crate::{
    docker_builds::build_clients,
    encryption::{SECOND_PORT, await_healthy, capture::Capture, public_keys},
    routes::{
        authority::{Authority, DAY},
        client::Client,
    },
};
use anyhow::{Result, ensure};
use proto::feature_level::FEATURE_LEVEL;
use std::{collections::BTreeMap, fs, path::Path};
use tests::{
    cluster::{ANY_DISK, SOON, TestCluster, program, program_before},
    docker_clients::docker,
};

/// The host of the built service, whose certificate is from the internal CA.
const BUILT_HOST: &str = "built.test";
/// The host whose certificate is in a secret.
const WEB_HOST: &str = "shop.example.com";
/// The start of every response of `example:1`.
const PAGE: &str = "shoal example 1";
const DEPLOY: &str = "stack deploy -c shop/compose.yaml shop";

/// What neither the upgrade nor the deployment of an unchanged file may change.
#[derive(Debug, PartialEq)]
struct Observed {
    pids_by_task: [BTreeMap<String, i32>; 2],
    built_image: String,
    built_page: String,
    certificate_serial: String,
    wireguard_keys: Vec<String>,
}

fn observe(cluster: &TestCluster, client: &Client) -> Result<Observed> {
    let url = format!("https://{BUILT_HOST}/");
    client.await_status(&url, 200)?;
    let image = "{{.Spec.TaskTemplate.ContainerSpec.Image}}";
    Ok(Observed {
        pids_by_task: [cluster.processes("m1", "shop_built")?, cluster.processes("m1", "shop_web")?],
        built_image: cluster.shoal(&["service", "inspect", "--format", image, "shop_built"])?,
        built_page: client.expect(&url, 200, &[])?.body,
        certificate_serial: client.serial("m1", BUILT_HOST)?,
        wireguard_keys: public_keys(cluster)?,
    })
}

/// Turns encryption on, selects all nodes for proxies, and builds and deploys `stack.yaml`.
fn deploy(cluster: &TestCluster, released: &Path, ca: &Authority) -> Result<()> {
    cluster.load_example("1")?;
    fs::create_dir(cluster.dir().join("shop"))?;
    fs::write(cluster.dir().join("shop/compose.yaml"), include_str!("stack.yaml"))?;
    fs::write(cluster.dir().join("tls.pem"), ca.issue(WEB_HOST, 1, DAY)?.bundle())?;
    let settings = "swarm update --encrypt --edge-constraint node.platform.os==linux";
    for line in [settings, "secret create tls tls.pem", DEPLOY] {
        cli(cluster, released, line)?;
    }
    Ok(())
}

/// Upgrades a node, and waits until its old proxy has exited.
fn upgrade_node(cluster: &TestCluster, node: &str) -> Result<()> {
    let proxies = cluster.processes("m1", "shoal-edge")?;
    restart(cluster, node, &program()?)?;
    cluster.wait_until(&format!("only the proxy of {node} is replaced"), SOON, || {
        let exited = proxies.values().filter(|pid| !Path::new(&format!("/proc/{pid}")).exists());
        Ok(exited.count() == 1 && cluster.running("shoal-edge")?.len() == proxies.len())
    })?;
    await_healthy(cluster)
}

#[test]
fn a_built_stack_keeps_its_tasks_routes_certificates_and_encryption() -> Result<()> {
    let Some(released) = program_before() else { return Ok(()) };
    let current = program()?;
    let cluster = TestCluster::start_as(&released, 1, 2, &ANY_DISK)?;
    let ca = Authority::new()?;
    deploy(&cluster, &released, &ca)?;
    cluster.wait_until("every node has a proxy", SOON, || Ok(cluster.running("shoal-edge")?.len() == 3))?;
    let (internal, external) = (Client::internal(&cluster)?, Client::new(&cluster, &ca.root_pem)?);
    external.await_status(&format!("https://{WEB_HOST}/"), 200)?;
    let before = observe(&cluster, &internal)?;
    ensure!(before.pids_by_task.iter().all(|pids| pids.len() == 1), "{before:#?}");

    let capture = Capture::start(&cluster)?;
    // In this order, a worker is once newer and once older than its manager.
    for node in ["w1", "m1", "w2"] {
        external.under_load(WEB_HOST, &format!("upgrading {node}"), || upgrade_node(&cluster, node))?;
    }
    capture.stop()?.expect_encrypted(SECOND_PORT, &[PAGE])?;
    cluster.wait_until("the feature level has risen", SOON, || Ok(level(&cluster)? == FEATURE_LEVEL))?;
    let upgraded = observe(&cluster, &internal)?;
    ensure!(upgraded == before, "the upgrade changed {before:#?} to {upgraded:#?}");

    for binary in [&current, &released] {
        cli(&cluster, binary, DEPLOY)?;
        let after = observe(&cluster, &internal)?;
        ensure!(after == before, "deploying with {} changed {before:#?} to {after:#?}", binary.display());
    }

    // The image runs on a node that has never run it, and the CA that the client already trusts issues another certificate.
    let update = "service update -q --constraint-rm node.hostname==w1 --constraint-add node.hostname==w2 \
                  --route-add later.test:8080 shop_built";
    cli(&cluster, &current, update)?;
    let tasks = cluster.running("shop_built")?;
    ensure!(matches!(&tasks[..], [(_, node, _)] if node == "w2"), "{tasks:?}");
    internal.await_status("https://later.test/", 200)?;
    internal.expect("https://later.test/", 200, &[before.built_page.trim()])?;

    cli(&cluster, &current, "stack rm shop")?;
    cluster.wait_until("the encrypted network is removed", SOON, || {
        Ok(!cluster.shoal(&["network", "ls"])?.contains("shop_private"))
    })?;
    cli(&cluster, &current, "swarm update --encrypt=false")?;
    cluster.finish()
}

#[test]
fn a_stack_with_a_shared_volume_and_binds_keeps_its_tasks() -> Result<()> {
    const SERVICES: [&str; 2] = ["data_one", "data_two"];
    let Some(released) = program_before() else { return Ok(()) };
    let cluster = TestCluster::start_as(&released, 1, 1, &ANY_DISK)?;
    cluster.load_busybox()?;
    cli(&cluster, &released, "swarm update --dispatcher-heartbeat 30s")?;
    let project = cluster.shared_dir("data")?;
    let file = project.join("compose.yaml").display().to_string();
    fs::write(&file, include_str!("data.yaml"))?;
    fs::write(project.join("site.conf"), "before\n")?;
    cli(&cluster, &released, &format!("stack deploy -c {file} data"))?;
    for service in SERVICES {
        cli(&cluster, &released, &format!("exec {service} touch /uploads/{service} /state/{service}"))?;
    }
    let tasks = || -> Result<Vec<_>> {
        SERVICES.iter().map(|name| Ok((cluster.running(name)?, cluster.processes("m1", name)?))).collect()
    };
    let before = tasks()?;
    let nodes = Vec::from_iter(before.iter().flat_map(|(running, _)| running).map(|(_, node, _)| node));
    ensure!(matches!(nodes[..], [one, two] if one == two), "unexpected placement: {before:?}");

    for node in ["w1", "m1"] {
        restart(&cluster, node, &program()?)?;
    }
    cluster.wait_until("the feature level has risen", SOON, || Ok(level(&cluster)? == FEATURE_LEVEL))?;
    cluster.wait_until("both nodes have reconnected", SOON, || {
        Ok(SERVICES.iter().all(|service| cluster.shoal(&["exec", service, "true"]).is_ok()))
    })?;
    let upgraded = tasks()?;
    ensure!(upgraded == before, "the upgrade changed {before:?} to {upgraded:?}");

    // The read-only file becomes a copy. Each replacement returns to the data, and gets the edit.
    fs::write(project.join("site.conf"), "after\n")?;
    cluster.shoal(&["stack", "deploy", "-c", &file, "data"])?;
    for service in SERVICES {
        let found =
            cluster.shoal(&["exec", service, "sh", "-c", "echo /uploads/* /state/*; cat /site.conf"])?;
        let uploads = "/uploads/data_one /uploads/data_two";
        ensure!(found == format!("{uploads} /state/data_one /state/data_two\nafter\n"), "{service}: {found}");
    }
    cluster.shoal(&["stack", "rm", "data"])?;
    cluster.finish()
}

#[test]
fn a_compose_project_keeps_its_containers_network_and_volume() -> Result<()> {
    let (Some(released), Some(clients)) = (program_before(), build_clients()) else { return Ok(()) };
    let cluster = TestCluster::start_as(&released, 1, 0, &ANY_DISK)?;
    cluster.load_example("1")?;
    cluster.load_busybox()?;
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/e2e/upgrade/project.yaml");
    let compose = |line: &str| {
        let args = Vec::from_iter(["-f", file].into_iter().chain(line.split_whitespace()));
        docker(&clients.join("docker-compose"), &cluster.node("m1").docker_socket(), &args)
    };
    let containers = || {
        cluster.shoal(&[
            "inspect",
            "--format",
            "{{.Id}} {{.State.Pid}}",
            "project-server-1",
            "project-client-1",
        ])
    };
    let check_project = || {
        cluster.wait_until("the server responds by name and on its port", SOON, || {
            let pages =
                [compose("exec -T client wget -qO- http://server:8080/")?, cluster.http("m1", "m1", 8090)?];
            Ok(pages.iter().all(|page| page.starts_with(PAGE)))
        })?;
        compose("exec -T client ls /data/kept").map(drop)
    };
    compose("up -d")?;
    compose("exec -T client touch /data/kept")?;
    check_project()?;
    let before = containers()?;

    restart(&cluster, "m1", &program()?)?;
    check_project()?;
    compose("up -d")?;
    let after = containers()?;
    ensure!(after == before, "the containers were {before}and are {after}");

    compose("up -d --force-recreate")?;
    ensure!(containers()?.lines().all(|line| !before.contains(line)), "a container was not recreated");
    check_project()?;
    compose("down --volumes")?;
    for args in [["ps", "-a"], ["network", "ls"], ["volume", "ls"]] {
        let listed = cluster.shoal(&args)?;
        ensure!(!listed.contains("project"), "{listed}");
    }
    cluster.finish()
}
