//! A service that follows its image gets what is pushed under its tag, or under newer ones, and goes back from what does not run.

use super::registry::Registry;
use anyhow::{Result, ensure};
use serde_json::json;
use tests::{
    cluster::{Load, SOON, TestCluster},
    images,
};

/// Has a name stand for an image that runs this.
fn push(cluster: &TestCluster, registry: &Registry, name: &str, command: &[&str]) -> Result<String> {
    let archive = cluster.dir().join("app.tar");
    images::busybox(&archive, name, json!({ "Cmd": command, "StopSignal": "SIGKILL" }))?;
    registry.push(cluster, &archive, name)
}

fn image(cluster: &TestCluster) -> Result<String> {
    let format = "{{.Spec.TaskTemplate.ContainerSpec.Image}}";
    Ok(cluster.shoal(&["service", "inspect", "--format", format, "app"])?.trim().to_owned())
}

/// What `service ps` tells beside its table.
fn news(cluster: &TestCluster) -> Result<String> {
    Ok(String::from_utf8(cluster.run("m1", &["service", "ps", "app"])?.stderr)?)
}

#[test]
fn a_pushed_image_is_rolled_out_and_one_that_fails_is_taken_back() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let registry = Registry::start(&cluster)?;
    let app = push(&cluster, &registry, "app:1", &["sleep", "1000000"])?;
    let create = "service create -q --name app --replicas 2 --update-monitor 1s --follow-image=1s";
    cluster.shoal(&create.split(' ').chain([app.as_str()]).collect::<Vec<_>>())?;
    let first = image(&cluster)?;

    push(&cluster, &registry, "app:1", &["sleep", "2000000"])?;
    cluster.wait_until("the new image is rolled out", SOON, || {
        let shown = cluster.shoal(&["service", "inspect", "--pretty", "app"])?;
        Ok(shown.contains("update completed; ") && shown.contains(&format!("{app} has a new image")))
    })?;
    let second = image(&cluster)?;
    ensure!(second != first && second.starts_with(&format!("{app}@sha256:")), "{second}");
    ensure!(cluster.running("app")?.len() == 2);
    ensure!(news(&cluster)?.contains("app follows its image, which changed"), "{}", news(&cluster)?);

    // The service has no failure action of its own: a person's update would pause.
    push(&cluster, &registry, "app:1", &["busybox", "false"])?;
    cluster.wait_until("the service has gone back and says so", SOON, || {
        Ok(news(&cluster)?.contains("which the service rolled back from"))
    })?;
    ensure!(image(&cluster)? == second);
    cluster.wait_until("the image before runs again", SOON, || Ok(cluster.running("app")?.len() == 2))?;
    let events = cluster.shoal(&["events", "--since", "10m", "--until", "0s", "--filter", "service=app"])?;
    for told in ["has a new image", "update rolled back due to", "imagewatch.new="] {
        ensure!(events.contains(told), "{told}: {events}");
    }

    cluster.shoal(&["service", "update", "-q", "--no-follow-image", "app"])?;
    ensure!(news(&cluster)?.is_empty(), "{}", news(&cluster)?);
    let refused = cluster.refused(&["job", "run", "--follow-image", &app])?;
    ensure!(refused.contains("add --schedule"), "{refused}");
    cluster.finish()
}

#[test]
fn clients_lose_no_request_by_a_pushed_image_whether_it_runs_or_not() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let registry = Registry::start(&cluster)?;
    let publish = |version: &str| registry.push_example(&cluster, version, "app:1");
    let app = publish("1")?;
    let create =
        "service create -q --name app --replicas 2 --publish 8080:8080 --update-monitor 1s --follow-image=1s";
    cluster.shoal(&create.split(' ').chain([app.as_str()]).collect::<Vec<_>>())?;
    let m1 = cluster.node("m1");
    let load = Load::start(m1.namespace(), &[(m1.addr(), 8080).into()]);

    publish("2")?;
    cluster.wait_until("the new image is rolled out", SOON, || {
        Ok(cluster.shoal(&["service", "inspect", "--pretty", "app"])?.contains("update completed; "))
    })?;
    publish("broken")?;
    cluster.wait_until("the service has gone back", SOON, || {
        Ok(news(&cluster)?.contains("which the service rolled back from")
            && cluster.running("app")?.len() == 2)
    })?;
    let tally = load.end()?;
    ensure!(tally.failed.is_empty() && tally.answered > 20, "{tally:#?}");
    let answer = cluster.http("m1", "m1", 8080)?;
    ensure!(answer.contains("example 2 on"), "{answer}");
    cluster.finish()
}

#[test]
fn a_job_runs_what_its_tag_stands_for_by_then() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let registry = Registry::start(&cluster)?;
    let app = push(&cluster, &registry, "app:1", &["busybox", "echo", "old"])?;
    let create = "job run --name app --schedule @yearly --follow-image=1s";
    cluster.shoal(&create.split(' ').chain([app.as_str()]).collect::<Vec<_>>())?;
    let first = image(&cluster)?;
    push(&cluster, &registry, "app:1", &["busybox", "echo", "new"])?;
    cluster.wait_until("the job has the new image", SOON, || Ok(image(&cluster)? != first))?;
    cluster.shoal(&["job", "start", "app"])?;
    cluster
        .wait_until("it has run", SOON, || Ok(cluster.shoal(&["service", "logs", "app"])?.contains("new")))?;
    cluster.finish()
}

#[test]
fn a_service_goes_on_to_the_newest_tag_of_its_range() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let registry = Registry::start(&cluster)?;
    let app = push(&cluster, &registry, "app:1.2.0", &["sleep", "1000000"])?;
    let create = "service create -q --name app --update-monitor 1s --follow-image=1.x,1s";
    cluster.shoal(&create.split(' ').chain([app.as_str()]).collect::<Vec<_>>())?;

    for (name, seconds) in [("app:2.0.0", "2"), ("app:1.4.0-rc.1", "3"), ("app:1.10.0", "4")] {
        push(&cluster, &registry, name, &["sleep", &format!("{seconds}000000")])?;
    }
    cluster.wait_until("the newest tag of the range is rolled out", SOON, || {
        let shown = cluster.shoal(&["service", "inspect", "--pretty", "app"])?;
        Ok(shown.contains("update completed; ") && shown.contains("app:1.10.0 is newer than "))
    })?;
    push(&cluster, &registry, "app:1.11.0", &["busybox", "false"])?;
    cluster.wait_until("the service has gone back and says so", SOON, || {
        let news = news(&cluster)?;
        Ok(news.contains("app:1.11.0 resolves to ") && news.contains("which the service rolled back from"))
    })?;
    let before = image(&cluster)?;
    ensure!(before.contains("/app:1.10.0@sha256:"), "{before}");

    // As a registry's images are when what they are made from was mended.
    push(&cluster, &registry, "app:1.10.0", &["sleep", "5000000"])?;
    cluster.wait_until("the new image of the present tag is rolled out", SOON, || {
        let shown = cluster.shoal(&["service", "inspect", "--pretty", "app"])?;
        Ok(shown.contains("update completed; ") && shown.contains("app:1.10.0 has a new image"))
    })?;
    let after = image(&cluster)?;
    ensure!(after.contains("/app:1.10.0@sha256:") && after != before, "{after}");
    cluster.finish()
}
