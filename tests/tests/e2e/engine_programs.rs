//! Compose, Ansible, Traefik and testcontainers, unmodified, on a node that starts outside a cluster.
//!
//! The scenarios are the scripts in `tests/docker/programs`, which also run against dockerd. `deploy/check` installs the
//! programs in the directories that `DOCKER_BUILD_CLIENTS` and `DOCKER_LIBRARIES` name.

use crate::docker_builds::{build_clients, install_plugins};
use anyhow::{Context, Result, ensure};
use std::{
    env, fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};
use tests::{
    cluster::{SOON, TestCluster},
    docker_clients::library,
    images,
};

const DEFAULT_SOCKET: &str = "/var/run/docker.sock";

/// Returns the command that runs a script in m1's network namespace, with the directory `clients` first in its `PATH`.
fn script(cluster: &TestCluster, name: &str, clients: Option<&Path>) -> Result<Command> {
    let (node, inherited) = (cluster.node("m1"), env::var_os("PATH").unwrap_or_default());
    let path = env::join_paths(clients.map(Path::to_owned).into_iter().chain(env::split_paths(&inherited)))?;
    let mut command = Command::new("nsenter");
    command.arg(format!("--net={}", node.namespace().display())).args(["--", "python3", "-B"]);
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("docker/programs").join(name));
    command.current_dir(cluster.dir()).env_clear().env("PATH", path);
    command.env("HOME", cluster.dir()).env("DOCKER_CONFIG", cluster.dir().join("config"));
    command.env("DOCKER_HOST", format!("unix://{}", node.docker_socket().display()));
    Ok(command)
}

fn run(cluster: &TestCluster, command: &mut Command) -> Result<()> {
    let output = command.output().with_context(|| format!("cannot run {command:?}"))?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    ensure!(output.status.success(), "{command:?}: {}\n{text}{}", output.status, cluster.logs());
    Ok(())
}

/// Returns the source for Traefik's socket: the default path, unless that could give it another engine of this host.
fn socket_source(cluster: &TestCluster) -> PathBuf {
    if Path::new(DEFAULT_SOCKET).exists() {
        test_skip::unsupported_host(&format!("another engine has {DEFAULT_SOCKET}, so it is not bound"));
        return cluster.node("m1").docker_socket();
    }
    DEFAULT_SOCKET.into()
}

#[test]
fn compose_runs_a_web_database_and_worker_project() -> Result<()> {
    let Some(clients) = build_clients() else { return Ok(()) };
    let cluster = TestCluster::standalone()?;
    cluster.load_busybox()?;
    cluster.load(&images::database("redis")?)?;
    install_plugins(&cluster.dir().join("config"), &clients, &["docker-buildx", "docker-compose"])?;
    run(&cluster, &mut script(&cluster, "compose_project.py", Some(&clients))?)?;
    let links = cluster.dir().join("links");
    fs::create_dir(&links)?;
    symlink(tests::cluster::program()?, links.join("docker"))?;
    run(&cluster, &mut script(&cluster, "cli_plugins.py", Some(&links))?)?;
    run(&cluster, script(&cluster, "round_trips.py", Some(&clients))?.arg(links.join("docker")))?;
    cluster.finish()
}

#[test]
fn traefik_finds_containers_and_services_also_after_a_daemon_restart() -> Result<()> {
    let (Some(clients), Some(traefik)) = (build_clients(), library("traefik/bin/traefik")) else {
        return Ok(());
    };
    let cluster = TestCluster::standalone()?;
    cluster.load_busybox()?;
    let socket = socket_source(&cluster);
    let stage = |name: &str| -> Result<()> {
        let mut command = script(&cluster, "traefik_routes.py", Some(&clients))?;
        run(&cluster, command.arg(name).env("TRAEFIK", &traefik).env("SOCKET_SOURCE", &socket))
    };
    // A new Traefik would hide that a running one cannot reach the daemon's new socket.
    let pids = || -> Result<(String, i32)> {
        let proxy = cluster.shoal(&["inspect", "--format", "{{.State.Pid}}", "proxy"])?;
        Ok((proxy, cluster.container("gateway")?.pid))
    };

    stage("containers")?;
    cluster.init("m1")?;
    stage("services")?;
    let before = pids()?;

    cluster.on(cluster.node("m1").stop())?;
    cluster.on(cluster.node("m1").start())?;
    cluster.wait_until("m1 leads", SOON, || Ok(cluster.shoal(&["node", "ls"])?.contains("Leader")))?;
    stage("restarted")?;
    let after = pids()?;
    ensure!(after == before, "Traefik was restarted: its PIDs were {before:?} and are {after:?}");
    stage("cleanup")?;
    cluster.finish()
}

#[test]
fn testcontainers_starts_a_container_waits_for_its_port_and_removes_it() -> Result<()> {
    let Some(library) = library("testcontainers") else { return Ok(()) };
    let cluster = TestCluster::standalone()?;
    cluster.load_busybox()?;
    let mut command = script(&cluster, "testcontainers_port.py", None)?;
    run(&cluster, command.env("PYTHONPATH", &library))?;
    run(&cluster, script(&cluster, "testcontainers_nested.py", None)?.env("PYTHONPATH", library))?;
    cluster.finish()
}

#[test]
fn a_second_run_of_ansibles_docker_modules_changes_nothing() -> Result<()> {
    let Some(library) = library("ansible") else { return Ok(()) };
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let mut command = script(&cluster, "ansible_twice.py", None)?;
    run(&cluster, command.env("PYTHONPATH", library).env("LC_ALL", "C.UTF-8"))?;
    cluster.finish()
}
