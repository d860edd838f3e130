//! The leader's part in builds, and connections to builders.

use super::{Distribution, ask};
use pki::Peer;
use proto::{
    model::{NodeId, Permission},
    wire::{AuthorizePeerRequest, LocateNodeRequest, ReadPermissionsRequest, RecordBuildRequest},
};
use std::{collections::BTreeSet, time::Duration};
use tonic::{Status, transport::Channel};

/// Scales the keepalive timeout of a connection to a builder, whose CPUs may be saturated.
const BUILDER_KEEPALIVE: Duration = Duration::from_secs(10);

impl Distribution {
    /// Records a build or a prune in the audit log.
    pub(crate) async fn record_build(&self, request: RecordBuildRequest) -> Result<(), Status> {
        let mut leader = self.leader()?;
        ask(leader.record_build(request)).await.map(drop)
    }

    /// Returns the permissions that the cluster allows.
    pub(crate) async fn allowed_permissions(&self) -> Result<BTreeSet<Permission>, Status> {
        let mut leader = self.leader()?;
        let response = ask(leader.read_permissions(ReadPermissionsRequest {})).await?;
        // A newer leader may know more permissions.
        Ok(response.allowed.iter().filter_map(|name| name.parse().ok()).collect())
    }

    /// Asks the leader whether a node is still a manager. Its certificate outlives a demotion.
    pub(crate) async fn authorize_manager(&self, peer: NodeId) -> Result<(), Status> {
        let request =
            AuthorizePeerRequest { node_id: peer.to_string(), digest: String::new(), any_manager: true };
        let mut leader = self.leader()?;
        ask(leader.authorize_peer(request)).await.map(drop)
    }

    /// Returns a new connection to a node's cluster port.
    pub(crate) async fn channel_to(&self, node: NodeId) -> Result<Channel, Status> {
        let mut leader = self.leader()?;
        let addr = ask(leader.locate_node(LocateNodeRequest { node_id: node.to_string() })).await?.addr;
        pki::patient_channel(&addr, Peer::Node(node), &self.link()?.credentials, BUILDER_KEEPALIVE)
            .map_err(|error| Status::unavailable(error.to_string()))
    }
}
