//! Load: threads in one network namespace that send one request after the other, each of which must succeed.

use super::{Response, TlsClient};
use anyhow::{Context, Result, anyhow};
use nix::sched::{CloneFlags, setns};
use std::{
    fs::File,
    io::{BufRead, BufReader, Read, Write},
    net::{SocketAddr, TcpStream},
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    thread::JoinHandle,
    time::{Duration, Instant},
};

/// The timeout for connecting and for each read.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The pause between two requests of a thread, so that the servers are not saturated.
const PAUSE: Duration = Duration::from_millis(2);

/// The same with TLS, whose handshakes are slow in a debug build.
const TLS_PAUSE: Duration = Duration::from_millis(15);

/// How a thread uses connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Manner {
    /// A connection for each request.
    Fresh,
    /// One connection for all. If it is closed before a response begins, the request is retried on a new one, as HTTP clients do
    /// (RFC 9112, 9.3.1).
    Kept,
}

/// Threads that send requests until [`Load::end`].
pub struct Load {
    ended: Arc<AtomicBool>,
    answered: Arc<AtomicUsize>,
    threads: Vec<JoinHandle<Result<Tally>>>,
}

/// The outcome of the requests.
#[derive(Debug, Default)]
pub struct Tally {
    /// The number of responses with status 200.
    pub answered: usize,
    /// The errors of the other requests, each with its time since the start.
    pub failed: Vec<(Duration, String)>,
}

/// The requests of one thread.
struct Sender {
    addr: SocketAddr,
    manner: Manner,
    host: String,
    tls: Option<TlsClient>,
}

trait Stream: Read + Write {}

impl<T: Read + Write> Stream for T {}

type Connection = BufReader<Box<dyn Stream>>;

impl Load {
    /// Starts sending requests from a network namespace to every address, in both manners.
    pub fn start(namespace: PathBuf, addrs: &[SocketAddr]) -> Self {
        Self::spawn(namespace, addrs, "web", None)
    }

    /// Starts the same over HTTPS, for a host.
    pub fn start_https(namespace: PathBuf, addrs: &[SocketAddr], host: &str, tls: &TlsClient) -> Self {
        Self::spawn(namespace, addrs, host, Some(tls))
    }

    fn spawn(namespace: PathBuf, addrs: &[SocketAddr], host: &str, tls: Option<&TlsClient>) -> Self {
        let (ended, answered) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
        let ways = addrs.iter().flat_map(|addr| [(*addr, Manner::Fresh), (*addr, Manner::Kept)]);
        let threads = ways
            .map(|(addr, manner)| {
                let sender = Sender { addr, manner, host: host.to_owned(), tls: tls.cloned() };
                let (ended, answered, namespace) = (ended.clone(), answered.clone(), namespace.clone());
                std::thread::spawn(move || {
                    let file = File::open(&namespace).with_context(|| namespace.display().to_string())?;
                    setns(file, CloneFlags::CLONE_NEWNET)?;
                    Ok(sender.run(&ended, &answered))
                })
            })
            .collect();
        Self { ended, answered, threads }
    }

    /// Returns the number of successful requests so far.
    pub fn answered(&self) -> usize {
        self.answered.load(Ordering::Relaxed)
    }

    /// Stops the threads.
    pub fn end(self) -> Result<Tally> {
        self.ended.store(true, Ordering::Relaxed);
        let mut all = Tally::default();
        for thread in self.threads {
            let one = thread.join().map_err(|_| anyhow!("a client panicked"))??;
            all.answered += one.answered;
            all.failed.extend(one.failed);
        }
        Ok(all)
    }
}

impl Sender {
    fn run(&self, ended: &AtomicBool, answered: &AtomicUsize) -> Tally {
        let (begin, mut tally) = (Instant::now(), Tally::default());
        let mut kept: Option<Connection> = None;
        while !ended.load(Ordering::Relaxed) {
            let is_first = kept.is_none();
            let sent = Instant::now();
            let outcome = match kept.take() {
                Some(connection) => self.request(connection),
                None => self.connect().and_then(|connection| self.request(connection)),
            };
            match outcome {
                Ok(connection) => {
                    tally.answered += 1;
                    answered.fetch_add(1, Ordering::Relaxed);
                    kept = connection.filter(|_| self.manner == Manner::Kept);
                }
                Err(Failure::Closed) if !is_first => {}
                Err(failure) => {
                    let error =
                        format!("{:?} {} after {:?}: {failure}", self.manner, self.addr, sent.elapsed());
                    tally.failed.push((sent - begin, error));
                }
            }
            std::thread::sleep(if self.tls.is_some() { TLS_PAUSE } else { PAUSE });
        }
        tally
    }

    fn connect(&self) -> Result<Connection, Failure> {
        let stream = TcpStream::connect_timeout(&self.addr, TIMEOUT).context("connect")?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_nodelay(true)?;
        let stream: Box<dyn Stream> = match &self.tls {
            Some(tls) => Box::new(tls.handshake(stream, &self.host)?),
            None => Box::new(stream),
        };
        Ok(BufReader::new(stream))
    }

    /// Sends one request, and returns the connection if it can be reused.
    fn request(&self, mut connection: Connection) -> Result<Option<Connection>, Failure> {
        use std::io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
        let option = if self.manner == Manner::Kept { "keep-alive" } else { "close" };
        let request = format!("GET / HTTP/1.1\r\nHost: {}\r\nConnection: {option}\r\n\r\n", self.host);
        let sent = connection.get_mut().write_all(request.as_bytes());
        match sent.and_then(|()| connection.fill_buf().map(<[u8]>::len)) {
            Ok(0) => return Err(Failure::Closed),
            Err(error) if matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof) => {
                return Err(Failure::Closed);
            }
            Err(error) => return Err(anyhow!("no response: {error}").into()),
            Ok(_) => {}
        }
        let response = Response::read(&mut connection)?;
        if response.status != 200 {
            return Err(anyhow!("status {}: {}", response.status, response.body.trim()).into());
        }
        let is_closing = response.header("connection").is_some_and(|it| it.eq_ignore_ascii_case("close"));
        Ok((!is_closing).then_some(connection))
    }
}

/// The reason why a request failed.
#[derive(Debug)]
enum Failure {
    /// The connection was closed before a response began.
    Closed,
    Other(anyhow::Error),
}

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Closed => f.write_str("closed without a response"),
            Self::Other(error) => write!(f, "{error:#}"),
        }
    }
}

impl<E: Into<anyhow::Error>> From<E> for Failure {
    fn from(error: E) -> Self {
        Self::Other(error.into())
    }
}
