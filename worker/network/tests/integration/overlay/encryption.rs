//! The data path: its port, VXLAN inside WireGuard, and the switch between the two.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::thread;

use proto::model::{DataPath, EncryptionStage, NetworkTable};
use worker_network::{DataPathConfig, Namespace, Network};

use crate::frames::link;
use crate::overlay::border::tunnelled;
use crate::overlay::cluster::{Cluster, Member, data_path, node, table};
use crate::overlay::mesh::{OUTSIDER, at, ingress, publish, server};
use crate::overlay::wireguard::{Encryption, await_report, following, has_captured, new_key, set, underlay};
use crate::repair::until_same;
use crate::sockets::{accept, connect, is_silent, listen, receive, seen_over_tcp, talk};
use crate::world::ip;

const ALL: [usize; 3] = [0, 1, 2];

/// Returns both ends of a new connection to port 80 of a container.
async fn connection(from: &Namespace, to: SocketAddr, server: &Member) -> (TcpStream, TcpStream) {
    let listener = listen(&server.namespace, 80).await;
    let client = connect(from, to).await.unwrap();
    (client, accept(&listener).0)
}

async fn assert_reaches(table: &NetworkTable, client: &Member, server: &Member) {
    let listener = listen(&server.namespace, 81).await;
    for to in server.sockets(table, 81) {
        seen_over_tcp(&client.namespace, to, &listener).await;
    }
}

/// Sends full-sized segments in both directions.
fn exchange_bulk(client: &TcpStream, server: &TcpStream) {
    for (mut from, mut to) in [(client, server), (server, client)] {
        thread::scope(|scope| {
            scope.spawn(move || from.write_all(&[7; 50_000]).unwrap());
            to.read_exact(&mut [0; 50_000]).unwrap();
        });
    }
}

async fn udp_socket(at: &Namespace) -> UdpSocket {
    at.run(|| UdpSocket::bind("0.0.0.0:0")).await.unwrap().unwrap()
}

async fn data_path_differences(network: &Network) -> Vec<String> {
    network.inspect_data_path().await.unwrap().unwrap().differences
}

