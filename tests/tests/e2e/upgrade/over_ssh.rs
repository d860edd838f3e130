//! `swarm upgrade` over a real sshd, under load: a broken release, forward, back, forward again, and `--finalize`.

use crate::servers::site::{Machine, Site};
use anyhow::{Context, Result, ensure};
use proto::feature_level::FEATURE_LEVEL;
use std::{fs, net::SocketAddr, path::Path, process::Command};
use tests::{
    cluster::{Load, program_before},
    images,
};

/// The current binary, because only the new version can finalize.
const UPGRADE: &str = "cd $SHARED; ./shoal swarm upgrade";
const NAMES: [&str; 4] = ["m1", "m2", "m3", "w1"];
/// The version of the broken package, which is higher than that of any release.
const BROKEN_VERSION: &str = "99.0.0";

/// Returns the version that a binary prints.
fn version_of(binary: &Path) -> Result<String> {
    let line = String::from_utf8(Command::new(binary).arg("--version").output()?.stdout)?;
    Ok(line.split_whitespace().nth(1).with_context(|| format!("no version in {line:?}"))?.to_owned())
}

/// Returns the IDs of the application's tasks, and its processes on each server.
fn application(servers: &[Machine]) -> Result<Vec<String>> {
    let tasks = servers[0].sh("shoal service ps -q web | sort");
    servers.iter().map(|server| server.sh("pgrep -x nginx")).chain([tasks]).collect()
}

fn versions(manager: &Machine) -> Result<String> {
    Ok(manager.sh("shoal node ls --format '{{.EngineVersion}}'")?.replace('\n', " "))
}

/// Creates an encrypted and locked cluster of the release. m3 is installed from the tarball, the others from the deb.
fn create_cluster(site: &Site, servers: &[Machine]) -> Result<()> {
    for (server, name) in servers.iter().zip(NAMES) {
        server.sh(match name {
            "m3" => "cd /root; tar -xzf $SHARED/old/*.tar.gz --strip-components=1; deploy/install",
            _ => "dpkg -i $SHARED/old/*.deb",
        })?;
    }
    let m1 = &servers[0];
    m1.sh("shoal swarm init --encrypt --autolock")?;
    for (server, role) in servers[1..].iter().zip(["manager", "manager", "worker"]) {
        let token = m1.sh(&format!("shoal swarm join-token -q {role}"))?;
        server.sh(&format!("shoal swarm join --token {} 10.0.1.10", token.trim()))?;
    }
    fs::copy(images::example("1")?, site.dir().join("example.tar"))?;
    m1.sh(
        "shoal image load -i $SHARED/example.tar
         shoal service create -q --name web --mode global --publish 8080:8080 --route web:8080,tls=off example:1",
    )?;
    await_application(site)
}

fn await_application(site: &Site) -> Result<()> {
    let requests =
        "for port in 80 8080; do for n in 1 2 3; do curl -fsm5 -H Host:web 10.0.$n.10:$port; done; done";
    site.router.wait_for(requests, 0, &[])
}

#[test]
fn swarm_upgrade_stops_at_a_broken_package_and_goes_forward_back_and_forward_under_load() -> Result<()> {
    let Some(released) = program_before() else { return Ok(()) };
    let old_version = version_of(&released)?;
    let site = Site::start()?;
    let broken = site.dir().join("exits");
    fs::write(
        &broken,
        format!("#!/bin/sh\n[ \"$1\" != daemon ] && exec {}/shoal \"$@\"\n", site.dir().display()),
    )?;
    for (name, binary, version) in [
        ("old", &released, old_version.as_str()),
        ("new", &site.dir().join("shoal"), env!("CARGO_PKG_VERSION")),
        ("broken", &broken, BROKEN_VERSION),
        ("older", &broken, old_version.as_str()),
    ] {
        site.packages(name, binary, version)?;
    }
    let servers: Vec<Machine> = NAMES
        .iter()
        .zip(1..)
        .map(|(name, n)| site.server(name, &[&format!("10.0.{n}.")]))
        .collect::<Result<_>>()?;
    create_cluster(&site, &servers)?;
    let m1 = &servers[0];
    let upgrade =
        |args: &str, status, expected: &[&str]| m1.expect(&format!("{UPGRADE} {args}"), status, expected);
    let (old, new) = (versions(m1)?, concat!(env!("CARGO_PKG_VERSION"), " ").repeat(NAMES.len()));

    let restarts =
        || servers[..3].iter().map(|server| server.sh("cat /run/systemctl.log")).collect::<Result<Vec<_>>>();
    let before = restarts()?;
    upgrade("--packages broken --ssh ssh://root@10.0.2.10", 1, &["is not node"])?;
    upgrade(
        "--packages broken --dry-run",
        0,
        &[
            &format!("w1: shoal {old_version} -> shoal {BROKEN_VERSION}"),
            "m2:",
            "m3:",
            "m1:",
            "nothing was changed",
        ],
    )?;
    upgrade("--packages broken", 1, &["Backup on", "has stopped", "node w1: cannot start the daemon"])?;
    ensure!(restarts()? == before, "a manager was changed after the first node had failed");
    upgrade(
        "--packages old",
        0,
        &[
            &format!("w1: shoal {BROKEN_VERSION} -> shoal {old_version}"),
            &format!("m1: shoal {old_version} is already installed"),
        ],
    )?;

    // If the repair took over a minute, the node was down and its task is being replaced.
    m1.wait_for("shoal service ls --filter name=web --format '{{.Replicas}}'", 0, &["4/4"])?;
    await_application(&site)?;
    let tasks = application(&servers)?;
    let addrs = ["10.0.1.10:80", "10.0.4.10:8080"].map(|addr| addr.parse::<SocketAddr>().unwrap());
    let load = Load::start(site.router.network_namespace(), &addrs);
    upgrade("--packages new", 0, &["Node w1", "Node m2", "Node m3", "Node m1", "--finalize"])?;
    ensure!(versions(m1)? == new);
    // `status` detects a hold only by the lower feature level.
    m1.expect("shoal status || true", 0, &["the upgrade awaits"])?;
    upgrade("--packages old", 0, &["All nodes run the version of these packages"])?;
    ensure!(versions(m1)? == old);
    upgrade("--finalize", 0, &["no upgrade to finalize"])?;
    upgrade("--packages new", 0, &["--finalize"])?;
    upgrade("--finalize", 0, &[&format!("the cluster has feature level {FEATURE_LEVEL}")])?;
    upgrade("--packages older", 1, &["may be a downgrade"])?;
    ensure!(versions(m1)? == new);

    let tally = load.end()?;
    ensure!(
        tally.answered > 0 && tally.failed.is_empty(),
        "{} succeeded, and these failed: {:?}",
        tally.answered,
        tally.failed
    );
    ensure!(application(&servers)? == tasks, "tasks were restarted");
    Ok(())
}
