//! Logs end to end: read from any manager, for tasks on any node, also after these have ended.

use anyhow::{Context, Result, ensure};
use std::{
    io::{BufRead, BufReader},
    time::Duration,
};
use tests::cluster::{SOON, TestCluster};

/// Says how often it has spoken, twice a second.
const TALK: &str = "i=0; while true; do i=$((i+1)); echo line $i; sleep 0.5; done";
/// How long a node that says nothing may hold up the lines of others. Connections are given up after 5 s.
const SILENCE_MAX: Duration = Duration::from_secs(20);

#[test]
fn the_logs_of_every_task_are_read_through_every_manager() -> Result<()> {
    let cluster = TestCluster::start(3, 1)?;
    cluster.load_busybox()?;
    cluster.shoal(&[
        "service", "create", "-q", "--name", "talk", "--mode", "global", "test:1", "sh", "-c", TALK,
    ])?;
    for manager in ["m1", "m2", "m3"] {
        cluster.wait_until("all four tasks are heard", SOON, || {
            let said = cluster.shoal_on(manager, &["service", "logs", "talk"])?;
            Ok(cluster.names().iter().all(|node| said.lines().any(|line| line.contains(node.as_str()))))
        })?;
    }
    let two = cluster.shoal(&["service", "logs", "--tail", "2", "talk"])?;
    ensure!(two.lines().count() <= 8, "two lines of each of four tasks: {two}");

    let dated = cluster.shoal(&["service", "logs", "--timestamps", "--tail", "1", "talk"])?;
    let stamp = dated.lines().next().context("a line")?.split_whitespace().next().context("a word")?;
    ensure!(stamp.starts_with("20") && stamp.ends_with('Z'), "{dated}");

    // Unless a node was slow: the others' lines do not wait for long.
    cluster.wait_until("the lines of all tasks are in the order of their times", SOON, || {
        let all = cluster.shoal(&["service", "logs", "--timestamps", "talk"])?;
        Ok(all.lines().filter_map(|line| line.split_whitespace().next()).is_sorted())
    })?;

    let none = cluster.shoal(&["service", "logs", "--since", "2100-01-01T00:00:00Z", "talk"])?;
    ensure!(none.is_empty(), "{none}");
    cluster.finish()
}

#[test]
fn who_follows_a_service_hears_the_tasks_of_an_update_too_until_it_is_removed() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    let create = ["service", "create", "-q", "--name", "talk", "--init", "--update-monitor", "1s"];
    let talk = ["--env", "EDITION=first", "test:1", "sh", "-c", "echo $EDITION; sleep 1000000"];
    cluster.shoal(&[&create[..], &talk[..]].concat())?;
    let mut following = cluster.spawn("m1", &["service", "logs", "-f", "talk"])?;
    cluster.shoal(&["service", "update", "-q", "--env-add", "EDITION=second", "talk"])?;
    cluster.shoal(&["service", "rm", "talk"])?;
    cluster.wait_until("there is nothing to follow", SOON, || Ok(following.try_wait()?.is_some()))?;
    let output = following.wait_with_output()?;
    let said = String::from_utf8(output.stdout)?;
    ensure!(output.status.success() && said.contains("first") && said.contains("second"), "{said}");
    cluster.finish()
}

fn line_number(line: &str) -> Option<u32> {
    line.trim_end().rsplit_once("line ")?.1.parse().ok()
}

/// Waits until the log of `talk` can be read, and returns the number of its last line.
fn newest_line_number(cluster: &TestCluster) -> Result<u32> {
    let mut newest = None;
    cluster.wait_until("the log can be read", SOON, || {
        newest = line_number(&cluster.shoal(&["service", "logs", "--tail", "1", "talk"])?);
        Ok(newest.is_some())
    })?;
    newest.context("the log is empty")
}

