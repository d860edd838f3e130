//! Daemons that are killed or ended again and again, and replaced by another copy of their program, while containers write and end.
//!
//! Ten times as a rule; `SHOAL_RESTARTS=100 cargo test -p tests --test e2e restarts::` takes minutes.

use anyhow::{Context, Result, ensure};
use std::{env, fs, path::Path};
use tests::cluster::{ANY_DISK, SOON, TestCluster, program};

const RESTARTS: usize = 10;
/// How often the program is replaced.
const REPLACED_EACH: usize = 4;
/// How often the daemon is asked to end, as by `systemctl restart`.
const STOPPED_EACH: usize = 3;

/// Some thousand lines a second, until it may end; then how many they were.
const WRITES: &str = "i=0; until [ -e /gate/end ]; do i=$((i+1)); echo $i; [ $((i % 50)) -ne 0 ] || sleep 0.01; done; \
    echo $i in all; exit 9";
/// None of them may be rotated away.
const KEEPS_ALL: [&str; 4] = ["--log-opt", "max-size=1g", "--log-opt", "max-file=2"];

fn restarts() -> Result<usize> {
    match env::var("SHOAL_RESTARTS") {
        Ok(text) => text.parse().context("SHOAL_RESTARTS is to be a number"),
        Err(_) => Ok(RESTARTS),
    }
}

/// Puts another copy of the program in its place, as an upgrade does: what runs keeps the old one.
fn replace(path: &Path) -> Result<()> {
    let beside = path.with_extension("new");
    fs::copy(program()?, &beside)?;
    Ok(fs::rename(&beside, path)?)
}

/// Whether all is there that a container wrote: a line for each number, and the last one, which says how many.
fn ensure_whole(name: &str, written: &str) -> Result<()> {
    let mut lines = written.lines();
    let last = lines.next_back().with_context(|| format!("{name} wrote nothing"))?;
    let mut count = 0;
    for line in lines {
        count += 1;
        ensure!(line == count.to_string(), "{name}: line {count} is `{line}`");
    }
    ensure!(count > 0 && last == format!("{count} in all"), "{name}: after {count} lines comes `{last}`");
    Ok(())
}

#[test]
fn no_container_line_or_exit_code_is_lost_however_often_the_daemon_is_killed() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let program = folder.path().join("shoal");
    replace(&program)?;
    let cluster = TestCluster::start_as(&program, 1, 1, &ANY_DISK)?;
    cluster.load_on(&cluster.names(), &cluster.busybox()?)?;
    cluster.tolerate_slow_restarts()?;
    let gate = cluster.shared_dir("gate")?;
    let opened = |name: &str| fs::write(gate.join(name), "");
    let on = |args: &[&str]| cluster.shoal_on("w1", args);
    let volume = format!("{}:/gate:ro", gate.display());
    let begin = |name: &str, options: &[&str], script: &str| {
        let named = ["run", "-d", "--name", name, "-v", &volume];
        on(&[&named[..], options, &["test:1", "sh", "-c", script]].concat())
    };

    for name in ["one", "two"] {
        begin(name, &KEEPS_ALL, WRITES)?;
    }
    let mount = format!("type=bind,source={},target=/gate", gate.display());
    let service = [
        "service",
        "create",
        "-q",
        "--name",
        "three",
        "--restart-condition",
        "none",
        "--constraint",
        "node.hostname==w1",
        "--mount",
        &mount,
    ];
    cluster.shoal(&[&service[..], &KEEPS_ALL, &["test:1", "sh", "-c", WRITES]].concat())?;
    let process = |name: &str| -> Result<i32> {
        Ok(on(&["inspect", "--format", "{{.State.Pid}}", name])?.trim().parse()?)
    };
    let processes = || anyhow::Ok((process("one")?, process("two")?, cluster.processes("m1", "three")?));
    let before = processes()?;

    for turn in 0..restarts()? {
        let (name, code) = (format!("ends-{turn}"), 1 + turn % 100);
        let ends = format!("until [ -e /gate/{turn} ]; do sleep 0.01; done; echo last words; exit {code}");
        begin(&name, &[], &ends)?;
        let process = process(&name)?;
        if turn % REPLACED_EACH == REPLACED_EACH - 1 {
            replace(&program)?;
        }
        // Every other one ends in the moment of the kill, the others while there is no daemon.
        let ends_first = turn % 2 == 0;
        if ends_first {
            opened(&turn.to_string())?;
        }
        match turn % STOPPED_EACH {
            1 => cluster.on(cluster.node("w1").stop())?,
            _ => cluster.on(cluster.node("w1").kill())?,
        }
        if !ends_first {
            opened(&turn.to_string())?;
        }
        cluster.wait_until("it has ended", SOON, || Ok(!Path::new(&format!("/proc/{process}")).exists()))?;
        cluster.on(cluster.node("w1").start())?;
        let (mut said, mut written) = (String::new(), String::new());
        cluster.wait_until("the daemon says how it ended", SOON, || {
            said = on(&["wait", &name])?;
            written = on(&["logs", &name])?;
            Ok(true)
        })?;
        ensure!(said.trim() == code.to_string(), "{name} ended with {code}, and the daemon says {said}");
        ensure!(written == "last words\n", "{name} wrote its last words, and the daemon has `{written}`");
        on(&["rm", &name])?;
        cluster.wait_until("the others run in the same processes", SOON, || Ok(processes()? == before))?;
    }

    opened("end")?;
    for name in ["one", "two"] {
        ensure!(on(&["wait", name])?.trim() == "9");
        ensure_whole(name, &on(&["logs", name])?)?;
    }
    cluster.wait_until("all that the service wrote is there", SOON, || {
        ensure_whole("three", &cluster.shoal(&["service", "logs", "--raw", "three"])?).map(|()| true)
    })?;
    on(&["rm", "one", "two"])?;
    cluster.finish()
}
