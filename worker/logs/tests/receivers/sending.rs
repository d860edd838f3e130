//! Receivers that the tests open themselves, for each protocol, and what they get after an outage.

use crate::support::{Container, soon, until};
use flate2::read::GzDecoder;
use proto::model::log::{LogConfig, LogDriver};
use rustls::{ServerConfig, pki_types::PrivateKeyDer};
use serde::Deserialize;
use std::{collections::BTreeMap, fs, io::Read, sync::Arc};
use tokio::{
    io::{AsyncBufRead, AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader, Lines},
    net::{TcpListener, UdpSocket, UnixListener},
};
use tokio_rustls::TlsAcceptor;
use worker_logs::Senders;

async fn accept(listener: &TcpListener) -> Lines<BufReader<tokio::net::TcpStream>> {
    BufReader::new(soon("a connection", listener.accept()).await.unwrap().0).lines()
}

/// The next lines' numbers.
async fn numbers(lines: &mut Lines<impl AsyncBufRead + Unpin>, count: usize) -> Vec<u32> {
    let mut numbers = Vec::new();
    while numbers.len() < count {
        let line = soon("a line", lines.next_line()).await.unwrap().expect("the connection stays");
        numbers.push(line.rsplit(' ').next().unwrap().parse().unwrap());
    }
    numbers
}

#[tokio::test]
async fn a_syslog_server_gets_a_datagram_for_each_line() {
    let server = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = format!("udp://{}", server.local_addr().unwrap());
    let options = [("syslog-address", &*address), ("syslog-format", "rfc3164"), ("tag", "{{.Name}}")];
    let mut container = Container::start(LogDriver::Syslog, &options);
    let senders = Senders::default();
    container.send_by(&senders);
    container.say("one\ntwo\n");
    for expected in ["one", "two"] {
        let mut datagram = [0; 2000];
        let length = soon("a datagram", server.recv(&mut datagram)).await.unwrap();
        let said = str::from_utf8(&datagram[..length]).unwrap();
        let (head, text) = said.split_once("]: ").unwrap();
        assert!(head.starts_with("<30>") && head.contains(" node-7 web.1["), "{said}");
        assert_eq!(text, expected);
    }
}

#[tokio::test]
async fn a_receiver_that_is_away_keeps_nobody_waiting_and_gets_all_lines_later() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    drop(listener);
    let named = format!("tcp://{address}");
    let options = [("syslog-address", named.as_str())];
    let mut container = Container::start(LogDriver::Syslog, &options);
    let senders = Senders::default();
    container.send_by(&senders);
    // Far more than pipes and sockets hold.
    container.count(0..50_000);

    let listener = TcpListener::bind(address).await.unwrap();
    let mut lines = accept(&listener).await;
    assert_eq!(numbers(&mut lines, 50_000).await, (0..50_000).collect::<Vec<_>>());

    // It goes again, and comes back.
    drop((lines, listener));
    container.count(50_000..50_010);
    let listener = TcpListener::bind(address).await.unwrap();
    let mut lines = accept(&listener).await;
    assert_eq!(numbers(&mut lines, 10).await, (50_000..50_010).collect::<Vec<_>>());
}

#[tokio::test]
async fn a_daemon_that_starts_anew_goes_on_where_the_last_one_stopped() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("tcp://{}", listener.local_addr().unwrap());
    let options = [("syslog-address", address.as_str())];
    let mut container = Container::start(LogDriver::Syslog, &options);
    for round in 0..4 {
        let senders = Senders::default();
        container.send_by(&senders);
        // Some of it while no daemon runs.
        container.count(round * 100..round * 100 + 50);
        let mut lines = accept(&listener).await;
        let first = if round == 0 { 0 } else { round * 100 - 50 };
        let expected: Vec<u32> = (first..round * 100 + 50).collect();
        assert_eq!(numbers(&mut lines, expected.len()).await, expected);
        senders.stop().await;
        container.count(round * 100 + 50..round * 100 + 100);
    }
    // What is left of one that has ended is sent before it is removed.
    container.end();
    let senders = Senders::default();
    container.send_by(&senders);
    let (mut lines, ()) = tokio::join!(accept(&listener), senders.finish(container.task));
    assert_eq!(numbers(&mut lines, 50).await, (350..400).collect::<Vec<_>>());
    assert!(soon("the end", lines.next_line()).await.unwrap().is_none());
}

