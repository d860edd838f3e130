//! Upgrades with releases, project files, snapshots, a bucket, alert channels and Linux bridges.

use super::{cli, level, restart};
use crate::{
    monitoring::receivers::{self, Receivers},
    routes::{await_output, printed, shoal, write},
    volume_backups::{
        app::App,
        bucket::{Bucket, SECRET, WRITER, seaweedfs},
        kinds::{Kinds, STACKS},
        newest, succeeded,
    },
};
use anyhow::{Context, Result, ensure};
use proto::feature_level::FEATURE_LEVEL;
use std::{fs, path::Path};
use tests::cluster::{ANY_DISK, SOON, TestCluster, program, program_before};

const DEPLOY: &str = "stack deploy -c site/compose.yaml site";
const SERVICES: [&str; 2] = ["app_db", "site_web"];
/// The host interface of the local network `lan`.
const BRIDGE: &str = "br-lan";
/// The locations of each snapshot of `app_data`, which is on w1.
const COPIES: &str = "m1, bucket";
/// The commands whose output the upgrade must not change.
const LISTINGS: [&str; 5] = [
    "stack history --format {{.Release}}/{{.CreatedAt}}/{{.Outcome}}/{{.Message}} site",
    "volume ls --cluster --format {{.Name}}/{{.BackupPolicy}}",
    "volume snapshot ls --format {{.ID}}/{{.Repository}}/{{.Copies}} app_data",
    "alert channel ls --format {{.Name}}/{{.Type}}",
    "inspect --format {{.Id}}/{{.State.Pid}} server client",
];

#[test]
fn releases_project_files_snapshots_alerts_and_bridges_survive_an_upgrade() -> Result<()> {
    let (Some(released), Some(seaweedfs), Some(ntfy)) =
        (program_before(), seaweedfs(), receivers::installed())
    else {
        return Ok(());
    };
    let current = program()?;
    let daemon_args = Vec::from_iter(ANY_DISK.into_iter().chain(["--alert-delay=4s"]));
    let cluster = TestCluster::start_as(&released, 1, 1, &daemon_args)?;
    // Under load, a deployment or a restart can outlast the alert delay.
    shoal(&cluster, "alert silence --for 1h --all")?;
    cluster.ignore_machine_load()?;
    cluster.tolerate_slow_restarts()?;
    let bucket = Bucket::start(&cluster, &seaweedfs)?;
    let app = App::start(&cluster, "w1")?;
    create_releases(&cluster, &released)?;
    create_bridge(&cluster, &released)?;
    let snapshot = back_up(&app, &bucket)?;
    let receivers = Receivers::start(&cluster, &ntfy)?;
    // The stack's other volume would get automatic snapshots with the upgrade.
    let names = shoal(&cluster, "volume ls --cluster --format {{.Name}}")?;
    let other = names.lines().find(|name| name.starts_with("site_")).context("the site has no volume")?;
    shoal(&cluster, &format!("volume update --backup off {other}"))?;
    let before = observe(&cluster)?;

    for node in ["w1", "m1"] {
        restart(&cluster, node, &current)?;
        cluster.wait_until("w1 has reconnected", SOON, || app.sh("true").map(|_| true))?;
        await_server(&cluster)?;
        let after = observe(&cluster)?;
        ensure!(after == before, "upgrading {node} changed {before:#?} to {after:#?}");
    }
    cluster.wait_until("the feature level has risen", SOON, || Ok(level(&cluster)? == FEATURE_LEVEL))?;
    for binary in [&current, &released] {
        cli(&cluster, binary, DEPLOY)?;
        let after = observe(&cluster)?;
        ensure!(after == before, "deploying with {} changed {before:#?} to {after:#?}", binary.display());
    }

    check_releases(&cluster, &current).context("releases and project files")?;
    check_bridge(&cluster).context("the Linux bridge")?;
    check_snapshots(&app, &snapshot).context("snapshots")?;
    check_alerts(&cluster, &receivers).context("alerts")?;

    drop((receivers, bucket));
    for line in ["stack rm site", "stack rm app"] {
        shoal(&cluster, line)?;
    }
    cluster.finish()
}

#[test]
fn no_kind_of_storage_replaces_a_task_in_an_upgrade() -> Result<()> {
    let Some(released) = program_before() else { return Ok(()) };
    let (current, cluster) = (program()?, TestCluster::start_as(&released, 1, 1, &ANY_DISK)?);
    cluster.tolerate_slow_restarts()?;
    let kinds = Kinds::prepare(&cluster)?;
    kinds.deploy(&released, "1")?;
    kinds.write("old")?;
    let tasks =
        || STACKS.iter().map(|stack| cluster.running(&format!("{stack}_app"))).collect::<Result<Vec<_>>>();
    let before = tasks()?;
    for node in ["w1", "m1"] {
        restart(&cluster, node, &current)?;
    }
    cluster.wait_until("the feature level has risen", SOON, || Ok(level(&cluster)? == FEATURE_LEVEL))?;
    kinds.expect("old", "first")?;
    assert_eq!(tasks()?, before);
    // The server's read-only project file becomes a copy.
    kinds.deploy(&current, "1")?;
    assert_eq!(tasks()?[1], before[1]);
    kinds.deploy(&current, "2")?;
    kinds.expect("old", "first")?;
    shoal(&cluster, "stack rm server laptop")?;
    cluster.finish()
}

