//! The life of the Compose application in `deploy/shop`. To extend it, add a stage.

pub(crate) mod fixture;
pub(crate) mod gitea;
mod ledger;
mod pushes;
mod releases;
mod year;

use anyhow::{Context, Result, ensure};
use fixture::{SERVICES, Shop};
use std::process::Command;
use tests::cluster::{SOON, TestCluster, inside};

type Stage = fn(&Shop<'_>) -> Result<()>;

/// After each stage the shop must have all its data, and accept a product that is named after the stage.
const STAGES: &[(&str, Stage)] = &[
    ("deploy", deploy),
    ("redeploy", redeploy_unchanged),
    ("edit", roll_out_a_project_file),
    ("rollback", roll_back_a_project_file),
    ("grow", add_a_node),
    ("restart", restart_every_node),
    ("routes", releases::add_routes),
    ("migrate", releases::migrate_while_the_leader_dies),
    ("unready", releases::never_listen),
    ("typo", releases::mistype_a_tag),
    ("failure", releases::fail_a_migration),
    ("undo", releases::roll_back_the_stack),
    ("run", releases::run_a_command),
];

#[test]
fn a_compose_application_keeps_its_rows_and_files() -> Result<()> {
    // w3 joins later.
    let cluster = TestCluster::standalone_with(1, 3, &[])?;
    cluster.init("m1")?;
    // A node that is slow while it unpacks images must not lose its tasks.
    cluster.tolerate_slow_restarts()?;
    join(&cluster, "w1")?;
    join(&cluster, "w2")?;
    let mut shop = Shop::prepare(&cluster)?;
    for (name, stage) in STAGES {
        stage(&shop).and_then(|()| shop.check_and_add(name)).with_context(|| {
            let tasks = cluster.shoal(&["stack", "ps", "--no-trunc", "shop"]).unwrap_or_default();
            format!("stage `{name}` failed\n{tasks}")
        })?;
    }
    shop.shoal(&["stack", "rm", "shop"])?;
    cluster.finish()
}

pub(crate) fn join(cluster: &TestCluster, node: &str) -> Result<()> {
    cluster.join(node, "m1", "worker")?;
    cluster.wait_until(&format!("{node} is ready"), SOON, || {
        let nodes = cluster.shoal(&["node", "ls", "--format", "{{.Hostname}} {{.Status}}"])?;
        Ok(nodes.contains(&format!("{node} Ready")))
    })
}

fn deploy(shop: &Shop<'_>) -> Result<()> {
    let started = shop.deploy()?;
    ensure!(started == SERVICES, "{started:?} are running");
    let nodes =
        shop.shoal(&["stack", "ps", "--filter", "desired-state=running", "--format", "{{.Node}}", "shop"])?;
    ensure!(nodes.lines().min() != nodes.lines().max(), "all tasks are on one node: {nodes}");
    Ok(())
}

fn redeploy_unchanged(shop: &Shop<'_>) -> Result<()> {
    let replaced = shop.deploy()?;
    ensure!(replaced.is_empty(), "the tasks of {replaced:?} were replaced");
    Ok(())
}

fn roll_out_a_project_file(shop: &Shop<'_>) -> Result<()> {
    shop.edit("nginx.conf", "max-age=60", "max-age=90")?;
    let replaced = shop.deploy()?;
    ensure!(replaced == ["nginx"], "the tasks of {replaced:?} were replaced");
    await_cache_control(shop, "max-age=90")
}

fn roll_back_a_project_file(shop: &Shop<'_>) -> Result<()> {
    shop.shoal(&["service", "rollback", "-q", "shop_nginx"])?;
    await_cache_control(shop, "max-age=60")
}

fn await_cache_control(shop: &Shop<'_>, expected: &str) -> Result<()> {
    shop.cluster.wait_until(&format!("nginx sends {expected}"), SOON, || {
        Ok(shop.request("GET", "/media/deploy", "")?.header("cache-control") == Some(expected))
    })
}

/// Replaces every task while an empty node is available, which the scheduler would prefer for a task without data.
fn add_a_node(shop: &Shop<'_>) -> Result<()> {
    join(shop.cluster, "w3")?;
    replacing_every_task(shop, || {
        for service in SERVICES {
            shop.shoal(&["service", "update", "--detach", "--force", &format!("shop_{service}")])?;
        }
        Ok(())
    })
}

fn restart_every_node(shop: &Shop<'_>) -> Result<()> {
    let (cluster, nodes) = (shop.cluster, shop.cluster.names());
    replacing_every_task(shop, || {
        nodes.iter().try_for_each(|name| cluster.on(cluster.node(name).power_off()))?;
        nodes.iter().try_for_each(|name| cluster.on(cluster.node(name).start()))?;
        forget_neighbors(cluster)
    })
}

/// Flushes the ARP cache of the host outside the cluster, because nodes return from a power cut with new MAC addresses.
pub(crate) fn forget_neighbors(cluster: &TestCluster) -> Result<()> {
    let flush = || Command::new("ip").args(["neigh", "flush", "all"]).status();
    ensure!(inside(&cluster.outside(), flush)??.success());
    Ok(())
}

/// Runs `action`, and waits until each service runs a new task.
fn replacing_every_task(shop: &Shop<'_>, action: impl FnOnce() -> Result<()>) -> Result<()> {
    let old = shop.tasks()?;
    action()?;
    shop.cluster.wait_until("every service runs a new task", 2 * SOON, || {
        let tasks = shop.tasks()?;
        Ok(tasks.len() == SERVICES.len() && tasks.keys().all(|task| !old.contains_key(task)))
    })
}
