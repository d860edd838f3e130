//! Output that goes elsewhere: it is kept on the node as well, and comes later where the receiver is away, or the daemon.

use anyhow::{Context, Result, ensure};
use nix::{
    mount::{MsFlags, mount},
    sched::{CloneFlags, unshare},
};
use std::{
    collections::BTreeSet,
    fs,
    io::Read,
    net::UdpSocket,
    os::unix::net::{UnixDatagram, UnixListener},
    time::{Duration, Instant},
};
use tests::cluster::{SOON, TestCluster};

/// The numbers that a receiver is told until it has one that is as high; each line has to be tagged.
fn numbers(receiver: &UnixDatagram, tag: &str, highest: u32) -> Result<BTreeSet<u32>> {
    receiver.set_read_timeout(Some(Duration::from_secs(1)))?;
    let (mut numbers, deadline) = (BTreeSet::new(), Instant::now() + SOON);
    let mut datagram = [0; 4096];
    while numbers.last().is_none_or(|last| *last < highest) {
        ensure!(Instant::now() < deadline, "only {} lines came, up to {:?}", numbers.len(), numbers.last());
        let Ok(length) = receiver.recv(&mut datagram) else { continue };
        let said = String::from_utf8(datagram[..length].to_vec())?;
        ensure!(said.contains(tag), "{said}");
        numbers.insert(said.rsplit(' ').next().context("a word")?.parse()?);
    }
    Ok(numbers)
}

#[test]
fn a_syslog_server_gets_every_line_though_it_was_away_and_the_daemon_killed() -> Result<()> {
    // Sockets with a path are the same in every network namespace.
    let folder = tempfile::tempdir()?;
    let own = folder.path().join("own.sock");
    let usual = UnixDatagram::bind(&own)?;
    let address = format!("--log-opt=syslog-address=unixgram://{}", own.display());
    let cluster = TestCluster::start_with(1, 0, &["--log-driver=syslog", &address, "--log-opt=tag=of-node"])?;
    cluster.load_busybox()?;
    for (options, says) in [
        (
            "--log-driver gelf --log-opt tag={{.Task}}",
            ["gelf-address is a required parameter", "unknown field `.Task`"],
        ),
        (
            "--log-driver syslog --log-opt syslog-facility=x --log-opt colour=red",
            ["invalid syslog facility `x`", "unknown log opt 'colour' for syslog"],
        ),
    ] {
        let words = "service create".split(' ').chain(options.split(' ')).chain(["test:1"]);
        let refused = cluster.refused(&words.collect::<Vec<_>>())?;
        ensure!(says.iter().all(|says| refused.contains(says)), "{refused}");
    }

    // Where nobody says anything the node's own choice counts.
    cluster.shoal(&[
        "service",
        "create",
        "-q",
        "--name",
        "plain",
        "test:1",
        "sh",
        "-c",
        "echo line 1; sleep 1000000",
    ])?;
    ensure!(numbers(&usual, " of-node[", 1)?.len() == 1);

    let path = folder.path().join("syslog.sock");
    let address = format!("syslog-address=unixgram://{}", path.display());
    let count = "i=0; while :; do i=$((i+1)); echo line $i; busybox sleep 0.01; done";
    let options =
        ["service", "create", "-q", "--name", "talk", "--log-driver", "syslog", "--log-opt", &address];
    let more =
        ["--log-opt", "tag=x-{{.Name}}", "--log-opt", "syslog-format=rfc5424", "test:1", "sh", "-c", count];
    cluster.shoal(&[&options[..], &more].concat())?;
    let logs = |tail: &str| cluster.shoal(&["service", "logs", "--raw", "--tail", tail, "talk"]);
    cluster.wait_until("its node keeps the output", SOON, || Ok(logs("1")?.starts_with("line ")))?;

    let receiver = UnixDatagram::bind(&path)?;
    let mut all = numbers(&receiver, " x-talk.1.", 50)?;
    cluster.on(cluster.node("m1").kill())?;
    cluster.on(cluster.node("m1").start())?;
    let last = all.last().context("a line")? + 100;
    all.extend(numbers(&receiver, " x-talk.1.", last)?);
    let lacking: Vec<u32> = (1..=last).filter(|number| !all.contains(number)).collect();
    ensure!(lacking.is_empty(), "never came: {lacking:?}");
    cluster.shoal(&["service", "rm", "talk", "plain"])?;
    cluster.wait_until("nothing runs", SOON, || Ok(cluster.containers_running("m1")? == 0))?;
    cluster.finish()
}

