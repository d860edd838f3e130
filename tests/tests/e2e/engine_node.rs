//! Standalone containers outside a cluster, and across changes of membership, restarts and power cuts.

use anyhow::{Context, Result, ensure};
use std::{
    fs,
    io::{Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    os::unix::net::UnixStream,
    path::{Path, PathBuf},
    process::Command,
};
use tests::cluster::{Container, SOON, TestCluster, program};

/// Runs a command line on a node, and returns its trimmed output.
fn shoal(cluster: &TestCluster, node: &str, line: &str) -> Result<String> {
    Ok(cluster.shoal_on(node, &line.split_whitespace().collect::<Vec<_>>())?.trim().to_owned())
}

fn pid(cluster: &TestCluster, node: &str, name: &str) -> Result<i32> {
    Ok(cluster.shoal_on(node, &["inspect", "--format", "{{.State.Pid}}", name])?.trim().parse()?)
}

fn status(cluster: &TestCluster, name: &str) -> Result<String> {
    Ok(cluster.shoal(&["inspect", "--format", "{{.State.Status}}", name])?.trim().to_owned())
}

/// Whether a process runs. A zombie has no command line.
fn is_alive(pid: i32) -> bool {
    fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|words| !words.is_empty())
}

/// Waits until a container of m1 runs. The check sends no request, which could be what starts the agent.
fn wait_for_start(cluster: &TestCluster, starts: &Path, count: usize) -> Result<()> {
    cluster.wait_until(&format!("the container has started {count} times"), SOON, || {
        Ok(fs::read_to_string(starts)?.lines().count() >= count)
    })
}

/// Runs a container that appends a line to the returned file at each start.
fn run_counted(cluster: &TestCluster, name: &str) -> Result<PathBuf> {
    let dir = cluster.dir().join(name);
    fs::create_dir(&dir)?;
    let bind = format!("{}:/out", dir.display());
    let script = "echo start >> /out/starts; exec sleep 1000000";
    let run = ["run", "-d", "--name", name, "--restart", "unless-stopped", "-v", &bind];
    cluster.shoal(&[&run[..], &["test:1", "sh", "-c", script]].concat())?;
    let starts = dir.join("starts");
    wait_for_start(cluster, &starts, 1)?;
    Ok(starts)
}

#[test]
fn standalone_containers_survive_joining_losing_the_managers_and_leaving() -> Result<()> {
    let cluster = TestCluster::standalone_with(1, 1, &[])?;
    let w1 = |line: &str| shoal(&cluster, "w1", line);
    cluster.load_on(&cluster.names(), &cluster.busybox()?)?;
    for query in ["ps -a", "volume ls", "network ls", "system df", "info"] {
        w1(query)?;
    }
    let data_dir = cluster.node("w1").data_dir();
    ensure!(!data_dir.join("ledger.sealed").exists(), "a query started the agent");

    // A node whose containers are gone joins like a new one.
    ensure!(shoal(&cluster, "m1", "run --rm test:1 echo hello")? == "hello");
    cluster.wait_until("it is removed", SOON, || Ok(shoal(&cluster, "m1", "ps -aq")?.is_empty()))?;
    cluster.init("m1")?;
    let info = cluster.node_info("m1")?;
    ensure!(info.engine_id == info.node_id, "{info:?}");

    w1("network create --driver bridge back")?;
    w1("run -d --name web --network back -p 8080:80 -v data:/data test:1 httpd -f -h /data")?;
    w1("run -d --name client --network back test:1")?;
    w1("create --name idle test:1")?;
    cluster.shoal_on("w1", &["exec", "web", "sh", "-c", "echo served > /data/index.html"])?;
    let (web, outside) = (pid(&cluster, "w1", "web")?, cluster.node_info("w1")?);
    ensure!(outside.state == "inactive" && outside.containers_running == 2, "{outside:?}");
    let check = |when: &str| -> Result<()> {
        ensure!(pid(&cluster, "w1", "web")? == web, "web was restarted {when}");
        ensure!(cluster.node_info("w1")?.engine_id == outside.engine_id, "the engine ID changed {when}");
        cluster.wait_until(&format!("web is reachable by name and by port {when}"), SOON, || {
            let by_name = w1("exec client wget -q -O - http://web/")?;
            Ok(by_name == "served" && cluster.http("m1", "w1", 8080)?.contains("served"))
        })?;
        w1("run --rm --network back test:1 true").with_context(|| format!("no new container {when}"))?;
        Ok(())
    };
    check("outside a cluster")?;

    // The port is only bound after the standalone agent has stopped.
    let taken = cluster.on(cluster.node("w1").exec_in_netns(|| TcpListener::bind("0.0.0.0:2377")))??;
    let error = cluster.join("w1", "m1", "manager").err().context("it joined without its port")?.to_string();
    ensure!(error.contains("cannot listen"), "{error}");
    drop(taken);
    check("after a failed join")?;

    cluster.join("w1", "m1", "worker")?;
    check("on a worker")?;
    fs::write(cluster.dir().join("password"), "hunter2")?;
    cluster.shoal(&[
        "secret",
        "create",
        "password",
        &cluster.dir().join("password").display().to_string(),
    ])?;
    shoal(&cluster, "m1", "network create --driver overlay --attachable front")?;
    let create = "service create -q --name app --constraint node.role==worker --secret password --network front test:1";
    shoal(&cluster, "m1", create)?;
    let task = cluster.container("app")?;
    w1("network connect front client")?;
    cluster.on(cluster.node("m1").kill())?;
    check("without managers")?;
    cluster.on(cluster.node("m1").start())?;

    cluster.wait_until("w1 has left", SOON, || Ok(w1("swarm leave").is_ok()))?;
    ensure!(!is_alive(task.pid), "the service's container outlived the membership");
    ensure!(!data_dir.join("containers").join(&task.task).exists(), "its files outlived the membership");
    check("after leaving")?;
    cluster.wait_until("only the standalone containers and their network are left", SOON, || {
        let listed = w1("ps -a --format {{.Names}}")?;
        let mut names: Vec<&str> = listed.lines().collect();
        names.sort_unstable();
        ensure!(names == ["client", "idle", "web"], "{names:?}");
        let networks = w1("inspect --format {{.NetworkSettings.Networks}} client")?;
        ensure!(networks.contains("back") && !networks.contains("front"), "{networks}");
        Ok(true)
    })?;
    w1("start idle")?;
    w1("rm -f web client idle")?;
    // w1 may have left without a session, and then keeps its addresses until it is removed.
    shoal(&cluster, "m1", "node rm --force w1")?;
    cluster.finish()
}

