//! Every volume command once, without faults.

use super::{app::App, newest};
use crate::routes::{await_output, rejected, shoal};
use anyhow::{Result, ensure};
use tests::cluster::{SOON, TestCluster};

const METADATA: &str = "busybox stat -c '%N %u:%g %a %h' . note hard soft";

#[test]
fn a_volume_is_backed_up_restored_and_moved() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.tolerate_slow_restarts()?;
    let app = App::start(&cluster, "w1")?;
    app.sh(
        "busybox ln note hard; busybox ln -s note soft; busybox chown 101:102 . note; busybox chmod 750 .",
    )?;
    let metadata = app.sh(METADATA)?;
    reject_replication(&app)?;
    let scheduled = add_a_policy(&app)?;

    app.write("second")?;
    let pid = app.pid()?;
    let stopped = shoal(&cluster, "volume snapshot create --mode stop app_data")?;
    app.await_note("w1", "second")?;
    ensure!(app.pid()? != pid, "mode stop did not stop the task");

    app.write("third")?;
    shoal(&cluster, "volume restore --as copy app_data")?;
    app.await_copy("w1", "copy", "second")?;
    shoal(&cluster, &format!("volume restore --snapshot {scheduled} app_data"))?;
    ensure!(app.sh("cat note")? == "first");
    ensure!(app.sh(METADATA)? == metadata);
    app.await_copy("w1", "app_data.replaced-", "third")?;
    shoal(&cluster, "volume restore --undo app_data")?;
    ensure!(app.sh("cat note")? == "third" && app.sh(METADATA)? == metadata);

    let dumped = dump(&app)?;
    app.expect_snapshots(&[&dumped, &stopped, &scheduled])?;

    app.write("fourth")?;
    shoal(&cluster, "volume move app_data m1")?;
    app.await_note("m1", "fourth")?;
    ensure!(app.sh(METADATA)? == metadata);
    app.await_copy("w1", "app_data.moved-", "fourth")?;

    shoal(&cluster, "stack rm app")?;
    shoal(&cluster, "volume snapshot verify app_data")?;
    let repository = app.repository("m1")?;
    ensure!(repository.exists());
    shoal(&cluster, "stack rm --volumes --snapshots --force app")?;
    ensure!(!repository.exists() && shoal(&cluster, "volume snapshot ls -q")?.is_empty());
    cluster.finish()
}

/// Checks that a cluster with one manager rejects each way to turn replication on, and changes nothing.
fn reject_replication(app: &App<'_>) -> Result<()> {
    const CAUSE: &str = "three managers";
    let (cluster, pid) = (app.cluster, app.pid()?);
    rejected(cluster, "volume update --replication on app_data", CAUSE)?;
    rejected(cluster, "swarm update --volume-replication on", CAUSE)?;
    let deployed = app.deploy("{x-replication: true}");
    ensure!(deployed.as_ref().is_err_and(|error| format!("{error:#}").contains(CAUSE)), "{deployed:?}");
    ensure!(!shoal(cluster, "volume ls --cluster")?.contains("REPLICATION"));
    ensure!(app.pid()? == pid && app.sh("cat note")? == "first");
    Ok(())
}

/// Returns the ID of the snapshot with which a new policy starts.
fn add_a_policy(app: &App<'_>) -> Result<String> {
    let (cluster, pid) = (app.cluster, app.pid()?);
    await_output(cluster, "status", &["1 volume unprotected"])?;
    app.deploy("{x-backup: '@yearly'}")?;
    cluster
        .wait_until("m1 has a snapshot", 2 * SOON, || Ok(newest(cluster, "app_data", "Copies")? == "m1"))?;
    await_output(cluster, "status", &["1 of 1 volumes backed up"])?;
    ensure!(app.pid()? == pid, "the policy or its snapshot replaced the task");
    newest(cluster, "app_data", "ID")
}

/// Takes a dump that fails and one that succeeds, and returns the ID of the second.
fn dump(app: &App<'_>) -> Result<String> {
    let cluster = app.cluster;
    cluster.shoal(&[
        "volume",
        "update",
        "--backup=@yearly,mode=dump",
        "--backup-before=echo before >>/data/hooks",
        "--backup-command=cat /data/hooks /data/rows",
        "--backup-after=echo after >>/data/hooks",
        "app_data",
    ])?;
    rejected(cluster, "volume snapshot create app_data", "/data/rows")?;
    app.sh("echo rows >rows")?;
    let id = app.snapshot()?;
    ensure!(shoal(cluster, "volume restore -o - app_data")? == "before\nafter\nbefore\nrows");
    rejected(cluster, "volume restore app_data", "is a dump")?;
    Ok(id)
}
