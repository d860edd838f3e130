//! The RPC that starts a round of reboots.

use super::ControlService;
use crate::rpc::status::{of_find, of_propose};
use manager_core::{
    queries::{contacts::Liveness, find},
    reboots,
};
use proto::wire::{RebootNodesRequest, RebootNodesResponse};
use tonic::{Request, Status};

impl ControlService {
    pub(super) async fn reboot_nodes(
        &self,
        request: Request<RebootNodesRequest>,
    ) -> Result<RebootNodesResponse, Status> {
        let RebootNodesRequest { nodes, all, dry_run } = request.into_inner();
        if all != nodes.is_empty() {
            return Err(Status::invalid_argument("name the nodes to reboot, or set `all`"));
        }
        let (state, now) = (self.state().await?, self.clock.now());
        let named = nodes.iter().map(|name| find::node(&state, name).map_err(of_find));
        let nodes = if all { state.nodes().collect() } else { named.collect::<Result<Vec<_>, _>>()? };
        let nodes = Vec::from_iter(nodes.into_iter().map(AsRef::as_ref));
        let (contacts, managers) = (self.hub.contacts(), self.leadership.reachable(&state));
        let liveness = Liveness { contacts, managers, ..Liveness::default() };
        let requested = reboots::request(&state, &nodes, now, &liveness);
        let (transaction, pauses) =
            requested.map_err(|error| Status::failed_precondition(error.to_string()))?;
        if dry_run {
            return Ok(RebootNodesResponse { started_at: 0, pauses });
        }
        self.store.propose(transaction).await.map_err(of_propose)?;
        Ok(RebootNodesResponse { started_at: now.0, pauses })
    }
}
