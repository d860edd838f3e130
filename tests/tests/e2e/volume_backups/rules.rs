//! The rules of a volume that need real nodes: it is never abandoned, never starts empty unasked, and can be undeleted.

use super::{app::App, data_dir, nodes_of};
use crate::routes::{await_output, rejected, shoal, write};
use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::fs;
use tests::{
    cluster::{SOON, TestCluster},
    images,
};

const QUICK: &str =
    "stop_signal: SIGKILL, command: [/bin/sleep, '1000000'], deploy: {update_config: {monitor: 100ms}}";

fn deploy(cluster: &TestCluster, stack: &str, text: &str) -> Result<String> {
    let file = write(cluster, "compose.yaml", &text.replace("QUICK", QUICK))?;
    cluster.shoal(&["stack", "deploy", "-c", &file, stack])
}

fn sh(cluster: &TestCluster, task: &str, script: &str) -> Result<String> {
    Ok(cluster.shoal(&["exec", task, "/bin/sh", "-ec", script])?.trim().to_owned())
}

#[test]
fn a_volume_follows_a_demotion_a_drain_and_a_new_join_and_can_be_undeleted() -> Result<()> {
    let cluster = TestCluster::start(2, 0)?;
    let app = App::start(&cluster, "m2")?;
    shoal(&cluster, "node demote m2")?;
    cluster.wait_until("m2 is a worker", SOON, || {
        Ok(cluster.refused_on("m2", &["swarm", "leave"])?.contains("only copy of app_data"))
    })?;
    cluster.wait_until("the drain succeeds", SOON, || shoal(&cluster, "node drain m2").map(|_| true))?;
    app.await_note("m1", "first")?;
    app.write("second")?;
    shoal(&cluster, "node update --availability active m2")?;
    shoal(&cluster, "volume move app_data m2")?;

    cluster.shoal_on("m2", &["swarm", "leave", "--force"])?;
    rejected(&cluster, "node rm m2", "only copy of app_data")?;
    shoal(&cluster, "node rm --force m2")?;
    cluster.join("m2", "m1", "worker")?;
    app.await_note("m2", "second")?;

    app.write("third")?;
    shoal(&cluster, "stack rm --volumes --force app")?;
    ensure!(shoal(&cluster, "volume ls --cluster -q")?.is_empty());
    await_output(&cluster, "volume ls --retired", &["app_data.removed-", "app_data.moved-"])?;
    shoal(&cluster, "volume undelete app_data")?;
    // The stack's limited users, and its runs from Git, may mount only what it owns.
    await_output(&cluster, "volume ls --cluster --format {{.Name}}={{.Owner}}", &["app_data=app"])?;
    app.deploy("{}")?;
    app.await_note("m2", "third")?;
    cluster.finish()
}

#[test]
fn anonymous_volumes_are_kept_by_every_slot_and_shared_with_steps_and_volumes_from() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let archive = cluster.dir().join("store.tar");
    images::busybox(&archive, "store:1", json!({"Volumes": {"/data": {}}}))?;
    cluster.load(&archive)?;
    let text = "services:
      db: {image: 'store:1', QUICK, pre_start: [{command: [/bin/sh, -c, 'echo migrated >/data/schema']}]}
      backup: {image: 'test:1', QUICK, volumes_from: ['db:ro']}";
    deploy(&cluster, "shop", text)?;
    for service in ["shop_db", "shop_backup"] {
        ensure!(sh(&cluster, service, "cat /data/schema")? == "migrated", "{service}");
    }

    let options = "--replicas 2 --update-order start-first --update-monitor 100ms --stop-signal KILL";
    shoal(&cluster, &format!("service create -q --name web {options} store:1 /bin/sleep 1000000"))?;
    for slot in ["web.1", "web.2"] {
        sh(&cluster, slot, &format!("echo {slot} >/data/name"))?;
    }
    shoal(&cluster, "service update -q --force web")?;
    for slot in ["web.1", "web.2"] {
        ensure!(sh(&cluster, slot, "cat /data/name")? == slot);
    }
    cluster.finish()
}

