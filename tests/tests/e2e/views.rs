//! Looking at containers and reaching their ports, on whichever node they are: `logs`, `top`, `stats`, `attach` and
//! `port-forward`.

use anyhow::{Context, Result, ensure};
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use std::{
    fs,
    io::{BufRead, BufReader, Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    process::{Child, ChildStdout},
};
use tests::cluster::{SOON, TestCluster, get};

/// Ends by its own code when it is interrupted.
const TALK: &str =
    "trap 'echo interrupted; exit 5' INT; i=0; while true; do i=$((i+1)); echo line $i; sleep 0.1; done";
/// Serves on its loopback only, and a program to whoever connects, which ends when all was sent.
const SERVE: &str = "echo hello > /data/index.html; httpd -p 127.0.0.1:8080 -h /data
while true; do nc -l -p 7000 < /bin/busybox; done";

/// A cluster with a service of one task on the worker.
fn cluster(managers: u8, name: &str, script: &str) -> Result<TestCluster> {
    let cluster = TestCluster::start(managers, 1)?;
    cluster.load_busybox()?;
    let create = ["service", "create", "-q", "--name", name, "--constraint", "node.role==worker"];
    cluster.shoal(&[&create[..], &["test:1", "sh", "-c", script]].concat())?;
    Ok(cluster)
}

fn output(child: &mut Child) -> Result<BufReader<ChildStdout>> {
    Ok(BufReader::new(child.stdout.take().context("its output")?))
}

fn line(from: &mut impl BufRead) -> Result<String> {
    let mut line = String::new();
    from.read_line(&mut line)?;
    Ok(line.trim_end().to_owned())
}

#[test]
fn a_container_is_looked_at_from_every_node_as_docker_shows_it() -> Result<()> {
    let cluster = cluster(2, "talk", TALK)?;
    let (_, _, task) = cluster.running("talk")?.pop().context("a task")?;
    // Both managers, one of which passes it on; and the node itself, which is none.
    for node in ["m1", "m2", "w1"] {
        cluster.wait_until("it has said two lines", SOON, || {
            Ok(cluster.shoal_on(node, &["logs", "talk.1"])?.lines().count() >= 2)
        })?;
        for name in ["talk.1", &task[..12]] {
            let said = cluster.shoal_on(node, &["logs", "--tail", "2", name])?;
            ensure!(said.lines().count() == 2 && said.starts_with("line "), "{node} {name}: {said}");
        }
        let dated = cluster.shoal_on(node, &["logs", "-t", "-n", "1", "--since", "1h", "talk.1"])?;
        ensure!(dated.starts_with("20") && dated.contains("Z line "), "{node}: {dated}");
        let none = cluster.shoal_on(node, &["logs", "--until", "2001-01-01T00:00:00Z", "talk.1"])?;
        ensure!(none.is_empty(), "{node}: {none}");

        let processes = cluster.shoal_on(node, &["top", "talk"])?;
        let (head, rows) = processes.split_once('\n').context("a head")?;
        ensure!(
            head.split_whitespace().eq(["UID", "PID", "PPID", "C", "STIME", "TTY", "TIME", "CMD"]),
            "{head}"
        );
        ensure!(rows.contains("sh -c trap"), "{node}: {rows}");

        let table = cluster.shoal_on(node, &["stats", "--no-stream", "talk"])?;
        let (head, row) = table.split_once('\n').context("a head")?;
        let columns: Vec<&str> =
            head.split("  ").map(str::trim).filter(|column| !column.is_empty()).collect();
        let expected =
            ["CONTAINER ID", "NAME", "CPU %", "MEM USAGE / LIMIT", "MEM %", "NET I/O", "BLOCK I/O", "PIDS"];
        ensure!(columns == expected, "{head}");
        ensure!(row.starts_with(&task[..12]) && row.contains('%'), "{node}: {row}");
    }
    let headed = cluster.shoal(&["logs", "--tail", "1", "talk"])?;
    ensure!(headed.starts_with("talk.1@w1") && headed.contains("| line "), "{headed}");
    // Without names, all that runs.
    let json = cluster.shoal(&["stats", "--no-stream", "--format", "json"])?;
    let used: serde_json::Value = serde_json::from_str(json.trim())?;
    ensure!(used["Name"] == format!("talk.1.{task}") && used["PIDs"].as_str() >= Some("1"), "{json}");
    let mut following = cluster.spawn("m2", &["stats", "--format", "{{.MemUsage}}", "talk"])?;
    let mut shown = output(&mut following)?;
    while !line(&mut shown)?.contains("iB / ") {}
    following.kill()?;
    following.wait()?;

    for command in ["logs", "top", "stats", "attach"] {
        let refused = cluster.refused(&[command, "nothing"])?;
        ensure!(refused.contains("`nothing`"), "{command}: {refused}");
    }
    let refused = cluster.run("m1", &["stats", "--format", "{{.Nope}}", "talk"])?;
    ensure!(refused.status.code() == Some(2), "{refused:?}");
    cluster.shoal(&["service", "scale", "-d", "talk=0"])?;
    cluster.wait_until("nothing runs any more", SOON, || Ok(cluster.running("talk")?.is_empty()))?;
    for command in ["top", "stats", "attach"] {
        let refused = cluster.refused(&[command, "talk"])?;
        ensure!(refused.contains("talk") && refused.contains("run"), "{command}: {refused}");
    }
    cluster.finish()
}

#[test]
fn who_is_attached_hands_on_an_interrupt_and_ends_as_the_container_does() -> Result<()> {
    let cluster = cluster(2, "talk", TALK)?;
    for node in ["m2", "w1"] {
        cluster.wait_until("the container runs", SOON, || {
            Ok(cluster.run("m1", &["exec", "talk", "true"])?.status.success())
        })?;
        let mut attached = cluster.spawn(node, &["attach", "talk.1"])?;
        let mut shown = output(&mut attached)?;
        ensure!(line(&mut shown)?.starts_with("line "));
        kill(Pid::from_raw(attached.id().cast_signed()), Signal::SIGINT)?;
        let mut rest = String::new();
        shown.read_to_string(&mut rest)?;
        ensure!(rest.ends_with("interrupted\n"), "{node}: {rest}");
        let status = attached.wait()?;
        ensure!(status.code() == Some(5), "{node}: {status:?}");
    }
    cluster.finish()
}

/// Where a command says that it listens for a port.
fn listening(shown: &mut impl BufRead, port: u16) -> Result<SocketAddr> {
    let said = line(shown)?;
    let (address, there) = said.split_once(" -> ").context("it names both ports")?;
    ensure!(there == port.to_string(), "{said}");
    Ok(address.trim_start_matches("Forwarding from ").parse()?)
}

#[test]
fn ports_of_a_container_are_reached_from_every_node() -> Result<()> {
    let cluster = cluster(2, "app", SERVE)?;
    let sent = fs::read("/bin/busybox")?;
    for node in ["m1", "m2", "w1"] {
        let mut forward = cluster.spawn(node, &["port-forward", "app", ":8080", ":7000", ":9"])?;
        let mut shown = output(&mut forward)?;
        let [page, stream, nobody] = [8080, 7000, 9].map(|port| listening(&mut shown, port));
        let page = page?;
        cluster.wait_until("the page is served", SOON, || Ok(get(page)? == "hello\n"))?;

        // What is sent arrives whole, and that it was all is told while the program still listens.
        let mut connection = TcpStream::connect(stream?)?;
        let mut received = Vec::new();
        connection.read_to_end(&mut received)?;
        ensure!(received == sent, "{node}: {} bytes of {}", received.len(), sent.len());

        let mut refused = TcpStream::connect(nobody?)?;
        // It may be hung up on before it says anything.
        let _ = refused.write_all(b"hello");
        let mut told = BufReader::new(forward.stderr.take().context("its complaints")?);
        let told = line(&mut told)?;
        ensure!(told.contains("port 9 of container") && told.contains("refused"), "{node}: {told}");
        forward.kill()?;
        forward.wait()?;
    }
    let wrong = cluster.run("m1", &["port-forward", "app", "web:80"])?;
    ensure!(wrong.status.code() == Some(2), "{wrong:?}");
    ensure!(cluster.refused(&["port-forward", "nothing", "80"])?.contains("`nothing`"));
    let taken = TcpListener::bind("127.0.0.1:0")?;
    let port = taken.local_addr()?.port();
    let refused = cluster.refused(&["port-forward", "app", &format!("{port}:8080")])?;
    ensure!(refused.contains("choose another port"), "{refused}");
    cluster.finish()
}
