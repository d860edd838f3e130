//! Servers are rebooted: the handover, the order in which the rest stops, and `node reboot`.

use crate::routes::{await_output, rejected, shoal, write};
use anyhow::{Result, ensure};
use std::{
    fs,
    io::{self, ErrorKind, Write},
    net::TcpStream,
    os::unix::fs::PermissionsExt,
    path::PathBuf,
    process::Command,
};
use tests::cluster::{Load, SOON, TestCluster, inside, program};

fn script(cluster: &TestCluster, name: &str, content: &str) -> Result<PathBuf> {
    let path = PathBuf::from(write(cluster, name, &format!("#!/bin/sh\n{content}\n"))?);
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755))?;
    Ok(path)
}

/// Returns a `shoal` whose daemon takes each SIGTERM for a shutdown under systemd. Its reboot command only creates a file.
pub(crate) fn under_systemd(cluster: &TestCluster) -> Result<PathBuf> {
    script(cluster, "systemctl", "echo stopping")?;
    let (dir, shoal) = (cluster.dir(), program()?);
    let (dir, shoal) = (dir.display(), shoal.display());
    script(
        cluster,
        "under-systemd",
        &format!(
            "SHOAL_REBOOT_COMMAND='touch {dir}/reboot' NOTIFY_SOCKET={dir}/notify PATH={dir}:$PATH exec {shoal} \"$@\""
        ),
    )
}

#[test]
fn a_leader_hands_over_before_its_host_shuts_down_and_returns_as_it_was() -> Result<()> {
    let cluster = TestCluster::start(3, 0)?;
    cluster.load_example("1")?;
    let leader = || -> Result<String> {
        let rows = shoal(&cluster, "node ls --format {{.Hostname}}={{.ManagerStatus}}")?;
        Ok(rows.lines().filter_map(|row| row.strip_suffix("=Leader")).collect())
    };
    let node = cluster.node("m2");
    cluster.on(node.stop())?;
    cluster.on(node.with_program(&under_systemd(&cluster)?).start())?;
    shoal(&cluster, "node update --availability drain m1")?;
    shoal(&cluster, "node update --availability drain m3")?;
    cluster.wait_until("m2 leads", SOON, || Ok(leader()? == "m2"))?;
    shoal(
        &cluster,
        "service create -q --name web --replicas 3 --update-order start-first -p 8080:8080 example:1",
    )?;
    shoal(&cluster, "service create -q --name db --mount src=data,dst=/data example:1")?;
    shoal(&cluster, "node update --availability active m1")?;
    shoal(&cluster, "node update --availability active m3")?;
    let m1 = cluster.node("m1");
    cluster.wait_until("m1 serves the port", SOON, || Ok(cluster.http("m1", "m1", 8080).is_ok()))?;

    let load = Load::start(cluster.outside(), &[(m1.addr(), 8080).into()]);
    cluster.on(node.stop())?;
    ensure!(fs::read_to_string(node.log())?.contains("handover complete"), "{}", cluster.logs());
    cluster.on(node.power_off())?;
    let answered = load.answered();
    cluster.wait_until("more requests are served", SOON, || Ok(load.answered() > answered + 50))?;
    let tally = load.end()?;
    ensure!(tally.failed.is_empty(), "{tally:?}");
    ensure!(leader()? != "m2" && cluster.running("web")?.iter().all(|(_, node, _)| node != "m2"));

    await_output(&cluster, "node inspect m2", &["its host was shut down"])?;
    cluster.on(node.start())?;
    crate::shop::forget_neighbors(&cluster)?;
    shoal(&cluster, "service create -q --name new --constraint node.hostname==m2 example:1")?;
    cluster.wait_until("db runs with its data", SOON, || {
        Ok(cluster.running("db")?.iter().any(|(_, node, _)| node == "m2"))
    })?;
    shoal(&cluster, "service rm web db new")?;
    cluster.finish()
}

