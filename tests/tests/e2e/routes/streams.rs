//! WebSocket and streamed responses. The test is the server, on a socket in a task's network namespace.

use super::{await_exit, await_nodes, client::Client, replace_proxies};
use anyhow::{Context, Result, ensure};
use std::{
    io::{BufRead, BufReader, Read, Write},
    net::{Ipv4Addr, TcpListener, TcpStream},
};
use tests::cluster::{Response, SOON, TestCluster};

/// The container port on which the test listens.
pub const PORT: u16 = 9000;

/// Makes a task ready without a listener on [`PORT`]. Without a probe, its node waits for one.
pub const PROBE: &str = "--startup-probe tcp=8080,start-interval=100ms,interval=200ms,retries=100";

/// The example handshake and frames of RFC 6455, 1.3 and 5.7.
const KEY: &str = "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==";
const ACCEPT: &str = "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=";
const CLIENT_FRAME: &[u8] = b"\x81\x85\x37\xfa\x21\x3d\x7f\x9f\x4d\x51\x58";
const SERVER_FRAME: &[u8] = b"\x81\x05Hello";

/// Listens on [`PORT`] in the only task of a service.
pub fn listen(cluster: &TestCluster, service: &str) -> Result<TcpListener> {
    let listener =
        cluster.container(service)?.inside(|| TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)))??;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

/// Checks that both kinds of stream pass unbuffered, and outlive a daemon's crash and their proxy's replacement.
pub fn check(cluster: &TestCluster, client: &Client<'_>) -> Result<()> {
    let listener = listen(cluster, "shop_web")?;

    let mut socket = client.connect("m1", "shop.test")?;
    socket.send(
        "/live/socket",
        &["Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13", KEY],
    )?;
    let (mut socket_server, request) = accept(cluster, &listener)?;
    ensure!(request.contains("upgrade: websocket") && request.contains(&KEY.to_lowercase()), "{request}");
    let upgrade = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket";
    socket_server.write_all(format!("{upgrade}\r\nSec-WebSocket-Accept: {ACCEPT}\r\n\r\n").as_bytes())?;
    let head = Response::read_head(&mut socket.stream)?;
    ensure!(head.status == 101 && head.header("sec-websocket-accept") == Some(ACCEPT), "{head:?}");

    let mut events = client.connect("m1", "shop.test")?;
    events.send("/live/events", &[])?;
    let (mut event_server, _) = accept(cluster, &listener)?;
    event_server.write_all(
        b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n",
    )?;
    let head = Response::read_head(&mut events.stream)?;
    ensure!(head.status == 200, "{head:?}");

    let mut exchange = || -> Result<()> {
        pass(CLIENT_FRAME, socket.stream.get_mut(), &mut socket_server).context("WebSocket, to the task")?;
        pass(SERVER_FRAME, &mut socket_server, &mut socket.stream).context("WebSocket, to the client")?;
        event_server.write_all(b"9\r\ndata: 1\n\n\r\n")?;
        let event = Response::read_chunk(&mut events.stream)?;
        ensure!(event.as_deref() == Some("data: 1\n\n"), "{event:?}");
        Ok(())
    };
    exchange()?;
    cluster.on(cluster.node("m1").kill())?;
    let without_daemon = exchange();
    cluster.on(cluster.node("m1").start())?;
    without_daemon.context("while the daemon is down")?;
    await_nodes(cluster)?;
    let old = replace_proxies(cluster, 1)?;
    exchange().context("after the proxy was replaced")?;

    drop((socket, socket_server, events, event_server, listener));
    await_exit(cluster, &old)
}

/// Accepts a connection, and returns it with the head of its request in lowercase.
fn accept(cluster: &TestCluster, listener: &TcpListener) -> Result<(TcpStream, String)> {
    let mut accepted = None;
    cluster.wait_until("the proxy connects to the task", SOON, || {
        accepted = Some(listener.accept()?.0);
        Ok(true)
    })?;
    let stream = accepted.context("no connection")?;
    stream.set_read_timeout(Some(SOON))?;
    let (mut reader, mut head) = (BufReader::new(stream), String::new());
    while !head.ends_with("\r\n\r\n") {
        ensure!(reader.read_line(&mut head)? > 0, "incomplete request: {head}");
    }
    Ok((reader.into_inner(), head.to_lowercase()))
}

fn pass(frame: &[u8], from: &mut impl Write, to: &mut impl Read) -> Result<()> {
    from.write_all(frame)?;
    from.flush()?;
    let mut received = vec![0; frame.len()];
    to.read_exact(&mut received)?;
    ensure!(received == frame, "sent {frame:?}, received {received:?}");
    Ok(())
}
