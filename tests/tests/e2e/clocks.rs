//! Clocks that are wrong, end to end: they cost no election, no task and no change, and whoever is kept out by one says so.

use anyhow::{Context, Result, ensure};
use std::{fs, path::Path, process::Command, time::Duration};
use tests::cluster::{SOON, TestCluster, Wrong};

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(24 * 3600);
const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);

/// What a manager's log says when it stands for election.
const STANDING: &str = "starting an election";

/// What wrong clocks must not change: who leads, how often anybody stood for election, and the tasks that run.
#[derive(Debug, PartialEq)]
struct Present {
    nodes: String,
    elections: usize,
    tasks: Vec<(String, String, String)>,
}

fn present(cluster: &TestCluster, via: &str) -> Result<Present> {
    let logs = cluster.names().into_iter().map(|name| fs::read_to_string(cluster.node(&name).log()));
    let mut tasks = cluster.running_via(via, "app")?;
    tasks.sort();
    Ok(Present {
        nodes: cluster
            .shoal_on(via, &["node", "ls", "--format", "{{.Hostname}} {{.Status}} {{.ManagerStatus}}"])?,
        elections: logs.map(|log| Ok(log?.matches(STANDING).count())).sum::<Result<usize>>()?,
        tasks,
    })
}

/// A cluster with clocks and a service.
fn start(managers: u8, workers: u8) -> Result<TestCluster> {
    let cluster = TestCluster::start_with_clocks(managers, workers)?;
    cluster.load_busybox()?;
    cluster.shoal(&["service", "create", "-q", "--name", "app", "--replicas", "4", "test:1"])?;
    Ok(cluster)
}

fn all_take_part(cluster: &TestCluster, via: &str) -> Result<()> {
    cluster.wait_until("all nodes take part", SOON, || {
        let nodes = cluster.shoal_on(via, &["node", "ls", "--format", "{{.Status}} {{.ManagerStatus}}"])?;
        Ok(nodes.lines().all(|line| line.starts_with("Ready") && !line.ends_with("Unreachable")))
    })
}

/// Changes something through each manager.
fn change(cluster: &TestCluster, count: &mut u32) -> Result<()> {
    for manager in ["m1", "m2", "m3"] {
        *count += 1;
        let label = format!("count={count}");
        cluster.shoal_on(manager, &["node", "update", "--label-add", &label, "m1"])?;
        let format = "{{index .Spec.Labels \"count\"}}";
        let found = cluster.shoal_on(manager, &["node", "inspect", "--format", format, "m1"])?;
        ensure!(found.trim() == count.to_string(), "{manager} says {found} after {label}");
    }
    Ok(())
}

#[test]
fn a_clock_that_is_set_elects_nobody_and_costs_no_task() -> Result<()> {
    let cluster = start(3, 1)?;
    all_take_part(&cluster, "m1")?;
    let (before, mut count) = (present(&cluster, "m1")?, 0);
    let mut check = |nodes: &[String], wrong: Wrong| {
        nodes.iter().try_for_each(|node| cluster.set_clock(node, Some(wrong)))?;
        change(&cluster, &mut count)?;
        nodes.iter().try_for_each(|node| cluster.set_clock(node, None))?;
        change(&cluster, &mut count)?;
        let now = present(&cluster, "m1")?;
        ensure!(now == before, "{wrong:?} on {nodes:?} has made {now:?} of {before:?}");
        Ok(())
    };
    for by in [3 * MINUTE, 5 * HOUR, 40 * DAY] {
        for wrong in [Wrong::Ahead(by), Wrong::Behind(by)] {
            for node in cluster.names() {
                check(&[node], wrong)?;
            }
            check(&cluster.names(), wrong)?;
        }
    }
    cluster.finish()
}

