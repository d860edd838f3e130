//! The commands for the cluster's own images, on nodes and through contexts.

use crate::access::people::{done, refused};
use anyhow::{Result, ensure};
use serde_json::json;
use tests::{
    cluster::{SOON, TestCluster},
    docker_clients::{docker, docker_clients},
    images,
};

/// Writes an archive whose image differs for each version, and returns its path.
fn archive(cluster: &TestCluster, name: &str, version: u32) -> Result<String> {
    let path = cluster.dir().join(format!("image-{version}.tar"));
    let config = json!({ "Cmd": ["sleep", "1000000"], "StopSignal": "SIGKILL", "Env": [format!("VERSION={version}")] });
    images::busybox(&path, name, config)?;
    Ok(path.display().to_string())
}

/// Runs a command that must succeed, and returns its stderr.
fn warnings(cluster: &TestCluster, node: &str, command: &str) -> Result<String> {
    let output = cluster.run(node, &command.split_whitespace().collect::<Vec<_>>())?;
    let stderr = String::from_utf8(output.stderr)?;
    ensure!(output.status.success(), "shoal {command}: {stderr}");
    Ok(stderr)
}

fn image_of(cluster: &TestCluster, service: &str) -> Result<String> {
    let format = "{{.Spec.TaskTemplate.ContainerSpec.Image}}";
    Ok(cluster.shoal(&["service", "inspect", "--format", format, service])?.trim().to_owned())
}

#[test]
fn images_are_pushed_pulled_followed_listed_and_removed() -> Result<()> {
    const APP: &str = "shoal.internal/app:1";
    let cluster = TestCluster::start(2, 1)?;
    cluster.ignore_machine_load()?;
    let list =
        |format| cluster.shoal_on("m2", &["image", "ls", "--cluster", "--no-trunc", "--format", format]);
    let push = |version| {
        cluster.shoal(&["image", "load", "-i", &archive(&cluster, APP, version)?])?;
        cluster.shoal(&["image", "push", APP])?;
        anyhow::Ok(format!("{APP}@{}", list("{{.Digest}}")?.lines().last().unwrap_or_default()))
    };
    let first = push(1)?;
    cluster.wait_until("every node has a copy", SOON, || {
        Ok(list("{{.Reference}} {{.Copies}} {{.Nodes}}")? == format!("{APP} 3/3 m1,m2,w1\n"))
    })?;
    ensure!(cluster.shoal(&["status"])?.contains("Images        ok       1 of 1 replicated"));
    let df =
        |node| cluster.shoal_on(node, &["system", "df", "--format", "{{.Type}} {{.TotalCount}} {{.Active}}"]);
    ensure!(
        df("w1")? == "Images 0 0\nContainers 0 0\nLocal Volumes 0 0\nCluster Replicas 3 3\nBuild Cache 0 0\n",
        "{}",
        df("w1")?
    );

    cluster.shoal_on("m2", &["image", "pull", APP])?;
    ensure!(df("m2")?.starts_with("Images 1 0\n"));
    for client in docker_clients()? {
        const COPY: &str = "shoal.internal/copy:1";
        let on = |node, args: &[&str]| docker(&client, &cluster.node(node).docker_socket(), args);
        on("m2", &["tag", APP, COPY])?;
        let digest = first.split_once('@').unwrap_or_default().1;
        ensure!(on("m2", &["push", COPY])?.contains(digest) && on("m1", &["pull", COPY])?.contains(digest));
        cluster.shoal(&["image", "rm", "--cluster", COPY])?;
    }
    for (node, command, reason) in [
        ("m2", ["pull", "shoal.internal/missing"], "not found in the cluster"),
        ("m2", ["push", "shoal.internal/missing"], "no such image"),
        ("m2", ["pull", "shoal.internal:5000/app"], "has no network address"),
        ("w1", ["push", APP], "not a manager"),
        ("w1", ["pull", APP], "only for a task"),
    ] {
        let error = cluster.refused_on(node, &command)?;
        ensure!(error.contains(reason), "{command:?}: {error}");
    }

    let create =
        format!("service create -q --name app --constraint node.hostname==w1 --follow-image=1s {APP}");
    ensure!(warnings(&cluster, "m2", &create)?.is_empty() && image_of(&cluster, "app")? == first);
    ensure!(df("w1")?.starts_with("Images 1 1\nContainers 1 1\n"));
    let error = cluster.refused(&["image", "rm", "--cluster", &first])?;
    ensure!(error.contains("is used by a service"), "{error}");
    push(2)?;
    cluster.wait_until("the service follows the tag", SOON, || Ok(image_of(&cluster, "app")? != first))?;
    ensure!(cluster.shoal(&["image", "rm", "--cluster", APP])? == format!("Untagged: {APP}\n"));
    ensure!(list("{{.Tag}}")? == "<none>\n<none>\n", "the service and its revision keep their images");
    ensure!(cluster.refused(&["image", "rm", "--cluster", APP])?.contains("is not in the cluster"));

    // A published tag is pinned, and a manager that lacks it does not ask Docker Hub.
    cluster.shoal(&["image", "load", "-i", &archive(&cluster, "local:1", 3)?])?;
    for node in ["m1", "m2"] {
        let stderr = warnings(&cluster, node, &format!("service create -q --name {node} local:1"))?;
        ensure!(
            stderr.is_empty() && image_of(&cluster, node)?.starts_with("local:1@sha256:"),
            "{node}: {stderr}"
        );
    }
    warnings(&cluster, "m1", "service create -q --no-resolve-image --name unpinned local:1")?;
    let tasks = cluster.running("unpinned")?;
    warnings(&cluster, "m1", "service update -q --image local:1 unpinned")?;
    ensure!(cluster.running("unpinned")? == tasks, "the image that already ran replaced a task");

    cluster.shoal(&["image", "load", "-i", &archive(&cluster, "local:1", 4)?])?;
    for (command, service, expected) in
        [("update --image local:1", "m1", "4"), ("update --force", "m2", "4"), ("rollback", "m1", "3")]
    {
        warnings(&cluster, "m1", &format!("service {command} -q {service}"))?;
        let version = cluster.shoal(&["exec", &format!("{service}.1"), "sh", "-c", "echo $VERSION"])?;
        ensure!(version.trim() == expected, "{command}: {version}");
    }
    cluster.finish()
}

