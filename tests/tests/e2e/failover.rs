//! Leaders that are killed, cut off, stopped for a while or overloaded, end to end, with clients that write all the time.
//!
//! `SHOAL_KILLS=100` kills as many leaders and prints how long the cluster took no changes; with `SHOAL_GOALS=1` the goals for
//! that have to be met, which takes a machine that does nothing else. `SHOAL_SATURATED=600` keeps every core busy for ten minutes.

use anyhow::{Context, Result, ensure};
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use proto::wire::{
    Content, CreatePayloadRequest, GetPayloadRequest, PayloadKind, PayloadSpec, UpdatePayloadRequest,
    control_client::ControlClient,
};
use std::{
    env, fs,
    os::unix::fs::PermissionsExt,
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant},
};
use tests::cluster::{ANY_DISK, SOON, TestCluster, program};
use tokio::{task::JoinSet, time::timeout};
use tonic::transport::Channel;

/// A config that serves as a register.
const REGISTER: &str = "register";
/// What it has until the leader is cut off.
const OVER: &str = "over";
/// How long a leader that is cut off may take to answer.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(1);
/// Between two writes of a client that does not wait for the answers.
const WRITE_PERIOD: Duration = Duration::from_millis(20);
/// How long changes may wait for a new leader, on a machine that does nothing else: half of the times, 99 of 100 times, and when the
/// old one was cut off.
const GOALS: [Duration; 3] =
    [Duration::from_millis(600), Duration::from_millis(1_200), Duration::from_secs(2)];
/// What the daemons log when one stands for election.
const STANDING: &str = "starting an election";

/// A client of one manager.
#[derive(Clone)]
struct Client(ControlClient<Channel>);

impl Client {
    fn of(cluster: &TestCluster, node: &str) -> Result<Self> {
        Ok(Self(cluster.on(cluster.node(node).client())?.control()))
    }

    async fn create(&mut self) -> Result<()> {
        let spec =
            PayloadSpec { kind: PayloadKind::Config.into(), name: REGISTER.to_owned(), ..Default::default() };
        let content = Some(Content { data: b"0".to_vec() });
        self.0.create_payload(CreatePayloadRequest { spec: Some(spec), content }).await?;
        Ok(())
    }

    /// Writes a value; with a version only if nobody has written since. Answers with the version after it.
    async fn write(&mut self, value: &str, version: u64) -> Result<u64> {
        let request = UpdatePayloadRequest {
            kind: PayloadKind::Config.into(),
            payload: REGISTER.to_owned(),
            version,
            content: Some(Content { data: value.as_bytes().to_vec() }),
            ..Default::default()
        };
        let written = self.0.update_payload(request).await?.into_inner();
        Ok(written.payload.context("no payload")?.version)
    }

    async fn read(&mut self) -> Result<String> {
        let request = GetPayloadRequest { kind: PayloadKind::Config.into(), payload: REGISTER.to_owned() };
        let read = self.0.get_payload(request).await?.into_inner();
        Ok(String::from_utf8(read.content.context("no content")?.data)?)
    }

    /// How long it takes from now on until a change is accepted.
    async fn until_written(&self) -> Result<Duration> {
        let begun = Instant::now();
        let mut writes = JoinSet::new();
        let mut period = tokio::time::interval(WRITE_PERIOD);
        while begun.elapsed() < SOON {
            tokio::select! {
                _ = period.tick() => {
                    let mut client = self.clone();
                    writes.spawn(async move { client.write("again", 0).await });
                }
                Some(Ok(Ok(_))) = writes.join_next(), if !writes.is_empty() => return Ok(begun.elapsed()),
            }
        }
        anyhow::bail!("nothing is written within {SOON:?}")
    }
}

/// Three managers with a register.
fn start() -> Result<TestCluster> {
    start_with(3)
}

fn start_with(managers: u8) -> Result<TestCluster> {
    let cluster = TestCluster::start(managers, 0)?;
    let mut client = Client::of(&cluster, "m1")?;
    cluster.call(async move { client.create().await })?;
    Ok(cluster)
}

/// The name of the manager that leads, as another one sees it, once all take part.
fn leader(cluster: &TestCluster, via: &str) -> Result<String> {
    let mut leader = None;
    let others = cluster.names().len() - 1;
    cluster.wait_until("all managers take part", SOON, || {
        let nodes = cluster
            .shoal_on(via, &["node", "ls", "--format", "{{.Status}} {{.ManagerStatus}} {{.Hostname}}"])?;
        leader = nodes.lines().find_map(|line| line.strip_prefix("Ready Leader ")).map(str::to_owned);
        Ok(leader.is_some() && nodes.matches("Ready Reachable").count() == others)
    })?;
    leader.context("no leader")
}

