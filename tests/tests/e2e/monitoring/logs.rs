//! Logs across deployments and failures. All tasks run on w1.

use super::{Background, kill_leader, leader_via};
use crate::routes::{await_nodes, await_output, printed, shoal, write};
use anyhow::{Context, Result, ensure};
use std::{
    fs::{self, File},
    process::Command,
};
use tests::cluster::{SOON, TestCluster, program};

const DEPLOYMENTS: u32 = 20;
const COMPOSE: &str = "
services:
  web:
    image: test:1
    command: [sh, -c, 'echo release RELEASE; echo error in order-RELEASE >&2; exec sleep 1000000']
    network_mode: none
    stop_signal: SIGKILL
    deploy:
      placement: {constraints: [node.role==worker]}
      update_config: {monitor: 100ms}
";
const COUNTER: &str = "n=0; while :; do echo $n; n=$((n + 1)); sleep 0.1; done";

#[test]
fn logs_outlive_their_tasks_and_the_leader() -> Result<()> {
    let cluster = TestCluster::start(3, 1)?;
    cluster.tolerate_slow_restarts()?;
    cluster.load_busybox()?;
    search_past_releases(&cluster).context("the tasks are gone")?;
    follow_across_an_election(&cluster).context("the leader dies")?;
    search_without_the_node(&cluster).context("the node with the logs dies")?;
    shoal(&cluster, "stack rm app")?;
    cluster.finish()
}

fn search_past_releases(cluster: &TestCluster) -> Result<()> {
    for release in 0..=DEPLOYMENTS {
        let file = write(cluster, "app.yaml", &COMPOSE.replace("RELEASE", &release.to_string()))?;
        shoal(cluster, &format!("stack deploy -c {file} app"))?;
        await_output(cluster, "service logs app_web", &[&format!("order-{release}")])?;
    }
    shoal(cluster, "service scale app_web=0")?;
    cluster.wait_until("the tasks are removed", SOON, || {
        Ok(shoal(cluster, "service ps -q app_web")?.is_empty())
    })?;

    let releases: String = (0..=DEPLOYMENTS).map(|release| format!("release {release}\n")).collect();
    for (options, expected) in [
        ("--grep order-0", "error in order-0\n"),
        ("--grep ^release --since 1h", releases.as_str()),
        ("--until 1h", ""),
    ] {
        let found = printed(cluster, &format!("service logs --raw {options} app_web"))?;
        ensure!(found == expected, "{options}: {found}");
    }
    let found = printed(cluster, "stack logs --grep order-0 app")?;
    ensure!(found.lines().count() == 1 && found.contains("web.1") && found.contains("order-0"), "{found}");
    Ok(())
}

fn follow_across_an_election(cluster: &TestCluster) -> Result<()> {
    let create =
        "service create -q --name counter --constraint node.role==worker --update-monitor 100ms test:1 sh -c";
    cluster.shoal(&Vec::from_iter(create.split(' ').chain([COUNTER])))?;
    let leader = leader_via(cluster, "m1")?;
    let survivor = if leader == "m1" { "m2" } else { "m1" };
    let paths = ["followed-service", "followed-task"].map(|name| cluster.dir().join(name));
    let follow = |line: &str, output: File| -> Result<Background> {
        let mut command = Command::new(program()?);
        command.args(line.split(' ')).stdout(output);
        command.env("SHOAL_HOST", format!("unix://{}", cluster.node(survivor).socket().display()));
        Ok(Background(command.spawn()?))
    };
    let _service = follow("service logs --follow --raw counter", File::create(&paths[0])?)?;
    let _task = follow("logs --follow counter.1", File::create(&paths[1])?)?;
    let await_count = |count: usize| {
        let expected: String = (0..count).map(|number| format!("{number}\n")).collect();
        cluster.wait_until(&format!("{count} lines arrive once each"), SOON, || {
            for path in &paths {
                let followed = fs::read_to_string(path)?;
                ensure!(followed.starts_with(&expected), "{}: {followed:?}", path.display());
            }
            Ok(true)
        })
    };
    await_count(3)?;
    kill_leader(cluster, &leader, survivor)?;
    await_count(fs::read_to_string(&paths[0])?.lines().count() + 20)?;
    cluster.on(cluster.node(&leader).start())?;
    await_nodes(cluster)
}

fn search_without_the_node(cluster: &TestCluster) -> Result<()> {
    let search = "service logs --raw --grep order-0 app_web";
    cluster.on(cluster.node("w1").kill())?;
    await_output(cluster, search, &["warning", "w1"])?;
    cluster.on(cluster.node("w1").start())?;
    await_output(cluster, search, &["error in order-0"]).map(drop)
}
