//! Containers of one node that people talk to: standard input, a terminal, and all that is written.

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
    cluster::{SOON, TestCluster, program},
    docker_clients::{docker, docker_clients},
    typed::{on_terminal, shown_until, typed, with_input},
};

/// More than all that could be on its way somewhere in between.
const MUCH: usize = 8 << 20;

fn cluster() -> Result<TestCluster> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    Ok(cluster)
}

/// Runs `shoal` on a terminal.
fn shoal(cluster: &TestCluster, args: &str) -> Result<Child> {
    on_terminal(&format!("{} {args}", program()?.display()), &cluster.node("m1").socket())
}

#[test]
fn all_that_is_said_and_written_gets_through_in_the_foreground() -> Result<()> {
    let cluster = cluster()?;
    let input: Vec<u8> = (0..MUCH).map(|place| (place * 7 / 3) as u8).collect();
    let echo = ["run", "-i", "--rm", "test:1", "busybox", "cat"];
    let echoed = with_input(cluster.spawn_with_input("m1", &echo)?, input.clone())?;
    ensure!(echoed.status.success() && echoed.stdout == input, "{} bytes came back", echoed.stdout.len());

    // More than a log keeps, for who does not read at first; and no log at all.
    for driver in ["json-file", "none"] {
        let write = "busybox yes 123456789 | busybox head -n 4000000; echo end >&2; exit 7";
        let args = ["run", "--rm", "--name", driver, "--log-driver", driver, "test:1", "sh", "-c", write];
        let mut much = cluster.spawn("m1", &args)?;
        much.stdout.as_mut().context("its output")?.read_exact(&mut [0; 10])?;
        let running = cluster.shoal(&["ps", "--format", "{{.Names}}"])?;
        ensure!(running == format!("{driver}\n"), "it does not wait: {running}");
        let output = much.wait_with_output()?;
        ensure!(output.status.code() == Some(7) && output.stderr == b"end\n", "{:?}", output.status);
        let (lines, rest) = output.stdout.as_chunks::<10>();
        ensure!(lines.len() == 3_999_999 && rest.is_empty(), "{driver}: {} lines", lines.len());
        ensure!(lines.iter().all(|line| line == b"123456789\n"), "{driver}: something is out of place");
    }

    let wait = "trap 'echo caught; exit 6' INT; echo ready; while true; do busybox sleep 0.05; done";
    let mut waits = cluster.spawn("m1", &["run", "--rm", "test:1", "sh", "-c", wait])?;
    shown_until(&mut waits, "ready\n")?;
    kill(Pid::from_raw(waits.id().cast_signed()), Signal::SIGINT)?;
    let ended = waits.wait_with_output()?;
    ensure!(ended.status.code() == Some(6) && ended.stdout == b"caught\n", "{ended:?}");

    // Who passes neither signals nor input on only looks.
    let ticks = "trap 'exit 6' INT; while true; do echo tick; read -r -t 1 word && exit 7; done";
    cluster.shoal(&["run", "-di", "--name", "ticks", "test:1", "sh", "-c", ticks])?;
    let mut looks =
        cluster.spawn_with_input("m1", &["attach", "--sig-proxy=false", "--no-stdin", "ticks"])?;
    typed(&mut looks, "word\n")?;
    shown_until(&mut looks, "tick\ntick\n")?;
    kill(Pid::from_raw(looks.id().cast_signed()), Signal::SIGINT)?;
    looks.wait()?;
    cluster.shoal(&["stop", "--time", "0", "ticks"])?;
    ensure!(cluster.shoal(&["wait", "ticks"])? == "137\n", "it got the signal or the input");
    cluster.finish()
}

#[test]
fn a_shell_in_a_new_container_can_be_left_and_joined_again() -> Result<()> {
    let cluster = cluster()?;
    let mut shell = shoal(&cluster, "run -it --name shell test:1 sh")?;
    shown_until(&mut shell, "# ")?;
    typed(&mut shell, "busybox stty size; busybox tty\n")?;
    let shown = shown_until(&mut shell, "/dev/pts/0\r\n")?;
    ensure!(shown.contains("33 91\r\n"), "{shown}");
    let left = with_input(shell, b"\x10\x11".into())?;
    ensure!(left.status.success(), "{left:?}");
    ensure!(cluster.shoal(&["inspect", "--format", "{{.State.Status}}", "shell"])?.trim() == "running");

    let mut other_keys = shoal(&cluster, "attach --detach-keys ctrl-x,y shell")?;
    typed(&mut other_keys, "\n")?;
    shown_until(&mut other_keys, "# ")?;
    let left = with_input(other_keys, b"\x18y".into())?;
    ensure!(left.status.success(), "{left:?}");

    let mut again = shoal(&cluster, "attach shell")?;
    typed(&mut again, "\n")?;
    shown_until(&mut again, "# ")?;
    let again = with_input(again, b"echo $((6 * 7))\nexit 5\n".into())?;
    let shown = String::from_utf8_lossy(&again.stdout);
    ensure!(again.status.code() == Some(5) && shown.contains("42\r\n"), "{:?} {shown}", again.status);
    ensure!(cluster.shoal(&["wait", "shell"])? == "5\n");

    // One in the background is told by anybody who attaches, and does not end with them.
    let read = "while read -r word; do echo $word; [ $word = end ] && exit 3; done";
    cluster.shoal(&["run", "-di", "--name", "reads", "test:1", "sh", "-c", read])?;
    for word in ["one", "end"] {
        let mut attached = cluster.spawn_with_input("m1", &["attach", "reads"])?;
        typed(&mut attached, &format!("{word}\n"))?;
        shown_until(&mut attached, &format!("{word}\n"))?;
        if word == "end" {
            ensure!(attached.wait()?.code() == Some(3));
        } else {
            attached.kill()?;
            attached.wait()?;
        }
    }
    let refused = cluster.refused(&["attach", "reads"])?;
    ensure!(refused.contains("is not running"), "{refused}");
    cluster.finish()
}

