//! Name resolution in containers: the node's resolvers, and host names.

use anyhow::{Result, ensure};
use std::{net::UdpSocket, thread};
use tests::cluster::{SOON, TestCluster};

/// The address that the mock DNS server returns for `nas.internal`.
const NAS: &str = "198.51.100.1";

/// Starts a DNS server on all addresses of a node's namespace. It knows only `nas.internal`.
fn serve_dns(cluster: &TestCluster, node: &str) -> Result<()> {
    // A dual-stack socket, which ends with the test's process.
    let socket = cluster.on(cluster.node(node).exec_in_netns(|| UdpSocket::bind("[::]:53")))??;
    thread::spawn(move || {
        let mut query = [0; 512];
        while let Ok((length, client)) = socket.recv_from(&mut query) {
            let _ = socket.send_to(&response(&query[..length]), client);
        }
    });
    Ok(())
}

fn response(query: &[u8]) -> Vec<u8> {
    let name_length = query[12..].iter().take_while(|&&byte| byte != 0).count();
    let question = &query[12..12 + name_length + 5];
    let (code, record): (u8, &[u8]) = match question.strip_prefix(b"\x03nas\x08internal\0") {
        Some([0, 1, 0, 1]) => (0, &[0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 5, 0, 4, 198, 51, 100, 1]),
        Some(_) => (0, &[]),
        None => (3, &[]),
    };
    let header = [query[0], query[1], 0x81, 0x80 | code, 0, 1, 0, u8::from(!record.is_empty()), 0, 0, 0, 0];
    [&header, question, record].concat()
}

fn shoal(cluster: &TestCluster, line: &str) -> Result<String> {
    cluster.shoal(&line.split_whitespace().collect::<Vec<_>>())
}

#[test]
fn containers_use_a_resolver_that_only_their_node_reaches() -> Result<()> {
    let cluster = TestCluster::start_with(1, 0, &["--dns=fe80::53%lo", "--dns-search=internal"])?;
    cluster.load_busybox()?;
    let add = ["address", "add", "fe80::53/64", "dev", "lo", "nodad"];
    let added = cluster.node("m1").exec_in_netns(move || std::process::Command::new("ip").args(add).status());
    ensure!(cluster.on(added)??.success(), "cannot add the link-local address");
    serve_dns(&cluster, "m1")?;
    shoal(&cluster, "network create --attachable internal")?;
    shoal(&cluster, "network create --internal closed")?;
    let own_address = format!("--dns {}", cluster.node("m1").addr());
    let services = [
        ("plain", String::new(), true),
        ("own", own_address.clone(), true),
        ("named", "--network internal".to_owned(), true),
        ("isolated", "--network closed".to_owned(), false),
        ("isolated-own", format!("--network closed {own_address}"), false),
    ];
    for (name, options, _) in &services {
        shoal(&cluster, &format!("service create -q --name {name} {options} test:1"))?;
    }
    let resolves = |service: &str, name: &str| -> Result<bool> {
        Ok(cluster.container(service)?.sh(&format!("getent ahostsv4 {name} || true"))?.contains(NAS))
    };
    for (service, _, expected) in &services {
        for name in ["nas.internal", "nas"] {
            ensure!(resolves(service, name)? == *expected, "{name} in {service}");
        }
    }

    for verb in ["connect", "disconnect"] {
        shoal(&cluster, &format!("network {verb} internal plain.1"))?;
        cluster.wait_until("resolv.conf follows the networks", SOON, || {
            Ok(shoal(&cluster, "exec plain.1 cat /etc/resolv.conf")?.contains("ndots:0")
                == (verb == "connect"))
        })?;
        ensure!(resolves("plain", "nas.internal")?, "after {verb}");
    }
    cluster.on(cluster.node("m1").kill())?;
    cluster.on(cluster.node("m1").start())?;
    cluster.wait_until("the new daemon forwards queries", SOON, || resolves("plain", "nas.internal"))?;
    cluster.finish()
}

#[test]
fn host_names_resolve_on_other_nodes() -> Result<()> {
    let cluster = TestCluster::shared(1, 1)?;
    cluster.load_busybox()?;
    shoal(&cluster, "network create --attachable front")?;
    let create = "service create -q --network front --name";
    let on = |node: &str| format!("--constraint node.hostname=={node} test:1");
    let template = "--hostname mq{{.Task.Slot}}.{{.Node.Hostname}}";
    shoal(&cluster, &format!("{create} mq {template} {}", on("w1")))?;
    shoal(&cluster, &format!("{create} plain {}", on("m1")))?;
    let default = shoal(&cluster, "exec plain.1 cat /etc/hostname")?;
    for (client, hostname, slot) in [("plain", "mq1.w1", "1.mq"), ("mq", default.trim(), "1.plain")] {
        let client = cluster.container(client)?;
        cluster.wait_until(&format!("{hostname} resolves"), SOON, || {
            Ok(client.resolve(hostname)? == client.resolve(slot)?)
        })?;
    }
    shoal(&cluster, "run -d --name box --hostname db_{{.Node.Hostname}} --network front test:1")?;
    let client = cluster.container("mq")?;
    cluster.wait_until("db_m1 resolves", SOON, || Ok(client.resolve("db_m1")? == client.resolve("box")?))?;
    shoal(&cluster, "rm -f box")?;
    cluster.finish()
}