#[test]
fn a_task_does_not_start_with_a_volume_that_the_managers_could_not_read() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    let [store, cache] = ["store", "cache"].map(|name| cluster.dir().join(format!("{name}.tar")));
    images::busybox(&store, "store:1", json!({"Volumes": {"/data": {}, "/tmp": {}}}))?;
    images::busybox(&cache, "cache:1", json!({"Volumes": {"/tmp": {}}}))?;
    for archive in [&store, &cache] {
        cluster.load_on(&["w1"], archive)?;
    }
    let quick = "stop_signal: SIGKILL, command: [/bin/sleep, '1000000'], \
                 deploy: {update_config: {monitor: 100ms}, placement: {constraints: [node.role==worker]}}";
    deploy(&cluster, "plain", &format!("services: {{app: {{image: 'cache:1', {quick}}}}}"))?;
    let db = |options: &str| format!("services: {{db: {{image: 'store:1', {quick}, {options}}}}}");
    let error = deploy(&cluster, "shop", &db("")).err().context("the deployment succeeded")?;
    ensure!(format!("{error:#}").contains("VOLUME /data would be lost"), "{error:#}");
    deploy(&cluster, "shop", &db("volumes: [/data]"))?;

    let options = "--constraint node.role==worker --update-monitor 100ms --stop-signal KILL";
    shoal(&cluster, &format!("service create -d --name db {options} store:1 /bin/sleep 1000000"))?;
    await_output(&cluster, "service ps --no-trunc db", &["VOLUME /data would be lost"])?;
    // Any update reads the image again.
    cluster.load_on(&["m1"], &store)?;
    shoal(&cluster, "service update -q --label-add retry=1 db")?;
    sh(&cluster, "db", "echo kept >/data/row")?;
    shoal(&cluster, "service update -q --force db")?;
    ensure!(sh(&cluster, "db", "cat /data/row")? == "kept");
    cluster.finish()
}

#[test]
fn edited_files_arrive_on_the_server_and_a_second_stack_gets_its_own_data() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let replace_files = |text: &str| {
        ["read-only", "writable"].iter().try_for_each(|name| -> Result<()> {
            Ok(fs::rename(write(&cluster, "new", text)?, cluster.dir().join(name))?)
        })
    };
    let text = "services:
      a: {image: 'test:1', QUICK, volumes: ['./read-only:/file:ro']}
      b: {image: 'test:1', QUICK, volumes: ['./writable:/file', './rows:/data']}";
    for version in ["one", "two"] {
        replace_files(version)?;
        deploy(&cluster, "shop", text)?;
        ensure!([sh(&cluster, "shop_a", "cat /file")?, sh(&cluster, "shop_b", "cat /file")?] == [version; 2]);
    }
    let pid = cluster.container("shop_b")?.pid;
    deploy(&cluster, "shop", text)?;
    ensure!(cluster.container("shop_b")?.pid == pid, "an unchanged deployment replaced the task");

    sh(&cluster, "shop_b", "touch /data/production")?;
    deploy(&cluster, "staging", text)?;
    ensure!(sh(&cluster, "staging_b", "touch /data/staging; ls /data")? == "staging");
    ensure!(sh(&cluster, "shop_b", "ls /data")? == "production");
    cluster.finish()
}

#[test]
fn no_task_starts_on_a_missing_external_volume_or_a_bare_mount_point() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let text = "{services: {db: {image: 'test:1', QUICK, volumes: ['rows:/data']}}, volumes: {rows: {external: true}}}";
    let error = format!(
        "{:#}",
        deploy(&cluster, "shop", text).err().ok_or_else(|| anyhow::anyhow!("it was deployed"))?
    );
    ensure!(error.contains("shoal volume create rows"), "{error}");

    // A link to another mount stands for a disk, and one to an empty directory for its mount point.
    shoal(&cluster, "volume create rows")?;
    let (data, disk, bare) =
        (data_dir(&cluster, "m1", "rows"), tempfile::tempdir_in("/dev/shm")?, cluster.dir().join("bare"));
    fs::write(disk.path().join("table"), "orders")?;
    fs::create_dir(&bare)?;
    fs::remove_dir(&data)?;
    let attach = |target: &std::path::Path| {
        let new = data.with_file_name("link");
        std::os::unix::fs::symlink(target, &new).and_then(|()| fs::rename(&new, &data))
    };
    attach(disk.path())?;
    deploy(&cluster, "shop", text)?;
    attach(&bare)?;
    shoal(&cluster, "service scale shop_db=0")?;
    shoal(&cluster, "service scale -d shop_db=1")?;
    await_output(&cluster, "service ps --no-trunc shop_db", &["the disk that was mounted"])?;
    attach(disk.path())?;
    cluster.wait_until("the task runs", SOON, || Ok(!nodes_of(&cluster, "shop_db")?.is_empty()))?;
    ensure!(sh(&cluster, "shop_db", "cat /data/table")? == "orders");
    cluster.finish()
}
