//! Programs run in containers of any node, through any node.

use anyhow::{Context, Result, ensure};
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use std::{
    fs,
    io::Read,
    process::{Child, Command},
};
use tests::{
    cluster::{SOON, TestCluster},
    docker_clients::{docker, docker_clients},
    typed::{on_terminal, shown_until, typed, with_input},
};

/// More than all that could be on its way somewhere in between.
const MUCH: usize = 24 << 20;
/// capabilities(7).
const CAP_SYS_ADMIN: u64 = 1 << 21;

/// Creates a service `app` with one task on the worker.
fn prepare(cluster: TestCluster) -> Result<TestCluster> {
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
    Ok(cluster)
}

#[test]
fn a_command_runs_in_a_container_of_another_node_as_if_it_were_here() -> Result<()> {
    let cluster = prepare(TestCluster::start(2, 1)?)?;
    let (_, _, task) = cluster.running("app")?.pop().context("a task")?;
    // Both managers, one of which passes it on; and the node itself, which is none.
    for node in ["m1", "m2", "w1"] {
        for name in ["app", "app.1", &task[..12]] {
            let said = cluster
                .shoal_on(node, &["exec", "-e", "A=b", "-w", "/tmp", name, "sh", "-c", "echo $A $PWD"])?;
            ensure!(said == "b /tmp\n", "{node} {name}: {said}");
        }
        let file = cluster.dir().join("exec.env").display().to_string();
        std::fs::write(&file, "A=file\nB=file\n")?;
        let values = cluster
            .shoal_on(node, &["exec", "--env-file", &file, "-eB=flag", "app", "sh", "-c", "echo $A $B"])?;
        ensure!(values == "file flag\n", "{node}: {values}");
        let failed = cluster.run(node, &["exec", "app", "sh", "-c", "echo out; echo err >&2; exit 7"])?;
        ensure!(failed.status.code() == Some(7), "{failed:?}");
        ensure!((&failed.stdout[..], &failed.stderr[..]) == (b"out\n", b"err\n"), "{failed:?}");
        let missing = cluster.run(node, &["exec", "app", "nothing"])?;
        ensure!(missing.status.code() == Some(127), "{missing:?}");
        ensure!(String::from_utf8_lossy(&missing.stderr).contains("no program `nothing`"), "{missing:?}");
    }
    let refused = cluster.refused(&["exec", "--privileged", "app", "id"])?;
    ensure!(refused.contains("shoal swarm update --allow privileged"), "{refused}");
    // The policy holds for a manager's own containers too, whoever asks.
    let near = ["service", "create", "-q", "--name", "near", "--constraint", "node.hostname==m1", "test:1"];
    cluster.shoal(&near)?;
    let refused = cluster.refused(&["exec", "--privileged", "near", "id"])?;
    ensure!(refused.contains("shoal swarm update --allow privileged"), "{refused}");
    // Root of a worker is not root of the cluster.
    let refused = cluster.refused_on("w1", &["exec", "near", "id"])?;
    ensure!(refused.contains("manager"), "{refused}");
    if let Some(client) = docker_clients()?.pop() {
        let socket = cluster.node("m1").docker_socket();
        let refused = docker(&client, &socket, &["exec", "--privileged", "near.1", "id"]);
        let refused = refused.err().context("a privileged program was run")?.to_string();
        ensure!(refused.contains("shoal swarm update --allow privileged"), "{refused}");
        // On a manager the cluster writes it down, on other nodes their own log.
        docker(&client, &socket, &["exec", "near.1", "id"])?;
        let audit = cluster.shoal(&["swarm", "audit", "--format", "{{.Call}} {{.Objects}}"])?;
        ensure!(audit.lines().any(|line| line == "Open task near.1"), "{audit}");
        let worker = cluster.node("w1");
        docker(&client, &worker.docker_socket(), &["exec", &task, "id"])?;
        let log = fs::read_to_string(worker.log())?;
        ensure!(log.contains(&format!("container=\"{task}\" did=\"exec\"")), "{log}");
    }
    cluster.shoal(&["swarm", "update", "--allow", "privileged"])?;
    let capabilities = |options: &[&str]| {
        let said =
            cluster.shoal(&[&["exec"], options, &["app", "grep", "CapEff", "/proc/self/status"]].concat())?;
        anyhow::Ok(u64::from_str_radix(said.trim_start_matches("CapEff:").trim(), 16)?)
    };
    let (usual, privileged) = (capabilities(&[])?, capabilities(&["--privileged"])?);
    ensure!(usual & CAP_SYS_ADMIN == 0 && privileged & CAP_SYS_ADMIN != 0, "{usual:x}, {privileged:x}");
    cluster.shoal(&["service", "scale", "-d", "app=0"])?;
    cluster.wait_until("nothing runs any more", SOON, || Ok(cluster.running("app")?.is_empty()))?;
    let refused = cluster.refused(&["exec", "app", "id"])?;
    ensure!(refused.contains("service app has no running task"), "{refused}");
    cluster.finish()
}