#[test]
fn the_terminal_of_a_main_process_is_resized_with_that_of_who_is_attached() -> Result<()> {
    let cluster = cluster()?;
    let named = cluster.dir().join("tty");
    let line = format!("tty > {}; {} run -it --rm test:1 sh", named.display(), program()?.display());
    let mut shell = on_terminal(&line, &cluster.node("m1").socket())?;
    shown_until(&mut shell, "# ")?;
    let terminal = fs::read_to_string(named)?;
    ensure!(
        Command::new("stty").args(["-F", terminal.trim(), "cols", "120", "rows", "40"]).status()?.success()
    );
    let ask =
        "n=0; until busybox stty size | grep '40 120' || [ $((n += 1)) -gt 300 ]; do sleep 0.1; done; exit\n";
    let shown = String::from_utf8(with_input(shell, ask.into())?.stdout)?;
    ensure!(shown.contains("40 120\r\n"), "the container's terminal keeps its size: {shown}");
    cluster.finish()
}

#[test]
fn a_service_with_a_terminal_or_an_open_input_is_typed_to() -> Result<()> {
    let cluster = cluster()?;
    let create = ["service", "create", "-q", "--tty", "--name", "shell", "--restart-condition", "none"];
    cluster.shoal(&[&create[..], &["test:1", "sh"]].concat())?;
    let mut attached = shoal(&cluster, "attach shell")?;
    typed(&mut attached, "busybox stty size\n")?;
    shown_until(&mut attached, "33 91\r\n")?;
    let ended = with_input(attached, b"exit 4\n".into())?;
    ensure!(ended.status.code() == Some(4), "{ended:?}");

    // Without one it is told by anybody who attaches, if it listens at all.
    let read = "while read -r word; do echo $word; [ $word = end ] && exit 3; done";
    let create =
        ["service", "create", "-q", "--interactive", "--name", "reads", "--restart-condition", "none"];
    cluster.shoal(&[&create[..], &["test:1", "sh", "-c", read]].concat())?;
    for word in ["one", "end"] {
        let mut attached = cluster.spawn_with_input("m1", &["attach", "reads"])?;
        typed(&mut attached, &format!("{word}\n"))?;
        shown_until(&mut attached, &format!("{word}\n"))?;
        if word == "end" {
            ensure!(attached.wait()?.code() == Some(3));
        } else {
            attached.kill()?;
            attached.wait()?;
        }
    }
    cluster.finish()
}

#[test]
fn dockers_client_talks_to_containers_as_on_a_docker_engine() -> Result<()> {
    let clients = docker_clients()?;
    if clients.is_empty() {
        return Ok(());
    }
    let cluster = cluster()?;
    let socket = cluster.node("m1").docker_socket();
    for client in clients {
        let typed_to = |args: &str| on_terminal(&format!("{} {args}", client.display()), &socket);
        let mut shell = typed_to("run -it --rm test:1 sh")?;
        shown_until(&mut shell, "# ")?;
        // The client tells the size once the container runs.
        typed(&mut shell, "until busybox stty size | busybox grep '33 91'; do busybox sleep 0.1; done\n")?;
        shown_until(&mut shell, "33 91\r\n")?;
        let ended = with_input(shell, b"exit 5\n".into())?;
        ensure!(ended.status.code() == Some(5), "{client:?}: {ended:?}");

        let docker = |args: &[&str]| docker(&client, &socket, args);
        docker(&["create", "-i", "--name", "made", "test:1", "busybox", "cat"])?;
        // As with docker: one that does not run has ended.
        ensure!(cluster.shoal(&["wait", "made"])? == "0\n" && docker(&["wait", "made"])? == "0\n");
        let piped = typed_to("start -ai made < /etc/hostname")?.wait_with_output()?;
        let shown = String::from_utf8_lossy(&piped.stdout).replace('\r', "");
        ensure!(piped.status.success() && shown == std::fs::read_to_string("/etc/hostname")?, "{shown}");
        docker(&["rm", "made"])?;
    }
    cluster.wait_until("nothing is left", SOON, || Ok(cluster.shoal(&["ps", "-aq"])?.is_empty()))?;
    cluster.finish()
}
