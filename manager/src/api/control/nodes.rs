//! Nodes: looking at them, changing what people decided about them, removing them.

use super::ControlService;
use crate::{
    consensus::store::ProposeError,
    rpc::status::{of_find, of_node, of_problems, of_propose},
};
use manager_core::{queries::find, requests::node, state::Refusal};
use proto::{
    model::{Node, NodeId, NodeSpec, Role},
    wire::{
        self, GetNodeRequest, ListNodesRequest, ListNodesResponse, RemoveNodeRequest, RemoveNodeResponse,
        UpdateNodeRequest,
    },
};
use std::time::Duration;
use tonic::{Request, Status};
use tracing::info;

/// How long a request waits for a node that has just joined, or was just demoted.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);

impl ControlService {
    pub(super) async fn list_nodes(&self, _: Request<ListNodesRequest>) -> Result<ListNodesResponse, Status> {
        let state = self.state().await?;
        Ok(ListNodesResponse { nodes: state.nodes().map(|node| self.node_view(node)).collect() })
    }

    pub(super) async fn get_node(&self, request: Request<GetNodeRequest>) -> Result<wire::Node, Status> {
        let state = self.state().await?;
        let node = find::node(&state, &request.into_inner().node).map_err(of_find)?;
        Ok(self.node_view(node))
    }

    pub(super) async fn update_node(
        &self,
        request: Request<UpdateNodeRequest>,
    ) -> Result<wire::Node, Status> {
        let UpdateNodeRequest { node: name, version, spec } = request.into_inner();
        let spec = spec.ok_or_else(|| Status::invalid_argument("the request has no node spec"))?;
        // Programs that don't know of taints send none.
        let keeps_taints = spec.taints.is_none();
        let mut spec = NodeSpec::try_from(spec).map_err(of_problems)?;
        let (target, role) =
            find::node(&self.state().await?, &name).map(|node| (node.id, node.spec.role)).map_err(of_find)?;
        if (role, spec.role) == (Role::Worker, Role::Manager) {
            // `swarm join` returns before the agent has reported its feature level.
            self.await_node(target, Node::has_registered).await;
        }
        self.refresh_unwritten(Some(target)).await?;
        let id = loop {
            let state = self.state().await?;
            let found = find::node(&state, &name).map_err(of_find)?;
            if keeps_taints {
                spec.taints.clone_from(&found.spec.taints);
            }
            let reachable = self.leadership.reachable(&state);
            let transaction =
                node::update(&state, found, version, spec.clone(), &reachable, self.clock.now());
            match self.store.propose(transaction.map_err(of_node)?).await {
                Ok(_) => break found.id,
                // Something was observed of it at the same moment: whether that matters is decided anew.
                Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
                Err(error) => return Err(of_propose(error)),
            }
        };
        info!(node = %id, "node updated");
        let state = self.store.snapshot();
        let changed =
            state.node(id).ok_or_else(|| Status::not_found("the node was removed during the request"))?;
        Ok(self.node_view(changed))
    }

    pub(super) async fn remove_node(
        &self,
        request: Request<RemoveNodeRequest>,
    ) -> Result<RemoveNodeResponse, Status> {
        let RemoveNodeRequest { node: name, force } = request.into_inner();
        let target = find::node(&self.state().await?, &name).map_err(of_find)?.id;
        // `node demote` returns before the node has left the Raft group.
        self.await_node(target, |node| node.spec.role == Role::Manager || node.manager.is_none()).await;
        let state = self.state().await?;
        let found = find::node(&state, &name).map_err(of_find)?;
        let transactions = node::remove(&state, found, force, self.clock.now()).map_err(of_node)?;
        self.store.propose_all(transactions).await.map_err(of_propose)?;
        info!(node = %found.id, force, "node removed");
        Ok(RemoveNodeResponse {})
    }

    /// Waits until a node is settled or gone. After the timeout, the rules reject the request.
    async fn await_node(&self, id: NodeId, is_settled: impl Fn(&Node) -> bool) {
        let mut states = self.store.watch();
        let settled = states.wait_for(|state| state.node(id).is_none_or(|node| is_settled(node)));
        drop(tokio::time::timeout(SETTLE_TIMEOUT, settled).await);
    }

    /// Converts a node for clients, adding what is not replicated: leadership, reachability and certificate validity.
    fn node_view(&self, node: &Node) -> wire::Node {
        let mut view = wire::Node { certificate: self.hub.certificate(node.id), ..wire::Node::from(node) };
        if let Some(manager) = &mut view.manager {
            manager.leader = self.leadership.leader_id() == Some(manager.raft_id);
            manager.reachable = self.leadership.is_reachable(manager.raft_id);
        }
        view
    }
}
