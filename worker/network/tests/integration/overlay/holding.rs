//! Clients of a service that no task serves yet, and who is connected to those that one does.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use netlink_sys::{Socket, SocketAddr};
use nix::libc::NETLINK_NETFILTER;
use proto::model::{NetworkTable, ServiceId};
use tokio::time::{sleep, timeout};
use worker_core::overlay::hold::GROUP;

use crate::overlay::cluster::{Cluster, Member, VIP, put_service, sockets, table};
use crate::repair::{kept, until_same};
use crate::sockets::{DEADLINE, accept, assert_lost, assert_refused, connect, is_silent, listen, talk};

/// Makes a service whose connections are held, and tells every host.
async fn serve(cluster: &Cluster, table: &mut NetworkTable, server: &Member, serving: &[&Member]) {
    put_service(table, &[server], serving);
    table.change_services(|service| service.holds = true);
    cluster.apply(table).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_first_connection_is_told_and_waits_for_an_endpoint_and_one_that_loses_its_own_is_reset() {
    let cluster = Cluster::new().await;
    let mut table = table(1);
    cluster.apply(&table).await;
    let [client, server, _] = &cluster.members(&table).await;
    let tcp = listen(&server.namespace, 80).await;
    let entrance = cluster.hosts[client.host].network().overlays();
    for to in sockets(&table, VIP, 80) {
        serve(&cluster, &mut table, server, &[]).await;
        let start = async {
            let awaited = timeout(DEADLINE, entrance.awaited()).await.unwrap();
            assert_eq!(awaited, BTreeSet::from([ServiceId::from_bits(1)]));
            serve(&cluster, &mut table, server, &[server]).await;
        };
        let (stream, ()) = tokio::join!(connect(&client.namespace, to), start);
        let (mut stream, mut served) = (stream.unwrap(), accept(&tcp).0);
        talk(&mut stream, &mut served);
        serve(&cluster, &mut table, server, &[]).await;
        assert_lost(&mut stream);
    }
}

/// Has another program be told of held packets, in the place of the daemon: there can be one only.
fn listen_instead() -> Socket {
    let socket = Socket::new(NETLINK_NETFILTER).unwrap();
    socket.bind_auto().unwrap();
    // Length, type and flags of the message; the group; length, type and value of its attribute.
    let request = [
        &28_u32.to_ne_bytes()[..],
        &0x401_u16.to_ne_bytes(),
        &1_u16.to_ne_bytes(),
        &[0; 10],
        &GROUP.to_be_bytes(),
        &5_u16.to_ne_bytes(),
        &1_u16.to_ne_bytes(),
        &[1, 0, 0, 0],
    ]
    .concat();
    socket.send_to(&request, &SocketAddr::new(0, 0), 0).unwrap();
    socket
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_that_nobody_is_told_of_is_refused_until_somebody_is() {
    let cluster = Cluster::new().await;
    let mut table = table(1);
    cluster.apply(&table).await;
    let [client, server, _] = &cluster.members(&table).await;
    let network = cluster.hosts[client.host].network();
    let entrance = network.overlays();
    let sandbox = entrance.sandbox(table.info.id).await.unwrap();
    let other = sandbox.run(listen_instead).await.unwrap();
    serve(&cluster, &mut table, server, &[]).await;
    let to = sockets(&table, VIP, 80)[0];
    assert_refused(&client.namespace, to).await;
    let told = entrance.inspect(table.info.id).await.unwrap().unwrap().differences.join("; ");
    assert!(told.contains("rejects connections to services without tasks"), "{told}");

    // Nothing changes in the network, and the daemon goes on.
    drop(other);
    let is_held = async || is_silent(&client.namespace, to).await.to_string();
    kept(network, until_same("the other program has ended", "true", is_held)).await;
    let awaited = timeout(DEADLINE, entrance.awaited()).await.unwrap();
    assert_eq!(awaited, BTreeSet::from([ServiceId::from_bits(1)]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_host_knows_who_is_connected_to_its_containers() {
    let cluster = Cluster::new().await;
    let mut table = table(1);
    cluster.apply(&table).await;
    let [client, server, _] = &cluster.members(&table).await;
    cluster.serve(&mut table, &[server], &[server]).await;
    let tcp = listen(&server.namespace, 80).await;
    let (network, tasks) = (cluster.hosts[server.host].network(), BTreeSet::from([server.task]));
    let connected = async || {
        let inbound = network.inbound(&tasks).await.unwrap().remove(&server.task).unwrap();
        inbound.into_iter().filter(|one| !one.is_over).map(|one| one.client.ip()).collect::<Vec<_>>()
    };
    for (to, own) in sockets(&table, VIP, 80).into_iter().zip(client.sockets(&table, 0)) {
        let mut stream = connect(&client.namespace, to).await.unwrap();
        let mut served = accept(&tcp).0;
        talk(&mut stream, &mut served);
        assert_eq!(connected().await, [own.ip()]);
        drop((stream, served));
        let end = Instant::now() + DEADLINE;
        while !connected().await.is_empty() {
            assert!(Instant::now() < end, "{own} is still connected");
            sleep(Duration::from_millis(20)).await;
        }
    }
}