#[tokio::test]
async fn what_the_files_could_not_keep_is_counted_in_a_line() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("tcp://{}", listener.local_addr().unwrap());
    let options = [("syslog-address", address.as_str())];
    let limits = LogConfig { max_size_bytes: 2000, max_files: 2, ..LogConfig::default() };
    let mut container = Container::with_files(LogDriver::Syslog, &options, limits);
    container.count(0..1000);
    container.end();
    let senders = Senders::default();
    container.send_by(&senders);
    let mut lines = accept(&listener).await;
    let first = soon("a line", lines.next_line()).await.unwrap().unwrap();
    assert!(first.starts_with("<27>") && first.contains("output is missing here: "), "{first}");
    let mut last = first;
    while let Some(line) = soon("a line", lines.next_line()).await.unwrap() {
        last = line;
    }
    assert!(last.ends_with("line 999"), "{last}");
}

#[tokio::test]
async fn tls_is_spoken_with_a_server_of_the_right_authority() {
    let own = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let ca = folder.path().join("ca.pem");
    fs::write(&ca, own.cert.pem()).unwrap();
    let key = PrivateKeyDer::try_from(own.signing_key.serialize_der()).unwrap();
    let config = ServerConfig::builder_with_provider(proto::tls::provider());
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let config = config.with_single_cert(vec![own.cert.der().clone()], key).unwrap();
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("tcp+tls://localhost:{}", listener.local_addr().unwrap().port());
    let ca = ca.to_str().unwrap();
    let options = [("syslog-address", &*address), ("syslog-format", "rfc5424"), ("syslog-tls-ca-cert", ca)];
    let mut container = Container::start(LogDriver::Syslog, &options);
    let senders = Senders::default();
    container.send_by(&senders);
    container.say("secret\nwords\n");
    let (stream, _) = soon("a connection", listener.accept()).await.unwrap();
    let mut stream = BufReader::new(soon("TLS", acceptor.accept(stream)).await.unwrap());
    for expected in ["secret", "words"] {
        // RFC 5425: the length, a space, so many bytes.
        let mut length = Vec::new();
        soon("a length", stream.read_until(b' ', &mut length)).await.unwrap();
        let length: usize = str::from_utf8(&length).unwrap().trim().parse().unwrap();
        let mut message = vec![0; length];
        soon("a message", stream.read_exact(&mut message)).await.unwrap();
        let message = String::from_utf8(message).unwrap();
        assert!(message.starts_with("<30>1 20") && message.ends_with(&format!(" - {expected}")), "{message}");
    }

    // Any other authority's server gets nothing.
    let other = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    fs::write(ca, other.cert.pem()).unwrap();
    let mut wary = Container::start(LogDriver::Syslog, &options);
    let senders = Senders::default();
    wary.send_by(&senders);
    wary.say("secret\n");
    let (stream, _) = soon("a connection", listener.accept()).await.unwrap();
    assert!(soon("a refusal", acceptor.accept(stream)).await.is_err());
}

#[derive(Deserialize)]
struct Message {
    short_message: String,
    _container_name: String,
}

#[tokio::test]
async fn graylog_gets_compressed_datagrams_and_a_stream_of_messages() {
    let server = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = format!("udp://{}", server.local_addr().unwrap());
    let mut container = Container::start(LogDriver::Gelf, &[("gelf-address", &*address)]);
    let senders = Senders::default();
    container.send_by(&senders);
    container.say("one\n");
    let mut datagram = [0; 2000];
    let length = soon("a datagram", server.recv(&mut datagram)).await.unwrap();
    let mut text = String::new();
    GzDecoder::new(&datagram[..length]).read_to_string(&mut text).unwrap();
    let message: Message = serde_json::from_str(&text).unwrap();
    assert_eq!((&*message.short_message, &*message._container_name), ("one", "web.1"));

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("tcp://{}", listener.local_addr().unwrap());
    let mut container = Container::start(LogDriver::Gelf, &[("gelf-address", &*address)]);
    let senders = Senders::default();
    container.send_by(&senders);
    container.say("two\n\nthree\n");
    let (stream, _) = soon("a connection", listener.accept()).await.unwrap();
    let mut stream = BufReader::new(stream);
    for expected in ["two", "three"] {
        let mut message = Vec::new();
        soon("a message", stream.read_until(0, &mut message)).await.unwrap();
        let message: Message = serde_json::from_slice(message.strip_suffix(&[0]).unwrap()).unwrap();
        assert_eq!(message.short_message, expected);
    }
}

