//! Nodes that start outside any cluster.

use super::{ANY_DISK, Layout, TestCluster, program};
use anyhow::Result;
use proto::wire::{InfoRequest, InfoResponse};

impl TestCluster {
    /// Starts one node, `m1`, that has never been in a cluster.
    pub fn standalone() -> Result<Self> {
        Self::standalone_with(1, 0, &[])
    }

    /// Starts nodes that have the usual names but are outside any cluster. Their daemons get further arguments.
    pub fn standalone_with(managers: u8, workers: u8, daemon_args: &[&str]) -> Result<Self> {
        let layout = Layout { standalone: true, ..Layout::new(managers, workers) };
        Self::start_program(layout, &[&ANY_DISK, daemon_args].concat(), |_| program())
    }

    /// Creates a cluster on a node.
    pub fn init(&self, node: &str) -> Result<()> {
        let addr = self.node(node).addr().to_string();
        self.shoal_on(node, &["swarm", "init", "--encrypt=false", "--advertise-addr", &addr])?;
        self.stop_automatic_snapshots(node)
    }

    /// Joins a node to a manager's cluster, as `worker` or `manager`.
    pub fn join(&self, node: &str, manager: &str, role: &str) -> Result<()> {
        let token = self.shoal_on(manager, &["swarm", "join-token", "-q", role])?;
        let addr = format!("{}:2377", self.node(manager).addr());
        self.shoal_on(node, &["swarm", "join", "--token", token.trim(), &addr]).map(drop)
    }

    /// Returns a daemon's response to the `Info` RPC.
    pub fn node_info(&self, node: &str) -> Result<InfoResponse> {
        let client = self.on(self.node(node).client())?;
        self.call(async { Ok(client.node().info(InfoRequest::default()).await?.into_inner()) })
    }
}
