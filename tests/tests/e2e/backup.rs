//! Clusters whose managers are lost: one that is left goes on alone, or a backup brings everything back. Containers notice nothing.

use anyhow::{Context, Result, ensure};
use std::{collections::BTreeMap, fs, path::Path, process::Command};
use tests::cluster::{SOON, TestCluster};

/// Runs a service on the worker, so that no manager that is lost takes a container along.
fn create(cluster: &TestCluster, name: &str) -> Result<BTreeMap<String, i32>> {
    let place = ["--constraint", "node.role==worker", "--constraint", "node.hostname==w1"];
    cluster.shoal(&[&["service", "create", "-q", "--name", name], &place[..], &["test:1"]].concat())?;
    cluster.processes("m1", name)
}

fn nodes(cluster: &TestCluster) -> Result<Vec<String>> {
    let format = "{{.Hostname}} {{.Status}} {{.ManagerStatus}}";
    Ok(cluster
        .shoal(&["node", "ls", "--format", format])?
        .lines()
        .map(|line| line.trim().to_owned())
        .collect())
}

fn log(cluster: &TestCluster, node: &str) -> Result<String> {
    Ok(fs::read_to_string(cluster.node(node).log())?)
}

/// Makes sure that something is written down that was done to the cluster: in its state, and in the manager's log.
fn ensure_written_down(cluster: &TestCluster, deed: &str) -> Result<()> {
    let audit =
        cluster.shoal(&["swarm", "audit", "--format", "{{.User}} {{.Call}} {{.Objects}} {{.Digest}}"])?;
    let record = audit.lines().find_map(|line| line.strip_prefix(deed)).context(audit.clone())?;
    ensure!(log(cluster, "m1")?.contains(record.trim()), "the manager's log lacks `{deed}`");
    Ok(())
}

#[test]
fn a_manager_that_is_left_goes_on_alone_and_the_others_become_workers_when_they_are_back() -> Result<()> {
    let cluster = TestCluster::start(3, 1)?;
    cluster.load_busybox()?;
    let before = create(&cluster, "app")?;
    ensure!(before.len() == 1);
    let refused = cluster.refused(&["swarm", "init", "--force-new-cluster"])?;
    ensure!(refused.contains("the cluster still has quorum"), "{refused}");

    cluster.on(cluster.node("m2").kill())?;
    cluster.on(cluster.node("m3").kill())?;
    cluster.wait_until("people are told what to do", SOON, || {
        Ok(cluster.refused(&["node", "ls"])?.contains("shoal swarm init --force-new-cluster"))
    })?;
    cluster.wait_until("it goes on alone", SOON, || {
        Ok(cluster.shoal(&["swarm", "init", "--force-new-cluster"])?.contains("is its only manager"))
    })?;
    cluster.wait_until("the worker follows it", SOON, || {
        Ok(nodes(&cluster)?.contains(&"w1 Ready".to_owned()))
    })?;
    ensure!(cluster.processes("m1", "app")? == before, "the container was touched");
    ensure_written_down(&cluster, "root Init the cluster, with --force-new-cluster")?;
    cluster.shoal(&["network", "create", "after"])?;

    // The others come back while it is away: they are a majority of the group that they know.
    cluster.on(cluster.node("m1").kill())?;
    cluster.on(cluster.node("m2").start())?;
    cluster.on(cluster.node("m3").start())?;
    cluster.wait_until("they go on in the past", SOON, || {
        Ok(cluster.shoal_on("m2", &["network", "create", "past"]).is_ok())
    })?;
    cluster.on(cluster.node("m1").start())?;
    cluster.wait_until("they notice", SOON, || {
        let logs = log(&cluster, "m2")? + &log(&cluster, "m3")?;
        // Their managers find that out, or their agents are told first that they are workers.
        Ok(logs.contains("the cluster was re-created without this manager; stopping")
            || logs.contains("demoted to worker"))
    })?;
    cluster.wait_until("both are workers", SOON, || {
        let nodes = nodes(&cluster)?;
        Ok(["m1 Ready Leader", "m2 Ready", "m3 Ready"]
            .iter()
            .all(|line| nodes.iter().any(|node| node == line)))
    })?;
    cluster.wait_until("they say so", SOON, || {
        let logs = [log(&cluster, "m2")?, log(&cluster, "m3")?];
        Ok(logs.iter().all(|log| log.contains("demoted to worker")))
    })?;
    cluster.wait_until("what they knew is kept", SOON, || {
        let written = ["m2", "m3"].map(|node| cluster.shoal_on(node, &["swarm", "backup", "ls", "-q"]));
        Ok(written.into_iter().collect::<Result<Vec<_>>>()?.iter().all(|list| !list.is_empty()))
    })?;
    cluster.wait_until("one is a manager again", SOON, || {
        Ok(cluster.shoal(&["node", "promote", "m2"]).is_ok()
            && nodes(&cluster)?.contains(&"m2 Ready Reachable".to_owned()))
    })?;
    ensure!(cluster.processes("m1", "app")? == before, "the container was touched");
    cluster.finish()
}

