//! Programs that people run beside a cluster, with the libraries by which they speak docker's API.
//!
//! `deploy/check` puts docker-py, dockerode and Prometheus into a folder and names it in `DOCKER_LIBRARIES`.

use anyhow::{Context, Result, ensure};
use bollard::{
    API_DEFAULT_VERSION, Docker,
    container::LogOutput,
    exec::{CreateExecOptions, StartExecResults},
    models::{ServiceSpec, TaskSpec, TaskSpecContainerSpec},
    query_parameters::{
        EventsOptionsBuilder, ListContainersOptionsBuilder, ListTasksOptionsBuilder, LogsOptionsBuilder,
        UpdateServiceOptionsBuilder,
    },
};
use futures::{StreamExt, TryStreamExt};
use serde_json::Value;
use std::{
    collections::{BTreeSet, HashMap},
    path::Path,
    process::Command,
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use tests::{
    cluster::{SOON, TestCluster},
    docker_clients::library,
    prometheus::{LOGIN, Prometheus},
};

/// Runs a script of `tests/docker/libraries` against a cluster.
fn run(interpreter: &str, script: &str, (variable, library): (&str, &Path)) -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("docker/libraries").join(script);
    let output = Command::new(interpreter)
        .arg(script)
        .arg(cluster.node("m1").docker_socket())
        .env(variable, library)
        .output()
        .with_context(|| format!("{interpreter} can't be run"))?;
    let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    ensure!(output.status.success() && out.ends_with("ok\n"), "{out}{err}");
    cluster.finish()
}

#[test]
fn programs_with_docker_py_drive_the_cluster() -> Result<()> {
    let Some(library) = library("python") else { return Ok(()) };
    run("python3", "client.py", ("PYTHONPATH", &library))
}

#[test]
fn programs_with_dockerode_drive_the_cluster() -> Result<()> {
    let Some(library) = library("node/node_modules") else { return Ok(()) };
    run("node", "client.js", ("NODE_PATH", &library))
}

#[test]
fn programs_with_bollard_drive_the_cluster() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let socket = cluster.node("m1").docker_socket().display().to_string();
    cluster.call(async {
        let docker = Docker::connect_with_unix(&socket, 60, API_DEFAULT_VERSION)?.negotiate_version().await?;
        let of_service = HashMap::from([("type", vec!["service"])]);
        // The first one may come before the daemon hears that somebody listens.
        let begin = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs().to_string();
        let options = EventsOptionsBuilder::default().since(&begin).filters(&of_service).build();
        let events = docker.events(Some(options));
        let heard = tokio::spawn(async move { events.take(3).try_collect::<Vec<_>>().await });

        let spec = |env: &str| ServiceSpec {
            name: Some("web".into()),
            task_template: Some(TaskSpec {
                container_spec: Some(TaskSpecContainerSpec {
                    image: Some("test:1".into()),
                    command: Some(["sh", "-c", "echo hello; exec sleep 1000000"].map(Into::into).into()),
                    env: Some(vec![env.into()]),
                    ..Default::default()
                }),
                ..Default::default()
            }),
            ..Default::default()
        };
        docker.create_service(spec("A=1"), None).await?;
        let seen = docker.inspect_service("web", None).await?;
        let version = seen.version.and_then(|version| version.index).context("a version")?;
        let options = UpdateServiceOptionsBuilder::default().version(i32::try_from(version)?).build();
        docker.update_service("web", spec("A=2"), options, None).await?;

        let filters = HashMap::from([("service", vec!["web"]), ("desired-state", vec!["running"])]);
        let task = loop {
            let options = ListTasksOptionsBuilder::default().filters(&filters).build();
            let tasks = docker.list_tasks(Some(options)).await?;
            let new = tasks.into_iter().find(|task| {
                let container = task.spec.as_ref().and_then(|spec| spec.container_spec.as_ref());
                let env = container.and_then(|container| container.env.clone()).unwrap_or_default();
                let container = task.status.as_ref().and_then(|status| status.container_status.as_ref());
                env == ["A=2"] && container.is_some()
            });
            match new {
                Some(task) => break task,
                None => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        };
        let container = task.status.and_then(|status| status.container_status);
        let id = container.and_then(|container| container.container_id).context("a container's id")?;
        let running = ListContainersOptionsBuilder::default().build();
        let listed = docker.list_containers(Some(running)).await?;
        ensure!(listed.iter().any(|found| found.id.as_ref() == Some(&id)), "{listed:?}");

        let exec = CreateExecOptions {
            attach_stdout: Some(true),
            cmd: Some(vec!["sh", "-c", "echo $A; exit 4"]),
            ..Default::default()
        };
        let exec = docker.create_exec(&id, exec).await?.id;
        let StartExecResults::Attached { output, .. } = docker.start_exec(&exec, None).await? else {
            anyhow::bail!("it is not attached");
        };
        let said = text(output.try_collect().await?);
        ensure!(said == "2\n", "{said:?}");
        ensure!(docker.inspect_exec(&exec).await?.exit_code == Some(4));
        let options = LogsOptionsBuilder::default().stdout(true).build();
        ensure!(text(docker.logs(&id, Some(options)).try_collect().await?) == "hello\n");

        docker.delete_service("web").await?;
        let heard = tokio::time::timeout(SOON, heard).await???;
        let actions: Vec<_> = heard.into_iter().filter_map(|event| event.action).collect();
        ensure!(actions == ["create", "update", "remove"], "{actions:?}");
        Ok(())
    })?;
    cluster.finish()
}