type Event = (u64, BTreeMap<String, String>);

#[derive(Debug, Deserialize)]
struct Options {
    chunk: String,
    size: usize,
}

/// The next message of the forward protocol.
async fn forwarded(stream: &mut (impl AsyncRead + Unpin)) -> (Vec<String>, Options) {
    let mut message = Vec::new();
    loop {
        assert!(soon("a message", stream.read_buf(&mut message)).await.unwrap() > 0);
        if let Ok((tag, events, options)) = rmp_serde::from_slice::<(String, Vec<Event>, Options)>(&message) {
            assert_eq!(tag, "app.web.1");
            return (
                events.into_iter().map(|(_, mut event)| event.remove("log").unwrap()).collect(),
                options,
            );
        }
    }
}

#[tokio::test]
async fn a_long_line_keeps_its_id_across_a_daemon_restart() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let mut container = Container::start(LogDriver::Fluentd, &[("fluentd-address", address.as_str())]);
    let mut parts = Vec::new();
    for text in ["x".repeat(20_000), "end\n".to_owned()] {
        let senders = Senders::default();
        container.say(&text);
        container.send_by(&senders);
        let (mut stream, _) = soon("a connection", listener.accept()).await.unwrap();
        let mut message = Vec::new();
        let events = loop {
            assert!(soon("a message", stream.read_buf(&mut message)).await.unwrap() > 0);
            if let Ok((_, events, _)) =
                rmp_serde::from_slice::<(String, Vec<Event>, BTreeMap<String, u64>)>(&message)
            {
                break events;
            }
        };
        parts.extend(events.into_iter().map(|(_, record)| record));
        senders.stop().await;
    }
    let field = |name: &str| parts.iter().map(|part| part[name].as_str()).collect::<Vec<_>>();
    assert_eq!((field("partial_ordinal"), field("partial_last")), (vec!["1", "2"], vec!["false", "true"]));
    assert_eq!(parts[0]["partial_id"], parts[1]["partial_id"]);
    assert_eq!(field("log").concat().len(), 20_003);
}

#[tokio::test]
async fn fluentd_is_told_again_what_it_has_not_confirmed() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("fluentd.sock");
    let listener = UnixListener::bind(&path).unwrap();
    let address = format!("unix://{}", path.display());
    let options = [("fluentd-address", &*address), ("fluentd-request-ack", "true"), ("tag", "app.{{.Name}}")];
    let mut container = Container::start(LogDriver::Fluentd, &options);
    let senders = Senders::default();
    container.say("one\ntwo\n");
    container.send_by(&senders);
    // It dies with the lines.
    let (mut stream, _) = soon("a connection", listener.accept()).await.unwrap();
    let (lost, _) = forwarded(&mut stream).await;
    assert_eq!(lost[0], "one");
    drop(stream);
    let mut had = Vec::new();
    let (mut stream, _) = soon("a connection", listener.accept()).await.unwrap();
    while had.len() < 2 {
        let (lines, options) = forwarded(&mut stream).await;
        assert_eq!(options.size, lines.len());
        had.extend(lines);
        let answer = rmp_serde::to_vec_named(&BTreeMap::from([("ack", options.chunk)])).unwrap();
        stream.write_all(&answer).await.unwrap();
    }
    assert_eq!(had, ["one", "two"]);
    let sent = container.folder().join("log-sent.json");
    until("it is noted", || sent.exists()).await;
}
