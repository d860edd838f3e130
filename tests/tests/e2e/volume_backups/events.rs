//! Every kind of storage goes through every event, and afterwards has what was written just before it.

use super::{
    bucket::{Bucket, SECRET, WRITER, seaweedfs},
    erase,
    kinds::{KINDS, Kinds, STACKS},
    nodes_of, succeeded,
};
use crate::{
    routes::{await_output, shoal, write},
    shop::{forget_neighbors, join},
};
use anyhow::{Context, Result, ensure};
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use std::fs;
use tests::cluster::{SOON, TestCluster, program};

type Event = fn(&Kinds<'_>, &Bucket) -> Result<()>;

/// Each event, with the node of the tasks and the contents of the project file after it.
const EVENTS: [(&str, Event, &str, &str); 11] = [
    ("crash", |kinds, _| crash(kinds), "w1", "first"),
    ("update", |kinds, _| kinds.deploy(&program()?, "2"), "w1", "first"),
    ("rollback", |kinds, _| each(kinds, "stack rollback STACK"), "w1", "first"),
    ("reboot", reboot, "w1", "first"),
    ("vanished-disk", lose_each_disk, "w1", "first"),
    ("drain", drain, "w1", "first"),
    ("restore-in-place", restore_in_place, "w1", "first"),
    ("move", relocate, "w2", "first"),
    ("edit", edit, "w2", "second"),
    ("restore-elsewhere", restore_elsewhere, "m1", "second"),
    ("cluster-restore", restore_cluster, "m1", "second"),
];

#[test]
fn every_kind_of_storage_keeps_its_data_through_every_event() -> Result<()> {
    let Some(seaweedfs) = seaweedfs() else { return Ok(()) };
    let cluster = TestCluster::standalone_with(1, 2, &[])?;
    let bucket = Bucket::start(&cluster, &seaweedfs)?;
    cluster.init("m1")?;
    shoal(&cluster, "swarm update --dispatcher-heartbeat 5s")?;
    shoal(&cluster, "node update --availability pause m1")?;
    join(&cluster, "w1")?;
    let kinds = Kinds::prepare(&cluster)?;
    kinds.deploy(&program()?, "1")?;
    for (name, event, node, conf) in EVENTS {
        kinds.write(name)?;
        event(&kinds, &bucket).and_then(|()| kinds.expect(name, conf)).context(name)?;
        for stack in STACKS {
            ensure!(
                nodes_of(&cluster, &format!("{stack}_app"))? == [node],
                "{stack} is not on {node} after {name}"
            );
        }
    }
    each(&kinds, "stack rm STACK")?;
    drop(bucket);
    cluster.finish()
}

/// Runs a command line for each stack.
fn each(kinds: &Kinds<'_>, line: &str) -> Result<()> {
    STACKS.iter().try_for_each(|stack| shoal(kinds.cluster, &line.replace("STACK", stack)).map(drop))
}

/// Waits until the tasks of both stacks show all fragments.
fn await_tasks(kinds: &Kinds<'_>, fragments: &[&str]) -> Result<()> {
    let tasks = |stack| await_output(kinds.cluster, &format!("service ps --no-trunc {stack}_app"), fragments);
    STACKS.into_iter().try_for_each(|stack| tasks(stack).map(drop))
}

/// Returns the names of the volumes that the tasks use.
fn volumes(kinds: &Kinds<'_>) -> Result<Vec<String>> {
    let rows = shoal(kinds.cluster, "volume ls --cluster --format {{.Status}}={{.Name}}")?;
    let names = Vec::from_iter(rows.lines().filter_map(|row| row.strip_prefix("used=")).map(str::to_owned));
    ensure!(names.len() == STACKS.len() * KINDS.len(), "{rows}");
    Ok(names)
}

fn crash(kinds: &Kinds<'_>) -> Result<()> {
    for stack in STACKS {
        kill(Pid::from_raw(kinds.cluster.container(&format!("{stack}_app"))?.pid), Signal::SIGKILL)?;
    }
    Ok(())
}

fn reboot(kinds: &Kinds<'_>, _: &Bucket) -> Result<()> {
    let cluster = kinds.cluster;
    cluster.on(cluster.node("w1").power_off())?;
    cluster.on(cluster.node("w1").start())?;
    forget_neighbors(cluster)
}

fn lose_each_disk(kinds: &Kinds<'_>, _: &Bucket) -> Result<()> {
    let cluster = kinds.cluster;
    for (stack, kind) in STACKS.into_iter().flat_map(|stack| KINDS.map(|kind| (stack, kind))) {
        let directory = kinds.directory(stack, kind, "w1")?;
        shoal(cluster, &format!("service scale {stack}_app=0"))?;
        fs::rename(&directory, directory.with_extension("away"))?;
        // A bare mount point.
        if !directory.ends_with("_data") {
            fs::create_dir(&directory)?;
        }
        shoal(cluster, &format!("service scale -d {stack}_app=1"))?;
        let tasks = format!("service ps --no-trunc --format {{{{.Error}}}} {stack}_app");
        await_output(cluster, &tasks, &[kind, "has vanished", "leave-data"])?;
        fs::rename(directory.with_extension("away"), &directory)?;
        kinds.expect("vanished-disk", "first")?;
    }
    Ok(())
}

fn drain(kinds: &Kinds<'_>, _: &Bucket) -> Result<()> {
    join(kinds.cluster, "w2")?;
    shoal(kinds.cluster, "node update --availability drain w1")?;
    await_tasks(kinds, &["cannot return to its data"])?;
    shoal(kinds.cluster, "node update --availability active w1").map(drop)
}

fn restore_in_place(kinds: &Kinds<'_>, bucket: &Bucket) -> Result<()> {
    let (cluster, volumes) = (kinds.cluster, volumes(kinds)?);
    let project = kinds.directory("server", "project", "w1")?;
    succeeded(cluster, bucket.run(cluster, "target set", WRITER, SECRET)?)?;
    for volume in volumes.iter().filter(|name| name.ends_with("host") || name.ends_with("device")) {
        shoal(cluster, &format!("volume update --backup @yearly,copies=0 {volume}"))?;
    }
    shoal(cluster, "swarm update --volume-backup @yearly,copies=0")?;
    cluster.wait_until("the bucket has every volume", 6 * SOON, || {
        let rows = shoal(cluster, "volume snapshot ls --format {{.Volume}}={{.Copies}}")?;
        let has = |name: &String| rows.lines().any(|row| row.starts_with(name) && row.ends_with("bucket"));
        ensure!(volumes.iter().all(has), "{rows}");
        Ok(true)
    })?;
    kinds.write("mistake")?;
    volumes.iter().try_for_each(|volume| shoal(cluster, &format!("volume restore {volume}")).map(drop))?;
    ensure!(fs::read_to_string(project.join("server.project"))? == "restore-in-place\n");
    Ok(())
}

fn relocate(kinds: &Kinds<'_>, _: &Bucket) -> Result<()> {
    let (cluster, disk) = (kinds.cluster, kinds.disk("server")?.display().to_string());
    let mount = format!("--mount type=bind,src={disk},dst=/disk,ro,bind-anywhere");
    shoal(cluster, &format!("service create -d --name reader --replicas 0 {mount} kinds:1"))?;
    let drained = cluster.run("m1", &["node", "drain", "w1"])?;
    let notes = String::from_utf8_lossy(&drained.stderr).into_owned();
    succeeded(cluster, drained)?;
    ensure!(notes.contains(&format!("other services mount {disk},")), "{notes}");
    shoal(cluster, "service rm reader")?;
    for (volume, file) in
        [(format!("{disk}/host"), "server.host"), ("server_device".to_owned(), "server.device")]
    {
        let inspected = shoal(cluster, &format!("volume inspect --node w2 {volume}"))?;
        let copies: serde_json::Value = serde_json::from_str(&inspected)?;
        let location = copies[0]["MovedTo"].as_str().context(inspected.clone())?;
        ensure!(cluster.node("w2").data_dir().join(location).join(file).exists(), "{inspected}");
        ensure!(copies[0]["Size"].is_u64(), "{inspected}");
    }
    // The user's directories are intact. Only w1 should have them, but the nodes share a file system.
    for (stack, kind) in [
        ("server", "host"),
        ("server", "device"),
        ("laptop", "host"),
        ("laptop", "device"),
        ("server", "project"),
    ] {
        let directory = if kind == "project" { kinds.project(stack)? } else { kinds.disk(stack)? }.join(kind);
        ensure!(fs::read_to_string(directory.join(format!("{stack}.{kind}")))? == "move\n");
        fs::remove_dir_all(directory)?;
    }
    Ok(())
}

fn edit(kinds: &Kinds<'_>, _: &Bucket) -> Result<()> {
    for stack in STACKS {
        fs::write(kinds.project(stack)?.join("conf"), "second")?;
    }
    kinds.deploy(&program()?, "1")
}

fn restore_elsewhere(kinds: &Kinds<'_>, _: &Bucket) -> Result<()> {
    let cluster = kinds.cluster;
    fs::remove_dir_all(kinds.project("server")?)?;
    each(kinds, "volume snapshot create STACK_named")?;
    erase(cluster, "w2")?;
    shoal(cluster, "node update --availability active m1")?;
    await_tasks(kinds, &["cannot return to its data"])?;
    each(kinds, "volume restore --node m1 STACK_named")
}

fn restore_cluster(kinds: &Kinds<'_>, bucket: &Bucket) -> Result<()> {
    let cluster = kinds.cluster;
    each(kinds, "volume snapshot create STACK_named")?;
    shoal(cluster, "swarm backup create")?;
    let key = write(cluster, "backup.key", &shoal(cluster, "swarm backup key")?)?;
    ["w1", "m1"].iter().try_for_each(|node| erase(cluster, node))?;
    cluster.on(cluster.node("m1").start())?;
    forget_neighbors(cluster)?;
    let restore =
        format!("restore --nodes-lost --key-file {key} --advertise-addr {}", cluster.node("m1").addr());
    succeeded(cluster, bucket.run(cluster, &restore, WRITER, SECRET)?).map(drop)
}