#[test]
fn graylog_and_fluentd_get_what_a_container_says_and_the_node_keeps_it_unless_it_is_told_not_to() -> Result<()>
{
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let graylog = cluster.on(cluster.node("m1").exec_in_netns(|| UdpSocket::bind("127.0.0.1:12201")))??;
    let path = cluster.dir().join("fluentd.sock");
    let (fluentd, to_fluentd) =
        (UnixListener::bind(&path)?, format!("fluentd-address=unix://{}", path.display()));
    let say = |driver: &str, options: &[&str]| {
        let mut words = vec!["run", "--name", driver, "--log-driver", driver];
        options.iter().for_each(|option| words.extend(["--log-opt", option]));
        let line = format!("said to {driver}");
        cluster.shoal(&[&words[..], &["test:1", "echo", &line]].concat())
    };
    for (driver, options) in [
        ("gelf", &["gelf-address=udp://127.0.0.1:12201", "gelf-compression-type=none"][..]),
        ("fluentd", &[&to_fluentd]),
        ("local", &["max-size=1m"]),
    ] {
        say(driver, options)?;
        let kept = cluster.shoal(&["logs", driver])?;
        ensure!(kept == format!("said to {driver}\n"), "{kept}");
    }

    let mut message = [0; 4096];
    graylog.set_read_timeout(Some(SOON))?;
    let length = graylog.recv(&mut message)?;
    let told: serde_json::Value = serde_json::from_slice(&message[..length])?;
    ensure!(told["short_message"] == "said to gelf" && told["_container_name"] == "gelf", "{told}");

    fluentd.set_nonblocking(true)?;
    let mut connection = None;
    cluster.wait_until("fluentd is called", SOON, || {
        connection = Some(fluentd.accept()?.0);
        Ok(true)
    })?;
    let mut connection = connection.context("it was called")?;
    connection.set_read_timeout(Some(SOON))?;
    let length = connection.read(&mut message)?;
    let told = String::from_utf8_lossy(&message[..length]);
    ensure!(told.contains("said to fluentd"), "{told}");

    say("none", &[])?;
    let kept = cluster.run("m1", &["logs", "none"])?;
    ensure!(kept.stdout.is_empty(), "{kept:?}");
    cluster.shoal(&["rm", "gelf", "fluentd", "local", "none"])?;
    cluster.finish()
}

#[test]
fn lines_in_json_files_have_the_labels_and_variables_that_were_asked_for() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let run = "run --name told -l team=blue -l other=1 -e STAGE=test -e PASSWORD=hidden \
        --log-driver json-file --log-opt labels=team --log-opt env=STAGE test:1 echo hello";
    cluster.shoal(&run.split_whitespace().collect::<Vec<_>>())?;
    let mut grep = std::process::Command::new("grep");
    let found =
        grep.args(["-rh", "--include=0*.json", "hello"]).arg(cluster.node("m1").data_dir()).output()?;
    let line: serde_json::Value =
        serde_json::from_slice(&found.stdout).with_context(|| format!("{found:?}"))?;
    ensure!(line["attrs"] == serde_json::json!({ "team": "blue", "STAGE": "test" }), "{line}");
    cluster.finish()
}

/// That systemd's own journal takes these fields is tried with the senders alone.
#[test]
fn the_nodes_journal_is_told_each_line_with_its_container() -> Result<()> {
    // Its address is the same everywhere, so this thread and what it starts get a folder of their own there.
    let nothing = None::<&str>;
    unshare(CloneFlags::CLONE_NEWNS)?;
    mount(nothing, "/", nothing, MsFlags::MS_REC | MsFlags::MS_PRIVATE, nothing)?;
    mount(Some("tmpfs"), "/run", Some("tmpfs"), MsFlags::empty(), nothing)?;
    fs::create_dir_all("/run/systemd/journal")?;
    let journal = UnixDatagram::bind("/run/systemd/journal/socket")?;
    journal.set_read_timeout(Some(SOON))?;
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    for (name, script, priority) in [("out", "echo hello", 6), ("err", "echo hello >&2", 3)] {
        let run = ["run", "--rm", "--name", name, "--log-driver", "journald", "--log-opt", "tag=x-{{.Name}}"];
        cluster.shoal(&[&run[..], &["test:1", "sh", "-c", script]].concat())?;
        let mut datagram = [0; 4096];
        let length = journal.recv(&mut datagram).context("the journal is told nothing")?;
        let entry = String::from_utf8_lossy(&datagram[..length]);
        let fields =
            format!("MESSAGE=hello PRIORITY={priority} CONTAINER_NAME={name} CONTAINER_TAG=x-{name}");
        ensure!(fields.split(' ').all(|field| entry.lines().any(|line| line == field)), "{entry}");
    }
    cluster.finish()
}

#[test]
fn limits_that_are_given_go_before_the_nodes_though_they_are_the_usual_ones() -> Result<()> {
    let cluster = TestCluster::start_with(1, 0, &["--log-opt=max-size=2k", "--log-opt=max-file=1"])?;
    cluster.load_busybox()?;
    for (name, options, has_all) in [("nodes", &[][..], false), ("own", &["--log-opt", "max-size=10m"], true)]
    {
        cluster
            .shoal(&[&["run", "--name", name], options, &["test:1", "busybox", "seq", "1000"]].concat())?;
        let lines = cluster.shoal(&["logs", name])?.lines().count();
        ensure!((lines == 1000) == has_all, "{name} has {lines} lines");
    }
    cluster.finish()
}
