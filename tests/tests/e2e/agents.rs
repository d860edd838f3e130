//! The tools that people run on every node: agents with the Docker socket, and Prometheus.

use crate::{access::user_token, sidecars::deploy};
use anyhow::{Context, Result, ensure};
use std::{
    fs,
    net::{SocketAddr, TcpStream},
};
use tests::{
    cluster::{SOON, TestCluster, inside, program},
    docker_clients::{docker_clients, library},
};

/// Docker's client makes the requests of Portainer's agent, Dozzle and Vector, none of which Debian or conda-forge has.
const AGENT: &str = r#"
services:
  agent:
    image: example:1
    stop_signal: SIGKILL
    user: root
    deploy: {mode: global}
    volumes: ["/var/run/docker.sock:/var/run/docker.sock", "@CLIENT:/usr/bin/docker:ro"]
    entrypoint:
      - sh
      - -ec
      - |
        now=$$(date +%s)
        docker inspect -f 'self {{index .Config.Labels "com.docker.swarm.service.name"}}' $$(hostname)
        docker network inspect -f 'network {{.Name}} {{.Scope}}' \
          $$(docker inspect -f '{{range .NetworkSettings.Networks}}{{.NetworkID}} {{end}}' $$(hostname))
        docker events --since $$now -f type=container -f label=com.docker.stack.namespace=late --format '{{.Action}} {{.Actor.ID}}' |
          while read -r action id; do
            echo "event $$action"
            if [ "$$action" = start ]; then docker logs -f $$id & fi
          done
"#;

const LATE: &str = r#"
services:
  db:
    image: test:1
    container_name: photos-db
    command: [sh, -c, "echo rows | tee /tmp/file >/data/file; echo hello from db; exec sleep 1000000"]
    stop_signal: SIGTERM
    stop_grace_period: 100ms
    volumes: ["data:/data", /tmp]
    deploy: {placement: {constraints: [node.role==worker]}}
volumes: {data: {}}
"#;

#[test]
fn an_agent_on_a_worker_finds_itself_and_collects_a_later_task() -> Result<()> {
    let Some(client) = docker_clients()?.pop() else { return Ok(()) };
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    cluster.load_example("1")?;
    deploy(&cluster, "tools", &AGENT.replace("@CLIENT", &client.canonicalize()?.display().to_string()))?;
    let logs = |node: &str| {
        let task = cluster.running("tools_agent")?.into_iter().find(|it| it.1 == node).context("no agent")?.2;
        cluster.shoal(&["service", "logs", "--raw", &task])
    };
    let found = "self tools_agent\nnetwork tools_default swarm\n";
    for node in ["m1", "w1"] {
        cluster.wait_until(
            &format!("the agent on {node} finds itself"),
            SOON,
            || Ok(logs(node)? == found),
        )?;
    }

    deploy(&cluster, "late", LATE)?;
    cluster.wait_until("the agent has the logs", SOON, || Ok(logs("w1")?.contains("hello from db")))?;
    ensure!(cluster.shoal(&["exec", "photos-db", "cat", "/data/file"])? == "rows\n");
    let task = cluster.container("late_db")?.task;
    cluster.load_on(&["w1"], &cluster.busybox()?)?;
    let copy = ["run", "--rm", "--pull=never", "--volumes-from", &task, "test:1", "cat", "/data/file"];
    ensure!(cluster.shoal_on("w1", &copy)? == "rows\n");
    let reader =
        ["create", "--name=reader", "--pull=never", "--volumes-from", &task, "test:1", "cat", "/tmp/file"];
    cluster.shoal_on("w1", &reader)?;
    cluster.shoal(&["stack", "rm", "late"])?;
    cluster.wait_until("the agent sees the removal", SOON, || Ok(logs("w1")?.contains("event destroy")))?;
    ensure!(
        cluster.shoal_on("w1", &["start", "--attach", "reader"])? == "rows\n",
        "the anonymous volume is kept"
    );
    cluster.shoal_on("w1", &["rm", "reader"])?;
    let seen = logs("w1")?;
    let events = seen.lines().filter_map(|line| line.strip_prefix("event "));
    let mut events = Vec::from_iter(events.filter(|action| !action.starts_with("exec")));
    events.dedup();
    ensure!(events == ["create", "start", "kill", "die", "stop", "destroy"], "{seen}");
    ensure!(logs("m1")? == found, "a manager reports another node's container: {}", logs("m1")?);
    cluster.shoal(&["stack", "rm", "tools"])?;
    cluster.finish()
}