#[test]
fn a_node_whose_clock_is_wrong_is_told_so_when_it_joins() -> Result<()> {
    let cluster = TestCluster::start_with_clocks(1, 1)?;
    cluster.shoal_on("w1", &["swarm", "leave"])?;
    cluster.shoal(&["node", "rm", "w1"])?;
    let token = cluster.shoal(&["swarm", "join-token", "-q", "worker"])?;
    let addr = format!("{}:2377", cluster.node("m1").addr());
    let join = ["swarm", "join", "--token", token.trim(), &addr];
    for (wrong, said) in [
        (Wrong::Behind(2 * DAY), "only becomes valid in 47 hours"),
        (Wrong::Ahead(100 * DAY), "has been expired for"),
    ] {
        cluster.set_clock("w1", Some(wrong))?;
        let refused = cluster.refused_on("w1", &join)?;
        ensure!(
            refused.contains(said) && refused.contains("correct the wrong clock"),
            "{wrong:?}: {refused}"
        );
    }
    // A little does no harm.
    cluster.set_clock("w1", Some(Wrong::Behind(50 * MINUTE)))?;
    cluster.shoal_on("w1", &join)?;
    all_take_part(&cluster, "m1")?;

    cluster.on(cluster.node("w1").kill())?;
    cluster.set_clock("w1", Some(Wrong::Behind(2 * DAY)))?;
    cluster.on(cluster.node("w1").start())?;
    cluster.wait_until("`info` names the clock", SOON, || {
        Ok(cluster.shoal_on("w1", &["info"])?.contains("correct the wrong clock"))
    })?;
    cluster.set_clock("w1", None)?;
    all_take_part(&cluster, "m1")?;
    cluster.finish()
}

#[test]
fn a_cluster_that_was_off_until_all_certificates_had_ended_goes_on() -> Result<()> {
    let cluster = start(3, 1)?;
    let before = present(&cluster, "m1")?.tasks;
    let backups = |manager| cluster.shoal_on(manager, &["swarm", "backup", "ls", "-q"]);
    ensure!(backups("m1")?.is_empty(), "there is a backup already");
    for name in cluster.names() {
        cluster.on(cluster.node(&name).kill())?;
    }
    for name in cluster.names() {
        cluster.set_clock(&name, Some(Wrong::Ahead(3 * YEAR)))?;
        cluster.on(cluster.node(&name).start())?;
    }
    all_take_part(&cluster, "m1")?;
    change(&cluster, &mut 0)?;
    let now = present(&cluster, "m1")?.tasks;
    ensure!(now == before, "{now:?} run instead of {before:?}");
    for manager in ["m1", "m2", "m3"] {
        cluster.wait_until("each manager writes the backup that is due", SOON, || {
            Ok(!backups(manager)?.is_empty())
        })?;
    }
    cluster.finish()
}

#[test]
fn a_manager_whose_certificate_has_ended_founds_the_cluster_anew_and_its_workers_follow() -> Result<()> {
    let cluster = start(3, 1)?;
    let stay = |task: &(String, String, String)| ["m1", "w1"].contains(&task.1.as_str());
    let before: Vec<_> = cluster.running("app")?.into_iter().filter(stay).collect();
    for name in cluster.names() {
        cluster.on(cluster.node(&name).kill())?;
    }
    for name in ["m1", "w1"] {
        cluster.set_clock(name, Some(Wrong::Ahead(YEAR)))?;
        cluster.on(cluster.node(name).start())?;
    }
    cluster.wait_until("it is founded anew", SOON, || {
        Ok(cluster.shoal(&["swarm", "init", "--force-new-cluster"])?.contains("is its only manager"))
    })?;
    let addr = format!("{}:2377", cluster.node("m1").addr());
    cluster.wait_until("the worker knows that it is the only manager", SOON, || {
        let known = ["info", "--format", "{{range .Swarm.RemoteManagers}}{{.Addr}} {{end}}"];
        Ok(cluster.shoal_on("w1", &known)?.trim() == addr)
    })?;
    let now = cluster.running("app")?;
    ensure!(!before.is_empty() && before.iter().all(|task| now.contains(task)), "{now:?} after {before:?}");
    // The other managers are gone for good.
    Ok(())
}

