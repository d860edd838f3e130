//! Faults of a volume's node, w1, and of the node that has its snapshots, m1.

use super::{app::App, failed, gate::Gate, spawn};
use crate::routes::{rejected, shoal, write};
use anyhow::{Context, Result, ensure};
use dev_cluster::DiskImage;
use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{Child, Command},
};
use tests::cluster::{SOON, TestCluster, program};

const DISK_MIB: u64 = 32;
/// Less than the reserve of such a disk.
const NEARLY_FULL_BYTES: u64 = 256 << 10;

#[test]
fn full_disks_and_killed_daemons_lose_neither_the_data_nor_its_snapshot() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.tolerate_slow_restarts()?;
    let source = small_disk(&cluster, "w1", "volumes")?;
    let target = small_disk(&cluster, "m1", "volumes")?;
    let holder = small_disk(&cluster, "m1", "repositories")?;
    let app = App::start(&cluster, "w1")?;
    let (pid, good) = (app.pid()?, app.snapshot()?);
    app.write("second")?;
    let check = |fault: &str, outcome: Result<()>| {
        let is_unharmed = || -> Result<()> {
            cluster.on(cluster.node("w1").start())?;
            app.await_note("w1", "second")?;
            ensure!(app.pid()? == pid, "the task was replaced");
            app.expect_snapshots(&[&good])
        };
        outcome.and_then(|()| is_unharmed()).with_context(|| fault.to_owned())
    };

    for (disk, command, cause) in [
        (&source, "volume snapshot create app_data", "not enough disk space"),
        (&holder, "volume snapshot create app_data", "the disk is full"),
        (&source, "volume restore app_data", "not enough space on node w1"),
        (&target, "volume move app_data m1", "not enough space on node m1"),
    ] {
        let ballast = disk.leave_free(NEARLY_FULL_BYTES)?;
        check(cause, rejected(&cluster, command, cause))?;
        fs::remove_file(ballast)?;
    }
    check("no restic", hide_restic(&app))?;
    check("killed while frozen", kill_while_frozen(&app))?;
    check("killed in a move", kill_at(&cluster, app.gate("w1")?, "volume move app_data m1"))?;
    let config = Gate::watch(app.repository("m1")?.join("config"))?;
    check("killed in a restore", kill_at(&cluster, config, "volume restore app_data"))?;
    check(
        "killed in restic",
        kill_at(&cluster, app.gate("w1")?, "volume snapshot create --mode live app_data"),
    )?;
    check("stale lock", prune_despite_a_stale_lock(&app))?;

    shoal(&cluster, "volume restore app_data")?;
    app.await_note("w1", "first")?;
    shoal(&cluster, "stack rm app")?;
    cluster.wait_until("the task has stopped", SOON, || Ok(cluster.containers_running("w1")? == 0))?;
    drop((source, target, holder));
    cluster.finish()
}

/// Mounts an empty file system on a directory of a node.
fn small_disk(cluster: &TestCluster, node: &str, directory: &str) -> Result<DiskImage> {
    let file = cluster.dir().join(format!("{node}-{directory}.disk"));
    Ok(DiskImage::create(&file, &cluster.node(node).data_dir().join(directory), DISK_MIB)?)
}

fn hide_restic(app: &App<'_>) -> Result<()> {
    let (cluster, node) = (app.cluster, app.cluster.node("w1"));
    let binaries = cluster.dir().join("bin");
    ensure!(Command::new("cp").args(["-rs", "/usr/bin"]).arg(&binaries).status()?.success());
    fs::remove_file(binaries.join("restic"))?;
    let script = format!(
        "#!/bin/sh\nexport PATH='{}:/usr/sbin'\nexec '{}' \"$@\"\n",
        binaries.display(),
        program()?.display()
    );
    let wrapper = write(cluster, "shoal-without-restic", &script)?;
    fs::set_permissions(&wrapper, Permissions::from_mode(0o755))?;
    cluster.on(node.kill())?;
    cluster.on(node.with_program(Path::new(&wrapper)).start())?;
    app.await_note("w1", "second")?;
    for command in ["volume update --backup @daily app_data", "volume snapshot create app_data"] {
        rejected(cluster, command, "apt-get install restic")?;
    }
    cluster.on(node.kill())
}

fn kill_while_frozen(app: &App<'_>) -> Result<()> {
    let (cluster, pid, mut gate) = (app.cluster, app.pid()?, app.gate("w1")?);
    let snapshot = spawn(cluster, "m1", "volume snapshot create app_data")?;
    gate.await_reader()?;
    while !is_frozen(pid)? {
        gate.await_next_reader()?;
    }
    kill(cluster, gate, snapshot)?;
    cluster.wait_until("the task thaws without its daemon", SOON, || Ok(!is_frozen(pid)?))
}

fn is_frozen(pid: i32) -> Result<bool> {
    let cgroups = fs::read_to_string(format!("/proc/{pid}/cgroup"))?;
    let path =
        |controller: &str| cgroups.lines().find_map(|line| Some(line.split_once(controller)?.1.to_owned()));
    let file = match path(":freezer:") {
        Some(v1) => format!("/sys/fs/cgroup/freezer{v1}/freezer.state"),
        None => format!("/sys/fs/cgroup{}/cgroup.freeze", path("0::").context("the task has no cgroup")?),
    };
    Ok(matches!(fs::read_to_string(file)?.trim(), "FROZEN" | "1"))
}

/// Kills the daemon of w1 when a command reaches the gate.
fn kill_at(cluster: &TestCluster, mut gate: Gate, command: &str) -> Result<()> {
    let client = spawn(cluster, "m1", command)?;
    gate.await_reader()?;
    kill(cluster, gate, client)
}

fn kill(cluster: &TestCluster, gate: Gate, client: Child) -> Result<()> {
    cluster.on(cluster.node("w1").kill())?;
    drop(gate);
    failed(client.wait_with_output()?, "node w1")
}

/// Expects the lock of a restic that was killed with its daemon. Only pruning needs the repository to itself.
fn prune_despite_a_stale_lock(app: &App<'_>) -> Result<()> {
    let (spare, locks) = (app.snapshot()?, app.repository("m1")?.join("locks"));
    ensure!(fs::read_dir(&locks)?.count() > 0, "the killed restic left no lock");
    shoal(app.cluster, &format!("volume snapshot rm app_data {spare}"))?;
    ensure!(fs::read_dir(&locks)?.count() == 0, "the stale lock remains");
    Ok(())
}