const PROMETHEUS: &str = r#"
services:
  prometheus:
    image: example:1
    user: root
    entrypoint: [/prometheus, --config.file=/prometheus.yml, --storage.tsdb.path=/tmp/series]
    volumes: ["/var/run/docker.sock:/var/run/docker.sock", "@PROGRAM:/prometheus:ro"]
    configs: [{source: main, target: /prometheus.yml}, {source: alerts, target: /alerts.yml}]
    deploy: {placement: {constraints: [node.role==manager]}}
configs:
  alerts: {file: "@ALERTS"}
  main:
    content: |
      global: {scrape_interval: 1s, evaluation_interval: 1s}
      rule_files: [/alerts.yml]
      scrape_configs:
        - job_name: shoal
          dockerswarm_sd_configs: [{host: "unix:///var/run/docker.sock", role: nodes, port: 9323}]
"#;

#[test]
fn prometheus_scrapes_every_node_but_a_limited_user_cannot_reach_their_own() -> Result<()> {
    let Some(prometheus) = library("usr/bin/prometheus") else { return Ok(()) };
    let cluster = TestCluster::start_with(1, 1, &["--metrics-addr", "0.0.0.0"])?;
    cluster.ignore_machine_load()?;
    cluster.load_example("1")?;
    cluster.load_busybox()?;
    let alerts = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/prometheus/alerts.yml");
    let file = PROMETHEUS.replace("@PROGRAM", &prometheus.canonicalize()?.display().to_string());
    deploy(&cluster, "monitoring", &file.replace("@ALERTS", alerts))?;
    let server = cluster.container("monitoring_prometheus")?;
    cluster.wait_until("every rule has been evaluated", SOON, || {
        let rules = server.http("http://127.0.0.1:9090/api/v1/rules")?;
        Ok(rules.contains("ShoalQuorumLost") && !rules.contains("\"health\":\"unknown\""))
    })?;
    // The disk is this machine's.
    let alerting = "ALERTS{alertname!=\"ShoalDiskLow\"}";
    for query in ["sum(up)==2", &format!("absent({alerting})")] {
        cluster.wait_until(&format!("`{query}` holds"), SOON, || {
            Ok(server
                .sh(&format!("curl -sf 127.0.0.1:9090/api/v1/query --data-urlencode 'query={query}'"))?
                .contains("\"value\""))
        })?;
    }

    let project = cluster.dir().join("shop");
    fs::create_dir(&project)?;
    let service = "image: 'test:1', command: [sleep, '1000000'], stop_signal: SIGKILL";
    fs::write(project.join("compose.yaml"), format!("services: {{web: {{{service}}}}}"))?;
    let script =
        r#""$1" context create --host "$2:2377" --token "$3" prod; "$1" --context prod stack deploy -q shop"#;
    let mut command = cluster.client("sh", &project);
    command.args(["-ec", script, "sh"]).arg(program()?).arg(cluster.node("m1").addr().to_string());
    command.arg(user_token(&cluster, "bob", "operator", &["shop"])?);
    command
        .env("XDG_CONFIG_HOME", cluster.dir().join("home"))
        .env_remove("SHOAL_HOST")
        .env_remove("SHOAL_CONTEXT");
    let output = inside(&cluster.outside(), || command.output())??;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let (web, own) = (cluster.container("shop_web")?, cluster.running("shop_web")?.remove(0).1);
    for node in ["m1", "w1"] {
        let to = SocketAddr::from((cluster.node(node).addr(), 9323));
        ensure!(
            web.inside(|| TcpStream::connect_timeout(&to, SOON))?.is_ok() == (node != own),
            "{node} from {own}"
        );
    }
    cluster.shoal(&["stack", "rm", "shop", "monitoring"])?;
    cluster.finish()
}
