//! Chooses between UDP and TCP for a query to one upstream server.

use std::net::SocketAddr;
use std::pin::pin;

use tokio::time::timeout;
use worker_core::dns::ForwardOptions;

use crate::exchange::{ExchangeError, Outgoing, Reply};
use crate::origin::Origin;
use crate::request::Request;
use crate::responder::Transport;

/// A query and the server that it goes to.
pub(crate) struct ServerQuery<'a> {
    pub(crate) origin: &'a Origin,
    pub(crate) server: SocketAddr,
    pub(crate) outgoing: &'a Outgoing,
    pub(crate) options: ForwardOptions,
}

impl ServerQuery<'_> {
    /// Sends the query, by the client's transport if possible. The response can exceed the client's UDP limit.
    pub(crate) async fn send(&self, request: &Request, transport: Transport) -> Result<Reply, ExchangeError> {
        let exchange = async {
            match transport {
                Transport::Udp if !self.options.use_tcp => self.udp_first(request.udp_limit()).await,
                Transport::Udp | Transport::Tcp => self.tcp_first().await,
            }
        };
        let within = self.options.server_timeout();
        timeout(within, exchange).await.unwrap_or(Err(ExchangeError::Silent { server: self.server, within }))
    }

    /// Queries over UDP. A truncated response is fetched again over TCP if that gives the client more records.
    async fn udp_first(&self, client_limit: u16) -> Result<Reply, ExchangeError> {
        let reply = self.outgoing.over_udp(self.origin, self.server).await?;
        if !reply.truncated || (reply.has_records && client_limit <= self.outgoing.udp_limit) {
            return Ok(reply);
        }
        match timeout(self.options.negative_delay(), self.outgoing.over_tcp(self.origin, self.server)).await {
            Ok(Ok(whole)) if whole.has_records => Ok(whole),
            Ok(_) | Err(_) => Ok(reply),
        }
    }

    /// Queries over TCP, and over UDP if that fails or stalls: many routers serve only UDP, with responses of any size.
    async fn tcp_first(&self) -> Result<Reply, ExchangeError> {
        let mut tcp = pin!(self.outgoing.over_tcp(self.origin, self.server));
        let mut udp = pin!(self.outgoing.over_udp(self.origin, self.server));
        let over_tcp = match timeout(self.options.failover_delay(), &mut tcp).await {
            Ok(over_tcp) => over_tcp,
            // Both futures are borrowed, so the one that loses can still be awaited.
            Err(_) => tokio::select! {
                over_tcp = &mut tcp => over_tcp,
                over_udp = &mut udp => return match over_udp {
                    Ok(reply) if !reply.truncated => Ok(reply),
                    incomplete => tcp.await.or(incomplete),
                },
            },
        };
        match over_tcp {
            Ok(reply) => Ok(reply),
            Err(_) => udp.await,
        }
    }
}
