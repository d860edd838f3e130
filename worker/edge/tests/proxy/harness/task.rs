//! A fake task: an HTTP/1.1 and h2c server on loopback.
//!
//! It echoes the body, and returns each request header as `seen-NAME`. A path that ends with `/manual` is left to the test.
//! `/page` is HTML, and only task N has the paths under `/only-N`.

use super::{TestBody, empty, text, within};
use http::{HeaderName, Request, Response};
use http_body_util::BodyExt;
use hyper::{body::Incoming, service::service_fn};
use hyper_util::{
    rt::{TokioExecutor, TokioIo},
    server::conn::auto,
};
use proto::{model::TaskId, wire};
use std::{
    io,
    net::{Ipv4Addr, SocketAddr, SocketAddrV4},
};
use tokio::{
    net::{TcpSocket, TcpStream},
    sync::{mpsc, oneshot, watch},
};

/// A request that the test responds to. Dropping it closes the connection without a response.
pub struct Call {
    pub request: Request<Incoming>,
    pub responder: oneshot::Sender<Response<TestBody>>,
}

impl Call {
    pub fn respond(self, response: Response<TestBody>) {
        assert!(self.responder.send(response).is_ok());
    }

    pub fn finish(self) {
        self.respond(Response::new(empty()));
    }
}

pub struct Task {
    pub address: SocketAddrV4,
    /// Until the task listens, this holds its port and refuses connections.
    socket: Option<TcpSocket>,
    server: Server,
    calls: mpsc::UnboundedReceiver<Call>,
}

#[derive(Clone)]
struct Server {
    number: u8,
    calls: mpsc::UnboundedSender<Call>,
    open: watch::Sender<usize>,
}

/// Returns tasks on one port of 127.0.0.1, 127.0.0.2 and so on, which do not listen yet. Each has its number as ID and version.
pub fn tasks<const N: usize>() -> [Task; N] {
    let mut found: Vec<Task> = Vec::new();
    while found.len() < N {
        let port = found.first().map_or(0, |first| first.address.port());
        match Task::bind(u8::try_from(found.len() + 1).unwrap(), port) {
            Ok(task) => found.push(task),
            Err(error) => {
                assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
                found.clear();
            }
        }
    }
    std::array::from_fn(|_| found.remove(0))
}

impl Task {
    /// Returns a task that listens.
    pub fn start() -> Self {
        let [mut task] = tasks();
        task.listen();
        task
    }

    fn bind(number: u8, port: u16) -> io::Result<Self> {
        let (socket, ip) = (TcpSocket::new_v4()?, Ipv4Addr::new(127, 0, 0, number));
        socket.bind(SocketAddr::from((ip, port)))?;
        let address = SocketAddrV4::new(ip, socket.local_addr()?.port());
        let (sender, calls) = mpsc::unbounded_channel();
        Ok(Self {
            address,
            socket: Some(socket),
            server: Server { number, calls: sender, open: watch::Sender::new(0) },
            calls,
        })
    }

    pub fn listener(&mut self) -> tokio::net::TcpListener {
        self.socket.take().unwrap().listen(1024).unwrap()
    }

    pub fn listen(&mut self) {
        let listener = self.listener();
        let server = self.server.clone();
        tokio::spawn(async move {
            while let Ok((stream, peer)) = listener.accept().await {
                tokio::spawn(server.clone().serve(stream, peer.port()));
            }
        });
    }

    pub fn backend(&self) -> wire::EdgeBackend {
        wire::EdgeBackend {
            task_id: TaskId::from_bits(self.server.number.into()).to_string(),
            ipv4: self.address.ip().to_bits(),
            task_version: self.server.number.into(),
            draining: false,
        }
    }

    /// Waits for a request to `/manual`.
    pub async fn call(&mut self) -> Call {
        within(self.calls.recv()).await.unwrap()
    }

    /// Waits until the task has no connection.
    pub async fn disconnected(&self) {
        self.has_connections(0).await;
    }

    /// Waits until the task has this number of connections.
    pub async fn has_connections(&self, count: usize) {
        let mut open = self.server.open.subscribe();
        assert!(within(open.wait_for(|open| *open == count)).await.is_ok());
    }
}

impl Server {
    async fn serve(self, stream: TcpStream, port: u16) {
        stream.set_nodelay(true).unwrap();
        self.open.send_modify(|open| *open += 1);
        let server = self.clone();
        let service = service_fn(move |request: Request<Incoming>| server.clone().respond(request, port));
        let builder = auto::Builder::new(TokioExecutor::new());
        // Many tests break connections on purpose.
        drop(builder.serve_connection_with_upgrades(TokioIo::new(stream), service).await);
        self.open.send_modify(|open| *open -= 1);
    }

    async fn respond(self, request: Request<Incoming>, port: u16) -> io::Result<Response<TestBody>> {
        if request.uri().path().ends_with("/manual") {
            let (responder, response) = oneshot::channel();
            self.calls
                .send(Call { request, responder })
                .map_err(|_| io::Error::other("the test has ended"))?;
            return response.await.map_err(io::Error::other);
        }
        let (head, body) = request.into_parts();
        let body = body.collect().await.map_err(io::Error::other)?.to_bytes();
        let mut response = Response::builder()
            .header("task", u16::from(self.number))
            .header("peer-port", port)
            .header("target", head.uri.to_string());
        if head.uri.path() == "/page" {
            response = response.header("content-type", "text/html; charset=utf-8");
        } else if head
            .uri
            .path()
            .strip_prefix("/only-")
            .is_some_and(|it| !it.starts_with(&self.number.to_string()))
        {
            response = response.status(404);
        }
        for (name, value) in &head.headers {
            response = response.header(HeaderName::try_from(format!("seen-{name}")).unwrap(), value);
        }
        Ok(response.body(text(body)).unwrap())
    }
}