#[test]
fn much_input_and_output_get_through_whole_and_who_does_not_read_holds_up_nobody() -> Result<()> {
    let cluster = prepare(TestCluster::start(2, 1)?)?;
    let input: Vec<u8> = (0..MUCH).map(|place| (place * 7 / 3) as u8).collect();
    let echoed = with_input(cluster.spawn_with_input("m2", &["exec", "-i", "app", "cat"])?, input.clone())?;
    ensure!(echoed.status.success() && echoed.stdout == input, "{} bytes came back", echoed.stdout.len());

    // Nobody reads this one, so it stands still with all buffers full.
    let mut stuck = cluster.spawn("m2", &["exec", "app", "sh", "-c", "yes | head -c 24000000"])?;
    let mut first = [0; 2];
    stuck.stdout.as_mut().context("its output")?.read_exact(&mut first)?;
    let session = || cluster.shoal(&["node", "ls", "--format", "{{.Hostname}} {{.Status}}"]);
    for _ in 0..40 {
        ensure!(cluster.shoal_on("m2", &["exec", "app", "echo", "fine"])? == "fine\n");
        ensure!(session()?.contains("w1 Ready"), "{}", session()?);
    }
    let mut rest = Vec::new();
    stuck.stdout.as_mut().context("its output")?.read_to_end(&mut rest)?;
    ensure!(rest.len() == 24_000_000 - 2 && stuck.wait()?.success(), "{} bytes", rest.len());
    cluster.finish()
}

#[test]
fn a_command_goes_on_when_who_ran_it_has_gone() -> Result<()> {
    let cluster = prepare(TestCluster::shared(1, 1)?)?;
    let script = "while [ ! -e /tmp/go ]; do echo waiting; sleep 0.1; done; touch /tmp/done";
    let mut gone = cluster.spawn("m1", &["exec", "app", "sh", "-c", script])?;
    gone.stdout.as_mut().context("its output")?.read_exact(&mut [0; 8])?;
    gone.kill()?;
    gone.wait()?;
    let started = cluster.shoal(&["exec", "-d", "app", "sh", "-c", "sleep 0.3; touch /tmp/detached"])?;
    ensure!(started.is_empty(), "{started}");
    cluster.shoal(&["exec", "app", "touch", "/tmp/go"])?;
    cluster.wait_until("both commands have come to their end", SOON, || {
        Ok(cluster.run("m1", &["exec", "app", "ls", "/tmp/done", "/tmp/detached"])?.status.success())
    })?;
    cluster.finish()
}

#[test]
fn a_command_gets_the_signals_of_who_runs_it_and_is_left_if_it_does_not_heed_them() -> Result<()> {
    let cluster = prepare(TestCluster::start(2, 1)?)?;
    let script = "trap 'echo interrupted' INT; trap 'exit 6' TERM; echo ready; while :; do sleep 0.05; done";
    for (node, last, code) in
        [("m2", Signal::SIGTERM, 6), ("w1", Signal::SIGTERM, 6), ("m1", Signal::SIGINT, 1)]
    {
        let mut command = cluster.spawn(node, &["exec", "app", "sh", "-c", script])?;
        let process = Pid::from_raw(command.id().cast_signed());
        shown_until(&mut command, "ready\n")?;
        for _ in 0..if last == Signal::SIGINT { 2 } else { 1 } {
            kill(process, Signal::SIGINT)?;
            shown_until(&mut command, "interrupted\n")?;
        }
        kill(process, last)?;
        let ended = command.wait_with_output()?;
        let is_left =
            String::from_utf8_lossy(&ended.stderr).contains("may still be running in its container");
        ensure!(ended.status.code() == Some(code) && is_left == (code == 1), "{node}: {ended:?}");
    }
    cluster.finish()
}

/// A shell in the container of `app` on a terminal, whose name is in the file `tty` then.
fn shell(cluster: &TestCluster) -> Result<Child> {
    let (tty, program) = (cluster.dir().join("tty"), tests::cluster::program()?);
    let line = format!("tty > {}; {} exec -it app sh", tty.display(), program.display());
    let mut shell = on_terminal(&line, &cluster.node("m1").socket())?;
    shown_until(&mut shell, "# ")?;
    Ok(shell)
}

#[test]
fn a_shell_in_a_container_has_a_terminal_and_can_be_left() -> Result<()> {
    let cluster = prepare(TestCluster::shared(1, 1)?)?;
    let ended = with_input(shell(&cluster)?, "echo $((6 * 7)); tty; exit 5\n".into())?;
    let shown = String::from_utf8_lossy(&ended.stdout);
    ensure!(shown.contains("42\r\n") && shown.contains("/dev/pts/"), "{shown}");
    ensure!(ended.status.code() == Some(5), "{ended:?}");

    let resized = shell(&cluster)?;
    let terminal = fs::read_to_string(cluster.dir().join("tty"))?;
    let resize = Command::new("stty").args(["-F", terminal.trim(), "cols", "120", "rows", "40"]).status()?;
    ensure!(resize.success(), "{terminal} can't be resized");
    let ask =
        "n=0; until busybox stty size | grep '40 120' || [ $((n += 1)) -gt 300 ]; do sleep 0.1; done; exit\n";
    let ended = with_input(resized, ask.into())?;
    let shown = String::from_utf8_lossy(&ended.stdout);
    ensure!(shown.contains("40 120\r\n"), "the container's terminal keeps its size: {shown}");

    let mut left = shell(&cluster)?;
    typed(&mut left, "exec sleep 4242\n")?;
    let runs = || {
        Ok(cluster.shoal(&["exec", "app", "sh", "-c", "cat /proc/[0-9]*/cmdline"])?.contains("sleep\x004242"))
    };
    cluster.wait_until("the command runs", SOON, runs)?;
    let left = with_input(left, b"\x10\x11".into())?;
    ensure!(left.status.success() && runs()?, "it goes on when it was left: {left:?}");
    cluster.finish()
}

#[test]
fn a_node_that_can_not_be_reached_is_named() -> Result<()> {
    let cluster = prepare(TestCluster::start(1, 1)?)?;
    cluster.on(cluster.node("w1").kill())?;
    cluster.wait_until("the node is named", SOON, || {
        let refused = cluster.refused(&["exec", "app.1", "id"])?;
        Ok(refused.contains("on node w1: it has no session with the leader"))
    })?;
    cluster.finish()
}
