//! What a service says of failures and of the way back is done: restarts, rollbacks, the time to begin, logs that are full.

use anyhow::{Result, ensure};
use std::fs;
use tests::cluster::{SOON, TestCluster};

/// Creates a service of `sh` and leaves it to itself.
fn create(cluster: &TestCluster, name: &str, options: &str, script: &str) -> Result<()> {
    let head = ["service", "create", "--detach", "--name", name, "--stop-signal", "SIGKILL"];
    let options: Vec<&str> = options.split_whitespace().collect();
    cluster.shoal(&[&head, &options[..], &["test:1", "sh", "-c", script]].concat())?;
    Ok(())
}

fn state(cluster: &TestCluster, name: &str) -> Result<String> {
    let format = "{{.UpdateStatus.State}} {{.UpdateStatus.Message}}";
    Ok(cluster.shoal(&["service", "inspect", "--format", format, name])?.trim().to_owned())
}

fn tasks(cluster: &TestCluster, name: &str) -> Result<usize> {
    Ok(cluster.shoal(&["service", "ps", "-q", name])?.lines().count())
}

#[test]
fn a_task_is_tried_as_often_as_was_said_and_given_the_time_it_takes_to_begin() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let limited = "--restart-delay 100ms --restart-max-attempts 1 --restart-window";
    create(&cluster, "ever", &format!("{limited} 1h"), "exit 1")?;
    // Each outlives the window, so no failure counts when the next one comes.
    create(&cluster, "anew", &format!("{limited} 500ms"), "busybox sleep 1; exit 1")?;
    cluster.wait_until("it is tried again and again", SOON, || Ok(tasks(&cluster, "anew")? > 3))?;
    ensure!(tasks(&cluster, "ever")? == 2, "the first task, and one more");

    // Without a start period it would be replaced, and without the interval looked at after an hour.
    let begin = "--health-start-period 1h --health-start-interval 200ms --health-interval 1h --health-retries 1 --health-cmd";
    let words = begin.split(' ').chain(["test -e /tmp/ready", "test:1", "sh", "-c"]);
    let head = ["service", "create", "-q", "--name", "slow", "--stop-signal", "SIGKILL"];
    let script = "busybox sleep 2; touch /tmp/ready; busybox sleep 1000000";
    cluster.shoal(&head.into_iter().chain(words).chain([script]).collect::<Vec<_>>())?;
    ensure!(cluster.running("slow")?.len() == 1 && tasks(&cluster, "slow")? == 1);

    let full = "job run -q --wait --rm --log-opt max-size=1k --log-opt max-file=2 test:1 sh -c";
    let write = "for i in $(busybox seq 1000); do echo line $i; done";
    let kept = cluster.shoal(&full.split(' ').chain([write]).collect::<Vec<_>>())?;
    ensure!(kept.ends_with("line 1000\n") && kept.lines().count() < 100, "{kept}");
    cluster.finish()
}

#[test]
fn a_rollback_goes_as_it_was_told_to() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let update = |options: &str| {
        let head = ["service", "update", "-d"];
        cluster.shoal(&[&head[..], &options.split_whitespace().collect::<Vec<_>>()].concat())
    };
    let until = |name: &str, wanted: &str| {
        cluster.wait_until(&format!("{name} is {wanted}"), SOON, || {
            Ok(state(&cluster, name)?.starts_with(wanted))
        })
    };

    // Two at a time, and the next two after an hour.
    let options = "--replicas 3 --env V=old --update-monitor 0s --update-parallelism 0 --rollback-monitor 0s \
        --rollback-parallelism 2 --rollback-delay 1h";
    create(&cluster, "pair", options, "echo $V; busybox sleep 1000000")?;
    cluster.wait_until("it runs", SOON, || Ok(cluster.running("pair")?.len() == 3))?;
    update("--env-add V=new pair")?;
    until("pair", "completed")?;
    update("--rollback pair")?;
    cluster.wait_until("two are as before", SOON, || {
        let environments = cluster.containers("pair")?.into_iter().map(|container| {
            Ok(String::from_utf8(fs::read(format!("/proc/{}/environ", container.pid))?)?.contains("V=old"))
        });
        let mut are_old = environments.collect::<Result<Vec<bool>>>()?;
        are_old.sort_unstable();
        Ok(are_old == [false, true, true])
    })?;
    ensure!(state(&cluster, "pair")?.starts_with("rollback_started"));

    // All may fail, on the way there and back.
    let options = "--replicas 2 --env CODE=0 --restart-condition none --update-monitor 1s --update-parallelism 0 \
        --update-max-failure-ratio 1 --rollback-monitor 1s --rollback-parallelism 0 --rollback-max-failure-ratio 1";
    create(&cluster, "lax", options, "test $CODE = 0 && busybox sleep 1000000; exit $CODE")?;
    cluster.wait_until("it runs", SOON, || Ok(cluster.running("lax")?.len() == 2))?;
    update("--env-add CODE=1 lax")?;
    until("lax", "completed update completed, 2 of 2 slots failed")?;
    update("--env-add CODE=0 lax")?;
    cluster.wait_until("it runs again", SOON, || Ok(cluster.running("lax")?.len() == 2))?;
    until("lax", "completed")?;
    update("--rollback lax")?;
    until("lax", "rollback_completed rollback completed, 2 of 2 slots failed")?;

    // The way back is barred: what runs goes on, until the rollback gives up.
    let options = "--constraint node.labels.old==yes --rollback-order start-first --rollback-failure-action pause \
        --rollback-progress-deadline 1s --update-monitor 0s";
    cluster.shoal(&["node", "update", "--label-add", "old=yes", "m1"])?;
    create(&cluster, "barred", options, "busybox sleep 1000000")?;
    cluster.wait_until("it runs", SOON, || Ok(cluster.running("barred")?.len() == 1))?;
    update("--constraint-rm node.labels.old==yes barred")?;
    until("barred", "completed")?;
    let before = cluster.running("barred")?;
    cluster.shoal(&["node", "update", "--label-rm", "old", "m1"])?;
    update("--rollback barred")?;
    until("barred", "rollback_paused")?;
    ensure!(cluster.running("barred")? == before, "{:?}", cluster.running("barred")?);
    cluster.finish()
}
