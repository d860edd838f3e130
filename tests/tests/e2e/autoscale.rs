//! Services whose number of tasks follows what they have to do: processor time, memory, what Prometheus tells of requests, and new
//! connections; and the clock.

use anyhow::{Context, Result, ensure};
use std::{
    fs,
    net::SocketAddr,
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tests::{
    cluster::{SOON, TestCluster, Waiter, Wrong},
    docker_clients::library,
    prometheus::{LOGIN, Prometheus},
};

/// Works all the time, until there is a file that tells it to rest.
const BUSY: &str = "while [ ! -e /tmp/rest ]; do :; done; sleep 1000000";
/// Holds most of the memory that it may have, for as long.
const FULL: &str = "busybox dd if=/dev/zero of=/dev/shm/held bs=1M count=40; while [ ! -e /tmp/rest ]; do sleep 1; done; \
                    : > /dev/shm/held; sleep 1000000";

fn create(cluster: &TestCluster, options: &str, command: &[&str]) -> Result<()> {
    let head = "service create -d --name".split(' ').chain(options.split_whitespace());
    cluster.shoal(&head.chain(["test:1"]).chain(command.iter().copied()).collect::<Vec<_>>())?;
    Ok(())
}

fn await_tasks(cluster: &TestCluster, service: &str, wanted: usize) -> Result<()> {
    cluster.wait_until(&format!("{service} has {wanted} tasks"), SOON, || {
        Ok(cluster.running(service)?.len() == wanted)
    })
}

/// What `service explain` says beside its table.
fn explained(cluster: &TestCluster, service: &str) -> Result<String> {
    Ok(String::from_utf8(cluster.run("m1", &["service", "explain", service])?.stderr)?)
}

#[test]
fn a_service_grows_with_its_load_and_shrinks_when_that_is_over() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    // Each task uses so much that two would never do, and three do even if only one of them still works.
    let services = [
        ("busy", "--limit-cpu 0.1 --autoscale cpu=30", BUSY),
        ("full", "--limit-memory 64m --autoscale memory=20", FULL),
    ];
    for (service, by, command) in services {
        create(&cluster, &format!("{service} {by},max=3,down-window=0s"), &["sh", "-c", command])?;
    }
    for (service, ..) in services {
        await_tasks(&cluster, service, 3)?;
        let said = explained(&cluster, service)?;
        ensure!(said.contains(": average usage "), "{said}");
        for (name, ..) in cluster.running(service)? {
            cluster.shoal(&["exec", &name, "touch", "/tmp/rest"])?;
        }
    }
    for (service, ..) in services {
        await_tasks(&cluster, service, 1)?;
    }

    let refused = cluster.refused(&["service", "scale", "busy=2"])?;
    ensure!(refused.contains("shoal service autoscale busy --off"), "{refused}");
    let shown = cluster.shoal(&["service", "inspect", "--pretty", "full"])?;
    ensure!(shown.contains("1 of 1 to 3") && shown.contains("(memory: average usage "), "{shown}");
    let told = ["events", "--since", "1h", "--until", "0s", "--filter", "service=busy", "--format", "json"];
    let told = cluster.shoal(&told)?;
    ensure!(
        told.contains(r#""replicas.new":"3""#) && told.contains(r#""reason":"cpu: average usage "#),
        "{told}"
    );
    cluster.shoal(&["service", "autoscale", "--off", "busy"])?;
    cluster.shoal(&["service", "scale", "busy=2"])?;

    for (options, says) in [
        ("--autoscale max=3,cpu=50", "set --reserve-cpu or --limit-cpu"),
        ("--autoscale max=3", "set requests, concurrency, cpu, memory, connections, query or a schedule"),
        ("--name free --autoscale max=3,connections=50", "add --network or --publish"),
        ("--mode global --limit-cpu 1 --autoscale max=3,cpu=50", "only replicated services"),
    ] {
        let words = ["service", "create"].into_iter().chain(options.split(' ')).chain(["test:1"]);
        let refused = cluster.refused(&words.collect::<Vec<_>>())?;
        ensure!(refused.contains(says), "{options}: {refused}");
    }
    cluster.finish()
}

#[test]
fn a_service_of_a_compose_file_grows_with_its_load_by_the_steps_that_it_allows() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let file = cluster.dir().join("shop.yaml");
    let deploy = |keys: &str| {
        let limits = "resources: {limits: {cpus: '0.1'}}";
        let busy = format!("{{image: 'test:1', command: [sh, -c, '{BUSY}'], deploy: {{{limits}, {keys}}}}}");
        fs::write(&file, format!("services: {{busy: {busy}}}"))?;
        cluster.run("m1", &["stack", "deploy", "-q", "-c", &file.display().to_string(), "shop"])
    };
    let refused = String::from_utf8(deploy("autoscale: {max: 3, cpu: 10}, x-autoscale: {max: 4}")?.stderr)?;
    ensure!(refused.contains("is an alias of autoscale"), "{refused}");

    // Its load asks for all three at once.
    let deployed = deploy("autoscale: {max: 3, cpu: 10, up_step: 1/5s}")?;
    ensure!(deployed.status.success(), "{deployed:?}");
    await_tasks(&cluster, "shop_busy", 3)?;
    let told = cluster.shoal(&["events", "--since", "1h", "--until", "0s", "--format", "json"])?;
    ensure!(told.contains(r#""replicas.new":"2""#), "{told}");
    cluster.finish()
}

/// What went to the tasks of `web` of late, in packets a second, as its nodes tell Prometheus.
const PACKETS: &str = r#"sum(rate(container_network_receive_packets_total{container_label_com_docker_swarm_service_name="web"}[5s]))"#;

#[test]
fn a_service_grows_with_requests_over_one_connection_of_which_prometheus_tells() -> Result<()> {
    let Some(program) = library("usr/bin/prometheus") else { return Ok(()) };
    let cluster = TestCluster::start_with(1, 1, &["--metrics-addr", "0.0.0.0"])?;
    cluster.load_example("1")?;
    let [manager, worker] = ["m1", "w1"].map(|name| cluster.node(name).addr());
    let config = format!(
        "global: {{scrape_interval: 1s}}\n\
         scrape_configs: [{{job_name: nodes, static_configs: [{{targets: ['{manager}:9323', '{worker}:9323']}}]}}]\n"
    );
    let prometheus = Prometheus::start(&program, &cluster, "m1", &config)?;
    cluster.shoal(&["service", "create", "-q", "--name", "web", "--publish", "8080:8080", "example:1"])?;
    let url = format!("http://{manager}:9090");
    let by_query = ["--max", "3", "--query", PACKETS, "--url", &url, "--target", "2", "--down-window", "0s"];
    cluster.shoal(&[&["service", "autoscale", "-d"], &by_query[..], &["web"]].concat())?;
    cluster.wait_until("the managers are asked to log in", SOON, || {
        Ok(explained(&cluster, "web")?.contains("returned 401 Unauthorized: provide credentials"))
    })?;
    cluster.shoal(&["service", "autoscale", "-d", "--login", LOGIN, "web"])?;
    // What is read of the service, and given back with a change, has no login in it.
    cluster.shoal(&["service", "update", "-q", "--env-add", "A=b", "web"])?;
    let shown = cluster.shoal(&["service", "inspect", "web"])?;
    ensure!(shown.contains(r#""Login": "***""#) && !shown.contains(LOGIN), "{shown}");

    let (outside, port) = (cluster.node("w1").namespace(), SocketAddr::from((manager, 8080)));
    let mut client = Waiter::connect(&outside, port)?;
    cluster
        .wait_until("web has 3 tasks for the requests of one client", SOON, || {
            for _ in 0..5 {
                // The server closes a connection after a thousand.
                if client.ask().is_err() {
                    client = Waiter::connect(&outside, port)?;
                }
            }
            Ok(cluster.running("web")?.len() == 3)
        })
        .with_context(|| prometheus.log().unwrap_or_default())?;
    let said = explained(&cluster, "web")?;
    ensure!(said.contains("query: ") && said.contains("target 2 per task"), "{said}");
    await_tasks(&cluster, "web", 1)?;
    drop(prometheus);
    cluster.finish()
}

#[test]
fn a_service_grows_with_its_new_connections_at_whichever_node_they_begin() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    cluster.load_example("1")?;
    cluster.shoal(&["network", "create", "front"])?;
    let create = "service create -q --name web --network front --publish 8080:8080 --autoscale max=3,connections=1,down-window=0s";
    cluster.shoal(&create.split(' ').chain(["example:1"]).collect::<Vec<_>>())?;
    let client = "service create -q --name here --network front --constraint node.hostname==w1 test:1";
    cluster.shoal(&client.split(' ').collect::<Vec<_>>())?;
    let from = cluster.container("here")?;

    let at_address = || from.http("http://web:8080/");
    let at_port = || cluster.http("w1", "m1", 8080);
    let places: [(&str, &dyn Fn() -> Result<String>); 2] =
        [("its virtual address", &at_address), ("a published port", &at_port)];
    for (place, connect) in places {
        cluster.wait_until(&format!("web has 3 tasks for connections to {place}"), SOON, || {
            (0..10).try_for_each(|_| connect().map(drop))?;
            Ok(cluster.running("web")?.len() == 3)
        })?;
        let said = explained(&cluster, "web")?;
        ensure!(said.contains("new per second, target 1 per task"), "{said}");
        await_tasks(&cluster, "web", 1)?;
    }
    cluster.finish()
}

#[test]
fn a_service_has_more_tasks_while_the_clock_says_so() -> Result<()> {
    let cluster = TestCluster::start_with_clocks(1, 0)?;
    cluster.load_busybox()?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    // It begins by a full hour, in eleven to twelve hours.
    let schedule = format!("0 {} * * *,for=2h,min=3", (now / 3600 + 12) % 24);
    let head = "service create -q --name shop --autoscale max=4,down-window=0s --autoscale-schedule";
    let create = head.split(' ').chain([schedule.as_str(), "test:1", "sleep", "1000000"]);
    cluster.shoal(&create.collect::<Vec<_>>())?;
    await_tasks(&cluster, "shop", 1)?;
    let shown = cluster.shoal(&["service", "inspect", "--pretty", "shop"])?;
    ensure!(shown.contains("at least 3 for 2h0m0s starting at 0 "), "{shown}");

    let middle = Duration::from_secs(13 * 3600 - now % 3600);
    cluster.set_clock("m1", Some(Wrong::Ahead(middle)))?;
    await_tasks(&cluster, "shop", 3)?;
    let said = explained(&cluster, "shop")?;
    ensure!(said.contains("schedule: at least 3 tasks now, by `0 "), "{said}");
    cluster.set_clock("m1", None)?;
    await_tasks(&cluster, "shop", 1)?;

    let refused = cluster.refused(&["service", "autoscale", "--schedule", "none", "shop"])?;
    ensure!(refused.contains("a scaling trigger is required"), "{refused}");
    cluster.finish()
}
