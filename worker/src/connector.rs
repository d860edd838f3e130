//! Interface through which the agent connects to a manager. The code that assembles the daemon supplies the
//! implementation, including mTLS.

use futures::future::BoxFuture;
use proto::{
    model::{NodeId, Role},
    wire::CertificateValidity,
};
use std::{error::Error, time::Duration};
use tonic::{Status, transport::Channel};

/// Why no manager was reached.
pub type ConnectError = Box<dyn Error + Send + Sync>;

/// A manager and the `HOST:PORT` at which nodes reach it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ManagerPeer {
    /// Its node.
    pub node: NodeId,
    /// `HOST:PORT`.
    pub addr: String,
}

/// Opens channels to managers and remembers who they are.
pub trait Connector: Send + Sync + 'static {
    /// Opens a channel to some manager: after a failure, to another one than before.
    ///
    /// The channel has to notice by itself that the other end is gone (HTTP/2 keep-alive), because a
    /// manager may have nothing to say for hours.
    fn channel(&self) -> BoxFuture<'_, Result<Channel, ConnectError>>;

    /// The `HOST:PORT` at which this node serves, if it is a manager now.
    fn advertise_addr(&self) -> Option<String>;

    /// Told why a manager did not take the session.
    fn on_refusal(&self, refusal: &Status) {
        let _ = refusal;
    }

    /// Told how often the cluster was founded anew, as far as the manager that took the session knows. An error says that this
    /// node follows managers that know better. Otherwise: how much longer containers run on that the managers don't know.
    fn on_generation(&self, generation: u64) -> Result<Duration, ConnectError> {
        let _ = generation;
        Ok(Duration::ZERO)
    }

    /// Told how often the managers want to hear this node. Says whether channels are made otherwise from now on, so that this
    /// one would take its manager for lost too early or too late.
    fn on_heartbeat_period(&self, period: Duration) -> bool {
        let _ = period;
        false
    }

    /// The key identifier of the root that has signed this node's certificate; empty if it does not trust that root.
    fn certificate_issuer(&self) -> String {
        String::new()
    }

    /// Returns the feature level to advertise, which is lower than the binary's until an upgrade is finalized.
    fn feature_level(&self) -> u32 {
        proto::feature_level::FEATURE_LEVEL
    }

    /// Returns the validity period of this node's certificate, if it has one.
    fn certificate_validity(&self) -> Option<CertificateValidity> {
        None
    }

    /// Takes the root certificates to trust (PEM), the one that signs new certificates first.
    fn on_roots(&self, roots_pem: String) {
        let _ = roots_pem;
    }

    /// Receives the cluster's node access setting, to persist it for the next start.
    fn on_node_access(&self, enabled: bool) {
        let _ = enabled;
    }

    /// Receives the leader's demand for reports on replicated volumes.
    fn on_replication_demand(&self, probe_id: u64) {
        let _ = probe_id;
    }

    /// Takes the managers as they are now, and what people decided this node is to be.
    fn on_managers(&self, managers: Vec<ManagerPeer>, role: Role);
}
