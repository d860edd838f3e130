//! A year of the shop on three servers, with default settings. `SHOAL_RELEASES` shortens it.

use super::{
    fixture::Shop,
    forget_neighbors,
    ledger::{HOST, Ledger},
};
use crate::{encryption, reboots::under_systemd};
use anyhow::{Context, Result, ensure};
use std::{collections::BTreeSet, env, fs, path::PathBuf, process::Command};
use tests::cluster::{SOON, TestCluster, inside, program};

const NODES: [&str; 3] = ["m1", "m2", "m3"];

struct Year<'a> {
    shop: Shop<'a>,
    ledger: Ledger,
    /// The daemons' program.
    daemon: PathBuf,
    /// The uploads that came after the last snapshot on the dead server.
    forfeited: BTreeSet<String>,
    /// How many uploads were acknowledged before the last good release, which starts with a snapshot.
    snapshotted: usize,
}

enum Event {
    /// A release with a text in `shop.py` replaced, and a part of the error.
    BadRelease(&'static str, &'static str, &'static str),
    Scale(u8),
    Reboot(&'static str),
    RemoveStack,
    LoseServer,
}

/// They are spread evenly over the good releases.
const EVENTS: [Event; 12] = [
    Event::Scale(3),
    Event::BadRelease("ThreadingHTTPServer((", "NoSuchServer((", "NoSuchServer"),
    Event::Reboot("m1"),
    Event::BadRelease("insert into migrations", "insert into nowhere", "nowhere"),
    Event::Reboot("m2"),
    Event::BadRelease("self.respond(f\"uploads", "self.send_error(500, f\"uploads", "5xx"),
    Event::Scale(2),
    Event::Reboot("m3"),
    Event::RemoveStack,
    Event::BadRelease("REDIS.brpoplpush", "REDIS.no_such_command", "no_such_command"),
    Event::LoseServer,
    Event::BadRelease("import os", "import no_such_module", "no_such_module"),
];

#[test]
fn a_compose_file_lives_a_year_with_no_flags() -> Result<()> {
    let releases: usize = env::var("SHOAL_RELEASES").map_or(Ok(100), |count| count.parse())?;
    let good = releases - EVENTS.iter().filter(|event| matches!(event, Event::BadRelease(..))).count();
    ensure!(good > EVENTS.len(), "each event needs a good release before and after it");
    let cluster = TestCluster::standalone_with(3, 0, &[])?;
    let mut year = Year::start(&cluster)?;
    let mut events = (1..).map(|index| index * good / (EVENTS.len() + 1)).zip(&EVENTS).peekable();
    for number in 1..=good {
        year.release(number).with_context(|| format!("good release {number}"))?;
        if let Some((_, event)) = events.next_if(|(after, _)| *after == number) {
            year.live_through(event).with_context(|| format!("the event after good release {number}"))?;
        }
    }
    year.check_data()?;
    eprintln!(
        "{} uploads, of which {} were after the dead server's snapshot",
        year.ledger.acknowledged().len(),
        year.forfeited.len()
    );
    year.shop.shoal(&["stack", "rm", "shop"])?;
    drop(year);
    // The audit expects no underlay namespace.
    encryption::update(&cluster, "--encrypt=false")?;
    cluster.finish()
}

impl<'a> Year<'a> {
    fn start(cluster: &'a TestCluster) -> Result<Self> {
        let daemon = under_systemd(cluster)?;
        for name in NODES {
            cluster.on(cluster.node(name).stop())?;
            cluster.on(cluster.node(name).with_program(&daemon).start())?;
        }
        cluster.shoal(&["swarm", "init"])?;
        cluster.ignore_machine_load()?;
        NODES[1..].iter().try_for_each(|name| cluster.join(name, "m1", "manager"))?;
        let shop = Shop::prepare(cluster)?;
        // There is no registry, and after a reboot the context may use any manager.
        Shop::base_images()?.iter().try_for_each(|archive| cluster.load_on(&NODES, archive))?;
        // The Compose file stays as it is. This only gives the site its name.
        let routes = format!(
            "services:\n  web: {{x-routes: ['{HOST}:8000']}}\n  nginx: {{x-routes: ['{HOST}/media:8080']}}\n"
        );
        shop.write("compose.override.yaml", &routes)?;
        shop.shoal(&["stack", "deploy", "shop"])?;
        Ok(Self { shop, ledger: Ledger::start(cluster)?, daemon, forfeited: BTreeSet::new(), snapshotted: 0 })
    }

    fn release(&mut self, number: usize) -> Result<()> {
        self.snapshotted = self.ledger.acknowledged().len();
        self.shop.edit("shop.py", "self.respond(\"ok", &format!("self.respond(\"ok {number}"))?;
        self.shop.shoal(&["stack", "deploy", "shop"])?;
        let served = self.ledger.get("/healthz")?;
        ensure!(served.starts_with(&format!("ok {number}")), "the shop serves {served}");
        let failures = self.ledger.take_failures(self.shop.cluster)?;
        ensure!(failures.is_empty(), "{failures:#?}{}", self.shop.cluster.logs());
        eprintln!("good release {number}");
        Ok(())
    }

    fn live_through(&mut self, event: &Event) -> Result<()> {
        match *event {
            Event::BadRelease(good, bad, error) => self.release_badly(good, bad, error)?,
            Event::Scale(count) => {
                drop(self.shop.shoal(&["service", "scale", &format!("shop_web={count}")])?)
            }
            Event::Reboot(node) => self.reboot(node)?,
            Event::RemoveStack => self.remove_and_undelete()?,
            Event::LoseServer => self.lose_the_databases_server()?,
        }
        let failures = self.ledger.take_failures(self.shop.cluster)?;
        eprintln!("{} requests failed during the event: {:?}", failures.len(), failures.first());
        ensure!(failures.is_empty() || !matches!(event, Event::Scale(_)), "{failures:#?}");
        self.check_data()
    }

    fn release_badly(&self, good: &str, bad: &str, error: &str) -> Result<()> {
        self.shop.edit("shop.py", good, bad)?;
        let output = self.shop.run(&["stack", "deploy", "shop"])?;
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.code() == Some(1) && stderr.contains(error), "{}: {stderr}", output.status);
        self.ledger
            .get("/stats")
            .with_context(|| format!("the previous release is not back after: {stderr}"))?;
        self.shop.edit("shop.py", bad, good)
    }

    /// Shuts a node down as systemd does, and starts it.
    fn reboot(&self, name: &str) -> Result<()> {
        let cluster = self.shop.cluster;
        let node = cluster.node(name).with_program(&self.daemon);
        let arguments =
            fs::read_to_string(format!("/proc/{}/cmdline", node.daemon()?.context("it runs")?.pid))?;
        cluster.on(node.stop())?;
        let mut stop = Command::new(program()?);
        stop.args(arguments.split_terminator('\0').skip(1)).arg("--stop-containers");
        let output = inside(&node.namespace(), || stop.output())??;
        ensure!(output.status.success(), "{output:?}");
        cluster.on(node.power_off())?;
        cluster.on(node.start())?;
        forget_neighbors(cluster)?;
        self.await_health()
    }

    fn remove_and_undelete(&self) -> Result<()> {
        let volumes = self.shop.shoal(&["volume", "ls", "--format", "{{.Name}}"])?;
        self.shop.shoal(&["stack", "rm", "--volumes", "--force", "shop"])?;
        ensure!(self.shop.shoal(&["volume", "ls", "-q"])?.is_empty(), "some volumes were not removed");
        for volume in volumes.lines() {
            self.shop.shoal(&["volume", "undelete", volume])?;
        }
        self.shop.shoal(&["stack", "deploy", "shop"]).map(drop)
    }

    fn lose_the_databases_server(&mut self) -> Result<()> {
        let cluster = self.shop.cluster;
        self.await_health()?;
        let volumes = self.shop.shoal(&["volume", "ls", "--format", "{{.Name}} {{.Node}}"])?;
        let volumes: Vec<(&str, &str)> = volumes.lines().filter_map(|line| line.split_once(' ')).collect();
        let (_, dead) =
            volumes.iter().find(|(name, _)| *name == "shop_pgdata").context("no database volume")?;
        cluster.on(cluster.node(dead).power_off())?;
        forget_neighbors(cluster)?;
        cluster.wait_until("the node is down", SOON, || {
            Ok(self.shop.shoal(&["node", "ls", "--filter", &format!("name={dead}")])?.contains("Down"))
        })?;
        self.forfeited.extend(self.ledger.acknowledged().split_off(self.snapshotted));
        for (volume, _) in volumes.iter().filter(|(_, node)| node == dead) {
            self.shop.shoal(&["volume", "restore", "--any-node", volume])?;
        }
        let manager = NODES.into_iter().find(|name| name != dead).context("no node is left")?;
        cluster.shoal_on(manager, &["node", "demote", dead])?;
        cluster.shoal_on(manager, &["node", "rm", dead])?;
        // The repaired server joins again. Its outdated volumes must not come back into use.
        cluster.on(cluster.node(dead).with_program(&self.daemon).start())?;
        forget_neighbors(cluster)?;
        cluster.shoal_on(dead, &["swarm", "leave", "--force"])?;
        // An unoptimized build replays the year's Raft log for longer than `swarm join` waits for a manager.
        cluster.join(dead, manager, "worker")?;
        cluster.shoal_on(manager, &["node", "promote", dead])?;
        cluster.wait_until("the node is a manager again", 10 * SOON, || {
            Ok(self.shop.shoal(&["node", "ls", "--filter", &format!("name={dead}")])?.contains("Reachable"))
        })
    }

    fn await_health(&self) -> Result<()> {
        self.shop.cluster.wait_until("status reports no problem", 3 * SOON, || {
            let output = self.shop.run(&["status"])?;
            ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
            Ok(true)
        })
    }

    /// Checks that every acknowledged upload has its row, with the size from the worker, and its file.
    fn check_data(&self) -> Result<()> {
        let mut expected = self.ledger.acknowledged();
        expected.retain(|name| !self.forfeited.contains(name));
        self.shop.cluster.wait_until("every upload has its row", SOON, || {
            let rows = self.ledger.get("/products")?;
            let rows: BTreeSet<&str> = rows.lines().collect();
            let lost = expected.iter().find(|name| !rows.contains(format!("{name} {}", name.len()).as_str()));
            ensure!(lost.is_none(), "{lost:?} has no complete row");
            Ok(true)
        })?;
        let files =
            self.shop.shoal(&["exec", "shop_worker", "sh", "-c", "cd /uploads; busybox grep -H . *"])?;
        let files: BTreeSet<&str> = files.lines().collect();
        let lost = expected.iter().find(|name| !files.contains(format!("{name}:{name}").as_str()));
        ensure!(lost.is_none(), "{lost:?} has lost its file");
        let last = expected.last().context("nothing was uploaded")?;
        ensure!(self.ledger.get(&format!("/media/{last}"))? == *last);
        Ok(())
    }
}
