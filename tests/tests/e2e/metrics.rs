//! The Prometheus endpoint, and the reference page that is generated from it.

use crate::routes::client::Client;
use anyhow::{Context, Result, ensure};
use proto::testing::{assert_generated, markdown_text};
use std::{
    collections::{BTreeMap, BTreeSet},
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    time::{Duration, UNIX_EPOCH},
};
use tests::cluster::{SOON, TestCluster};

/// Asks a node's own address, on the node.
fn ask(cluster: &TestCluster, node: &str, request: &str) -> Result<String> {
    let addr: SocketAddr = "127.0.0.1:9323".parse()?;
    let request = format!("{request} HTTP/1.1\r\nHost: {addr}\r\n\r\n");
    cluster.on(cluster.node(node).exec_in_netns(move || -> Result<String> {
        let mut stream = TcpStream::connect(addr)?;
        stream.set_read_timeout(Some(Duration::from_secs(5)))?;
        stream.write_all(request.as_bytes())?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        Ok(answer)
    }))?
}

/// The value of the one series with this name and these words.
fn value(page: &str, name: &str, words: &[&str]) -> Result<f64> {
    let is_it = |line: &&str| {
        line.split(['{', ' ']).next() == Some(name) && words.iter().all(|word| line.contains(word))
    };
    let line = page.lines().find(is_it).with_context(|| format!("no {name} {words:?} in {page}"))?;
    Ok(line.rsplit(' ').next().unwrap_or_default().parse()?)
}

const REFERENCE_HEAD: &str = "# Metrics

<!-- Generated from a running cluster by `SHOAL_WRITE=1 cargo test -p tests --test e2e metrics::`, as root. Do not edit. -->

A daemon that is started with `--metrics-addr` serves these metrics at `/metrics`; see
[Monitoring](monitoring.md). The names are those of Docker, cAdvisor and the Prometheus clients, so existing
dashboards work. Only managers serve `swarm_manager_*`. Each `container_*` series also has the labels `id`, `name` and
`image`, and one `container_label_*` for each label of the container.

| Metric | Type | Labels | Description |
| --- | --- | --- | --- |
";

/// The metrics that need DRBD, which the test cluster lacks.
const REFERENCE_TAIL: &str = "
The leader serves these only for replicated volumes, with the primary as `node`:

| Metric | Type | Labels | Description |
| --- | --- | --- | --- |
| `shoal_volume_in_sync` | gauge | `node`, `volume` | Whether a volume's standby has every write. |
| `shoal_volume_replication_healthy` | gauge | `node`, `volume` | Whether a volume's replication has no problem that alerts. |
| `shoal_volume_round_trip_seconds` | gauge | `node`, `volume` | Round-trip time between a volume's copies, in seconds. |
";

/// Renders the reference page from scraped responses.
fn reference(responses: &[&str]) -> String {
    let lines = || responses.iter().flat_map(|response| response.lines());
    let comments = |prefix: &str| -> BTreeMap<&str, &str> {
        lines().filter_map(|line| line.strip_prefix(prefix)?.split_once(' ')).collect()
    };
    let types = comments("# TYPE ");
    let row = |(name, help): (&str, &str)| {
        let suffix = if types[name] == "histogram" { "_count{" } else { "{" };
        let series = lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(suffix));
        let labels =
            series.flat_map(|line| line.split("\",")).filter_map(|pair| Some(pair.split_once('=')?.0));
        let is_common =
            |label: &&str| ["id", "name", "image"].contains(label) || label.starts_with("container_label_");
        let labels: BTreeSet<String> =
            labels.filter(|label| !is_common(label)).map(|label| format!("`{label}`")).collect();
        let labels = Vec::from_iter(labels).join(", ");
        format!("| `{name}` | {} | {labels} | {} |\n", types[name], markdown_text(help))
    };
    REFERENCE_HEAD.to_owned() + &comments("# HELP ").into_iter().map(row).collect::<String>() + REFERENCE_TAIL
}