#[test]
fn restart_policies_apply_after_a_power_cut_and_after_the_unlock() -> Result<()> {
    let cluster = TestCluster::standalone()?;
    let (node, m1) = (cluster.node("m1"), |line: &str| shoal(&cluster, "m1", line));
    let cut_power = || cluster.on(node.power_off()).and_then(|()| cluster.on(node.start()));
    let wait_for_lock =
        || cluster.wait_until("m1 is locked", SOON, || Ok(cluster.node_info("m1")?.state == "locked"));
    cluster.load_busybox()?;
    let starts = run_counted(&cluster, "kept")?;
    m1("run -d --name stopped --restart unless-stopped test:1")?;
    m1("exec kept touch /layer")?;
    m1("stop stopped")?;

    cut_power()?;
    wait_for_start(&cluster, &starts, 2)?;
    cluster.wait_until("its writable layer is back", SOON, || Ok(m1("exec kept ls /layer").is_ok()))?;
    ensure!(status(&cluster, "stopped")? == "exited");

    m1(&format!("swarm init --autolock --advertise-addr {}", node.addr()))?;
    let key = m1("swarm unlock-key -q")?;
    let is_sealed = || -> Result<bool> {
        Ok(fs::read_to_string(node.data_dir().join("data.key"))?.contains(r#""locked_with":""#))
    };
    cluster.wait_until("the data key is sealed", SOON, is_sealed)?;
    cut_power()?;
    wait_for_lock()?;
    let error = cluster.refused(&["start", "kept"])?;
    ensure!(error.contains("swarm unlock"), "{error}");
    ensure!(fs::read_to_string(&starts)?.lines().count() == 2, "it started on a locked node");
    let mut unlock = cluster.spawn_with_input("m1", &["swarm", "unlock"])?;
    unlock.stdin.take().context("no stdin")?.write_all(format!("{key}\n").as_bytes())?;
    ensure!(unlock.wait()?.success(), "cannot unlock{}", cluster.logs());
    wait_for_start(&cluster, &starts, 3)?;
    cluster.wait_until("its writable layer is back", SOON, || Ok(m1("exec kept ls /layer").is_ok()))?;
    ensure!(status(&cluster, "stopped")? == "exited");

    let before = pid(&cluster, "m1", "kept")?;
    let (backup, backup_key) = (cluster.dir().join("backup"), cluster.dir().join("key"));
    cluster.wait_until("m1 leads", SOON, || Ok(m1("node ls").is_ok()))?;
    fs::write(&backup_key, m1("swarm backup key")?)?;
    m1(&format!("swarm backup create {}", backup.display()))?;
    let restore = format!(
        "swarm backup restore --advertise-addr {} --key-file {} {}",
        node.addr(),
        backup_key.display(),
        backup.display()
    );
    for line in ["swarm init --force-new-cluster", "swarm leave --force", restore.as_str()] {
        m1(line)?;
        ensure!(pid(&cluster, "m1", "kept")? == before, "`{line}` restarted the container");
    }

    // Without the unlock key the task store is lost, and its containers with it.
    m1("swarm update --autolock")?;
    cluster.wait_until("the data key is sealed", SOON, is_sealed)?;
    cluster.on(node.kill())?;
    cluster.on(node.start())?;
    wait_for_lock()?;
    m1("swarm leave --force")?;
    ensure!(!is_alive(before) && m1("ps -aq")?.is_empty(), "a container outlived its task store");
    m1("run --rm test:1 true")?;
    cluster.finish()
}

#[test]
fn a_node_outside_a_cluster_builds_links_its_socket_and_honors_live_restore() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let link = dir.path().join("docker.sock");
    let link_option = format!("--docker-socket-link={}", link.display());
    let cluster = TestCluster::standalone_with(1, 0, &[&link_option, "--live-restore=false"])?;
    let (node, m1) = (cluster.node("m1"), |line: &str| shoal(&cluster, "m1", line));
    cluster.load_busybox()?;

    let mut client = UnixStream::connect(&link)?;
    client.write_all(b"GET /info HTTP/1.1\r\nHost: docker\r\nConnection: close\r\n\r\n")?;
    let mut response = String::new();
    client.read_to_string(&mut response)?;
    ensure!(response.contains(r#""LiveRestoreEnabled":false"#), "{response}");

    let context = cluster.dir().join("context");
    fs::create_dir(&context)?;
    fs::write(context.join("Dockerfile"), "FROM test:1\nRUN echo built > /file\n")?;
    m1(&format!("build -t built:1 {}", context.display()))?;
    ensure!(m1("run --rm built:1 cat /file")? == "built");

    let starts = run_counted(&cluster, "app")?;
    let container = Container { task: "app".to_owned(), pid: pid(&cluster, "m1", "app")? };
    let listener = cluster.on(node.exec_in_netns(|| TcpListener::bind("0.0.0.0:0")))??;
    let addr = SocketAddr::from((node.addr(), listener.local_addr()?.port()));
    container.inside(move || TcpStream::connect_timeout(&addr, SOON))?.context("it cannot reach its node")?;

    cluster.on(node.stop())?;
    ensure!(!is_alive(container.pid), "the container outlived the daemon{}", cluster.logs());
    ensure!(fs::symlink_metadata(&link).is_err(), "the link outlived the daemon");
    cluster.on(node.start())?;
    wait_for_start(&cluster, &starts, 2)?;
    m1("rm -f app")?;
    cluster.finish()
}

#[test]
fn at_shutdown_containers_get_their_grace_period_and_return_with_the_next_daemon() -> Result<()> {
    let cluster = TestCluster::standalone_with(1, 0, &[])?;
    let (node, m1) = (cluster.node("m1"), |line: &str| shoal(&cluster, "m1", line));
    cluster.load_busybox()?;
    let script = "trap 'echo flushed; exit 0' TERM; echo ready; sleep 1000000 & wait";
    let run = "run -d --name db --restart on-failure --stop-signal TERM test:1 sh -c";
    cluster.shoal(&run.split(' ').chain([script]).collect::<Vec<_>>())?;
    m1("run -d --name stubborn --stop-signal TERM --stop-timeout 1 test:1 sleep 1000000")?;
    cluster.wait_until("db handles SIGTERM", SOON, || Ok(m1("logs db")? == "ready"))?;
    let pids = [pid(&cluster, "m1", "db")?, pid(&cluster, "m1", "stubborn")?];
    let mut stop = Command::new(program()?);
    stop.args(["daemon", "--stop-containers", "--data-dir"])
        .arg(node.data_dir())
        .arg("--run-dir")
        .arg(node.socket().parent().unwrap())
        .arg("--socket")
        .arg(node.socket());

    let error = String::from_utf8(stop.output()?.stderr)?;
    ensure!(error.contains("the daemon is running") && pids.into_iter().all(is_alive), "{error}");

    cluster.on(node.stop())?;
    ensure!(stop.status()?.success() && !pids.into_iter().any(is_alive), "a container still runs");
    cluster.on(node.start())?;
    cluster.wait_until("db has restarted", SOON, || Ok(m1("logs db")? == "ready\nflushed\nready"))?;
    ensure!(m1("wait stubborn")? == "137");
    m1("rm -f db stubborn")?;
    cluster.finish()
}
