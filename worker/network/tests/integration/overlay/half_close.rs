//! Connections whose client has closed its side and waits for the reply.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};

use worker_network::{Namespace, Network};

use crate::overlay::cluster::{Cluster, VIP, sockets, table};
use crate::overlay::mesh::{OUTSIDER, at, ingress, publish, server};
use crate::sockets::{accept, connect, listen};
use crate::world::{World, read_sysctl, run};

const CLOSE_WAIT: &str = "netfilter/nf_conntrack_tcp_timeout_close_wait";

async fn open(from: &Namespace, to: SocketAddr, listener: &TcpListener) -> [TcpStream; 2] {
    [connect(from, to).await.unwrap(), accept(listener).0]
}

fn half_close([client, server]: &mut [TcpStream; 2]) {
    client.shutdown(Shutdown::Write).unwrap();
    assert_eq!(server.read(&mut [0]).unwrap(), 0);
    server.write_all(b"!").unwrap();
    client.read_exact(&mut [0]).unwrap();
}

/// Asserts that both half-closed connections in a namespace outlast the kernel's default timeouts.
async fn assert_kept(namespace: &Namespace) {
    if !std::path::Path::new("/proc/net/nf_conntrack").exists() {
        return test_skip::unsupported_host("the kernel lacks CONFIG_NF_CONNTRACK_PROCFS");
    }
    let entries = run(namespace, "cat /proc/net/nf_conntrack").await;
    let remaining = |line: &str| line.split_whitespace().nth(4).unwrap().parse::<u32>().unwrap();
    let kept = entries.lines().filter(|line| line.contains("CLOSE_WAIT") && remaining(line) > 120);
    assert_eq!(kept.count(), 2, "{}: {entries}", namespace.path().display());
}

#[tokio::test(flavor = "multi_thread")]
async fn every_namespace_behind_an_ingress_port_keeps_them_also_after_a_daemon_restart() {
    let (mut cluster, mut table) = (Cluster::new().await, ingress());
    cluster.apply(&table).await;
    let (client, server) = (cluster.outsider(OUTSIDER).await, server(&cluster, &table, 1, 32).await);
    publish(&cluster, &mut table, &[&server], &[&server]).await;
    let tcp = listen(&server.namespace, 80).await;
    let mut pairs =
        [open(&client, at(0, false, 8080), &tcp).await, open(&client, at(0, true, 8080), &tcp).await];
    cluster.hosts[0].restart().await;
    pairs.iter_mut().for_each(half_close);
    let (entry, exit) = (&cluster.hosts[0], &cluster.hosts[1]);
    for namespace in
        [&entry.namespace, &entry.sandbox(&table).await, &exit.sandbox(&table).await, &server.namespace]
    {
        assert_kept(namespace).await;
    }
    assert_eq!(read_sysctl(&entry.namespace, CLOSE_WAIT).await, "60");
}

#[tokio::test(flavor = "multi_thread")]
async fn both_sandboxes_behind_a_vip_keep_them() {
    let (cluster, mut table) = (Cluster::new().await, table(1));
    cluster.apply(&table).await;
    let [client, server, _] = cluster.members(&table).await;
    cluster.serve(&mut table, &[&server], &[&server]).await;
    let (tcp, mut pairs) = (listen(&server.namespace, 80).await, Vec::new());
    for vip in sockets(&table, VIP, 80) {
        pairs.push(open(&client.namespace, vip, &tcp).await);
    }
    pairs.iter_mut().for_each(half_close);
    for host in &cluster.hosts[..2] {
        assert_kept(&host.sandbox(&table).await).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kernel_without_timeout_objects_still_has_a_network() {
    let world = World::new().await;
    let mut config = world.config("ab12cd34");
    config.nft = world.script("nft", r#"sed 's/ct timeout/unsupported/' | nft "$@""#);
    let network = Network::open(config, Vec::new()).await.unwrap().network;
    assert_eq!(network.inspect().await.unwrap().differences, [""; 0]);
    assert_eq!(read_sysctl(network.sandbox(), CLOSE_WAIT).await, "3600");
}