/// Another manager, once it knows of all.
fn another(cluster: &TestCluster, than: &str) -> Result<String> {
    let other = cluster.names().into_iter().find(|name| name != than).context("another manager")?;
    leader(cluster, &other)?;
    Ok(other)
}

fn signal(cluster: &TestCluster, node: &str, signal: Signal) -> Result<()> {
    let daemon = cluster.node(node).daemon()?.context("its daemon runs")?;
    Ok(kill(Pid::from_raw(daemon.pid), signal)?)
}

/// Stops a daemon, and waits until it stands: its threads go on until one of them has had the processor to take the signal.
fn stop(cluster: &TestCluster, node: &str) -> Result<()> {
    signal(cluster, node, Signal::SIGSTOP)?;
    let daemon = cluster.node(node).daemon()?.context("its daemon runs")?;
    cluster.wait_until("all its threads stand", SOON, || {
        for thread in fs::read_dir(format!("/proc/{}/task", daemon.pid))? {
            ensure!(fs::read_to_string(thread?.path().join("status"))?.contains("State:\tT"), "one goes on");
        }
        Ok(true)
    })
}

fn number(name: &str, default: u64) -> Result<u64> {
    env::var(name).map_or(Ok(default), |text| text.parse().with_context(|| format!("{name}={text}")))
}

/// How busy the machine is, since that is part of every figure.
fn load() -> String {
    fs::read_to_string("/proc/loadavg").unwrap_or_default().trim().to_owned()
}

/// How often managers have stood for election so far.
fn elections(cluster: &TestCluster) -> Result<usize> {
    let logs = cluster.names().into_iter().map(|name| fs::read_to_string(cluster.node(&name).log()));
    logs.map(|log| Ok(log?.matches(STANDING).count())).sum()
}

/// Cuts the leader off until the others take changes without it: how long that took, and what it still answers by then.
fn cut_off(cluster: &TestCluster, via: &str) -> Result<(Duration, Option<String>)> {
    let old = leader(cluster, via)?;
    let via = another(cluster, &old)?;
    let (mut alone, client) = (Client::of(cluster, &old)?, Client::of(cluster, &via)?);
    let mut early = client.clone();
    cluster.call(async move { early.write(OVER, 0).await })?;
    cluster.on(cluster.node(&old).cut())?;
    let seen = cluster.call(async move {
        let took = client.until_written().await?;
        // Without the others it can't know, and may not answer at all.
        let read = timeout(ANSWER_TIME_MAX, alone.read()).await;
        Ok((took, read.ok().and_then(Result::ok)))
    });
    cluster.on(cluster.node(&old).heal())?;
    seen
}

#[test]
fn a_killed_leader_is_replaced_within_a_moment() -> Result<()> {
    let cluster = start()?;
    let mut via = "m1".to_owned();
    let mut took = Vec::new();
    for _ in 0..number("SHOAL_KILLS", 5)? {
        let old = leader(&cluster, &via)?;
        via = another(&cluster, &old)?;
        let client = Client::of(&cluster, &via)?;
        signal(&cluster, &old, Signal::SIGKILL)?;
        took.push(cluster.call(async move { client.until_written().await })?);
        cluster.on(cluster.node(&old).start())?;
        // The next election needs its vote, which it gives once it has heard this leader.
        cluster.wait_until("it takes part again", SOON, || {
            let mut client = Client::of(&cluster, &old)?;
            cluster.call(async move { client.read().await }).map(|_| true)
        })?;
    }
    took.sort();
    let at = |percent: usize| took[(took.len() * percent).div_ceil(100).saturating_sub(1)];
    eprintln!(
        "{} kills: p50 {:?}, p99 {:?}, longest {:?}; load {}",
        took.len(),
        at(50),
        at(99),
        at(100),
        load()
    );
    let has_goals = number("SHOAL_GOALS", 0)? != 0;
    ensure!(!has_goals || (at(50) <= GOALS[0] && at(99) <= GOALS[1]), "no more than {GOALS:?}: {took:?}");

    let (took, read) = cut_off(&cluster, &via)?;
    eprintln!("cut off: {took:?}; load {}", load());
    ensure!(!has_goals || took <= GOALS[2], "no more than {:?}: {took:?}", GOALS[2]);
    ensure!(read.as_deref() != Some(OVER), "a stale read");
    cluster.finish()
}