#[test]
fn a_volume_with_several_copies_and_one_in_the_middle_of_a_move_survive_an_upgrade() -> Result<()> {
    let Some(released) = program_before() else { return Ok(()) };
    let (current, cluster) = (program()?, TestCluster::start_as(&released, 1, 1, &ANY_DISK)?);
    cluster.tolerate_slow_restarts()?;
    let app = App::start(&cluster, "w1")?;
    let options = "--replicas 2 --replicas-max-per-node 1 --update-monitor 100ms --stop-signal KILL";
    let create = format!(
        "service create -q --name web {options} --mount src=uploads,dst=/data test:1 /bin/sleep 1000000"
    );
    cli(&cluster, &released, &create)?;
    let sh = |slot: &str, script: &str| cluster.shoal(&["exec", slot, "/bin/sh", "-ec", script]);
    for slot in ["web.1", "web.2"] {
        sh(slot, &format!("echo -n {slot} >/data/name"))?;
    }
    let tasks = || Ok::<_, anyhow::Error>([cluster.running("web")?, cluster.running("app_db")?]);
    let (before, mut gate) = (tasks()?, app.gate("w1")?);
    let mut client = cluster.spawn("m1", &["volume", "move", "app_data", "m1"])?;
    gate.await_reader()?;
    // An interrupt would cancel the move.
    client.kill().and_then(|()| client.wait())?;

    restart(&cluster, "m1", &current)?;
    cluster.wait_until("w1 has reconnected", SOON, || app.sh("true").map(|_| true))?;
    assert_eq!(tasks()?, before);
    drop(gate);
    app.await_note("m1", "first")?;
    restart(&cluster, "w1", &current)?;
    cluster.wait_until("the feature level has risen", SOON, || Ok(level(&cluster)? == FEATURE_LEVEL))?;
    assert_eq!(tasks()?[0], before[0]);

    let listed = shoal(&cluster, "volume ls --cluster --filter name=uploads --format {{.Status}}")?;
    assert_eq!(listed, "used (per node)\nused (per node)");
    shoal(&cluster, "service update -q --force web")?;
    for slot in ["web.1", "web.2"] {
        assert_eq!(sh(slot, "cat /data/name")?, slot);
    }
    shoal(&cluster, "service rm web")?;
    shoal(&cluster, "stack rm app")?;
    cluster.finish()
}

/// Deploys two releases of `site.yaml` that differ in a project file, and appends to a writable one in the container.
fn create_releases(cluster: &TestCluster, released: &Path) -> Result<()> {
    for directory in ["site/html", "site/state"] {
        fs::create_dir_all(cluster.dir().join(directory))?;
    }
    write(cluster, "site/compose.yaml", include_str!("site.yaml"))?;
    write(cluster, "site/state/notes", "sent\n")?;
    release(cluster, released, "page-1")?;
    release(cluster, released, "page-2")?;
    cluster.shoal(&["exec", "site_web", "sh", "-c", "echo written >>/state/notes"]).map(drop)
}

/// Deploys `site` with this content of its read-only project file.
fn release(cluster: &TestCluster, binary: &Path, page: &str) -> Result<()> {
    write(cluster, "site/html/page", &format!("{page}\n"))?;
    cli(cluster, binary, &format!("{DEPLOY} --message {page}")).map(drop)
}

/// Starts two standalone containers in a Linux bridge on m1.
fn create_bridge(cluster: &TestCluster, released: &Path) -> Result<()> {
    let create = format!("network create --scope local -o com.docker.network.bridge.name={BRIDGE} lan");
    for line in [
        create.as_str(),
        "run -d --name server --network lan -p 8080:80 test:1 httpd -f -h /etc",
        "run -d --name client --network lan test:1",
    ] {
        cli(cluster, released, line)?;
    }
    await_server(cluster)
}

fn await_server(cluster: &TestCluster) -> Result<()> {
    let curl = format!("curl -fsSm5 --noproxy '*' http://{}:8080/passwd", cluster.node("m1").addr());
    cluster.wait_until("the server responds by name and on its published port", SOON, || {
        let pages = [
            shoal(cluster, "exec client wget -qO- http://server/passwd")?,
            cluster.sh_on("w1", "host", &curl)?,
        ];
        Ok(pages.iter().all(|page| page.starts_with("root:")))
    })
}