#[test]
fn prometheus_finds_the_cluster_on_managers_and_containers_where_they_run() -> Result<()> {
    let cluster = TestCluster::start_with(1, 1, &["--metrics-addr", "127.0.0.1"])?;
    cluster.load_busybox()?;
    let busy = "dd if=/dev/zero of=/file bs=1M count=3; dd if=/dev/zero of=/dev/null bs=100M count=1; \
                echo ready; while :; do :; done";
    let head = "service create -q --name busy --limit-cpu 0.1 --limit-memory 64m --container-label com.docker.stack.namespace=shop --constraint node.role==worker test:1 sh -c";
    cluster.shoal(&head.split(' ').chain([busy]).collect::<Vec<_>>())?;

    let of_manager = ask(&cluster, "m1", "GET /metrics")?;
    ensure!(of_manager.starts_with("HTTP/1.1 200") && of_manager.contains("version=0.0.4"), "{of_manager}");
    ensure!(value(&of_manager, "swarm_manager_leader", &[])? == 1.0);
    ensure!(value(&of_manager, "swarm_manager_nodes", &["state=\"ready\""])? == 2.0);
    ensure!(value(&of_manager, "swarm_manager_services_total", &[])? == 1.0);
    ensure!(value(&of_manager, "process_resident_memory_bytes", &[])? > 1e6);
    ensure!(value(&of_manager, "machine_cpu_cores", &[])? >= 1.0);
    ensure!(value(&of_manager, "machine_memory_bytes", &[])? > 1e8);
    ensure!(value(&of_manager, "engine_daemon_engine_info", &[])? == 1.0);

    let format = "image=\"{{.Spec.TaskTemplate.ContainerSpec.Image}}\"";
    let image = cluster.shoal(&["service", "inspect", "--format", format, "busy"])?;
    let of = ["container_label_com_docker_swarm_service_name=\"busy\"", image.trim()];
    let used = |name| value(&ask(&cluster, "w1", "GET /metrics")?, name, &of);
    cluster.wait_until("it has written and eaten", SOON, || {
        Ok(cluster.shoal(&["service", "logs", "busy"])?.contains("ready"))
    })?;
    cluster.wait_until("its figures are told", SOON, || Ok(used("container_memory_usage_bytes").is_ok()))?;
    ensure!(used("container_spec_memory_limit_bytes")? == f64::from(64 << 20));
    let before = used("container_cpu_usage_seconds_total")?;
    cluster.wait_until("its processor time grows", SOON, || {
        Ok(used("container_cpu_usage_seconds_total")? > before)
    })?;
    ensure!(used("container_oom_events_total")? == 1.0);
    ensure!(used("container_cpu_cfs_throttled_periods_total")? > 0.0);
    ensure!(used("container_last_seen")? > used("container_start_time_seconds")?);
    cluster.wait_until("its files are counted", SOON, || {
        Ok(used("container_fs_usage_bytes").is_ok_and(|bytes| bytes >= f64::from(3 << 20)))
    })?;

    let of_worker = ask(&cluster, "w1", "GET /metrics")?;
    // What dashboards made for Swarm go by.
    let by_label = ["container_label_com_docker_stack_namespace=\"shop\"", "state=\"running\""];
    cluster.wait_until("dashboards see it run", SOON, || {
        Ok(value(&ask(&cluster, "w1", "GET /metrics")?, "container_tasks_state", &by_label)? == 1.0)
    })?;
    ensure!(value(&of_worker, "container_cpu_usage_seconds_total", &["id=\"/docker/"])? > 0.0);
    ensure!(value(&of_worker, "container_spec_cpu_quota", &of)? == 1e4);
    ensure!(!of_worker.contains("swarm_manager_"), "a worker knows nothing of the cluster: {of_worker}");
    ensure!(value(&of_worker, "engine_daemon_container_states_containers", &["running"])? == 1.0);
    ensure!(ask(&cluster, "w1", "GET /")?.contains("404"));
    ensure!(ask(&cluster, "w1", "POST /metrics")?.contains("405"));
    let with_route = scrape_with_route(&cluster)?;
    let with_snapshot = scrape_with_snapshot(&cluster)?;
    let with_job = scrape_with_job(&cluster)?;
    let responses: [&str; 5] = [&of_manager, &of_worker, &with_route, &with_snapshot, &with_job];
    assert_generated("docs/reference/metrics.md", &reference(&responses));
    cluster.finish()
}

