//! A running proxy with its daemon, and builders for its configuration.

mod client;
mod daemon;
mod task;

pub use client::{Connection, Raw, TestBody, empty, get, header, next_chunk, post, request, streamed, text};
pub use daemon::Daemon;
pub use task::{Task, tasks};

use edge::{Config, Limits, Listeners};
use proto::{
    model::{
        AuthBackend, EdgeRoute, EdgeSite, KeyedChain, Route, RouteOwner, RouteProtocol, RouteTarget,
        RouteTls, ServiceId, TaskId,
    },
    wire,
};
use std::{
    fs::File,
    net::{SocketAddr, TcpListener},
    time::Duration,
};
use tempfile::TempDir;
use tokio::{task::JoinHandle, time::timeout};
use tokio_util::sync::CancellationToken;

/// The host of most routes.
pub const HOST: &str = "shop.test";
/// The service of all routes.
pub const SERVICE: ServiceId = ServiceId::from_bits(1);
/// The access log's file in the proxy's directory.
pub const ACCESS_LOG: &str = "access.log";
/// A timeout that a test waits for.
pub const SHORT: Duration = Duration::from_millis(150);
/// A timeout that must not pass.
pub const LONG: Duration = Duration::from_secs(3600);

/// Fails the test instead of hanging.
pub async fn within<T>(future: impl Future<Output = T>) -> T {
    timeout(Duration::from_secs(60), future).await.unwrap()
}

/// Returns a route of [`HOST`] without TLS.
pub fn plain(path: &str, task: &Task) -> Route {
    Route { path: path.to_owned(), tls: RouteTls::Off, ..secure(HOST, task) }
}

pub fn secure(host: &str, task: &Task) -> Route {
    Route {
        tls: RouteTls::Internal,
        ..Route::new(host.parse().unwrap(), task.address.port().try_into().unwrap())
    }
}

/// Starts a task that speaks raw bytes, and returns its route and its description. `serve` gets each connection.
pub fn raw_task<F: Future<Output = ()> + Send + 'static>(
    serve: impl Fn(tokio::net::TcpStream) -> F + Send + 'static,
) -> (Route, wire::EdgeBackend) {
    let [mut task] = tasks();
    let listener = task.listener();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream));
        }
    });
    (plain("/", &task), task.backend())
}

/// Reads a message up to the end of its head.
pub async fn read_head(stream: &mut (impl tokio::io::AsyncRead + Unpin)) -> String {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(char::from(tokio::io::AsyncReadExt::read_u8(stream).await.unwrap()));
    }
    head
}

/// Returns the site of some routes, with a new self-signed certificate if they use TLS.
pub fn site(routes: Vec<Route>) -> EdgeSite {
    let host = routes[0].host.clone();
    let certificate = (routes[0].tls != RouteTls::Off).then(|| {
        let generated = rcgen::generate_simple_self_signed(vec![host.to_string()]).unwrap();
        KeyedChain { chain_pem: generated.cert.pem(), key_pem: generated.signing_key.serialize_pem() }
    });
    let routes = routes.into_iter().map(|route| EdgeRoute {
        auth: route
            .forward_auth
            .as_ref()
            .map(|_| AuthBackend { service: SERVICE, protocol: RouteProtocol::Http }),
        route,
        target: RouteTarget::Service(SERVICE),
        owner: RouteOwner { service: "web".into(), stack: "shop".into() },
    });
    EdgeSite { host, routes: routes.collect(), certificate, challenge: None }
}

/// Returns a full update with these sites.
pub fn update(sites: &[EdgeSite]) -> wire::EdgeUpdate {
    wire::EdgeUpdate {
        full: true,
        put_sites: sites.iter().map(wire::EdgeSite::from).collect(),
        ..Default::default()
    }
}

/// Returns the description of [`SERVICE`].
pub fn service() -> wire::EdgeService {
    wire::EdgeService { id: SERVICE.to_string(), name: "web".to_owned(), ..Default::default() }
}

/// A proxy in this process. It ends with the test's runtime.
pub struct Proxy {
    pub http: SocketAddr,
    pub https: SocketAddr,
    pub daemon: Daemon,
    pub directory: TempDir,
    pub stop: CancellationToken,
    pub running: JoinHandle<Result<(), edge::Error>>,
}

impl Proxy {
    /// Starts a proxy that has no configuration yet.
    pub async fn start(limits: Limits) -> Self {
        let directory = TempDir::new().unwrap();
        let control = tokio::net::UnixListener::bind(directory.path().join(edge::CONTROL_SOCKET)).unwrap();
        let [plain, secure] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let (http, https) = (plain.local_addr().unwrap(), secure.local_addr().unwrap());
        let config = Config {
            task_id: TaskId::from_bits(99),
            socket_directory: directory.path().to_owned(),
            listeners: Listeners::Bound { http: plain, https: secure },
            limits,
            threads: 2.try_into().unwrap(),
            access_log: File::create(directory.path().join(ACCESS_LOG)).unwrap(),
        };
        let stop = CancellationToken::new();
        let running = tokio::spawn(edge::run(config, stop.clone().cancelled_owned()));
        Self { http, https, daemon: Daemon::accept(control).await, directory, stop, running }
    }

    /// Starts a proxy with the routes of one host and the tasks of their service.
    pub async fn serving(routes: Vec<Route>, tasks: &[&Task]) -> Self {
        Self::with(Limits::default(), update(&[site(routes)]), tasks).await
    }

    pub async fn with(limits: Limits, update: wire::EdgeUpdate, tasks: &[&Task]) -> Self {
        let mut proxy = Self::start(limits).await;
        proxy.daemon.configure(update).await;
        proxy.daemon.list(tasks.iter().map(|task| task.backend()).collect()).await;
        proxy
    }

    /// Starts a proxy with one route to a [`raw_task`].
    pub async fn raw(limits: Limits, route: Route, backend: wire::EdgeBackend) -> Self {
        let mut proxy = Self::with(limits, update(&[site(vec![route])]), &[]).await;
        proxy.daemon.list(vec![backend]).await;
        proxy
    }

    pub async fn connect(&self) -> Connection {
        Connection::plain(self.http).await
    }

    pub async fn connect_http2(&self) -> Connection {
        Connection::tls(self.https, HOST, "h2").await.unwrap()
    }

    /// Sends a request on a new plain connection.
    pub async fn fetch(&self, request: http::Request<TestBody>) -> http::Response<String> {
        self.connect().await.fetch(request).await
    }

    pub async fn status(&self, request: http::Request<TestBody>) -> u16 {
        self.fetch(request).await.status().as_u16()
    }

    /// Sends bytes on a new plain connection, and returns everything up to its close.
    pub async fn exchange(&self, bytes: &str) -> String {
        Raw::send(self.http, bytes).await.until_closed().await
    }
}
