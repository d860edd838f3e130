//! Malformed requests, slow clients, and the limits on connections and resets.

use crate::harness::*;
use bytes::Bytes;
use edge::Limits;
use http::Response;
use http_body_util::BodyExt;
use proto::model::Route;
use std::time::Duration;
use tokio::sync::mpsc;

async fn bounded(limits: Limits, route: Route, task: &Task) -> Proxy {
    Proxy::with(limits, update(&[site(vec![route])]), &[task]).await
}

#[tokio::test]
async fn malformed_and_oversized_heads_are_rejected() {
    let task = Task::start();
    let proxy = Proxy::serving(vec![plain("/", &task)], &[&task]).await;
    let large = format!("GET / HTTP/1.1\r\nHost: shop.test\r\nX-Large: {}", "x".repeat(64 << 10));
    let many = format!("GET / HTTP/1.1\r\nHost: shop.test{}", "\r\nX-Many: 1".repeat(1000));
    for (head, status) in [
        ("GET / HTTP/1.1", "400"),
        ("GET / HTTP/1.1\r\nHost: shop.test\r\nHost: shop.test", "400"),
        ("GET http://other.test/ HTTP/1.1\r\nHost: shop.test", "400"),
        ("GET / HTTP/1.1\r\nHost: shop.test\r\nX-Folded: a\r\n b", "400"),
        ("POST / HTTP/1.1\r\nHost: shop.test\r\nContent-Length: 1\r\nContent-Length: 2", "400"),
        ("POST / HTTP/1.1\r\nHost: shop.test\r\nTransfer-Encoding : chunked", "400"),
        ("POST / HTTP/1.1\r\nHost: shop.test\r\nTransfer-Encoding: chunked, gzip", "400"),
        ("POST / HTTP/1.1\r\nHost: shop.test\r\nTransfer-Encoding: gzip, chunked", "501"),
        ("CONNECT shop.test:80 HTTP/1.1\r\nHost: shop.test", "501"),
        (large.as_str(), "431"),
        (many.as_str(), "431"),
    ] {
        let line = Raw::send(proxy.http, &format!("{head}\r\n\r\n")).await.until("\r\n").await;
        assert_eq!(line.split(' ').nth(1), Some(status), "{head:.80}");
    }
}

#[tokio::test]
async fn a_request_with_two_framings_is_forwarded_with_one_and_ends_its_connection() {
    let task = Task::start();
    let proxy = Proxy::serving(vec![plain("/", &task)], &[&task]).await;
    let first = "POST / HTTP/1.1\r\nHost: shop.test\r\nContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n";
    let response = proxy.exchange(&format!("{first}GET / HTTP/1.1\r\nHost: shop.test\r\n\r\n")).await;
    assert!(response.ends_with("\r\n\r\nok") && !response.contains("seen-content-length"), "{response}");
    assert_eq!(response.matches("HTTP/1.1 ").count(), 1);
}

#[tokio::test]
async fn an_unfinished_handshake_or_head_is_closed() {
    let task = Task::start();
    let limits = Limits { handshake: SHORT, first_request: SHORT, ..Limits::default() };
    let proxy = bounded(limits, plain("/", &task), &task).await;
    assert_eq!(Raw::send(proxy.https, "").await.until_closed().await, "");
    assert_eq!(proxy.exchange("GET / HTTP/1.1\r\nHost: sh").await, "");
}

#[tokio::test]
async fn an_idle_connection_is_closed() {
    let task = Task::start();
    let proxy = bounded(Limits { idle: SHORT, ..Limits::default() }, secure(HOST, &task), &task).await;
    for protocol in ["http/1.1", "h2"] {
        let mut connection = Connection::tls(proxy.https, HOST, protocol).await.unwrap();
        assert_eq!(connection.fetch(get("/", &[])).await.status(), 200);
        connection.closed().await;
    }
}

#[tokio::test]
async fn a_stalled_or_malformed_body_is_the_clients_error() {
    let task = Task::start();
    let proxy = bounded(Limits { stall: SHORT, ..Limits::default() }, plain("/", &task), &task).await;
    for (rest, status) in
        [("Content-Length: 9\r\n\r\nhalf", "408"), ("Transfer-Encoding: chunked\r\n\r\nx\r\n", "400")]
    {
        let response = proxy.exchange(&format!("POST / HTTP/1.1\r\nHost: shop.test\r\n{rest}")).await;
        assert_eq!(response.split(' ').nth(1), Some(status), "{response}");
    }
}

