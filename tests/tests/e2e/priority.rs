//! Who gets a node's memory when there is not enough for all, on a real cluster.

use anyhow::{Context, Result, ensure};
use tests::cluster::{Load, SOON, TestCluster};

/// Creates a service whose tasks set so much of a node's memory aside that no two fit.
fn create(cluster: &TestCluster, name: &str, memory: u64, options: &str) -> Result<()> {
    let reserved = (memory / 5 * 3).to_string();
    let head = [
        "service",
        "create",
        "-d",
        "--name",
        name,
        "--stop-signal",
        "SIGKILL",
        "--reserve-memory",
        &reserved,
    ];
    let options: Vec<&str> = options.split_whitespace().collect();
    cluster.shoal(&[&head, &options[..], &["test:1"]].concat())?;
    Ok(())
}

fn memory_of_node(cluster: &TestCluster) -> Result<u64> {
    let format = "{{json .Description.Resources.MemoryBytes}}";
    let memory = cluster.shoal(&["node", "inspect", "--format", format, "m1"])?;
    memory.trim().parse().with_context(|| format!("`{memory}` is no number"))
}

#[test]
fn a_service_loses_no_request_when_one_of_its_tasks_has_to_make_room() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    cluster.load_example("1")?;
    let memory = memory_of_node(&cluster)?;
    let web = format!(
        "service create -q --name web --replicas 2 --reserve-memory {} --publish 8080:8080 --update-monitor 100ms example:1",
        memory / 10 * 3
    );
    cluster.shoal(&web.split(' ').collect::<Vec<_>>())?;
    let m1 = cluster.node("m1");
    let load = Load::start(m1.namespace(), &[(m1.addr(), 8080).into()]);
    create(&cluster, "urgent", memory, "--priority 10")?;
    cluster.wait_until("it runs", SOON, || Ok(cluster.running("urgent")?.len() == 1))?;
    let tally = load.end()?;
    ensure!(tally.failed.is_empty() && tally.answered > 0, "{tally:#?}");
    ensure!(cluster.running("web")?.len() == 1, "one task makes room enough");
    cluster.finish()
}

#[test]
fn the_more_important_service_gets_the_room_and_the_other_says_who_has_it() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let memory = memory_of_node(&cluster)?;
    let runs = |name: &str| {
        cluster.wait_until(&format!("{name} runs"), SOON, || Ok(cluster.running(name)?.len() == 1))
    };
    let says = |name: &str, expected: &str| {
        cluster.wait_until(&format!("{name} says: {expected}"), SOON, || {
            Ok(cluster.shoal(&["service", "ps", "--no-trunc", name])?.contains(expected))
        })
    };

    create(&cluster, "batch", memory, "--priority -5")?;
    runs("batch")?;
    create(&cluster, "modest", memory, "--priority 10 --preemption never")?;
    says("modest", "out of memory")?;
    ensure!(cluster.running("batch")?.len() == 1, "nobody is stopped for a service that wants none of it");

    cluster.shoal(&["service", "update", "-d", "--preemption", "lower", "modest"])?;
    runs("modest")?;
    says("batch", "preempted by modest.1")?;
    says("batch", "out of memory")?;
    let format = "{{.Actor.Attributes.preemptor}}";
    let events =
        ["events", "--since", "10m", "--until", "0s", "--filter", "event=preempt", "--format", format];
    let told = cluster.shoal(&events)?;
    ensure!(told == "modest.1\n", "{told}");
    let shown = cluster.shoal(&["service", "inspect", "--pretty", "modest"])?;
    ensure!(shown.contains("Priority:\t10\n"), "{shown}");

    // An equal one waits, and is told beforehand who would go if it mattered more.
    create(&cluster, "equal", memory, "--priority 10")?;
    says("equal", "out of memory")?;
    cluster.shoal(&["service", "update", "-d", "--replicas", "0", "--priority", "11", "equal"])?;
    let explained = cluster.shoal(&["service", "explain", "equal"])?;
    ensure!(explained.contains("which would preempt modest.1"), "{explained}");
    cluster.shoal(&["service", "rm", "modest", "equal"])?;
    runs("batch")?;

    for (options, says) in [
        (["--priority", "high"], "invalid priority `high`: use an integer from -1000 to 1000"),
        (["--preemption", "always"], "unknown preemption policy `always`: use lower"),
    ] {
        let refused = cluster.refused(&[&["service", "create"], &options[..], &["test:1"]].concat())?;
        ensure!(refused.contains(says), "{options:?}: {refused}");
    }
    cluster.finish()
}
