//! With the default answers and no option, one command brings the rows of a destroyed server back.

use super::site::{Machine, Site};
use anyhow::Result;
use std::fs;
use tests::images;

const NAMES: [&str; 3] = ["one", "two", "three"];

/// Starts a cluster with a database on each server, and waits until their rows are in snapshots on the others.
fn start(site: &Site, count: usize) -> Result<Vec<Machine>> {
    let server = |index: usize| site.server(NAMES[index], &[&format!("10.0.{}.", index + 1)]);
    let servers = (0..count).map(server).collect::<Result<Vec<_>>>()?;
    let one = &servers[0];
    one.install()?;
    one.sh("shoal swarm init --dispatcher-heartbeat 3s")?;
    for (number, question) in
        [(2, "their key on the new server? "), (3, "and two managers? ")].into_iter().take(count - 1)
    {
        let add = format!("echo | script -qec 'shoal node add ssh://root@10.0.{number}.10' /dev/null");
        one.expect(&add, 0, &[question, "is ready as a"])?;
    }
    fs::copy(images::database("sqlite")?, site.dir().join("sqlite.tar"))?;
    one.sh("shoal image load -i $SHARED/sqlite.tar")?;
    for name in &NAMES[..count] {
        one.sh(&format!(
            "shoal service create -q --name {name} --constraint node.hostname=={name} --update-monitor 100ms \
               --mount source={name},target=/data example-sqlite:1
             shoal exec {name} sqlite3 db \"create table orders (id); insert into orders values ('row of {name}')\"
             shoal service update -q --constraint-rm node.hostname=={name} {name}"
        ))?;
    }
    for name in &NAMES[..count] {
        let others = Vec::from_iter(NAMES[..count].iter().copied().filter(|it| it != name));
        for other in others {
            one.wait_for(
                &format!("shoal volume snapshot ls --format '{{{{.Copies}}}}' {name}"),
                0,
                &[other],
            )?;
        }
    }
    Ok(servers)
}

fn destroy(server: &Machine) -> Result<()> {
    server.sh("ip link set eth0 down; shoal swarm leave --force; systemctl stop shoal").map(drop)
}

fn expect_rows(manager: &Machine, count: usize) -> Result<()> {
    NAMES[..count].iter().try_for_each(|name| {
        manager.wait_for(
            &format!("shoal exec {name} sqlite3 db 'select * from orders'"),
            0,
            &[&format!("row of {name}")],
        )
    })
}

#[test]
fn the_second_of_two_servers_replaces_the_manager() -> Result<()> {
    let site = Site::start()?;
    let servers = start(&site, 2)?;
    let (one, two) = (&servers[0], &servers[1]);
    two.expect("shoal swarm backup restore", 1, &["10.0.1.10"])?;
    // The copy of the state follows a change after some seconds.
    let copied = one.sh("shoal swarm backup holder show")?;
    one.sh("shoal swarm backup create")?;
    one.wait_for(&format!("test \"$(shoal swarm backup holder show)\" != '{}'", copied.trim()), 0, &[])?;
    destroy(one)?;
    two.expect("shoal swarm backup restore", 0, &["this node is the only manager"])?;
    expect_rows(two, 2)
}

#[test]
fn the_first_of_two_servers_restores_the_second() -> Result<()> {
    let site = Site::start()?;
    let servers = start(&site, 2)?;
    destroy(&servers[1])?;
    servers[0].wait_for("shoal node ls --filter name=two", 0, &["Down"])?;
    servers[0].sh("shoal volume restore --any-node two")?;
    expect_rows(&servers[0], 2)
}

#[test]
fn three_servers_survive_their_first() -> Result<()> {
    let site = Site::start()?;
    let servers = start(&site, 3)?;
    destroy(&servers[0])?;
    servers[1].wait_for("shoal node ls --filter name=one", 0, &["Down"])?;
    servers[1].sh("shoal volume restore --any-node one")?;
    expect_rows(&servers[1], 3)
}