#[test]
fn a_host_that_shuts_down_rejects_new_connections_and_serves_the_open_ones() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_example("1")?;
    let node = cluster.node("m1");
    cluster.on(node.stop())?;
    cluster.on(node.with_program(&under_systemd(&cluster)?).start())?;
    shoal(&cluster, "service create -q --name web -p 8080:8080 example:1")?;
    let connect = || inside(&cluster.outside(), || TcpStream::connect((node.addr(), 8080)));
    cluster.wait_until("the port is served", SOON, || Ok(cluster.http("m1", "m1", 8080).is_ok()))?;

    let mut open = connect()??;
    open.write_all(b"GET / HTTP/1.0\r\n")?;
    cluster.on(node.stop())?;
    let refused = connect()?.map(drop).map_err(|error| error.kind());
    ensure!(refused == Err(ErrorKind::ConnectionRefused), "{refused:?}");
    let log = fs::read_to_string(node.log())?;
    ensure!(log.contains("open connections to published ports open=1"), "{log}");
    open.write_all(b"\r\n")?;
    let response = io::read_to_string(open)?;
    ensure!(response.contains(" 200 "), "{response}");

    cluster.on(node.start())?;
    cluster.wait_until("the port is served again", SOON, || Ok(connect()?.is_ok()))?;
    shoal(&cluster, "service rm web")?;
    cluster.finish()
}

#[test]
fn node_reboot_waits_for_each_node_and_survives_the_reboot_of_its_own() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_example("1")?;
    rejected(&cluster, "node reboot w1", "cannot reboot node w1: its daemon has no reboot command")?;
    let program = under_systemd(&cluster)?;
    for node in ["m1", "w1"].map(|name| cluster.node(name).with_program(&program)) {
        cluster.on(node.stop())?;
        cluster.on(node.start())?;
    }
    shoal(&cluster, "service create -q --name db --constraint node.hostname==w1 example:1")?;
    await_output(&cluster, "node reboot --all --dry-run", &["db pauses while w1 reboots"])?;
    let (command, order) = (cluster.spawn("m1", &["node", "reboot", "--all"])?, cluster.dir().join("reboot"));
    for node in ["w1", "m1"].map(|name| cluster.node(name).with_program(&program)) {
        cluster.wait_until("a reboot is ordered", SOON, || Ok(fs::remove_file(&order).is_ok()))?;
        await_output(&cluster, "status", &[&format!("rebooting {}", node.name())])?;
        cluster.on(node.stop())?;
        cluster.on(node.power_off())?;
        cluster.on(node.start())?;
        crate::shop::forget_neighbors(&cluster)?;
    }
    let output = command.wait_with_output()?;
    ensure!(output.status.success() && output.stdout == b"w1\nm1\n" && !order.exists(), "{output:?}");
    let state = cluster.state("m1")?;
    let started_at = state.cluster().and_then(|it| it.reboots.as_ref()).map(|round| round.started_at);
    ensure!(state.nodes().all(|node| Some(node.status.since) > started_at), "a return was not recorded");
    shoal(&cluster, "service rm db")?;
    cluster.finish()
}

const SHOP: &str = r#"
services:
  db: {image: "test:1", init: true, stop_signal: TERM, command: [httpd, -f, -h, /etc]}
  app:
    image: test:1
    depends_on: [db]
    stop_signal: TERM
    volumes: ["NOTES:/notes"]
    command: [sh, -c, 'trap "sleep 1; wget -qO- db/hostname >/dev/null && echo saved >>/notes/log; exit 1" TERM; echo up >>/notes/log; sleep 1000000 & wait']
"#;

#[test]
fn an_application_reaches_its_database_by_name_while_it_stops() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let (node, notes) = (cluster.node("m1"), cluster.shared_dir("notes")?);
    let file = write(&cluster, "compose.yaml", &SHOP.replace("NOTES", &notes.display().to_string()))?;
    let await_log = |expected: &str| {
        cluster.wait_until(expected, SOON, || {
            let log = fs::read_to_string(notes.join("log"))?.replace('\n', " ");
            ensure!(log.trim() == expected, "the log is: {log}");
            Ok(true)
        })
    };
    shoal(&cluster, &format!("stack deploy -c {file} shop"))?;
    await_log("up")?;

    let arguments = fs::read_to_string(format!("/proc/{}/cmdline", node.daemon()?.expect("it runs").pid))?;
    cluster.on(node.stop())?;
    let mut stop = Command::new(program()?);
    stop.args(arguments.split_terminator('\0').skip(1)).arg("--stop-containers");
    let output = inside(&node.namespace(), || stop.output())??;
    ensure!(output.status.success(), "{output:?}");
    await_log("up saved")?;

    cluster.on(node.start())?;
    await_log("up saved up")?;
    shoal(&cluster, "stack rm shop")?;
    await_log("up saved up saved")?;
    cluster.finish()
}