#[test]
fn a_leader_that_answers_reads_without_asking_the_others_is_found() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let broken = folder.path().join("shoal");
    let script =
        format!("#!/bin/sh\nexec env SHOAL_SABOTAGE=stale-reads '{}' \"$@\"\n", program()?.display());
    fs::write(&broken, script)?;
    fs::set_permissions(&broken, fs::Permissions::from_mode(0o755))?;
    let cluster = TestCluster::start_as(&broken, 3, 0, &ANY_DISK)?;
    let mut client = Client::of(&cluster, "m1")?;
    cluster.call(async move { client.create().await })?;
    // After three seconds without the others it answers nobody, and on a busy machine they may not have another leader by then.
    cluster.wait_until("it answers what is over", 3 * SOON, || {
        Ok(cut_off(&cluster, "m1")?.1.as_deref() == Some(OVER))
    })?;
    cluster.finish()
}

#[test]
fn a_leader_that_reaches_too_few_lets_one_lead_that_reaches_more() -> Result<()> {
    let cluster = start_with(5)?;
    let old = leader(&cluster, "m1")?;
    let others: Vec<String> = cluster.names().into_iter().filter(|name| *name != old).collect();
    let [near, gone, far @ ..] = &others[..] else { anyhow::bail!("there are few managers: {others:?}") };
    let route = |change: &'static str| -> Result<()> {
        far.iter().try_for_each(|name| {
            let to = cluster.node(name).addr().to_string();
            let changed = cluster.on(cluster.node(&old).exec_in_netns(move || {
                Command::new("ip").args(["route", change, "blackhole", &to]).output()
            }))??;
            ensure!(changed.status.success(), "{}", String::from_utf8_lossy(&changed.stderr));
            Ok(())
        })
    };
    signal(&cluster, gone, Signal::SIGKILL)?;
    route("add")?;
    // It still hears the old leader, and without its vote the two others are no majority.
    let client = Client::of(&cluster, near)?;
    let took = cluster.call(async move { client.until_written().await })?;
    eprintln!("the leader reaches one of four: {took:?}; load {}", load());
    route("del")?;
    cluster.finish()
}

#[test]
fn a_leader_that_was_stopped_for_a_while_wakes_without_harm() -> Result<()> {
    let cluster = start()?;
    let old = leader(&cluster, "m1")?;
    let via = another(&cluster, &old)?;
    let (mut stopped, mut client) = (Client::of(&cluster, &old)?, Client::of(&cluster, &via)?);
    let mut early = client.clone();
    let version = cluster.call(async move { early.write("old", 0).await })?;
    ensure!(
        cluster.call({
            let mut stopped = stopped.clone();
            async move { stopped.read().await }
        })? == "old"
    );

    stop(&cluster, &old)?;
    // These wait at the leader, and are the first that it finds.
    let (mut reader, mut writer) = (stopped.clone(), stopped.clone());
    let waiting = cluster.call(async move {
        let read = tokio::spawn(async move { reader.read().await });
        Ok((read, tokio::spawn(async move { writer.write("lost", version).await })))
    })?;
    let written = cluster.call(async move {
        let took = client.until_written().await?;
        client.write("new", 0).await?;
        Ok(took)
    });
    signal(&cluster, &old, Signal::SIGCONT)?;
    eprintln!("stopped: {:?}; load {}", written?, load());

    let (read, wrote) = cluster.call(async move { Ok((waiting.0.await?, waiting.1.await?)) })?;
    ensure!(read.as_ref().is_ok_and(|read| read == "new") || read.is_err(), "a stale read: {read:?}");
    ensure!(wrote.is_err(), "a write was accepted that rests on what is not there any more");
    cluster.call(async move {
        let begun = Instant::now();
        while begun.elapsed() < Duration::from_secs(1) {
            if let Ok(read) = stopped.read().await {
                ensure!(read == "new", "a stale read after {:?}: {read}", begun.elapsed());
            }
        }
        Ok(())
    })?;
    cluster.finish()
}