#[test]
fn users_load_list_and_remove_images_through_a_context_within_their_scope() -> Result<()> {
    const OWN: &str = "shoal.internal/shop/web:1";
    let cluster = TestCluster::start(2, 1)?;
    // This manager does not lead.
    let manager = format!("{}:2377", cluster.node("m2").addr());
    for (name, scope) in [("vera", "viewer"), ("otto", "operator"), ("stan", "operator --stack shop")] {
        let create = format!("user create -q --role {scope} {name}");
        let token = cluster.shoal(&create.split(' ').collect::<Vec<_>>())?;
        done(&cluster, &format!("context create --host {manager} --token {token} {name}"))?;
    }
    let (own, plain) = (archive(&cluster, OWN, 1)?, archive(&cluster, "plain:1", 2)?);
    refused(&cluster, &format!("-c vera image load -i {own}"), "requires an operator")?;
    refused(&cluster, &format!("-c stan image load -i {plain}"), "start with shoal.internal/shop/")?;
    ensure!(cluster.shoal_on("m2", &["image", "ls", "-q"])?.is_empty(), "a rejected image is in the store");

    ensure!(done(&cluster, &format!("-c stan image load -i {own}"))? == format!("Loaded image: {OWN}\n"));
    let label = "--label com.docker.stack.namespace=shop";
    done(&cluster, &format!("-c stan service create -q {label} --name shop_web --mode global {OWN}"))?;
    ensure!(image_of(&cluster, "shop_web")?.starts_with(&format!("{OWN}@sha256:")));
    done(&cluster, &format!("-c otto image load -i {plain}"))?;
    done(&cluster, "-c otto service create -q --constraint node.hostname==w1 plain:1")?;

    ensure!(done(&cluster, "-c vera image ls --cluster -q")? == format!("plain:1\n{OWN}\n"));
    ensure!(done(&cluster, "-c stan image ls --cluster -q")? == format!("{OWN}\n"));
    refused(&cluster, "-c stan image rm --cluster plain:1", "out of scope")?;
    done(&cluster, &format!("-c stan image rm --cluster {OWN}"))?;
    let audit = cluster.shoal(&["swarm", "audit", "--format", "{{.User}} {{.Call}} {{.Objects}}"])?;
    for start in [
        format!("stan LoadImage image {OWN} (sha256:"),
        "otto LoadImage image docker.io/library/plain:1 (sha256:".to_owned(),
        format!("stan RemoveClusterImage image {OWN} (removed)"),
    ] {
        ensure!(audit.lines().any(|line| line.starts_with(&start)), "`{start}` is not in\n{audit}");
    }
    ensure!(audit.matches("LoadImage").count() == 2, "{audit}");
    cluster.finish()
}
