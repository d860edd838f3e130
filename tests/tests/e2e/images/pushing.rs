//! Images that are sent to a registry, and come back from there.

use super::{
    busybox, load, names,
    registry::{ADDR, Registry},
    says,
};
use anyhow::{Context, Result, ensure};
use std::process::Command;
use tests::{
    cluster::TestCluster,
    docker_clients::{docker, docker_clients},
};

/// The digest that a registry has under a name, as skopeo finds it.
fn digest_there(cluster: &TestCluster, name: &str) -> Result<String> {
    let name = format!("docker://{name}");
    let asked = cluster.node("m1").exec_in_netns(move || {
        let mut skopeo = Command::new("skopeo");
        skopeo.args(["inspect", "--tls-verify=false", "--creds", "eve:hunter2", "--format", "{{.Digest}}"]);
        skopeo.arg(name).output()
    });
    let output = cluster.on(asked)?.context("skopeo can't be run")?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

#[test]
fn an_image_goes_to_a_registry_and_comes_back() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let registry = Registry::start(&cluster)?;
    load(&cluster, &busybox(&cluster, "app.tar", "app:1")?)?;
    let (app, copy) = (format!("{ADDR}/team/app:1"), format!("{ADDR}/team/app:copy"));
    cluster.shoal(&["image", "tag", "app:1", &app])?;
    says(&cluster.refused(&["push", &copy])?, &["` not found", "team/app:copy"])?;

    let push = |name: &str| {
        let output = cluster.run("m1", &["push", name])?;
        ensure!(output.status.success() && output.stdout == format!("{name}\n").as_bytes(), "{output:?}");
        Ok(String::from_utf8(output.stderr)?)
    };
    let told = push(&app)?;
    let digest = told.lines().find_map(|line| line.strip_prefix("Digest: ")).unwrap_or_default();
    ensure!(told.contains(": pushed") && !told.contains(": exists"), "{told}");
    ensure!(digest_there(&cluster, &app)? == digest, "{told}");
    cluster.shoal(&["image", "tag", "app:1", &copy])?;
    let again = push(&copy)?;
    ensure!(again.contains(": exists") && !again.contains(": pushed") && again.contains(digest), "{again}");

    for name in ["app:1", &app, &copy] {
        cluster.shoal(&["image", "rm", name])?;
    }
    ensure!(names(&cluster)?.is_empty());
    cluster.shoal(&["service", "create", "-q", "--name", "app", &app])?;
    ensure!(cluster.running("app")?.len() == 1, "what was pushed runs");
    drop(registry);
    says(&cluster.refused(&["push", &format!("{ADDR}/team/app@{digest}")])?, &["cannot reach registry"])?;
    cluster.finish()
}

#[test]
fn dockers_client_pushes_with_its_login() -> Result<()> {
    let clients = docker_clients()?;
    if clients.is_empty() {
        return Ok(());
    }
    let cluster = TestCluster::start(1, 0)?;
    let _registry = Registry::private(&cluster)?;
    let archive = busybox(&cluster, "app.tar", "app:1")?;
    for (nth, client) in clients.into_iter().enumerate() {
        let settings = tempfile::tempdir()?;
        let settings = settings.path().display().to_string();
        let ask = |args: &[&str]| {
            let args = [&["--config", &settings], args].concat();
            docker(&client, &cluster.node("m1").docker_socket(), &args)
        };
        load(&cluster, &archive)?;
        let app = format!("{ADDR}/app{nth}");
        let (one, two) = (format!("{app}:1"), format!("{app}:2"));
        ask(&["tag", "app:1", &one])?;
        ask(&["tag", "app:1", &two])?;
        let refused = ask(&["push", &one]).err().map(|error| error.to_string()).unwrap_or_default();
        ensure!(refused.contains("denied access"), "{refused}");
        let missing = ask(&["push", &format!("{app}:3")]).err().map(|error| error.to_string());
        ensure!(missing.is_some_and(|error| error.contains("No such image")));

        ask(&["login", "-u", "eve", "-p", "hunter2", ADDR])?;
        let pushed = ask(&["push", &one])?;
        let digest = digest_there(&cluster, &one)?;
        let last = format!("1: digest: {digest} size: ");
        ensure!(pushed.contains("The push refers to repository") && pushed.contains(&last), "{pushed}");
        let all = ask(&["push", "--all-tags", &app])?;
        ensure!(
            all.contains("Layer already exists") && all.contains(&format!("2: digest: {digest}")),
            "{all}"
        );

        ask(&["rmi", "-f", &one, &two, "app:1", &format!("{app}@{digest}")])?;
        ensure!(names(&cluster)?.is_empty(), "{:?}", names(&cluster)?);
        ensure!(ask(&["pull", "-q", &two])? == format!("{two}\n"));
        ensure!(ask(&["image", "inspect", "-f", "{{.Config.Cmd}}", &two])? == "[sleep 1000000]\n");
        ask(&["rmi", &two])?;
    }
    cluster.finish()
}
