//! Docker's own client makes, changes and removes services and stacks.

use anyhow::{Result, ensure};
use std::{fs, time::Duration};
use tests::{
    cluster::TestCluster,
    docker_clients::{docker, docker_clients},
};

/// Longer than a task takes to stop and another to start.
const SOON: Duration = Duration::from_secs(60);

#[test]
fn dockers_client_leads_a_service_through_its_life() -> Result<()> {
    let clients = docker_clients()?;
    if clients.is_empty() {
        return Ok(());
    }
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    for client in clients {
        let ask = |args: &[&str]| docker(&client, &cluster.node("m1").docker_socket(), args);
        let shown = |format: &str| ask(&["service", "inspect", "--format", format, "web"]);
        let say = "while true; do echo hello; sleep 1; done";
        ask(&[
            "service",
            "create",
            "--name",
            "web",
            "--replicas",
            "2",
            "--env",
            "A=1",
            "--limit-memory",
            "64m",
            "--publish",
            "8080:80",
            "--update-monitor",
            "1s",
            "test:1",
            "sh",
            "-c",
            say,
        ])?;
        let listed = ask(&["service", "ls", "--format", "{{.Name}} {{.Replicas}} {{.Ports}}"])?;
        ensure!(listed == "web 2/2 *:8080->80/tcp\n", "{listed}");
        let refused = ask(&["service", "create", "-d", "--name", "web", "test:1"]).unwrap_err().to_string();
        ensure!(refused.contains("name conflicts with an existing object"), "{refused}");
        let refused =
            ask(&["service", "create", "-d", "--reserve-memory=64m", "--limit-memory=32m", "test:1"])
                .unwrap_err()
                .to_string();
        for field in
            ["Resources.Reservations.MemoryBytes: ", "raise TaskTemplate.Resources.Limits.MemoryBytes"]
        {
            ensure!(refused.contains(field), "{refused}");
        }

        let port = "published=81,target=80,mode=host,host-ip=::1";
        let loopback = cluster.run("m1", &["service", "update", "--publish-add", port, "web"])?;
        ensure!(String::from_utf8_lossy(&loopback.stderr).contains("use 127.0.0.1"), "{loopback:?}");

        // What docker has no word for stays.
        cluster.shoal(&["service", "update", "-q", "--min-available", "1", "web"])?;
        let typed = ["node.labels.a != 1", "node.labels.b  !=2"];
        for constraint in typed {
            cluster.shoal(&["service", "update", "-q", "--constraint-add", constraint, "web"])?;
        }
        let [one, other] = typed.map(|constraint| format!("--constraint-rm={constraint}"));
        ask(&["service", "update", "--env-add", "B=2", &one, &other, "web"])?;
        let placement = ask(&["service", "inspect", "-f", "{{json .Spec.TaskTemplate.Placement}}", "web"])?;
        ensure!(!placement.contains("node.labels.a") && !placement.contains("node.labels.b"), "{placement}");
        let env = shown("{{.Spec.TaskTemplate.ContainerSpec.Env}}")?;
        // The client sends them in any order.
        ensure!(["[A=1 B=2]\n", "[B=2 A=1]\n"].contains(&env.as_str()), "{env}");
        let kept = cluster.shoal(&["service", "inspect", "--format", "{{.Spec.MinAvailable}}", "web"])?;
        ensure!(kept == "1\n", "{kept}");

        ask(&["service", "rollback", "web"])?;
        let env = shown("{{.Spec.TaskTemplate.ContainerSpec.Env}}")?;
        ensure!(env == "[A=1]\n", "{env}");
        ask(&["service", "scale", "web=3"])?;
        ensure!(shown("{{.Spec.Mode.Replicated.Replicas}}")? == "3\n");

        let logs = ask(&["service", "logs", "--tail", "1", "web"])?;
        ensure!(logs.lines().any(|line| line.starts_with("web.") && line.ends_with("| hello")), "{logs}");

        // Its name and port can be used again at once.
        ask(&["service", "rm", "web"])?;
        ask(&["service", "create", "--name", "web", "--publish", "8080:80", "test:1"])?;
        ask(&["service", "rm", "web"])?;
        let gone = ask(&["service", "inspect", "web"]).unwrap_err().to_string();
        ensure!(gone.contains("no such service: web"), "{gone}");
    }
    cluster.finish()
}

const STACK: &str = r#"
services:
  web:
    image: test:1
    networks:
      front: {aliases: [www]}
    ports: ["18080:80"]
    configs: [{source: page, target: /page}]
    secrets: [key]
    healthcheck: {test: [CMD, "true"], interval: 1s}
    ulimits: {nofile: {soft: 1024, hard: 2048}}
    stop_grace_period: 2s
    deploy:
      replicas: 2
      update_config: {parallelism: 2, monitor: 1s, order: start-first}
      restart_policy: {condition: on-failure}
      resources: {limits: {cpus: "0.5", memory: 64M}}
  agent:
    image: test:1
    read_only: true
    tmpfs: [/run]
    logging: {driver: json-file, options: {max-size: 200k, max-file: "3"}}
    networks: [front]
    deploy: {mode: global, placement: {constraints: [node.role == worker]}}
networks:
  front: {}
configs:
  page: {file: ./page}
secrets:
  key: {file: ./page}
"#;

#[test]
fn a_stack_that_is_deployed_again_keeps_its_tasks_and_can_be_removed_and_made_anew() -> Result<()> {
    let clients = docker_clients()?;
    if clients.is_empty() {
        return Ok(());
    }
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    let file = cluster.dir().join("stack.yml");
    fs::write(&file, format!("version: \"3.8\"\n{STACK}"))?;
    fs::write(cluster.dir().join("page"), "hello")?;
    let file = file.display().to_string();
    for client in clients {
        let ask = |args: &[&str]| docker(&client, &cluster.node("m1").docker_socket(), args);
        let deploy = || ask(&["stack", "deploy", "-c", &file, "shop"]);
        let tasks = || -> Result<Vec<String>> {
            let listed =
                ask(&["stack", "ps", "--no-trunc", "--format", "{{.ID}} {{.CurrentState}}", "shop"])?;
            let mut ids: Vec<String> = listed
                .lines()
                .filter_map(|line| line.split_once(" Running"))
                .map(|(id, _)| id.into())
                .collect();
            ids.sort();
            Ok(ids)
        };
        deploy()?;
        cluster.wait_until("three tasks run", SOON, || Ok(tasks()?.len() == 3))?;
        let before = tasks()?;
        let version = || ask(&["service", "inspect", "--format", "{{json .Spec}}", "shop_web", "shop_agent"]);
        let spec = version()?;
        deploy()?;
        ensure!(version()? == spec, "{spec}\nbecame\n{}", version()?);
        let all = ask(&["stack", "ps", "-q", "--no-trunc", "shop"])?;
        ensure!(all.lines().count() == 3 && tasks()? == before, "{before:?} became {all}");
        let services = ask(&["stack", "services", "--format", "{{.Name}} {{.Replicas}}", "shop"])?;
        ensure!(services.contains("shop_web 2/2"), "{services}");

        ask(&["stack", "rm", "shop"])?;
        deploy()?;
        cluster.wait_until("three others run", SOON, || Ok(tasks()?.len() == 3))?;
        ask(&["stack", "rm", "shop"])?;
    }
    cluster.finish()
}
