//! Prometheus metrics. They are collected for each scrape, and cost nothing in between.
//!
//! Series have the names that people's dashboards know: docker's for the daemon and the cluster, cAdvisor's for containers
//! and the machine.

mod certificates;
mod cluster;
mod containers;
mod machine;
mod node;
mod registry;
mod requests;
mod status;
mod volumes;

use crate::node::Node;
use http::{Method, Request, Response, StatusCode, header::CONTENT_TYPE};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use manager::{caller::Caller, clock::Clock};
use registry::Metrics;
use std::{
    convert::Infallible,
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::Semaphore,
    time::{sleep, timeout},
};
use tracing::{debug, warn};

/// Docker's port for this.
const PORT: u16 = 9323;
/// Version 0.0.4 of the text format, which everything reads that reads any.
const TEXT: &str = "text/plain; version=0.0.4; charset=utf-8";
/// Connections at once. Others wait.
const CALLERS_MAX: usize = 16;
/// How long a connection lasts: one question, one answer.
const ANSWERING_TIME_MAX: Duration = Duration::from_secs(30);
/// After a connection could not be taken: there may be too many open files for a moment.
const PAUSE: Duration = Duration::from_millis(100);

/// An error of the metrics endpoint.
#[derive(Debug, thiserror::Error)]
pub enum MetricsError {
    /// The port can't be had.
    #[error("cannot listen for metrics requests on {addr}")]
    Port {
        /// The address.
        addr: SocketAddr,
        /// Why.
        #[source]
        source: io::Error,
    },
}

/// Parses the listen address, `ADDRESS[:PORT]`. The default port is Docker's.
///
/// # Errors
///
/// What to write instead.
pub fn metrics_addr(text: &str) -> Result<SocketAddr, String> {
    text.parse().or_else(|_| text.parse::<IpAddr>().map(|ip| (ip, PORT).into())).map_err(|_| {
        format!(
            "invalid listen address `{text}`: expected ADDRESS[:PORT] with an IP address of this host, such as 127.0.0.1:{PORT}"
        )
    })
}

/// Begins to listen.
pub async fn bind(addr: SocketAddr) -> Result<TcpListener, MetricsError> {
    TcpListener::bind(addr).await.map_err(|source| MetricsError::Port { addr, source })
}

/// Answers whoever asks, for as long as it is polled.
pub async fn serve(listener: TcpListener, node: Node) {
    let places = Arc::new(Semaphore::new(CALLERS_MAX));
    loop {
        // Nobody closes it.
        let Ok(place) = places.clone().acquire_owned().await else { return };
        match listener.accept().await {
            Ok((stream, _)) => {
                let node = node.clone();
                tokio::spawn(async move {
                    if timeout(ANSWERING_TIME_MAX, answer(stream, node)).await.is_err() {
                        debug!("metrics request timed out");
                    }
                    drop(place);
                });
            }
            Err(error) => {
                warn!(%error, "cannot accept a metrics connection");
                sleep(PAUSE).await;
            }
        }
    }
}

async fn answer(stream: TcpStream, node: Node) {
    let service = service_fn(|request: Request<Incoming>| {
        let node = node.clone();
        async move { Ok::<_, Infallible>(page(request.method(), request.uri().path(), node).await) }
    });
    let connection = http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service);
    if let Err(error) = connection.await {
        debug!(%error, "metrics connection failed");
    }
}

async fn page(method: &Method, path: &str, node: Node) -> Response<String> {
    let (status, text) = match (method, path) {
        (&Method::GET | &Method::HEAD, "/metrics") => (StatusCode::OK, all(&node).await),
        (&Method::GET | &Method::HEAD, _) => {
            (StatusCode::NOT_FOUND, "metrics are served at /metrics\n".to_owned())
        }
        _ => (StatusCode::METHOD_NOT_ALLOWED, "only GET and HEAD are supported\n".to_owned()),
    };
    let mut response = Response::new(text);
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, http::HeaderValue::from_static(TEXT));
    response
}

/// Collects and encodes all metrics.
async fn all(node: &Node) -> String {
    let mut metrics = Metrics::default();
    machine::collect(&mut metrics, &node.config.version);
    node::collect(&mut metrics, node);
    if let Some(snapshot) = node.snapshot() {
        cluster::collect_node(&mut metrics, &snapshot.membership);
        if let Some(manager) = &snapshot.manager {
            let leads = manager.leadership().my_term().is_some();
            let state = manager.store().snapshot();
            cluster::collect(&mut metrics, &state, leads);
            certificates::collect(&mut metrics, &manager_core::certificates::list(&state, Clock::wall()));
            let mut backups = manager_core::backups::list(&state, None, &Default::default(), Clock::wall());
            if leads {
                manager.volume_sizes().fill(&mut backups.volumes);
            }
            volumes::collect(&mut metrics, &backups.volumes);
            // An old state keeps everything that has changed since in memory.
            drop(state);
            if manager.leadership().leads() {
                status::collect(&mut metrics, node.manager_channel(Caller::LOCAL)).await;
            }
        }
    }
    if let Some(agent) = node.running_engine() {
        requests::collect(&mut metrics, &agent.request_series(), |id| agent.ingress_service_name(id));
        containers::collect(&mut metrics, agent.containers()).await;
    }
    metrics.text()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_alone_means_dockers_port() {
        assert_eq!(metrics_addr("127.0.0.1").unwrap().to_string(), "127.0.0.1:9323");
        assert_eq!(metrics_addr("::1").unwrap().to_string(), "[::1]:9323");
        assert_eq!(metrics_addr("0.0.0.0:80").unwrap().to_string(), "0.0.0.0:80");
        for wrong in ["", ":9323", "localhost:9323", "http://127.0.0.1:9323"] {
            assert!(metrics_addr(wrong).unwrap_err().contains("expected ADDRESS[:PORT]"), "{wrong}");
        }
    }
}