fn text(output: Vec<LogOutput>) -> String {
    output.iter().map(ToString::to_string).collect()
}

#[test]
fn prometheus_finds_nodes_services_and_tasks() -> Result<()> {
    let Some(program) = library("usr/bin/prometheus") else { return Ok(()) };
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    // Tasks are found at the ports of their nodes, services at their virtual addresses.
    cluster.shoal(&["network", "create", "metrics"])?;
    let args = ["--mode", "global", "--publish", "mode=host,target=80,published=9100", "--label", "team=a"];
    let create = ["service", "create", "-q", "--name", "exporter", "--network", "metrics"];
    cluster.shoal(&[&create[..], &args[..], &["test:1"]].concat())?;

    let socket = cluster.node("m1").docker_socket().display().to_string();
    let config = include_str!("../../docker/libraries/prometheus.yml").replace("SOCKET", &socket);
    let prometheus = Prometheus::start(&program, &cluster, "m1", &config)?;
    let targets =
        format!("curl -sf --noproxy '*' -u {LOGIN} 'http://127.0.0.1:9090/api/v1/targets?state=any'");
    let found = || -> Result<BTreeSet<String>> {
        let answer: Value = serde_json::from_str(&cluster.sh_on("m1", "host", &targets)?)?;
        let targets = answer["data"]["activeTargets"].as_array().cloned().unwrap_or_default();
        let about = |target: &Value| {
            let label = |name: &str| target["discoveredLabels"][name].as_str().unwrap_or("").to_owned();
            let own = match label("job").as_str() {
                "nodes" => "__meta_dockerswarm_node_hostname",
                "services" => "__meta_dockerswarm_service_label_team",
                _ => "__address__",
            };
            format!("{} {}", label("job"), label(own))
        };
        Ok(targets.iter().map(about).collect())
    };
    let addr = |node: &str| format!("tasks {}:9100", cluster.node(node).addr());
    let expected =
        BTreeSet::from(["nodes m1".into(), "nodes w1".into(), "services a".into(), addr("m1"), addr("w1")]);
    cluster.wait_until("Prometheus finds all", SOON, || {
        let found = found()?;
        ensure!(expected.is_subset(&found), "{found:?}\n{}", prometheus.log()?);
        Ok(true)
    })?;
    drop(prometheus);
    cluster.finish()
}