/// Stops a node, does something, and starts it with another clock.
fn restart_at(
    cluster: &TestCluster,
    name: &str,
    ahead: Duration,
    meanwhile: impl FnOnce() -> Result<()>,
) -> Result<()> {
    cluster.on(cluster.node(name).kill())?;
    meanwhile()?;
    cluster.set_clock(name, Some(Wrong::Ahead(ahead)))?;
    cluster.on(cluster.node(name).start())
}

#[test]
fn an_older_copy_of_a_node_gets_in_no_more_once_its_certificate_has_ended_and_the_node_does() -> Result<()> {
    let cluster = TestCluster::start_with_clocks(1, 1)?;
    let worker = cluster.node("w1");
    let (identity, older, newest) =
        (worker.data_dir().join("identity"), cluster.dir().join("older"), cluster.dir().join("newest"));
    // Its certificates come by the manager's clock, and so are due at once by its own.
    restart_at(&cluster, "w1", 80 * DAY, || copy(&identity, &older))?;
    cluster.wait_until("it has renewed its certificate some times", SOON, || {
        Ok(fs::read_to_string(worker.log())?.matches("certificate renewed").count() > 3)
    })?;

    restart_at(&cluster, "w1", YEAR, || {
        fs::rename(&identity, &newest)?;
        restart_at(&cluster, "m1", YEAR, || copy(&older, &identity))
    })?;
    cluster.wait_until("the copy is refused and told why", SOON, || {
        Ok(fs::read_to_string(worker.log())?.contains("its disk is an older copy"))
    })?;
    cluster.wait_until("it is missed", SOON, || {
        Ok(cluster.shoal(&["node", "ls", "--format", "{{.Hostname}} {{.Status}}"])?.contains("w1 Down"))
    })?;
    restart_at(&cluster, "w1", YEAR, || {
        fs::remove_dir_all(&identity)?;
        Ok(fs::rename(&newest, &identity)?)
    })?;
    all_take_part(&cluster, "m1")?;
    cluster.finish()
}

fn copy(from: &Path, to: &Path) -> Result<()> {
    let copied = Command::new("cp").arg("-a").arg(from).arg(to).status()?;
    ensure!(copied.success(), "{} can't be copied", from.display());
    Ok(())
}

#[test]
fn a_node_that_joined_while_the_leaders_clock_was_ahead_stays_when_that_is_right_again() -> Result<()> {
    let cluster = TestCluster::start_with_clocks(3, 1)?;
    cluster.shoal_on("w1", &["swarm", "leave"])?;
    cluster.shoal(&["node", "rm", "w1"])?;
    let nodes = cluster.shoal(&["node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}"])?;
    let leader = nodes.lines().find_map(|line| line.strip_suffix(" Leader")).context("no leader")?;
    cluster.set_clock(leader, Some(Wrong::Ahead(20 * DAY)))?;
    let token = cluster.shoal(&["swarm", "join-token", "-q", "worker"])?;
    let addr = format!("{}:2377", cluster.node(leader).addr());
    cluster.shoal_on("w1", &["swarm", "join", "--token", token.trim(), &addr])?;

    all_take_part(&cluster, "m1")?;
    cluster.set_clock(leader, None)?;
    cluster.on(cluster.node("w1").kill())?;
    cluster.wait_until("it is missed", SOON, || {
        let nodes = cluster.shoal(&["node", "ls", "--format", "{{.Hostname}} {{.Status}}"])?;
        Ok(nodes.lines().any(|line| line == "w1 Down"))
    })?;
    cluster.on(cluster.node("w1").start())?;
    all_take_part(&cluster, "m1")?;
    cluster.finish()
}
