//! A reverse proxy in front of the ACME server that injects faults.

use super::authority::Leaf;
use anyhow::{Result, ensure};
use nix::sys::socket::{Shutdown, shutdown};
use rustls::{
    ServerConfig, ServerConnection, StreamOwned,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};
use std::{
    io::{BufRead, BufReader, Read, Write},
    net::{IpAddr, TcpListener, TcpStream},
    os::fd::AsRawFd,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread,
};
use tests::cluster::{SOON, TlsStream};

/// The treatment of requests. Paths are prefixes.
#[derive(Debug, Clone, Copy)]
pub enum Mode {
    /// Forward all requests.
    Open,
    /// Close every connection without a response.
    Down,
    /// Respond to requests for this path with a rate limit of two hours.
    RateLimit(&'static str),
    /// Hold the first request for this path before the server sees it, and all requests after it.
    HoldRequest(&'static str),
    /// Hold the response to the first request for this path, and all requests after it.
    HoldResponse(&'static str),
}

pub struct Gate {
    listener: TcpListener,
    state: Arc<Mutex<State>>,
}

type Downstream = StreamOwned<ServerConnection, TcpStream>;

struct State {
    mode: Mode,
    connect: Box<dyn Fn() -> Result<TlsStream> + Send>,
    /// The connections that wait for a response, each with its client.
    held: Vec<(IpAddr, Downstream)>,
    connections: usize,
    log: Vec<String>,
}

impl Gate {
    /// Serves HTTPS on a listener, and forwards each request on a connection from `connect`.
    pub fn start(
        listener: TcpListener,
        leaf: &Leaf,
        connect: impl Fn() -> Result<TlsStream> + Send + 'static,
    ) -> Result<Self> {
        let chain = vec![CertificateDer::from_pem_slice(leaf.cert_pem.as_bytes())?];
        let config = ServerConfig::builder_with_provider(proto::tls::provider())
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(chain, PrivateKeyDer::from_pem_slice(leaf.key_pem.as_bytes())?)?;
        let state = State {
            mode: Mode::Open,
            connect: Box::new(connect),
            held: Vec::new(),
            connections: 0,
            log: Vec::new(),
        };
        let gate = Self { listener: listener.try_clone()?, state: Arc::new(Mutex::new(state)) };
        let (config, state) = (Arc::new(config), gate.state.clone());
        thread::spawn(move || {
            while let Ok((stream, peer)) = listener.accept() {
                lock(&state).connections += 1;
                let (config, state) = (config.clone(), state.clone());
                thread::spawn(move || {
                    if let Err(error) = serve(stream, peer.ip(), config, &state) {
                        lock(&state).log.push(format!("{peer}: {error:#}"));
                    }
                });
            }
        });
        Ok(gate)
    }

    /// Sets the mode, and closes the held connections.
    pub fn set(&self, mode: Mode) {
        let mut state = lock(&self.state);
        state.log.push(format!("mode {mode:?}"));
        state.mode = mode;
        state.held.clear();
    }

    /// Returns the client of the last request that was held.
    pub fn held_client(&self) -> Option<IpAddr> {
        lock(&self.state).held.last().map(|(client, _)| *client)
    }

    /// Returns the number of connections that were ever accepted.
    pub fn connections(&self) -> usize {
        lock(&self.state).connections
    }

    /// Returns a line for each request and each change of mode.
    pub fn log(&self) -> String {
        lock(&self.state).log.join("\n")
    }
}

impl Drop for Gate {
    fn drop(&mut self) {
        // Makes `accept` fail, which ends the thread.
        if let Err(error) = shutdown(self.listener.as_raw_fd(), Shutdown::Both) {
            eprintln!("cannot stop the gate: {error}");
        }
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Serves the one request of a connection. The lock is held meanwhile, so no request overtakes one that is about to be held.
fn serve(stream: TcpStream, client: IpAddr, config: Arc<ServerConfig>, state: &Mutex<State>) -> Result<()> {
    stream.set_read_timeout(Some(SOON))?;
    stream.set_nodelay(true)?;
    let mut stream = StreamOwned::new(ServerConnection::new(config)?, stream);
    let (path, request) = read_request(&mut stream)?;
    let mut state = lock(state);
    let response = match state.mode {
        _ if !state.held.is_empty() => None,
        Mode::Down => anyhow::bail!("{path}: closed"),
        Mode::RateLimit(prefix) if path.starts_with(prefix) => Some(rate_limit().into_bytes()),
        Mode::HoldRequest(prefix) if path.starts_with(prefix) => None,
        Mode::HoldResponse(prefix) if path.starts_with(prefix) => state.forward(&request).map(|_| None)?,
        _ => Some(state.forward(&request)?),
    };
    let Some(response) = response else {
        state.log.push(format!("{client}: {path}: held"));
        state.held.push((client, stream));
        return Ok(());
    };
    let status = String::from_utf8_lossy(&response).lines().next().unwrap_or_default().to_owned();
    state.log.push(format!("{client}: {path}: {status}"));
    stream.write_all(&response)?;
    stream.conn.send_close_notify();
    Ok(stream.flush()?)
}

impl State {
    fn forward(&self, request: &[u8]) -> Result<Vec<u8>> {
        let (mut server, mut response) = ((self.connect)()?, Vec::new());
        server.write_all(request)?;
        server.read_to_end(&mut response)?;
        Ok(response)
    }
}

/// Returns a request's path, and the request with `Connection: close` added. It keeps `Host`, from which the server builds its URLs.
fn read_request(stream: &mut Downstream) -> Result<(String, Vec<u8>)> {
    let (mut reader, mut head) = (BufReader::new(stream), String::new());
    while !head.ends_with("\r\n\r\n") {
        ensure!(reader.read_line(&mut head)? > 0, "incomplete request: {head}");
    }
    let lowercase = head.to_ascii_lowercase();
    let length = lowercase.lines().find_map(|line| line.strip_prefix("content-length:")).unwrap_or("0");
    let mut body = vec![0; length.trim().parse()?];
    reader.read_exact(&mut body)?;
    let path = head.split(' ').nth(1).unwrap_or_default().to_owned();
    let head = head.replacen("\r\n", "\r\nConnection: close\r\n", 1);
    Ok((path, [head.into_bytes(), body].concat()))
}

/// Returns a rate limit response (RFC 8555, 6.6).
fn rate_limit() -> String {
    let body =
        r#"{"type":"urn:ietf:params:acme:error:rateLimited","detail":"too many new orders","status":429}"#;
    format!(
        "HTTP/1.1 429 Too Many Requests\r\nContent-Type: application/problem+json\r\nRetry-After: 7200\r\n\
         Content-Length: {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    )
}
