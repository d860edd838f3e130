//! A virtual address and its backends.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{IpAddr, SocketAddr, TcpStream, UdpSocket};
use std::time::Instant;

use socket2::{Domain, Socket, Type};
use worker_network::Namespace;

use crate::frames::{ACK, segments, send_segment, senders_until};
use crate::overlay::cluster::{Cluster, Member, VIP, put_service, sockets, table};
use crate::sockets::{
    DEADLINE, accept, assert_lost, assert_refused, connect, listen, receive, seen_over_tcp, seen_over_udp,
    talk,
};
use crate::world::ip;

/// Binds a datagram socket that speaks to one address only.
pub(super) async fn speak(from: &Namespace, to: SocketAddr) -> UdpSocket {
    let any: SocketAddr = if to.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }.parse().unwrap();
    let socket = from.run(move || UdpSocket::bind(any)).await.unwrap().unwrap();
    socket.set_read_timeout(Some(DEADLINE)).unwrap();
    socket.connect(to).unwrap();
    socket
}

/// Answers every datagram with the address of the container it came to, on a thread that ends with the runtime's process.
pub(super) async fn echo_number(member: &Member) {
    let (socket, number) = (receive(&member.namespace, 53).await, member.number);
    std::thread::spawn(move || {
        let mut word = [0; 16];
        while let Ok((_, from)) = socket.recv_from(&mut word) {
            let _ = socket.send_to(&number.to_be_bytes(), from);
        }
    });
}

