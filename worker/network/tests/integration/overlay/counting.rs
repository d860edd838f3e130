//! New connections to services, as each host counts them.

use std::collections::BTreeSet;

use proto::model::{NetworkTable, ServiceId};

use crate::overlay::cluster::{Cluster, Host, VIP, sockets, table};
use crate::overlay::mesh::{OUTSIDER, at, ingress, publish, server};
use crate::sockets::{connect, listen};

/// The cluster's only service.
fn web() -> BTreeSet<ServiceId> {
    [ServiceId::from_bits(1)].into()
}

/// What hosts have counted; `None` where one says nothing of the service.
async fn counted(hosts: &[Host], table: &NetworkTable, services: &BTreeSet<ServiceId>) -> Vec<Option<u64>> {
    let mut counted = Vec::new();
    for host in hosts {
        let (told, failure) = host.network().overlays().count_connections(services).await;
        assert!(failure.is_none(), "{failure:?}");
        counted.push(told.get(&(table.info.id, ServiceId::from_bits(1))).copied().flatten());
    }
    counted
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_to_a_virtual_address_counts_once_where_its_client_is() {
    let mut cluster = Cluster::new().await;
    let mut table = table(1);
    cluster.apply(&table).await;
    let [a, b, c] = &cluster.members(&table).await;
    cluster.serve(&mut table, &[a, b, c], &[b, c]).await;
    let _servers = (listen(&b.namespace, 80).await, listen(&c.namespace, 80).await);
    assert_eq!(counted(&cluster.hosts, &table, &web()).await, [Some(0); 3]);
    for to in sockets(&table, VIP, 80) {
        for client in [a, a, b] {
            connect(&client.namespace, to).await.unwrap();
        }
    }
    // What the containers say to each other without it is none of the service's.
    connect(&a.namespace, b.sockets(&table, 80)[0]).await.unwrap();
    assert_eq!(counted(&cluster.hosts, &table, &web()).await, [Some(4), Some(2), Some(0)]);

    // Nobody asks any more, and a daemon that starts anew does not know that somebody did.
    cluster.hosts[0].restart().await;
    cluster.hosts[0].apply(&table).await.unwrap();
    assert_eq!(counted(&cluster.hosts, &table, &BTreeSet::new()).await, [None; 3]);
    for host in &cluster.hosts {
        assert!(!host.dump(&table).await.contains("-counts"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_to_a_published_port_counts_where_it_comes_in() {
    let cluster = Cluster::new().await;
    let mut table = ingress();
    cluster.apply(&table).await;
    let (client, server) = (cluster.outsider(OUTSIDER).await, server(&cluster, &table, 1, 32).await);
    publish(&cluster, &mut table, &[&server], &[&server]).await;
    let _server = listen(&server.namespace, 80).await;
    assert_eq!(counted(&cluster.hosts, &table, &web()).await, [Some(0); 3]);
    for host in [0, 0, 1] {
        for ipv6 in [false, true] {
            connect(&client, at(host, ipv6, 8080)).await.unwrap();
        }
    }
    assert_eq!(counted(&cluster.hosts, &table, &web()).await, [Some(4), Some(2), Some(0)]);
}