/// The managers: who leads, a follower that is left when the other two are lost, and the third.
fn managers(cluster: &TestCluster) -> Result<[&'static str; 3]> {
    let mut managers = ["m1", "m2", "m3"];
    let nodes = nodes(cluster)?;
    let leads = |name: &&str| nodes.contains(&format!("{name} Ready Leader"));
    let place = managers.iter().position(leads).context("no leader")?;
    managers.swap(0, place);
    Ok(managers)
}

#[test]
fn a_follower_that_went_on_alone_gives_way_to_a_later_founding() -> Result<()> {
    let cluster = TestCluster::start(3, 1)?;
    cluster.load_busybox()?;
    let before = create(&cluster, "app")?;
    let [leader, follower, third] = managers(&cluster)?;
    let listed = |via: &str, line: &str| -> Result<bool> {
        let format = "{{.Hostname}} {{.Status}} {{.ManagerStatus}}";
        let nodes = cluster.shoal_on(via, &["node", "ls", "--format", format])?;
        Ok(nodes.lines().any(|node| node.trim() == line))
    };
    let goes_on_alone = |node: &str| {
        cluster.wait_until(&format!("{node} goes on alone"), SOON, || {
            Ok(cluster
                .shoal_on(node, &["swarm", "init", "--force-new-cluster"])?
                .contains("is its only manager"))
        })?;
        let addr = cluster.node(node).addr().to_string();
        cluster.wait_until("the worker knows it and no other", SOON, || {
            let known = cluster.shoal_on("w1", &["info", "--format", "{{json .Swarm.RemoteManagers}}"])?;
            Ok(known.matches("\"Addr\"").count() == 1 && known.contains(&addr))
        })
    };
    cluster.on(cluster.node(leader).kill())?;
    cluster.on(cluster.node(third).kill())?;
    goes_on_alone(follower)?;
    cluster.shoal_on(follower, &["network", "create", "given-up"])?;

    // It is lost as well, and people go on with the one that led before.
    cluster.on(cluster.node(follower).kill())?;
    cluster.on(cluster.node(leader).start())?;
    goes_on_alone(leader)?;
    cluster.on(cluster.node(follower).start())?;
    cluster.on(cluster.node(third).start())?;
    for node in [follower, third] {
        cluster.wait_until(&format!("{node} is a worker"), SOON, || {
            Ok(listed(leader, &format!("{node} Ready"))?
                && log(&cluster, node)?.contains("demoted to worker"))
        })?;
    }
    // Its agent knew of no other manager that could have told it.
    ensure!(log(&cluster, follower)?.contains("the cluster was re-created without this manager; stopping"));
    let kept = cluster.shoal_on(follower, &["swarm", "backup", "ls", "-q"])?;
    ensure!(!kept.is_empty(), "what only the follower knew is not kept");
    ensure!(cluster.processes(leader, "app")? == before, "the container was touched");
    cluster.finish()
}

/// Takes everything that a node had.
fn destroy(cluster: &TestCluster, node: &str) -> Result<()> {
    let node = cluster.node(node);
    cluster.on(node.power_off())?;
    Ok(fs::remove_dir_all(node.data_dir())?)
}

fn restore(cluster: &TestCluster, key: &Path, backup: &Path) -> Vec<String> {
    let addr = cluster.node("m1").addr().to_string();
    let args = ["swarm", "backup", "restore", "--advertise-addr", &addr, "--key-file"];
    let files = [key, backup].map(|path| path.display().to_string());
    args.map(str::to_owned).into_iter().chain(files).collect()
}

