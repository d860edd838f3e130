//! Registries that are on another machine than who pulls.

use super::{busybox, registry::Registry, says};
use anyhow::{Result, ensure};
use std::{fs, process::Command};
use tests::cluster::{SOON, TestCluster, program};

/// Fills an open registry, and says by which address other nodes find it.
fn filled(cluster: &TestCluster) -> Result<(Registry, String)> {
    let registry = Registry::start(cluster)?;
    registry.push(cluster, &busybox(cluster, "app.tar", "app:1")?, "app:1")?;
    Ok((registry, format!("{}:5000", cluster.node("m1").addr())))
}

/// Gives the cluster a login, as `docker login` leaves it.
fn share_login(cluster: &TestCluster, registry: &str, auth: &str) -> Result<()> {
    let config = format!(r#"{{"auths": {{"{registry}": {{"auth": "{auth}"}}}}}}"#);
    fs::write(cluster.dir().join("config.json"), config)?;
    let mut shoal = Command::new(program()?);
    shoal.args(["registry", "login", registry]).env("DOCKER_CONFIG", cluster.dir());
    let output =
        shoal.env("SHOAL_HOST", format!("unix://{}", cluster.node("m1").socket().display())).output()?;
    ensure!(output.status.success(), "{output:?}");
    Ok(())
}

#[test]
fn one_without_tls_is_not_asked_unless_it_is_named_as_insecure() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    let (_registry, address) = filled(&cluster)?;
    says(
        &cluster.refused_on("w1", &["image", "pull", &format!("{address}/app:1")])?,
        &["--insecure-registry"],
    )?;
    cluster.finish()
}

#[test]
fn a_worker_pulls_with_the_clusters_login_and_with_the_next_one_when_that_has_changed() -> Result<()> {
    let cluster = TestCluster::start_with(1, 1, &["--insecure-registry=0.0.0.0/0"])?;
    let (open, address) = filled(&cluster)?;
    drop(open);
    let private = Registry::private(&cluster)?;
    // eve:hunter2
    share_login(&cluster, &address, "ZXZlOmh1bnRlcjI=")?;
    let create =
        "service create -q --name app --replicas 0 --restart-delay 1s --constraint node.role==worker";
    let app = format!("{address}/app:1");
    cluster.shoal(&create.split(' ').chain([app.as_str()]).collect::<Vec<_>>())?;
    let image =
        cluster.shoal(&["service", "inspect", "-f", "{{.Spec.TaskTemplate.ContainerSpec.Image}}", "app"])?;
    ensure!(image.starts_with(&format!("{app}@sha256:")), "{image}");

    drop(private);
    let _private = Registry::with_another_password(&cluster)?;
    cluster.shoal(&["service", "scale", "-d", "app=1"])?;
    cluster.wait_until("the registry refuses the worker", SOON, || {
        Ok(cluster.shoal(&["service", "ps", "--no-trunc", "app"])?.contains("denied access"))
    })?;
    // eve:sesame
    share_login(&cluster, &address, "ZXZlOnNlc2FtZQ==")?;
    cluster.wait_until("its task runs", SOON, || Ok(cluster.containers_running("w1")? == 1))?;
    cluster.finish()
}
