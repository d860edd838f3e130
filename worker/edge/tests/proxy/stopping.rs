//! The graceful stop.

use crate::harness::*;
use edge::Limits;

async fn stopping_with(limits: Limits, task: &Task) -> Proxy {
    Proxy::with(limits, update(&[site(vec![secure(HOST, task)])]), &[task]).await
}

#[tokio::test]
async fn requests_in_flight_finish_and_are_in_the_last_report() {
    for protocol in ["http/1.1", "h2"] {
        let mut task = Task::start();
        let mut proxy =
            stopping_with(Limits { stop_idle: SHORT, grace: LONG, ..Limits::default() }, &task).await;
        let mut idle = Connection::tls(proxy.https, HOST, protocol).await.unwrap();
        assert_eq!(idle.fetch(get("/", &[])).await.status(), 200);
        let mut busy = Connection::tls(proxy.https, HOST, protocol).await.unwrap();
        let pending = busy.start(get("/manual", &[])).await;
        let call = task.call().await;

        proxy.stop.cancel();
        idle.closed().await;
        proxy.daemon.list(vec![task.backend()]).await;
        call.finish();
        assert_eq!(pending.status().await, 200);
        within(&mut proxy.running).await.unwrap().unwrap();
        proxy.daemon.wait(|reports| reports.has(HOST, 1, |series| series.responses[1] == 2)).await;
    }
}

#[tokio::test]
async fn a_keep_alive_client_gets_connection_close_instead_of_a_failed_request() {
    let task = Task::start();
    let proxy = stopping_with(Limits { stop_idle: LONG, grace: LONG, ..Limits::default() }, &task).await;
    let mut open = Connection::tls(proxy.https, HOST, "http/1.1").await.unwrap();
    assert_eq!(header(&open.fetch(get("/", &[])).await, "connection"), "");
    proxy.stop.cancel();
    within(async { while header(&open.fetch(get("/", &[])).await, "connection") != "close" {} }).await;
    open.closed().await;
    assert_eq!(proxy.connect_http2().await.fetch(get("/", &[])).await.status(), 200);
}

#[tokio::test]
async fn the_grace_period_bounds_a_stop() {
    let mut task = Task::start();
    let mut proxy =
        stopping_with(Limits { stop_idle: SHORT, grace: SHORT, ..Limits::default() }, &task).await;
    let mut connection = proxy.connect_http2().await;
    let pending = connection.start(get("/manual", &[])).await;
    let _call = task.call().await;
    proxy.stop.cancel();
    within(&mut proxy.running).await.unwrap().unwrap();
    assert!(pending.fails().await);
}

#[tokio::test]
async fn a_proxy_without_a_configuration_stops_at_once() {
    let mut proxy = Proxy::start(Limits { stop_idle: LONG, grace: LONG, ..Limits::default() }).await;
    proxy.stop.cancel();
    within(&mut proxy.running).await.unwrap().unwrap();
}