#[test]
fn a_backup_brings_back_a_cluster_that_has_lost_all_its_managers() -> Result<()> {
    let cluster = TestCluster::start(3, 1)?;
    cluster.load_busybox()?;
    let old = create(&cluster, "old")?;
    let written = cluster.shoal(&["swarm", "backup", "create"])?;
    for manager in ["m1", "m2", "m3"] {
        cluster.wait_until("every manager has written one", SOON, || {
            Ok(cluster.shoal_on(manager, &["swarm", "backup", "ls", "-q"])?.lines().count() == 1)
        })?;
    }
    ensure!(Path::new(written.trim()).exists(), "{written}");
    let path = |name: &str| cluster.dir().join(name);
    let (key, backup) = (path("key"), path("cluster.backup"));
    fs::write(&key, cluster.shoal(&["swarm", "backup", "key"])?)?;
    cluster.shoal(&["swarm", "backup", "create", &backup.display().to_string()])?;
    let verified = cluster.shoal(&["swarm", "backup", "verify", &backup.display().to_string()])?;
    ensure!(
        verified.contains("can be restored") && verified.contains("(services: 1, tasks: 1, nodes: 4)"),
        "{verified}"
    );
    let new = create(&cluster, "new")?;
    let old_token = cluster.shoal(&["swarm", "join-token", "-q", "worker"])?;

    destroy(&cluster, "m1")?;
    cluster.on(cluster.node("m1").start())?;
    let refused = |key: &Path, backup: &Path| {
        let args = restore(&cluster, key, backup);
        cluster.refused(&args.iter().map(String::as_str).collect::<Vec<_>>())
    };
    cluster.wait_until("the others have a leader", SOON, || {
        Ok(cluster.shoal_on("m2", &["node", "ls"])?.contains("Leader"))
    })?;
    let said = refused(&key, &backup)?;
    ensure!(said.contains("is still running"), "{said}");
    ["m2", "m3"].iter().try_for_each(|node| destroy(&cluster, node))?;
    fs::write(path("other"), format!("SHLBAK-1-{}\n", "a".repeat(50)))?;
    let said = refused(&path("other"), &backup)?;
    ensure!(said.contains("is encrypted with key"), "{said}");
    let whole = fs::read(&backup)?;
    fs::write(path("cut"), &whole[..whole.len() - 1])?;
    let said = refused(&key, &path("cut"))?;
    ensure!(said.contains("the backup is truncated"), "{said}");

    // The machine has another network card now, which a real one announces.
    let flush = || Command::new("ip").args(["neigh", "flush", "all"]).status();
    ensure!(cluster.on(cluster.node("w1").exec_in_netns(flush))?.context("ip can't be run")?.success());
    let args = restore(&cluster, &key, &backup);
    let said = cluster.shoal(&args.iter().map(String::as_str).collect::<Vec<_>>())?;
    ensure!(said.contains("is its only manager") && said.contains("The join tokens were rotated"), "{said}");
    let token = cluster.shoal(&["swarm", "join-token", "-q", "worker"])?;
    ensure!(token != old_token, "who had the old token is let in");
    ensure_written_down(&cluster, "root RestoreBackup the cluster, from a backup")?;
    cluster
        .wait_until("the worker finds it", SOON, || Ok(nodes(&cluster)?.contains(&"w1 Ready".to_owned())))?;
    cluster.wait_until("the worker names what the backup does not know", SOON, || {
        let log = log(&cluster, "w1")?;
        let named = log.lines().find(|line| line.contains("tasks unknown to the re-created cluster"));
        Ok(named.context("nothing is named")?.contains(new.keys().next().context("a task")?))
    })?;
    ensure!(cluster.processes("m1", "old")? == old, "the container that the backup knows was touched");
    for (task, process) in &new {
        ensure!(Path::new(&format!("/proc/{process}")).exists(), "{task} was stopped at once");
    }
    // The backup has no images.
    cluster.load_on(&["m1"], &cluster.busybox()?)?;
    // It works: what is wanted now is done.
    create(&cluster, "later")?;
    // What the backup does not know runs on for minutes, so there would be something left.
    Ok(())
}

