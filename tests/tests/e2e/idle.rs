//! Services that have no task while nobody is connected: the first client waits until one answers.

use anyhow::{Result, ensure};
use tests::cluster::{SOON, TestCluster, Waiter, namespace_of};

/// Makes one connection, for which there may have to be a task first.
const ASK: &str = "curl --silent --show-error --fail --max-time 60";

fn has_tasks(cluster: &TestCluster, service: &str, count: usize) -> Result<()> {
    cluster.wait_until(&format!("{service} has {count} tasks"), SOON, || {
        Ok(cluster.running(service)?.len() == count)
    })
}

#[test]
fn a_service_stops_while_nobody_is_connected_and_the_first_client_gets_its_answer_from_a_new_task()
-> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    cluster.load_example("1")?;
    cluster.shoal(&["network", "create", "front"])?;
    let create = |options: &str| {
        let words = ["service", "create", "-q", "--network", "front"].into_iter().chain(options.split(' '));
        cluster.shoal(&words.collect::<Vec<_>>())
    };
    create("--name here --constraint node.hostname==m1 test:1")?;
    let elsewhere = "--constraint node.hostname==w1 --autoscale idle=10s example:1";
    create(&format!("--name web --publish 8080:8080 {elsewhere}"))?;
    create(&format!("--name kept {elsewhere}"))?;
    let from = cluster.container("here")?;
    let kept = format!("{}:8080", from.resolve("kept")?[0]).parse()?;
    let connected = Waiter::connect(&namespace_of(from.pid), kept)?;
    let address = from.resolve("web")?;
    let first = cluster.running("web")?;
    // A task that nobody has come to yet is given longer.
    from.http("http://web:8080/")?;

    has_tasks(&cluster, "web", 0)?;
    ensure!(cluster.running("kept")?.len() == 1, "somebody is connected to it");
    ensure!(from.resolve("web")? == address, "its name leads to it all the same");
    let answer = from.sh(&format!("{ASK} http://web:8080/"))?;
    ensure!(answer.starts_with("shoal example 1"), "{answer}");
    ensure!(cluster.running("web")? != first);

    has_tasks(&cluster, "web", 0)?;
    let url = format!("http://{}:8080/", cluster.node("m1").addr());
    let answer = cluster.sh_on("m1", "host", &format!("{ASK} {url}"))?;
    ensure!(answer.starts_with("shoal example 1"), "{answer}");

    let told = ["events", "--since", "1h", "--until", "0s", "--filter", "service=web", "--format", "json"];
    let told = cluster.shoal(&told)?;
    for reason in ["no connections for ", "incoming connection"] {
        ensure!(told.contains(&format!(r#""reason":"{reason}"#)), "{reason}: {told}");
    }
    drop(connected);
    has_tasks(&cluster, "kept", 0)?;
    let shown = cluster.shoal(&["service", "inspect", "--pretty", "kept"])?;
    ensure!(shown.contains("0 of 1 to 1"), "{shown}");
    ensure!(shown.contains("scale to zero after 10s without connections"), "{shown}");
    cluster.finish()
}

#[test]
fn a_client_in_a_network_of_its_own_node_has_a_task_start_as_well() -> Result<()> {
    let cluster = TestCluster::shared(1, 0)?;
    cluster.load_busybox()?;
    cluster.load_example("1")?;
    cluster.shoal(&["network", "create", "front"])?;
    cluster.shoal(&["network", "create", "-d", "bridge", "local"])?;
    for options in [
        "--name here --network local test:1",
        "--name web --network front --network local --autoscale idle=10s example:1",
    ] {
        let words = ["service", "create", "-q"].into_iter().chain(options.split(' '));
        cluster.shoal(&words.collect::<Vec<_>>())?;
    }
    let from = cluster.container("here")?;
    // A task that nobody has come to yet is given longer.
    from.http("http://web:8080/")?;
    has_tasks(&cluster, "web", 0)?;
    let answer = from.sh(&format!("{ASK} http://web:8080/"))?;
    ensure!(answer.starts_with("shoal example 1"), "{answer}");
    cluster.finish()
}

#[test]
fn services_whose_clients_could_not_wait_are_refused() -> Result<()> {
    let cluster = TestCluster::shared(1, 0)?;
    cluster.load_busybox()?;
    cluster.shoal(&["network", "create", "front"])?;
    for (options, says) in [
        ("--network front --endpoint-mode dnsrr", "use vip"),
        ("--mode replicated-job", "only replicated services"),
        ("--publish published=8080,target=8080,mode=host", "nodes can detect connections"),
    ] {
        let words = ["service", "create", "--autoscale", "idle=10s"].into_iter().chain(options.split(' '));
        let refused = cluster.refused(&words.chain(["test:1"]).collect::<Vec<_>>())?;
        ensure!(refused.contains(says), "{options}: {refused}");
    }
    cluster.finish()
}
