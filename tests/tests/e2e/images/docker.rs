//! Docker's own client with the node's images: pulled with a login, listed, tagged, saved, removed and loaded again.

use super::{
    busybox, names,
    registry::{ADDR, Registry},
};
use anyhow::{Result, ensure};
use std::collections::BTreeSet;
use tests::{
    cluster::TestCluster,
    docker_clients::{docker, docker_clients},
};

#[test]
fn dockers_client_brings_images_and_takes_them_away() -> Result<()> {
    let clients = docker_clients()?;
    if clients.is_empty() {
        return Ok(());
    }
    let cluster = TestCluster::start(1, 0)?;
    let archive = busybox(&cluster, "app.tar", "app:1")?;
    let app = Registry::start(&cluster)?.push(&cluster, &archive, "app:1")?;
    let _registry = Registry::private(&cluster)?;
    let saved = cluster.dir().join("saved.tar").display().to_string();
    for client in clients {
        let settings = tempfile::tempdir()?;
        let settings = settings.path().display().to_string();
        let ask = |args: &[&str]| {
            let args = [&["--config", &settings], args].concat();
            docker(&client, &cluster.node("m1").docker_socket(), &args)
        };
        let refused = |args: &[&str], words: &str| {
            let said = ask(args).err().map(|error| error.to_string()).unwrap_or_default();
            ensure!(said.contains(words), "{args:?} is not refused with `{words}`: {said:?}");
            Ok(())
        };
        refused(&["pull", &app], "denied access")?;
        refused(&["login", "-u", "eve", "-p", "wrong", ADDR], "denied access")?;
        ensure!(ask(&["login", "-u", "eve", "-p", "hunter2", ADDR])?.contains("Login Succeeded"));
        let pulled = ask(&["pull", &app])?;
        ensure!(
            pulled.contains("Pull complete") && pulled.contains("Status: Downloaded newer image"),
            "{pulled}"
        );
        ensure!(
            ask(&["image", "inspect", "-f", "{{.Os}} {{.Config.Cmd}}", &app])? == "linux [sleep 1000000]\n"
        );
        ensure!(ask(&["history", "-q", &app])?.lines().count() == 1);
        ask(&["tag", &app, "mine:2"])?;
        refused(&["tag", "nothing", "mine:3"], "No such image: nothing")?;
        ask(&["save", "-o", &saved, "mine:2"])?;
        let removed = ask(&["rmi", &app, "mine:2"])?;
        ensure!(removed.contains("Untagged: mine:2") && removed.contains("Deleted: sha256:"), "{removed}");
        ensure!(names(&cluster)?.is_empty());
        refused(&["image", "inspect", "mine:2"], "No such image: mine:2")?;

        ensure!(ask(&["load", "-i", &saved])?.contains("Loaded image: mine:2"));
        ensure!(names(&cluster)? == BTreeSet::from(["mine:2".to_owned()]));
        cluster.shoal(&["service", "create", "-q", "--name", "app", "mine:2"])?;
        ensure!(!ask(&["image", "prune", "-af"])?.contains("Deleted"), "a container uses it");
        cluster.shoal(&["service", "rm", "app"])?;
        cluster.wait_until("its container is gone", tests::cluster::SOON, || {
            ask(&["image", "prune", "-af"])?;
            Ok(names(&cluster)?.is_empty())
        })?;
    }
    cluster.finish()
}
