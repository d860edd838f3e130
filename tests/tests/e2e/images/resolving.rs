//! The image of a service is the one that its name stood for when it was asked for.

use super::{
    busybox,
    registry::{ADDR, Registry},
};
use anyhow::{Result, ensure};
use std::process::Command;
use tests::{
    cluster::{SOON, TestCluster},
    images,
};

/// The image of a service with its digest, and the platforms of its tasks.
fn image(cluster: &TestCluster, service: &str) -> Result<(String, String)> {
    let of_task = |field: &str| {
        let format = format!("{{{{.Spec.TaskTemplate.{field}}}}}");
        cluster.shoal(&["service", "inspect", "--format", &format, service])
    };
    Ok((of_task("ContainerSpec.Image")?.trim().to_owned(), of_task("Placement")?))
}

#[test]
fn a_service_keeps_its_image_until_it_is_named_again() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let registry = Registry::start(&cluster)?;
    let archive = busybox(&cluster, "app.tar", "app:1")?;
    let app = registry.push(&cluster, &archive, "app:1")?;
    cluster.shoal(&["service", "create", "-q", "--name", "app", &app])?;
    let (first, platforms) = image(&cluster, "app")?;
    ensure!(first.starts_with(&format!("{app}@sha256:")), "{first}");
    ensure!(platforms.contains("linux") && platforms.contains("64"), "{platforms}");
    ensure!(cluster.shoal(&["service", "ls", "--format", "{{.Image}}"])?.trim() == app);
    ensure!(cluster.shoal(&["service", "ps", "--format", "{{.Image}}", "app"])?.trim() == app);

    // The name gets another meaning.
    let changed = cluster.dir().join("changed.tar");
    images::busybox(
        &changed,
        "app:1",
        serde_json::json!({ "Cmd": ["sleep", "2000000"], "StopSignal": "SIGKILL" }),
    )?;
    registry.push(&cluster, &changed, "app:1")?;
    cluster.shoal(&["service", "update", "-q", "--force", "app"])?;
    ensure!(image(&cluster, "app")?.0 == first, "another update leaves the image alone");
    cluster.shoal(&["service", "update", "-q", "--image", &app, "app"])?;
    let second = image(&cluster, "app")?.0;
    ensure!(second != first && second.starts_with(&format!("{app}@sha256:")), "{second}");
    cluster.shoal(&["service", "update", "-q", "--no-resolve-image", "--image", &app, "app"])?;
    ensure!(image(&cluster, "app")?.0 == app, "nothing is asked");
    cluster.finish()
}

#[test]
fn nothing_waits_for_a_registry_that_is_gone() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let registry = Registry::start(&cluster)?;
    let app = registry.push(&cluster, &busybox(&cluster, "app.tar", "app:1")?, "app:1")?;
    let file = cluster.dir().join("compose.yaml");
    std::fs::write(&file, format!("services: {{web: {{image: '{app}'}}}}"))?;
    let deploy = ["stack", "deploy", "-q", "-c", &file.display().to_string(), "shop"];
    cluster.shoal(&deploy)?;
    let before = (image(&cluster, "shop_web")?, cluster.running("shop_web")?);
    cluster.shoal(&["image", "pull", "-q", &app])?;
    drop(registry);

    for (name, warns) in [(app.as_str(), true), ("loaded:1", false)] {
        if name == "loaded:1" {
            cluster.load(&busybox(&cluster, "loaded.tar", name)?)?;
        }
        let created = cluster.run("m1", &["service", "create", "-d", name])?;
        let said = String::from_utf8(created.stderr)?;
        ensure!(created.status.success() && said.contains("cannot resolve image") == warns, "{name}: {said}");
        ensure!(said.contains("warning") == warns, "{name}: {said}");
    }
    // A registry that can't be asked replaces no task.
    cluster.shoal(&deploy)?;
    ensure!((image(&cluster, "shop_web")?, cluster.running("shop_web")?) == before);
    cluster.finish()
}