#[tokio::test(flavor = "multi_thread")]
async fn vxlan_uses_the_data_path_port() {
    let cluster = Cluster::new().await;
    let config = DataPathConfig { data_path: DataPath { port: 7789, ..DataPath::default() }, key: None };
    cluster.hosts.iter().for_each(|host| host.network().set_data_path(config.clone()));
    let table = table(1);
    cluster.apply(&table).await;
    let [client, server, _] = &cluster.members(&table).await;
    assert_reaches(&table, client, server).await;
    let tunnel = ip(&cluster.hosts[0].sandbox(&table).await, "-d link show vx0").await;
    assert!(tunnel.contains("dstport 7789"), "{tunnel}");
    assert!(cluster.hosts[0].network().inspect_data_path().await.is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_encrypted_node_accepts_no_clear_vxlan_and_frees_the_port_when_it_is_turned_off() {
    let cluster = Cluster::new().await;
    let table = table(1);
    following(&cluster, async {
        Encryption::new(EncryptionStage::On, 4789).apply(&cluster, &ALL).await;
        cluster.apply(&table).await;
        let [client, server, _] = &cluster.members(&table).await;
        assert_reaches(&table, client, server).await;

        let heard = receive(&server.namespace, 9).await;
        let outsider = udp_socket(&cluster.outsider(OUTSIDER).await).await;
        let (frame, port) = (tunnelled(&table, server), SocketAddr::new(data_path(1, false), 4789));
        outsider.send_to(&frame, port).unwrap();
        udp_socket(&client.namespace).await.send_to(b"member", server.sockets(&table, 9)[0]).unwrap();
        assert_eq!(heard.recv(&mut [0; 16]).unwrap(), b"member".len());

        for host in &cluster.hosts {
            assert_eq!(set(host, DataPathConfig::default()).await, None);
            assert!(!host.config.run_dir.join("netns/underlay").exists());
            assert!(!host.config.run_dir.join("wireguard").exists());
        }
        assert_reaches(&table, client, server).await;
        // The same frame is valid without encryption, and the first one never arrived.
        heard.set_nonblocking(true).unwrap();
        heard.recv(&mut [0; 16]).unwrap_err();
        heard.set_nonblocking(false).unwrap();
        outsider.send_to(&frame, port).unwrap();
        assert_eq!(heard.recv(&mut [0; 16]).unwrap(), b"hello".len());
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_live_switch_hides_the_traffic_and_resets_no_connection() {
    let cluster = Cluster::new().await;
    let (table, mut mesh) = (table(2), ingress());
    cluster.apply(&table).await;
    cluster.apply(&mesh).await;
    let [client, peer, _] = &cluster.members(&table).await;
    let published = server(&cluster, &mesh, 1, 32).await;
    publish(&cluster, &mut mesh, &[&published], &[&published]).await;
    let outsider = cluster.outsider(OUTSIDER).await;
    let mut connections = [
        connection(&client.namespace, peer.sockets(&table, 80)[0], peer).await,
        connection(&outsider, at(0, false, 8080), &published).await,
    ];
    following(&cluster, async {
        let mut encryption = Encryption::new(EncryptionStage::Connecting, 51820);
        for stage in [EncryptionStage::Connecting, EncryptionStage::LoweringMtu, EncryptionStage::On] {
            encryption.tunnel.stage = stage;
            encryption.apply(&cluster, &ALL).await;
            for (client, server) in &mut connections {
                let capture = link(&cluster.hosts[1].namespace, "lan0").await;
                talk(client, server);
                assert_eq!(has_captured(capture, b"ping"), stage != EncryptionStage::On, "{stage}");
                exchange_bulk(client, server);
            }
        }
        assert!(ip(&client.namespace, "link show eth0").await.contains("mtu 1390"));
        for id in [table.info.id, mesh.info.id] {
            let inspection = cluster.hosts[1].network().overlays().inspect(id).await.unwrap().unwrap();
            assert_eq!((inspection.differences, inspection.repairs.count), (Vec::new(), 0));
        }

        for host in &cluster.hosts {
            set(host, DataPathConfig::default()).await;
        }
        connections.iter().for_each(|(client, server)| exchange_bulk(client, server));
        assert!(ip(&client.namespace, "link show eth0").await.contains("mtu 1450"));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_key_of_a_removed_node_stops_working_and_its_check_names_the_others() {
    let cluster = Cluster::new().await;
    let table = table(1);
    following(&cluster, async {
        let mut encryption = Encryption::new(EncryptionStage::On, 51820);
        encryption.apply(&cluster, &ALL).await;
        cluster.apply(&table).await;
        let [client, server, removed] = &cluster.members(&table).await;
        assert_reaches(&table, removed, server).await;
        assert_reaches(&table, removed, client).await;
        assert_eq!(data_path_differences(cluster.hosts[2].network()).await, [""; 0]);

        encryption.tunnel.peers.remove(&node(2));
        encryption.apply(&cluster, &[0, 1]).await;
        assert!(is_silent(&removed.namespace, server.sockets(&table, 80)[0]).await);
        assert_reaches(&table, client, server).await;
        let differences = data_path_differences(cluster.hosts[2].network()).await;
        let silent = differences.iter().filter(|found| found.contains("does not respond"));
        assert_eq!(silent.count(), 2, "{differences:?}");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_survives_a_key_rotation() {
    let cluster = Cluster::new().await;
    let table = table(1);
    following(&cluster, async {
        let mut encryption = Encryption::new(EncryptionStage::On, 51820);
        encryption.apply(&cluster, &ALL).await;
        cluster.apply(&table).await;
        let [client, server, _] = &cluster.members(&table).await;
        let (mut near, mut far) = connection(&client.namespace, server.sockets(&table, 80)[0], server).await;

        encryption.keys[1] = new_key(7);
        let device = set(&cluster.hosts[1], encryption.config(1)).await.unwrap().device.unwrap();
        assert_eq!(
            (device.key, device.key_epoch, device.mtu),
            (encryption.keys[1].private.public(), 7, 1390)
        );
        talk(&mut near, &mut far);
        encryption.register(1);
        encryption.apply(&cluster, &ALL).await;
        talk(&mut near, &mut far);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_daemon_adopts_the_device_and_destroy_removes_it() {
    let mut cluster = Cluster::new().await;
    let (table, encryption) = (table(1), Encryption::new(EncryptionStage::On, 51820));
    following(&cluster, encryption.apply(&cluster, &ALL)).await;
    cluster.apply(&table).await;
    let [client, server, _] = &cluster.members(&table).await;
    let (mut near, mut far) = connection(&client.namespace, server.sockets(&table, 80)[0], server).await;
    let links = ip(&underlay(&cluster.hosts[1]), "-o link show").await;

    cluster.hosts[1].config.data_path = encryption.config(1);
    cluster.hosts[1].restart().await;
    talk(&mut near, &mut far);
    let host = &cluster.hosts[1];
    host.apply(&table).await.unwrap();
    following(&cluster, await_report(host, |report| report.as_ref().is_some_and(|it| it.stage.is_some())))
        .await;
    assert_eq!(ip(&underlay(host), "-o link show").await, links);
    talk(&mut near, &mut far);

    Network::destroy(&host.config).await.unwrap();
    assert!(!host.config.run_dir.join("wireguard").exists());
    // Binding fails while a device has the port.
    receive(&host.namespace, 51820).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_daemon_that_crashed_during_the_switch_starts_without_clear_tunnels() {
    let mut cluster = Cluster::new().await;
    let table = table(1);
    cluster.apply(&table).await;
    cluster.hosts[0].config.data_path = Encryption::new(EncryptionStage::On, 51820).config(0);
    cluster.hosts[0].restart().await;
    assert!(!ip(&cluster.hosts[0].sandbox(&table).await, "link show").await.contains("vx0"));
}

#[tokio::test(flavor = "multi_thread")]
async fn drift_of_the_device_is_repaired() {
    let cluster = Cluster::new().await;
    let table = table(1);
    following(&cluster, async {
        Encryption::new(EncryptionStage::On, 51820).apply(&cluster, &ALL).await;
        cluster.apply(&table).await;
        let [client, server, _] = &cluster.members(&table).await;
        let (network, underlay) = (cluster.hosts[0].network(), underlay(&cluster.hosts[0]));
        for command in [
            "route flush dev shoal-wg",
            "address flush dev shoal-wg",
            "link set shoal-wg mtu 1300",
            "link set shoal-wg down",
            "link delete shoal-wg",
        ] {
            ip(&underlay, command).await;
            let state = || async move {
                let inspected = network.inspect_data_path().await.unwrap();
                inspected.map_or_else(|error| error.to_string(), |found| found.differences.join("; "))
            };
            until_same(command, "", state).await;
            assert_reaches(&table, client, server).await;
        }
        assert_ne!(network.inspect_data_path().await.unwrap().unwrap().repairs.count, 0);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_cannot_encrypt_reports_why_and_sends_nothing_in_clear() {
    let cluster = Cluster::new().await;
    let table = table(1);
    cluster.apply(&table).await;
    ip(&cluster.hosts[0].namespace, "link set lan0 mtu 1389").await;
    let encryption = Encryption::new(EncryptionStage::On, 51820);
    following(&cluster, async {
        let configs = [encryption.config(0), DataPathConfig { key: None, ..encryption.config(1) }];
        for ((host, config), reason) in
            cluster.hosts.iter().zip(configs).zip(["at least 1390", "no WireGuard key"])
        {
            let report = set(host, config).await.unwrap();
            assert!(report.error.as_ref().is_some_and(|error| error.contains(reason)), "{report:?}");
            assert_eq!((report.device, report.stage), (None, None));
            // Binding fails while the host has a VXLAN socket.
            receive(&host.namespace, 4789).await;
        }
    })
    .await;
}