#[test]
fn every_manager_writes_a_backup_that_falls_due_though_nobody_asks() -> Result<()> {
    let cluster = TestCluster::start(3, 0)?;
    cluster.shoal(&["swarm", "update", "--backup-interval", "1m"])?;
    for manager in ["m1", "m2", "m3"] {
        // The leader takes up to a minute to see the new interval.
        cluster.wait_until(&format!("{manager} has a backup"), 3 * SOON, || {
            Ok(!cluster.shoal_on(manager, &["swarm", "backup", "ls", "-q"])?.is_empty())
        })?;
    }
    cluster.finish()
}

#[test]
fn a_backup_has_the_blobs_of_images_only_if_asked_and_a_new_node_runs_them() -> Result<()> {
    const OMITTED: &str = "the names of the cluster's images, but not their content";
    let cluster = TestCluster::start(1, 0)?;
    let stderr_of = |args: &[&str]| -> Result<String> {
        let output = cluster.run("m1", args)?;
        let stderr = String::from_utf8(output.stderr)?;
        ensure!(output.status.success(), "{stderr}");
        Ok(stderr)
    };
    let path = |name: &str| cluster.dir().join(name);
    let [names, full] = ["names.backup", "full.backup"].map(|name| path(name).display().to_string());
    ensure!(!stderr_of(&["swarm", "backup", "create", &names])?.contains(OMITTED));

    cluster.load_busybox()?;
    cluster.shoal(&["service", "create", "-q", "--name", "app", "--replicas", "0", "test:1"])?;
    fs::write(path("key"), cluster.shoal(&["swarm", "backup", "key"])?)?;
    for args in [&["create"][..], &["create", &names], &["verify", &names]] {
        let stderr = stderr_of(&[&["swarm", "backup"], args].concat())?;
        ensure!(stderr.contains(OMITTED) && stderr.contains("--with-images"), "{args:?}: {stderr}");
    }
    ensure!(cluster.refused(&["swarm", "backup", "create", "--with-images"])?.contains("<FILE>"));
    ensure!(!stderr_of(&["swarm", "backup", "create", "--with-images", &full])?.contains(OMITTED));
    let verified = cluster.shoal(&["swarm", "backup", "verify", &full])?;
    ensure!(verified.contains("It includes the cluster's images"), "{verified}");

    // This removes the node's image store too.
    destroy(&cluster, "m1")?;
    cluster.on(cluster.node("m1").start())?;
    let whole = fs::read(&full)?;
    fs::write(path("cut"), &whole[..whole.len() - 1])?;
    let restore_from = |file: &str| {
        let args = restore(&cluster, &path("key"), &path(file));
        stderr_of(&args.iter().map(String::as_str).collect::<Vec<_>>())
    };
    let error = restore_from("cut").err().context("a truncated backup was restored")?.to_string();
    ensure!(error.contains("the backup is truncated"), "{error}");
    ensure!(!cluster.node("m1").data_dir().join("replicas").exists(), "the failed restore left blobs");
    let stderr = restore_from("names.backup")?;
    ensure!(stderr.contains(OMITTED) && stderr.contains("load or push"), "{stderr}");
    cluster.shoal(&["swarm", "leave", "--force"])?;

    ensure!(!restore_from("full.backup")?.contains(OMITTED));
    cluster.shoal(&[
        "service",
        "update",
        "-d",
        "--constraint-add",
        "node.role==manager",
        "--replicas",
        "1",
        "app",
    ])?;
    cluster.wait_until("the service runs", SOON, || Ok(cluster.running("app")?.len() == 1))?;
    cluster.wait_until("the catalog lists the restored copies", SOON, || {
        let state = cluster.state("m1")?;
        let (node, blobs) = (state.managers().next().context("no manager")?.id, &state.catalog().blobs);
        Ok(!blobs.is_empty() && blobs.values().all(|blob| blob.replicas.contains(&node)))
    })?;
    let former =
        cluster.state("m1")?.nodes().find(|node| node.manager.is_none()).context("no former manager")?.id;
    cluster.shoal(&["node", "rm", "--force", &former.to_string()])?;
    cluster.finish()
}
