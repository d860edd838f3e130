//! The path from edge proxies to routed tasks in the ingress network.

use std::net::{IpAddr, SocketAddr};

use proto::model::{NetworkTable, ServiceId};

use crate::overlay::cluster::{Cluster, Member, put_service};
use crate::overlay::mesh::{ingress, server};
use crate::sockets::{connect, listen, seen_over_tcp};
use crate::world::ip;

/// Puts the edge service and a service with a route to port 8000 into the table.
fn put_services(table: &mut NetworkTable, proxies: &[&Member], tasks: &[&Member]) {
    put_service(table, proxies, proxies);
    let mut edge = table.services.values().next().unwrap().clone();
    (edge.id, edge.vip, edge.edge) = (ServiceId::from_bits(2), None, true);
    put_service(table, tasks, tasks);
    table.change_services(|service| service.route_ports = [8000].into());
    table.services.insert_mut(edge.id, edge);
}

fn at(table: &NetworkTable, member: &Member, port: u16) -> SocketAddr {
    member.sockets(table, port)[0]
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_reaches_only_the_route_ports_and_keeps_its_address() {
    let cluster = Cluster::new().await;
    let mut table = ingress();
    cluster.apply(&table).await;
    let proxy = server(&cluster, &table, 0, 16).await;
    let (local, remote) = (server(&cluster, &table, 0, 17).await, server(&cluster, &table, 1, 32).await);
    put_services(&mut table, &[&proxy], &[&local, &remote]);
    cluster.apply(&table).await;
    for task in [&local, &remote] {
        let (routed, _other) = (listen(&task.namespace, 8000).await, listen(&task.namespace, 8001).await);
        let seen = seen_over_tcp(&proxy.namespace, at(&table, task, 8000), &routed).await;
        assert_eq!(seen, IpAddr::V4(table.info.ipv4_address(proxy.number)));
        connect(&proxy.namespace, at(&table, task, 8001)).await.unwrap_err();
    }

    // A route of its own does not help a container that is no proxy.
    let _routed = listen(&remote.namespace, 8000).await;
    ip(&local.namespace, "route add 10.0.1.0/24 via 10.0.1.1 dev eth1 onlink").await;
    connect(&local.namespace, at(&table, &remote, 8000)).await.unwrap_err();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_gets_its_route_with_every_new_link_and_its_loss_is_reported() {
    let cluster = Cluster::new().await;
    let mut table = ingress();
    cluster.apply(&table).await;
    let (first, task) = (server(&cluster, &table, 0, 16).await, server(&cluster, &table, 1, 32).await);
    put_services(&mut table, &[&first], &[&task]);
    cluster.apply(&table).await;
    let overlays = cluster.hosts[0].network().overlays();
    overlays.leave(first.task, table.info.id).await.unwrap();
    let proxy = server(&cluster, &table, 0, 16).await;
    let routed = listen(&task.namespace, 8000).await;
    seen_over_tcp(&proxy.namespace, at(&table, &task, 8000), &routed).await;

    ip(&proxy.namespace, "route delete 10.0.1.0/24").await;
    let differences = overlays.inspect(table.info.id).await.unwrap().unwrap().differences;
    assert!(differences.iter().any(|found| found.ends_with("ingress subnet is missing")), "{differences:?}");
}