#[test]
fn a_leader_that_is_drained_demoted_or_ended_is_missed_by_nobody() -> Result<()> {
    let cluster = start()?;
    let before = elections(&cluster)?;
    for way in ["ended", "drained", "demoted"] {
        let old = leader(&cluster, "m1")?;
        let via = another(&cluster, &old)?;
        let (mut client, ended) = (Client::of(&cluster, &via)?, Arc::new(AtomicBool::new(false)));
        let writing = cluster.call({
            let ended = ended.clone();
            async move {
                Ok(tokio::spawn(async move {
                    let mut longest = Duration::ZERO;
                    while !ended.load(Ordering::Relaxed) {
                        let begun = Instant::now();
                        client.write("steady", 0).await?;
                        longest = longest.max(begun.elapsed());
                    }
                    anyhow::Ok(longest)
                }))
            }
        })?;
        match way {
            "drained" => _ = cluster.shoal_on(&via, &["node", "update", "--availability", "drain", &old])?,
            "demoted" => _ = cluster.shoal_on(&via, &["node", "demote", &old])?,
            _ => signal(&cluster, &old, Signal::SIGTERM)?,
        }
        cluster.wait_until("another manager leads", SOON, || {
            let nodes =
                cluster.shoal_on(&via, &["node", "ls", "--format", "{{.ManagerStatus}} {{.Hostname}}"])?;
            Ok(nodes.contains("Leader ") && !nodes.contains(&format!("Leader {old}")))
        })?;
        ended.store(true, Ordering::Relaxed);
        let longest =
            cluster.call(async move { writing.await? }).with_context(|| format!("{old} is {way}"))?;
        eprintln!("{way}: the slowest change took {longest:?}; load {}", load());
        ensure!(longest < Duration::from_secs(1), "{old} is {way}, and a change took {longest:?}");
        ensure!(elections(&cluster)? == before, "{old} is {way}, and was missed");
        cluster.on(cluster.node(&old).start())?;
        if way == "drained" {
            cluster.shoal_on(&via, &["node", "update", "--availability", "active", &old])?;
        }
    }
    cluster.finish()
}

#[test]
fn a_busy_machine_elects_nobody() -> Result<()> {
    let cluster = start()?;
    let old = leader(&cluster, "m1")?;
    let before = elections(&cluster)?;
    let busy = Duration::from_secs(number("SHOAL_SATURATED", 10)?);
    let begun = Instant::now();
    let mut client = Client::of(&cluster, "m1")?;
    let (writes, slowest) = thread::scope(|scope| {
        for _ in 0..thread::available_parallelism()?.get() {
            scope.spawn(|| {
                while begun.elapsed() < busy {
                    std::hint::spin_loop();
                }
            });
        }
        cluster.call(async move {
            let (mut writes, mut slowest) = (0, Duration::ZERO);
            while begun.elapsed() < busy {
                let begun = Instant::now();
                client.write("busy", 0).await?;
                (writes, slowest) = (writes + 1, slowest.max(begun.elapsed()));
            }
            Ok((writes, slowest))
        })
    })?;
    eprintln!("{busy:?} busy: {writes} changes, the slowest took {slowest:?}; load {}", load());
    ensure!(elections(&cluster)? == before, "someone stood for election");
    ensure!(leader(&cluster, "m1")? == old, "the leader has changed");
    cluster.finish()
}

/// The leader's uplink carries 4 Mbit/s, and a content of 900 KiB takes some four seconds to both of the others.
#[test]
fn a_large_change_on_a_slow_link_unseats_nobody() -> Result<()> {
    let cluster = start()?;
    let old = leader(&cluster, "m1")?;
    let before = elections(&cluster)?;
    let shaped = cluster.on(cluster.node(&old).exec_in_netns(|| {
        Command::new("sh")
            .args([
                "-c",
                "for l in $(ip -o link show type veth | sed 's/^[0-9]*: \\([^@:]*\\).*/\\1/'); do \
                   tc qdisc replace dev $l root tbf rate 4mbit burst 32kb latency 200ms || exit 1; done",
            ])
            .output()
    }))??;
    ensure!(shaped.status.success(), "{}", String::from_utf8_lossy(&shaped.stderr));
    let mut client = Client::of(&cluster, &old)?;
    // Nothing that could be made smaller on its way.
    let content: String = (0..900 * 1024_u32)
        .map(|at| char::from(b'a' + u8::try_from(at.wrapping_mul(at) % 23).unwrap_or(0)))
        .collect();
    let begun = Instant::now();
    cluster.call(async move { client.write(&content, 0).await })?;
    eprintln!("a large change: {:?}; load {}", begun.elapsed(), load());
    ensure!(elections(&cluster)? == before, "someone stood for election");
    ensure!(leader(&cluster, "m1")? == old, "the leader has changed");
    cluster.finish()
}