#[test]
fn a_followed_service_loses_and_repeats_no_line_when_its_node_reconnects() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    let args = [
        "service",
        "create",
        "-q",
        "--name",
        "talk",
        "--constraint",
        "node.hostname==w1",
        "test:1",
        "sh",
        "-c",
        TALK,
    ];
    cluster.shoal(&args)?;
    let mut following = cluster.spawn("m1", &["service", "logs", "-f", "--tail", "1", "talk"])?;
    let output = following.stdout.take().context("its output")?;
    let (lines, heard) = std::sync::mpsc::channel();
    let reader = std::thread::spawn(move || {
        for line in BufReader::new(output).lines().map_while(Result::ok) {
            if lines.send(line).is_err() {
                return;
            }
        }
    });
    let mut numbers = Vec::new();
    let mut read_new_lines = || {
        // Lines that were written before this call do not count.
        let newest = newest_line_number(&cluster)?;
        while numbers.last().is_none_or(|last| *last < newest + 2) {
            let line = heard.recv_timeout(SOON).context("no line came")?;
            numbers.extend(line_number(&line));
        }
        anyhow::Ok(())
    };
    read_new_lines()?;
    let w1 = cluster.node("w1");
    cluster.tolerate_slow_restarts()?;
    cluster.on(w1.kill())?;
    cluster.on(w1.start())?;
    read_new_lines().context("after a crash")?;
    cluster.on(w1.stop())?;
    cluster.on(w1.start())?;
    read_new_lines().context("after a graceful restart")?;
    following.kill()?;
    following.wait()?;
    drop(heard);
    reader.join().map_err(|_| anyhow::anyhow!("the reader panicked"))?;
    ensure!(numbers.windows(2).all(|pair| pair[1] == pair[0] + 1), "no line lost or doubled: {numbers:?}");
    cluster.finish()
}

#[test]
fn what_a_failed_task_said_last_is_still_there() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let args = [
        "--name",
        "fails",
        "--restart-condition",
        "none",
        "test:1",
        "sh",
        "-c",
        "echo a word; echo last words >&2; exit 3",
    ];
    let said = cluster.refused(&[&["service", "create"], &args[..]].concat())?;
    ensure!(said.contains("last words") && said.contains("exited with code 3"), "{said}");
    let logs = cluster.run("m1", &["service", "logs", "--raw", "fails"])?;
    ensure!(
        logs.stdout == b"a word\n" && logs.stderr == b"last words\n",
        "each stream goes where it came from: {logs:?}"
    );
    cluster.finish()
}

/// Asks for the logs of `talk` right after something has befallen `w2`, whose lines are missing then; they come again after it.
fn ask_without_w2(
    cluster: &TestCluster,
    befalls: impl FnOnce() -> Result<()>,
    is_over: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let args = ["service", "logs", "--tail", "1", "talk"];
    cluster.wait_until("both are heard", SOON, || {
        let said = cluster.shoal(&args)?;
        Ok(said.contains("@w1") && said.contains("@w2"))
    })?;
    befalls()?;
    let mut asked = cluster.spawn("m1", &args)?;
    cluster.wait_until("the call is back", SILENCE_MAX, || Ok(asked.try_wait()?.is_some()))?;
    let output = asked.wait_with_output()?;
    let (said, warned) = (String::from_utf8(output.stdout)?, String::from_utf8(output.stderr)?);
    let is_reported = warned.contains("logs of node w2 may be missing");
    ensure!(said.contains("@w1") && !said.contains("@w2") && is_reported, "{said}{warned}");
    is_over()
}

#[test]
fn a_silent_node_costs_a_warning_and_not_the_other_lines() -> Result<()> {
    let cluster = TestCluster::start(1, 2)?;
    cluster.load_busybox()?;
    let args = [
        "service",
        "create",
        "-q",
        "--name",
        "talk",
        "--mode",
        "global",
        "--constraint",
        "node.role==worker",
    ];
    cluster.shoal(&[&args[..], &["test:1", "sh", "-c", TALK]].concat())?;
    let w2 = cluster.node("w2");
    ask_without_w2(&cluster, || cluster.on(w2.kill()), || cluster.on(w2.start())).context("killed")?;
    // Nobody closes the connections of these two.
    ask_without_w2(&cluster, || Ok(w2.pause()?), || Ok(w2.resume()?)).context("standing still")?;
    ask_without_w2(&cluster, || cluster.on(w2.cut()), || cluster.on(w2.heal())).context("cut off")?;
    cluster.finish()
}
