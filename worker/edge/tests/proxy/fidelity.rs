//! Unusual but common messages, which pass as they were sent.

use crate::harness::*;
use edge::Limits;
use proto::model::{Route, RouteTls};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const UPLOAD: &str = "PUT / HTTP/1.1\r\nHost: shop.test\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n";

#[tokio::test]
async fn the_target_and_header_names_keep_their_spelling() {
    let (route, backend) = raw_task(|mut stream| async move {
        let head = read_head(&mut stream).await;
        stream.write_all(format!("HTTP/1.0 200 OK\r\nETag: 1\r\n\r\n{head}").as_bytes()).await.unwrap();
    });
    let proxy = Proxy::raw(Limits::default(), route, backend).await;
    let line = "GET /a//https://b/%7e[c]/../d?e={f}|%zz HTTP/1.";
    let response = proxy.exchange(&format!("{line}0\r\nHost: shop.test\r\nSOAPAction: a\r\n\r\n")).await;
    for part in [line, "ETag: 1", "SOAPAction: a", "X-Forwarded-For: 127.0.0.1"] {
        assert!(response.contains(part), "{part}: {response}");
    }
}

#[tokio::test]
async fn raw_quotes_are_encoded_in_queries_but_not_in_bodies_or_tunnels() {
    const PAYLOAD: &str = "GET /?\"payload\" HTTP/1.1\r\n\r\n";
    let (route, backend) = raw_task(|mut stream| async move {
        let head = read_head(&mut stream).await;
        let is_upgrade = head.contains("websocket");
        if is_upgrade {
            let accepted = "HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n";
            stream.write_all(accepted.as_bytes()).await.unwrap();
        }
        let payload = read_head(&mut stream).await;
        if head.contains("chunked") {
            read_head(&mut stream).await;
        }
        let start = if is_upgrade { "" } else { "HTTP/1.0 200 OK\r\n\r\n" };
        stream.write_all(format!("{start}{head}{payload}").as_bytes()).await.unwrap();
    });
    let proxy = Proxy::raw(Limits::default(), route, backend).await;
    let (head, length) = ("/?a={\"b\":<c>} HTTP/1.1\r\nHost: shop.test\r\n", PAYLOAD.len());
    let sized = format!("PUT {head}Content-Length: {length}\r\n\r\n{PAYLOAD}");
    for last in [
        format!(
            "PUT {head}Connection: close\r\nTransfer-Encoding: chunked\r\n\r\n{length:x}\r\n{PAYLOAD}\r\n0\r\n\r\n"
        ),
        format!("GET {head}Connection: upgrade\r\nUpgrade: websocket\r\n\r\n{PAYLOAD}"),
    ] {
        let responses = Raw::send(proxy.http, &format!("{sized}{sized}{last}")).await.until_closed().await;
        for part in ["/?a={%22b%22:%3Cc%3E} ", PAYLOAD] {
            assert_eq!(responses.matches(part).count(), 3, "{part}: {responses}");
        }
    }
}

#[tokio::test]
async fn lenient_response_headers_reach_an_http2_client() {
    let (route, backend) = raw_task(|mut stream| async move {
        read_head(&mut stream).await;
        let odd =
            "Folded: a\r\n b\r\nSpaced : c\r\nIn valid: d\r\nContent-Length: 2\r\nContent-Length: 2\r\n";
        let response =
            format!("HTTP/1.1 103 Hints\r\n\r\nHTTP/1.1 200 OK\r\n{}{odd}\r\nok", "Link: e\r\n".repeat(150));
        stream.write_all(response.as_bytes()).await.unwrap();
    });
    let proxy = Proxy::raw(Limits::default(), Route { tls: RouteTls::Internal, ..route }, backend).await;
    let response = proxy.connect_http2().await.fetch(get("/", &[])).await;
    assert_eq!(
        [header(&response, "folded"), header(&response, "spaced"), response.body()],
        ["a b", "c", "ok"]
    );
    assert_eq!(
        ["link", "content-length"].map(|name| response.headers().get_all(name).iter().count()),
        [150, 1]
    );
}

#[tokio::test]
async fn a_task_can_reject_an_upload_before_it_starts() {
    let (route, backend) = raw_task(|mut stream| async move {
        read_head(&mut stream).await;
        stream.write_all(b"HTTP/1.1 401 No\r\nContent-Length: 0\r\n\r\n").await.unwrap();
        std::future::pending::<()>().await;
    });
    let proxy = Proxy::raw(Limits { continue_wait: LONG, ..Limits::default() }, route, backend).await;
    let head = Raw::send(proxy.http, UPLOAD).await.until("\r\n\r\n").await;
    assert!(head.starts_with("HTTP/1.1 401") && head.contains("Connection: close"), "{head}");
}

#[tokio::test]
async fn an_upload_starts_when_the_task_asks_for_it_or_stays_silent() {
    for (interim, continue_wait) in [("HTTP/1.1 100 Continue\r\n\r\n", LONG), ("", SHORT)] {
        let (route, backend) = raw_task(move |mut stream| async move {
            read_head(&mut stream).await;
            stream.write_all(interim.as_bytes()).await.unwrap();
            assert_eq!(stream.read_u16().await.unwrap().to_be_bytes(), *b"ok");
            stream.write_all(b"HTTP/1.1 204 Stored\r\n\r\n").await.unwrap();
        });
        let proxy = Proxy::raw(Limits { continue_wait, ..Limits::default() }, route, backend).await;
        let mut client = Raw::send(proxy.http, UPLOAD).await;
        assert!(client.until("\r\n\r\n").await.starts_with("HTTP/1.1 100"));
        client.write("ok").await;
        let head = client.until("\r\n\r\n").await;
        assert!(head.starts_with("HTTP/1.1 204") && !head.contains("close"), "{head}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_early_response_survives_the_reset_that_follows_it() {
    let (route, backend) = raw_task(|mut stream| async move {
        read_head(&mut stream).await;
        stream.write_all(b"HTTP/1.1 413 Large\r\nContent-Length: 0\r\n\r\n").await.unwrap();
    });
    let proxy = Proxy::raw(Limits::default(), Route { tls: RouteTls::Internal, ..route }, backend).await;
    let video = bytes::Bytes::from(vec![0u8; 8 << 20]);
    for _ in 0..50 {
        let pending = proxy.connect_http2().await.start(post("/", text(video.clone()))).await;
        assert_eq!(pending.status().await, 413);
    }
}
