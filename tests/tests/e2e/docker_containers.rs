//! Docker's own client with the containers of services: on the node that has them, and from another one.

use anyhow::{Context, Result, ensure};
use std::{
    io::Write,
    path::Path,
    process::{Command, Output, Stdio},
};
use tests::{
    cluster::{SOON, TestCluster},
    docker_clients::{docker, docker_clients},
};

const MUCH: usize = 12 << 20;

/// Runs a client with input, whatever its exit code is.
fn run(client: &Path, socket: &Path, args: &[&str], input: &[u8]) -> Result<Output> {
    let settings = tempfile::tempdir()?;
    let mut child = Command::new(client)
        .args(args)
        .env("DOCKER_HOST", format!("unix://{}", socket.display()))
        .env("DOCKER_CONFIG", settings.path())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    let (mut stdin, input) = (child.stdin.take().context("its input")?, input.to_vec());
    // A program that reads nothing may end before all is written.
    let writer = std::thread::spawn(move || drop(stdin.write_all(&input)));
    let output = child.wait_with_output()?;
    writer.join().map_err(|_| anyhow::anyhow!("the writer panicked"))?;
    Ok(output)
}

#[test]
fn dockers_client_runs_programs_in_containers_of_any_node() -> Result<()> {
    let clients = docker_clients()?;
    if clients.is_empty() {
        return Ok(());
    }
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    cluster.shoal(&[
        "service",
        "create",
        "-q",
        "--name",
        "app",
        "--constraint",
        "node.role==worker",
        "test:1",
    ])?;
    let (_, _, task) = cluster.running("app")?.pop().context("a task")?;
    for client in clients {
        // The node that has it, which is no manager, and a manager that has not.
        for node in ["w1", "m1"] {
            let socket = cluster.node(node).docker_socket();
            let exec =
                |args: &[&str], input: &[u8]| run(&client, &socket, &[&["exec"], args].concat(), input);
            let plain = exec(
                &["-e", "A=b", "-w", "/tmp", &task, "sh", "-c", "echo $A $PWD; echo err >&2; exit 7"],
                b"",
            )?;
            ensure!(plain.status.code() == Some(7), "{node}: {plain:?}");
            ensure!((&plain.stdout[..], &plain.stderr[..]) == (b"b /tmp\n", b"err\n"), "{node}: {plain:?}");

            let input: Vec<u8> = (0..MUCH).map(|place| (place * 7 / 3) as u8).collect();
            let echoed = exec(&["-i", &task[..12], "cat"], &input)?;
            ensure!(
                echoed.status.success() && echoed.stdout == input,
                "{node}: {} bytes",
                echoed.stdout.len()
            );

            let terminal = exec(&["-t", "app.1", "sh", "-c", "tty; exit 3"], b"")?;
            ensure!(terminal.status.code() == Some(3), "{node}: {terminal:?}");
            ensure!(terminal.stdout.starts_with(b"/dev/pts/"), "{node}: {terminal:?}");

            let missing = exec(&[&task, "nothing"], b"")?;
            ensure!(missing.status.code() == Some(126), "{node}: {missing:?}");
            ensure!(String::from_utf8_lossy(&missing.stdout).contains("no program `nothing`"), "{missing:?}");

            docker(&client, &socket, &["exec", "-d", &task, "touch", &format!("/tmp/{node}")])?;
            cluster.wait_until("the detached program has run", SOON, || {
                Ok(exec(&[&task, "ls", &format!("/tmp/{node}")], b"")?.status.success())
            })?;
        }
    }
    cluster.finish()
}

#[test]
fn dockers_client_shows_containers_and_waits_for_their_end() -> Result<()> {
    let clients = docker_clients()?;
    if clients.is_empty() {
        return Ok(());
    }
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    let script = "echo begun; trap 'echo hung up' HUP; while true; do sleep 0.1; done";
    for client in clients {
        let args = ["service", "create", "-q", "--name", "app", "--constraint", "node.role==worker"];
        cluster.shoal(&[&args[..], &["test:1", "sh", "-c", script]].concat())?;
        let (_, _, task) = cluster.running("app")?.pop().context("a task")?;
        let on = |node: &str, args: &[&str]| docker(&client, &cluster.node(node).docker_socket(), args);

        let format = "{{.ID}} {{.Image}} {{.Names}} {{.State}}";
        let listed = on("w1", &["ps", "--no-trunc", "--format", format])?;
        let format = "{{.Spec.TaskTemplate.ContainerSpec.Image}}";
        let image = cluster.shoal(&["service", "inspect", "--format", format, "app"])?;
        ensure!(listed == format!("{task} {} app.1.{task} running\n", image.trim()), "{listed}");
        ensure!(on("m1", &["ps", "-aq"])?.is_empty(), "each node shows its own");
        for node in ["w1", "m1"] {
            let format =
                "{{.Name}} {{.State.Running}} {{index .Config.Labels \"com.docker.swarm.service.name\"}}";
            let inspected = on(node, &["inspect", "--format", format, &task])?;
            ensure!(inspected == format!("/app.1.{task} true app\n"), "{node}: {inspected}");
            cluster.wait_until("its log is read", SOON, || {
                Ok(on(node, &["logs", &task])?.contains("begun\n"))
            })?;
            let top = on(node, &["top", &task])?;
            ensure!(top.contains("PPID") && top.contains("hung up"), "{node}: {top}");
            let stats = on(node, &["stats", "--no-stream", "--format", "{{.Name}} {{.PIDs}}", &task])?;
            ensure!(
                stats.starts_with(&format!("app.1.{task} ")) && !stats.ends_with(" 0\n"),
                "{node}: {stats}"
            );
        }
        on("m1", &["kill", "-s", "HUP", &task])?;
        cluster.wait_until("the signal has arrived", SOON, || {
            Ok(on("w1", &["logs", &task])?.contains("hung up"))
        })?;

        let waits = std::thread::scope(|scope| {
            let waits = scope.spawn(|| on("m1", &["wait", &task]));
            cluster.wait_until("somebody waits for the end", SOON, || Ok(!waits.is_finished()))?;
            on("w1", &["kill", &task])?;
            waits.join().map_err(|_| anyhow::anyhow!("the waiter panicked"))?
        })?;
        ensure!(waits == "137\n", "{waits}");
        let ended = on("w1", &["ps", "-a", "--no-trunc", "--filter", "exited=137", "--format", "{{.ID}}"])?;
        ensure!(ended == format!("{task}\n"), "{ended}");
        ensure!(on("w1", &["stop", &task])? == format!("{task}\n"), "it need not be stopped any more");
        cluster.shoal(&["service", "rm", "app"])?;
        cluster.wait_until("the service is gone", SOON, || {
            Ok(cluster.run("m1", &["service", "inspect", "app"])?.status.code() != Some(0))
        })?;
    }
    cluster.finish()
}