#[test]
fn a_login_goes_with_the_service_and_is_seen_by_nobody() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let open = Registry::start(&cluster)?;
    let app = open.push(&cluster, &busybox(&cluster, "app.tar", "app:1")?, "app:1")?;
    drop(open);
    let _private = Registry::private(&cluster)?;
    cluster.shoal(&["service", "create", "-d", "--name", "stranger", &app])?;
    cluster.wait_until("the registry refuses", SOON, || {
        Ok(cluster.shoal(&["service", "ps", "--no-trunc", "stranger"])?.contains("denied access"))
    })?;
    cluster.shoal(&["service", "rm", "stranger"])?;

    let shoal = |args: &[&str]| -> Result<()> {
        let host = format!("unix://{}", cluster.node("m1").socket().display());
        let mut shoal = Command::new(tests::cluster::program()?);
        let output = shoal.args(args).env("SHOAL_HOST", host).env("DOCKER_CONFIG", cluster.dir()).output()?;
        ensure!(output.status.success(), "{output:?}");
        Ok(())
    };
    // eve:hunter2
    let login = "ZXZlOmh1bnRlcjI=";
    std::fs::write(
        cluster.dir().join("config.json"),
        format!(r#"{{"auths": {{"{ADDR}": {{"auth": "{login}"}}}}}}"#),
    )?;
    shoal(&["service", "create", "-q", "--with-registry-auth", "--name", "app", &app])?;
    ensure!(image(&cluster, "app")?.0.contains("@sha256:"));
    let running = cluster.running("app")?;
    shoal(&["service", "update", "-q", "--with-registry-auth", "app"])?;
    ensure!(cluster.running("app")? == running, "a login replaces no task");
    let mut seen = cluster.shoal(&["service", "inspect", "app"])?;
    for node in std::fs::read_dir(cluster.dir().join("run"))? {
        seen += &std::fs::read_to_string(node?.path().join("daemon.log")).unwrap_or_default();
    }
    ensure!(seen.contains("service created") && !seen.contains("hunter2") && !seen.contains(login), "{seen}");
    cluster.finish()
}

#[test]
fn one_login_of_the_cluster_is_good_for_all_services() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let open = Registry::start(&cluster)?;
    let app = open.push(&cluster, &busybox(&cluster, "app.tar", "app:1")?, "app:1")?;
    drop(open);
    let _private = Registry::private(&cluster)?;
    // As `docker login` leaves it.
    let login = |auth: &str| -> Result<(bool, String)> {
        let config = format!(r#"{{"auths": {{"{ADDR}": {{"auth": "{auth}"}}}}}}"#);
        std::fs::write(cluster.dir().join("config.json"), config)?;
        let mut shoal = Command::new(tests::cluster::program()?);
        shoal.args(["registry", "login", ADDR]).env("DOCKER_CONFIG", cluster.dir());
        shoal.env("SHOAL_HOST", format!("unix://{}", cluster.node("m1").socket().display()));
        let output = shoal.output()?;
        Ok((output.status.success(), String::from_utf8([output.stdout, output.stderr].concat())?))
    };
    // eve:wrong and eve:hunter2
    let (wrong, right) = ("ZXZlOndyb25n", "ZXZlOmh1bnRlcjI=");
    let (is_taken, said) = login(wrong)?;
    ensure!(!is_taken && said.contains("denied access") && !said.contains("wrong"), "{said}");
    ensure!(cluster.shoal(&["registry", "ls", "-q"])?.is_empty());
    let (is_taken, said) = login(right)?;
    ensure!(is_taken && said == format!("{ADDR}\n"), "{said}");

    cluster.shoal(&["service", "create", "-q", "--name", "app", &app])?;
    ensure!(image(&cluster, "app")?.0.contains("@sha256:"));
    let running = cluster.running("app")?;
    ensure!(login(right)?.0 && cluster.running("app")? == running, "a login replaces no task");
    let mut seen = cluster.shoal(&["service", "inspect", "app"])? + &cluster.shoal(&["registry", "ls"])?;
    for node in std::fs::read_dir(cluster.dir().join("run"))? {
        seen += &std::fs::read_to_string(node?.path().join("daemon.log")).unwrap_or_default();
    }
    ensure!(seen.contains(ADDR) && !seen.contains("hunter2") && !seen.contains(right), "{seen}");

    cluster.shoal(&["registry", "logout", ADDR])?;
    cluster.shoal(&["service", "rm", "app"])?;
    cluster.wait_until("the image is gone", SOON, || {
        Ok(cluster.shoal(&["image", "prune", "-af"]).is_ok()
            && cluster.shoal(&["image", "ls", "-q"])?.is_empty())
    })?;
    cluster.shoal(&["service", "create", "-d", "--name", "stranger", &app])?;
    cluster.wait_until("the registry refuses", SOON, || {
        Ok(cluster.shoal(&["service", "ps", "--no-trunc", "stranger"])?.contains("denied access"))
    })?;
    cluster.finish()
}