/// Runs a job, checks its metrics and those of a service, and returns the manager's response.
fn scrape_with_job(cluster: &TestCluster) -> Result<String> {
    let create = "service create -d --name once --mode replicated-job test:1 sh -c true";
    cluster.shoal(&Vec::from_iter(create.split(' ')))?;
    let mut page = String::new();
    cluster.wait_until("the job has succeeded", SOON, || {
        page = ask(cluster, "m1", "GET /metrics")?;
        Ok(value(&page, "shoal_job_failed", &["service=\"once\""])? == 0.0)
    })?;
    ensure!(value(&page, "shoal_service_healthy", &["service=\"db\""])? == 1.0);
    Ok(page)
}

/// Takes a snapshot of a volume, checks its metrics, and returns the manager's response.
fn scrape_with_snapshot(cluster: &TestCluster) -> Result<String> {
    let create = "service create -q --name db --mount src=data,dst=/etc test:1 httpd -f -p 8080";
    cluster.shoal(&Vec::from_iter(create.split(' ')))?;
    cluster.wait_until("the volume has a size without a snapshot", SOON, || {
        // This prompts the nodes' reports.
        cluster.shoal(&["volume", "ls", "--cluster", "-q"])?;
        let size =
            value(&ask(cluster, "m1", "GET /metrics")?, "shoal_volume_size_bytes", &["volume=\"data\""]);
        Ok(size.is_ok_and(|bytes| bytes > 0.0))
    })?;
    cluster.shoal(&["volume", "snapshot", "create", "--mode", "live", "data"])?;
    let (page, volume) = (ask(cluster, "m1", "GET /metrics")?, ["volume=\"data\""]);
    ensure!(value(&page, "shoal_volume_size_bytes", &volume)? > 0.0);
    ensure!(value(&page, "shoal_volume_backup_timestamp_seconds", &volume)? > 0.0);
    ensure!(value(&page, "shoal_volume_unprotected", &volume)? == 1.0);
    Ok(page)
}

/// Sends requests to a route, checks its metrics and those of its certificate, and returns the manager's response.
fn scrape_with_route(cluster: &TestCluster) -> Result<String> {
    let create = "service create -q --name web --route shop.test:8080 test:1 httpd -f -p 8080 -h /etc";
    cluster.shoal(&Vec::from_iter(create.split(' ')))?;
    let client = Client::internal(cluster)?;
    client.await_status("https://shop.test/group", 200)?;
    for _ in 0..3 {
        client.expect("https://shop.test/missing", 404, &[])?;
    }

    let (host, service) = ("host=\"shop.test\"", "service=\"web\"");
    let mut page = String::new();
    cluster.wait_until("the requests are counted", SOON, || {
        page = ask(cluster, "m1", "GET /metrics")?;
        // A route has a series for each task version, and one for the proxy's own responses.
        let sum = |name: &str, code: &str| -> Result<f64> {
            let is_selected =
                |line: &&str| [name, host, service, code].iter().all(|word| line.contains(word));
            page.lines().filter(is_selected).map(|line| value(line, name, &[])).sum()
        };
        let total = "shoal_edge_requests_total";
        ensure!(sum(total, "code=\"4xx\"")? == 3.0 && sum(total, "code=\"2xx\"")? == 2.0, "{page}");
        ensure!(sum("shoal_edge_request_duration_seconds_count", "")? >= 5.0, "{page}");
        ensure!(sum("shoal_edge_requests_in_flight", "")? == 0.0, "{page}");
        Ok(true)
    })?;
    let certificate = [host, "source=\"internal\""];
    ensure!(value(&page, "shoal_certificate_valid", &certificate)? == 1.0);
    ensure!(value(&page, "shoal_certificate_failures", &certificate)? == 0.0);
    let expiry = value(&page, "shoal_certificate_expiry_timestamp_seconds", &certificate)?;
    ensure!(expiry > UNIX_EPOCH.elapsed()?.as_secs_f64());
    Ok(page)
}