/// Sets the bucket and a backup policy, and returns the ID of the policy's first snapshot.
fn back_up(app: &App<'_>, bucket: &Bucket) -> Result<String> {
    let cluster = app.cluster;
    succeeded(cluster, bucket.run(cluster, "target set", WRITER, SECRET)?)?;
    app.deploy("{x-backup: {cron: '@yearly', mode: live}}")?;
    cluster.wait_until("m1 and the bucket have a snapshot", 4 * SOON, || {
        Ok(newest(cluster, "app_data", "Copies")? == COPIES)
    })?;
    newest(cluster, "app_data", "ID")
}

/// Returns the listings, the tasks with their nodes and PIDs, and the interface index and ports of the bridge.
fn observe(cluster: &TestCluster) -> Result<Vec<String>> {
    let mut observed = LISTINGS.iter().map(|line| shoal(cluster, line)).collect::<Result<Vec<_>>>()?;
    for service in SERVICES {
        observed.push(format!("{:?} {:?}", cluster.running(service)?, cluster.container(service)?));
    }
    observed.push(cluster.sh_on(
        "m1",
        "host",
        &format!("cd /sys/class/net/{BRIDGE} && cat ifindex && ls brif"),
    )?);
    Ok(observed)
}

/// Rolls back to the first release, whose page only the cluster has, and deploys a new one.
fn check_releases(cluster: &TestCluster, current: &Path) -> Result<()> {
    let check_files = |page: &str| -> Result<()> {
        let found = shoal(cluster, "exec site_web cat /html/page /state/notes")?;
        ensure!(found == format!("{page}\nsent\nwritten"), "expected {page}, but the files hold {found:?}");
        Ok(())
    };
    check_files("page-2")?;
    await_output(cluster, "service logs --raw site_web", &["page-1", "page-2"])?;
    shoal(cluster, "stack rollback --to 1 site")?;
    check_files("page-1")?;
    release(cluster, current, "page-3")?;
    check_files("page-3")?;
    let history = "stack history --format {{.Release}}/{{.Outcome}} site";
    await_output(cluster, history, &["3/succeeded", "4/succeeded"]).map(drop)
}

/// Attaches a new and a restarted container to the bridge, and removes it.
fn check_bridge(cluster: &TestCluster) -> Result<()> {
    shoal(cluster, "run --rm --network lan test:1 wget -qO- http://server/passwd")?;
    shoal(cluster, "restart server")?;
    await_server(cluster)?;
    shoal(cluster, "rm -f server client")?;
    shoal(cluster, "network rm lan")?;
    cluster.wait_until("the bridge's interface is removed", SOON, || {
        Ok(!cluster.sh_on("m1", "host", "ls /sys/class/net")?.contains(BRIDGE))
    })
}

/// Adds a snapshot to both repositories, and restores the old one from each.
fn check_snapshots(app: &App<'_>, old: &str) -> Result<()> {
    const FALLBACK: &str = "used another copy";
    let cluster = app.cluster;
    app.write("second")?;
    let new = app.snapshot()?;
    app.expect_snapshots(&[new.as_str(), old])?;
    ensure!(newest(cluster, "app_data", "Copies")? == COPIES);

    let output = printed(cluster, &format!("volume restore --snapshot {old} --as copy app_data"))?;
    ensure!(!output.contains(FALLBACK), "{output}");
    app.await_copy("w1", "copy", "first").context(output)?;

    let (repository, hidden) = (app.repository("m1")?, cluster.dir().join("repository"));
    fs::rename(&repository, &hidden)?;
    let output = printed(cluster, &format!("volume restore --snapshot {old} app_data"))?;
    ensure!(output.contains(FALLBACK), "{output}");
    app.await_note("w1", "first").context(output)?;
    Ok(fs::rename(hidden, repository)?)
}

/// Ends the silence, and makes a backup fail, which both channels must report.
fn check_alerts(cluster: &TestCluster, receivers: &Receivers<'_>) -> Result<()> {
    shoal(cluster, "volume update --backup @yearly,mode=live --backup-before false app_data")?;
    cluster.refused(&["volume", "snapshot", "create", "app_data"])?;
    // An upgraded cluster in clear has an alert until a user chooses.
    shoal(cluster, "swarm update --encrypt=false")?;
    // Several alerts would be grouped under another title.
    cluster.wait_until("the failed backup is the only alert, and is silenced", 2 * SOON, || {
        let alerts = shoal(cluster, "alert ls --format {{.Subject}}={{.State}}")?;
        ensure!(alerts == "volume/app_data=silenced", "the alerts are {alerts:?}");
        Ok(true)
    })?;
    shoal(cluster, "alert silence --end --all")?;
    receivers.expect_among_others("Problem: app_data")
}