/// Sends a datagram and returns the number of the container that answered.
fn asked(socket: &UdpSocket) -> u32 {
    let mut answer = [0; 4];
    socket.send(b"who?").unwrap();
    socket.recv(&mut answer).unwrap();
    u32::from_be_bytes(answer)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_virtual_address_is_balanced_over_the_endpoints_on_all_hosts() {
    let cluster = Cluster::new().await;
    // The slot in the packet mark must not reach the host's policy routing.
    for host in &cluster.hosts {
        ip(&host.namespace, "rule add fwmark 1 prohibit").await;
    }
    let mut table = table(1);
    cluster.apply(&table).await;
    let [a, b, c] = &cluster.members(&table).await;
    for member in [a, b, c] {
        echo_number(member).await;
    }
    cluster.serve(&mut table, &[a, b, c], &[a, b, c]).await;
    for client in [a, b, c] {
        for to in sockets(&table, VIP, 53) {
            let mut answers = BTreeMap::new();
            // All kept, since a port that is used again belongs to a connection that is known already.
            let mut sockets = Vec::new();
            for _ in 0..32 {
                let socket = speak(&client.namespace, to).await;
                *answers.entry(asked(&socket)).or_insert(0) += 1;
                sockets.push(socket);
            }
            // A slot for each of the 3 backends, nearly eleven times around.
            let mut shares: Vec<i32> = answers.into_values().collect();
            shares.sort_unstable();
            assert_eq!(shares, [10, 11, 11], "{to}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn more_endpoints_are_balanced_in_a_larger_tier() {
    let cluster = Cluster::new().await;
    let mut table = table(1);
    cluster.apply(&table).await;
    let mut members = Vec::new();
    for number in [17, 18, 19, 33, 34, 35, 49, 50, 51] {
        members.push(cluster.member(&table, number as usize / 16 - 1, number).await);
    }
    for member in &members {
        echo_number(member).await;
    }
    let all: Vec<&Member> = members.iter().collect();
    for serving in [&all[..], &all[..2], &all[..]] {
        cluster.serve(&mut table, &all, serving).await;
        let mut answers = BTreeMap::new();
        for to in sockets(&table, VIP, 53) {
            for _ in 0..serving.len() * 2 {
                *answers.entry(asked(&speak(&all[0].namespace, to).await)).or_insert(0) += 1;
            }
        }
        assert_eq!(answers.len(), serving.len(), "{answers:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_container_that_is_balanced_to_itself_sees_its_hosts_router() {
    let cluster = Cluster::new().await;
    let mut table = table(1);
    cluster.apply(&table).await;
    let member = &cluster.member(&table, 1, 32).await;
    cluster.serve(&mut table, &[member], &[member]).await;
    let (tcp, udp) = (listen(&member.namespace, 80).await, receive(&member.namespace, 80).await);
    let routers: Vec<IpAddr> = table.info.addresses(3).collect();
    for (to, router) in sockets(&table, VIP, 80).into_iter().zip(routers) {
        assert_eq!(seen_over_tcp(&member.namespace, to, &tcp).await, router);
        assert_eq!(seen_over_udp(&member.namespace, to, &udp).await, router);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_virtual_address_without_a_serving_endpoint_refuses() {
    let cluster = Cluster::new().await;
    let mut table = table(1);
    cluster.apply(&table).await;
    let [client, server, _] = &cluster.members(&table).await;
    cluster.serve(&mut table, &[server], &[]).await;
    for to in sockets(&table, VIP, 80) {
        assert_refused(&client.namespace, to).await;
        let socket = speak(&client.namespace, to).await;
        socket.send(b"who?").unwrap();
        assert_eq!(socket.recv(&mut [0; 4]).unwrap_err().kind(), ErrorKind::ConnectionRefused, "{to}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_endpoint_that_stops_serving_gets_no_new_connection_and_loses_those_it_has() {
    let cluster = Cluster::new().await;
    let mut table = table(1);
    cluster.apply(&table).await;
    let [client, stays, goes] = &cluster.members(&table).await;
    cluster.serve(&mut table, &[stays, goes], &[goes]).await;
    let (old, new) = (listen(&goes.namespace, 80).await, listen(&stays.namespace, 80).await);
    let mut held = Vec::new();
    for to in sockets(&table, VIP, 80) {
        let mut stream = connect(&client.namespace, to).await.unwrap();
        let mut served = accept(&old).0;
        talk(&mut stream, &mut served);
        held.push((stream, served));
    }
    let mut direct = connect(&client.namespace, goes.sockets(&table, 80)[0]).await.unwrap();
    let mut direct_served = accept(&old).0;
    cluster.serve(&mut table, &[stays, goes], &[stays, goes]).await;
    for (stream, served) in &mut held {
        talk(stream, served);
    }
    cluster.serve(&mut table, &[stays, goes], &[stays]).await;
    for (stream, _served) in &mut held {
        assert_lost(stream);
    }
    talk(&mut direct, &mut direct_served);
    for to in sockets(&table, VIP, 80) {
        for _ in 0..17 {
            seen_over_tcp(&client.namespace, to, &new).await;
        }
    }
    assert_eq!(old.accept().unwrap_err().kind(), ErrorKind::WouldBlock, "nobody else came");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_endpoint_that_stops_serving_loses_its_connections_too() {
    let cluster = Cluster::new().await;
    let mut table = table(1);
    cluster.apply(&table).await;
    let [client, server, _] = &cluster.members(&table).await;
    cluster.serve(&mut table, &[server], &[server]).await;
    let tcp = listen(&server.namespace, 80).await;
    for to in sockets(&table, VIP, 80) {
        cluster.serve(&mut table, &[server], &[server]).await;
        let mut stream = connect(&client.namespace, to).await.unwrap();
        let mut served = accept(&tcp).0;
        talk(&mut stream, &mut served);
        cluster.serve(&mut table, &[server], &[]).await;
        assert_lost(&mut stream);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_datagram_socket_moves_to_another_backend_when_its_own_is_gone() {
    let cluster = Cluster::new().await;
    let mut table = table(1);
    cluster.apply(&table).await;
    let [client, first, second] = &cluster.members(&table).await;
    for member in [first, second] {
        echo_number(member).await;
    }
    for to in sockets(&table, VIP, 53) {
        cluster.serve(&mut table, &[first, second], &[first]).await;
        let socket = speak(&client.namespace, to).await;
        assert_eq!(asked(&socket), first.number);
        put_service(&mut table, &[second], &[second]);
        cluster.apply(&table).await;
        assert_eq!(asked(&socket), second.number);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backends_segment_that_no_window_fits_does_not_reach_the_client_as_a_strangers() {
    let cluster = Cluster::new().await;
    let mut table = table(1);
    cluster.apply(&table).await;
    let [client, server, _] = cluster.members(&table).await;
    cluster.serve(&mut table, &[&server], &[&server]).await;
    let listener = listen(&server.namespace, 80).await;
    let mut connection = connect(&client.namespace, sockets(&table, VIP, 80)[0]).await.unwrap();
    let (mut accepted, _) = accept(&listener);
    let mut seen = segments(&client.namespace).await;
    let [IpAddr::V4(from), IpAddr::V4(to)] = [&server, &client].map(|it| it.sockets(&table, 0)[0].ip())
    else {
        panic!("IPv4 addresses come first")
    };
    let ports = [80, connection.local_addr().unwrap().port()];
    send_segment(&segments(&server.namespace).await, [from, to], ports, ACK);
    talk(&mut connection, &mut accepted);
    let last = listen(&client.namespace, 6000).await;
    seen_over_tcp(&server.namespace, client.sockets(&table, 6000)[0], &last).await;
    let senders = senders_until(&mut seen, 6000);
    assert!(!senders.contains(&from.into()), "{senders:?}");
}

/// Connects from a port of its own, which may have been used a moment ago.
async fn connect_from(from: &Namespace, port: u16, to: SocketAddr) -> io::Result<TcpStream> {
    let connecting = move || -> io::Result<TcpStream> {
        let socket = Socket::new(Domain::for_address(to), Type::STREAM, None)?;
        socket.set_reuse_address(true)?;
        let any: SocketAddr = if to.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }.parse().unwrap();
        socket.bind(&SocketAddr::new(any.ip(), port).into())?;
        socket.connect_timeout(&to.into(), DEADLINE)?;
        socket.set_read_timeout(Some(DEADLINE))?;
        Ok(socket.into())
    };
    let end = Instant::now() + DEADLINE;
    loop {
        match from.run(connecting).await.unwrap() {
            // The last word of the connection before is still on its way.
            Err(error) if error.kind() == ErrorKind::AddrNotAvailable && Instant::now() < end => {}
            connected => return connected,
        }
    }
}

/// Takes connections, says which container it is, and hangs up first, so that the client's port is free at once; on a thread
/// that ends with the runtime's process.
pub(super) async fn say_number(member: &Member) {
    let (listener, number) = (listen(&member.namespace, 80).await, member.number);
    listener.set_nonblocking(false).unwrap();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let _ = stream.write_all(&number.to_be_bytes());
        }
    });
}

/// Returns how many SYN segments a namespace has sent again.
async fn syn_retransmissions(namespace: &Namespace) -> String {
    let table =
        namespace.run(|| std::fs::read_to_string("/proc/thread-self/net/netstat")).await.unwrap().unwrap();
    let mut rows = table.lines().map(str::split_whitespace);
    let mut counters = rows.next().unwrap().zip(rows.next().unwrap());
    counters.find(|(name, _)| *name == "TCPSynRetrans").unwrap().1.to_owned()
}

/// Connects repeatedly from one port, and checks that one of these containers answers the first SYN each time.
pub(super) async fn use_port_again(from: &Namespace, port: u16, to: SocketAddr, serving: [&Member; 2]) {
    let before = syn_retransmissions(from).await;
    for _ in 0..50 {
        let mut stream = connect_from(from, port, to).await.unwrap();
        assert_eq!(syn_retransmissions(from).await, before, "{to}: a SYN was dropped");
        let mut said = Vec::new();
        stream.read_to_end(&mut said).unwrap();
        assert!(serving.iter().any(|member| said == member.number.to_be_bytes()), "{to}: {said:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_uses_its_port_again_is_connected_at_once() {
    let cluster = Cluster::new().await;
    let mut table = table(1);
    cluster.apply(&table).await;
    let [client, first, second] = &cluster.members(&table).await;
    for member in [first, second] {
        say_number(member).await;
    }
    cluster.serve(&mut table, &[first, second], &[first, second]).await;
    for to in sockets(&table, VIP, 80) {
        use_port_again(&client.namespace, 4242, to, [first, second]).await;
    }
}

/// For how many seconds a namespace still knows the connections to port 80 that come from this port.
async fn remaining(place: &Namespace, client: u16) -> Vec<u64> {
    // `/proc/net` is that of the process, whose first thread is in the machine's own namespace.
    let read = || fs::read_to_string("/proc/thread-self/net/nf_conntrack");
    let known = place.run(read).await.unwrap().expect("the kernel has CONFIG_NF_CONNTRACK_PROCFS");
    let of_client = format!(" sport={client} dport=80 ");
    // As in `ipv4 2 tcp 6 431999 ESTABLISHED src=10.0.1.16 ...`.
    let seconds = |line: &str| line.split_whitespace().nth(4).unwrap().parse().unwrap();
    known.lines().filter(|line| line.contains(&of_client)).map(seconds).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_that_says_nothing_for_a_day_is_still_known() {
    let cluster = Cluster::new().await;
    let mut table = table(1);
    cluster.apply(&table).await;
    let [client, server, _] = &cluster.members(&table).await;
    cluster.serve(&mut table, &[server], &[server]).await;
    let listener = listen(&server.namespace, 80).await;
    for to in sockets(&table, VIP, 80) {
        let mut near = connect(&client.namespace, to).await.unwrap();
        let (mut far, _) = accept(&listener);
        talk(&mut near, &mut far);
        let port = near.local_addr().unwrap().port();
        let end = Instant::now() + DEADLINE;
        loop {
            let at_client = remaining(&cluster.hosts[client.host].sandbox(&table).await, port).await;
            let at_server = remaining(&cluster.hosts[server.host].sandbox(&table).await, port).await;
            // Until the last word is acknowledged, the kernel would wait for some minutes only.
            if !at_client.is_empty() && at_client.iter().chain(&at_server).all(|left| *left > 24 * 3600) {
                break;
            }
            assert!(Instant::now() < end, "{to}: known for {at_client:?} s and {at_server:?} s");
        }
    }
}