#[tokio::test]
async fn a_client_that_stops_reading_releases_its_task() {
    let mut task = Task::start();
    let proxy = bounded(Limits { stall: SHORT, ..Limits::default() }, secure(HOST, &task), &task).await;
    let chunk = Bytes::from(vec![0u8; 1 << 20]);
    for protocol in ["http/1.1", "h2"] {
        let mut connection = Connection::tls(proxy.https, HOST, protocol).await.unwrap();
        let pending = connection.start(get("/manual", &[])).await;
        let (feed, body) = streamed();
        for _ in 0..256 {
            feed.send(chunk.clone());
        }
        task.call().await.respond(Response::new(body));
        let _unread = pending.response().await;
        task.disconnected().await;
    }
}

#[tokio::test]
async fn a_stalled_http2_stream_ends_only_itself() {
    let mut task = Task::start();
    let proxy = bounded(Limits { stall: SHORT, ..Limits::default() }, secure(HOST, &task), &task).await;
    let mut connection = proxy.connect_http2().await;
    let waiting = connection.start(get("/manual", &[])).await;
    let slow = task.call().await;
    let download = connection.start(get("/manual", &[])).await;
    let (feed, body) = streamed();
    let chunk = Bytes::from(vec![0u8; 1 << 20]);
    (0..256).for_each(|_| feed.send(chunk.clone()));
    task.call().await.respond(Response::new(body));
    let _unread = download.response().await;
    task.has_connections(1).await;
    slow.finish();
    assert_eq!(waiting.status().await, 200);
}

#[tokio::test]
async fn an_http2_upload_is_not_reset_after_an_early_response_until_the_linger_time_ends() {
    for (linger, path, status) in
        [(LONG, "/manual", 200), (LONG, "/unrouted", 404), (Duration::ZERO, "/unrouted", 404)]
    {
        let mut task = Task::start();
        let route = Route { path: "/manual".into(), ..secure(HOST, &task) };
        let proxy = bounded(Limits { linger, ..Limits::default() }, route, &task).await;
        let mut connection = proxy.connect_http2().await;
        let ((feed, body), (reads, mut read)) = (streamed(), mpsc::unbounded_channel());
        let body = body.map_frame(move |frame| {
            reads.send(()).unwrap();
            frame
        });
        let pending = connection.start(post(path, body.boxed_unsync())).await;
        if status == 200 {
            task.call().await.finish();
        }
        assert_eq!(pending.status().await, status);
        if linger.is_zero() {
            assert!(within(read.recv()).await.is_none());
            continue;
        }
        // The client takes a chunk only when the proxy has read enough of the earlier ones.
        for _ in 0..16 {
            feed.send(vec![0; 1 << 20]);
            assert!(within(read.recv()).await.is_some(), "{path}");
        }
    }
}

#[tokio::test]
async fn a_connection_with_too_many_resets_is_closed() {
    let mut task = Task::start();
    let limits = Limits { resets: 2, first_request: LONG, idle: LONG, stall: LONG, ..Limits::default() };
    let proxy = bounded(limits, secure(HOST, &task), &task).await;
    let mut connection = proxy.connect_http2().await;
    for _ in 0..3 {
        let pending = connection.start(get("/manual", &[])).await;
        let mut call = task.call().await;
        pending.0.abort();
        within(call.responder.closed()).await;
    }
    assert!(connection.start(get("/", &[])).await.fails().await);
}

#[tokio::test]
async fn an_address_has_a_limited_number_of_connections() {
    let task = Task::start();
    let limits = Limits { connections_per_address: 1, ..Limits::default() };
    let proxy = bounded(limits, plain("/", &task), &task).await;
    let request = "GET / HTTP/1.1\r\nHost: shop.test\r\nConnection: close\r\n\r\n";
    let mut first = proxy.connect().await;
    assert_eq!(first.fetch(get("/", &[])).await.status(), 200);
    assert_eq!(proxy.exchange(request).await, "");
    drop(first);
    within(async { while proxy.exchange(request).await.is_empty() {} }).await;
}

#[tokio::test]
async fn a_connection_over_the_total_limit_waits_for_its_turn() {
    let task = Task::start();
    let proxy = bounded(Limits { connections: 1, ..Limits::default() }, plain("/", &task), &task).await;
    let mut first = proxy.connect().await;
    let mut second = proxy.connect().await;
    let pending = second.start(get("/", &[])).await;
    assert_eq!(first.fetch(get("/", &[])).await.status(), 200);
    assert!(!pending.0.is_finished());
    drop(first);
    assert_eq!(pending.status().await, 200);
}
