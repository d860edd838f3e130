//! The RPCs with which a node joins the Raft membership, shuts down, or leaves the cluster.

use super::{Membership, MembershipError};
use crate::{
    caller::caller_node,
    consensus::members::{Newcomer, NewcomerError},
    rpc::status::{leader_changing, of_membership, of_node, of_propose},
};
use manager_core::{
    cluster::{
        fence,
        membership::{LEFT, check_demotion, departure, record_of_leaving},
    },
    node_removal::removal,
    orchestrator::shutdown,
    requests::node::check_volumes,
    state::State,
};
use proto::{
    model::{ManagerStatus, Node, NodeState, Role},
    wire::{
        HandOverRequest, HandOverResponse, JoinGroupRequest, JoinGroupResponse, LeaveRequest, LeaveResponse,
        membership_server,
    },
};
use std::future::Future;
use tonic::{Request, Response, Status};
use tracing::info;

#[proto::rpc_service]
impl membership_server::Membership for Membership {
    async fn join_group(
        &self,
        request: Request<JoinGroupRequest>,
    ) -> Result<Response<JoinGroupResponse>, Status> {
        let node = caller_node(&request)?;
        let JoinGroupRequest { raft_id, addr, feature_level } = request.into_inner();
        let state = self.store.current().await.map_err(of_propose)?;
        let known = state
            .node(node)
            .ok_or_else(|| Status::permission_denied("this node is not part of the cluster"))?;
        pki::transport::check_addr(&addr).map_err(|error| Status::invalid_argument(error.to_string()))?;
        if known.manager == Some(ManagerStatus { raft_id, addr: addr.clone() }) {
            return Ok(Response::new(JoinGroupResponse {}));
        }
        let this = self.clone();
        let newcomer = Newcomer { node, id: raft_id, addr, feature_level };
        to_the_end(async move { this.take_in(newcomer).await }).await?;
        Ok(Response::new(JoinGroupResponse {}))
    }

    async fn hand_over(
        &self,
        request: Request<HandOverRequest>,
    ) -> Result<Response<HandOverResponse>, Status> {
        let node = caller_node(&request)?;
        // Fails without a quorum.
        self.store.current().await.map_err(of_propose)?;
        self.note(|state| Ok(shutdown::begin(state, node))).await.map_err(status)?;
        let state = self.store.snapshot();
        let manager = state.node(node).filter(|it| it.is_shutting_down()).and_then(|it| it.manager.as_ref());
        let leads = manager.is_some_and(|it| it.raft_id == self.succession.voter.me);
        let leadership = (leads && self.succession.has_better()).then(|| "the leadership".to_owned());
        let remaining = leadership.into_iter().chain(shutdown::remaining(&state, node)).collect();
        Ok(Response::new(HandOverResponse { remaining }))
    }

    async fn leave(&self, request: Request<LeaveRequest>) -> Result<Response<LeaveResponse>, Status> {
        let node = caller_node(&request)?;
        let force = request.into_inner().force;
        let state = self.store.current().await.map_err(of_propose)?;
        let Some(known) = state.node(node) else { return Ok(Response::new(LeaveResponse {})) };
        if known.manager.is_some() {
            self.check_leave(&state, known, force)?;
        }
        if !force {
            check_volumes(&state, node).map_err(of_node)?;
        }
        self.hub.leave(node);
        let (this, known) = (self.clone(), known.clone());
        if let Err(error) = to_the_end(async move { this.let_leave(&known).await }).await {
            self.hub.stay(node);
            return Err(error);
        }
        info!(%node, "node left");
        Ok(Response::new(LeaveResponse {}))
    }
}

impl Membership {
    /// Lets a node go that leaves the cluster, which ends its tasks itself. It is down from now on.
    async fn let_leave(&self, node: &Node) -> Result<(), MembershipError> {
        let now = self.clock.now();
        // Before the group is changed, since a leader that took itself out can't write any more.
        self.note(|state| {
            let Some(node) = state.node(node.id) else { return Ok(None) };
            let record = record_of_leaving(state, node, now);
            let mut left = self.changed(node, |node| {
                node.spec.role = Role::Worker;
                node.status.state = NodeState::Down;
                node.status.message = LEFT.to_owned();
                // A retry is recognized by this time.
                if record.is_some() {
                    node.status.since = now;
                }
            });
            // Another one may leave at the same moment.
            if let Some(left) = left.as_mut().filter(|_| node.manager.is_some()) {
                left.expect.extend(check_demotion(state, node, &self.leadership.reachable(state))?);
            }
            if let Some(left) = &mut left {
                left.changes.extend(record);
            }
            Ok(left)
        })
        .await?;
        let state = self.store.snapshot();
        let tasks = departure(&state, node, now);
        self.store.propose_all(tasks).await.map_err(MembershipError::Record)?;
        match self.let_demoted_go().await {
            // It is another one that the group can't spare yet.
            Err(MembershipError::Needed) if !self.members().values().any(|&member| member == node.id) => {}
            gone => gone?,
        }
        // One whose join failed half-way leaves no trace: it never registered, or its manager was never
        // taken in.
        let joining = node.status.state == NodeState::Unknown
            || (node.spec.role == Role::Manager && node.manager.is_none());
        if joining {
            if node.spec.role == Role::Manager {
                // It still has the certificate of one.
                self.note(|state| Ok(fence::dismissed(state, node.id, now))).await?;
            }
            let state = self.store.snapshot();
            let gone = state.node(node.id).map(|node| removal(&state, node, now)).unwrap_or_default();
            self.store.propose_all(gone).await.map_err(MembershipError::Record)?;
        }
        Ok(())
    }

    /// Whether a manager may leave the cluster.
    fn check_leave(&self, state: &State, node: &Node, force: bool) -> Result<(), Status> {
        match (check_demotion(state, node, &self.leadership.reachable(state)), force) {
            (Ok(_), true) => Ok(()),
            (Ok(_), false) => Err(Status::failed_precondition(
                "this node is a manager: demote it first (`shoal node demote`), or leave with --force, \
                 which removes it from the Raft membership immediately",
            )),
            (Err(error), true) => Err(of_membership(error)),
            (Err(error), false) => Err(Status::failed_precondition(format!(
                "{error}; or leave with --force, after which the cluster can no longer be changed"
            ))),
        }
    }
}

/// Makes a change whole even if whoever asked for it hangs up: half a change would be left to others.
async fn to_the_end(
    change: impl Future<Output = Result<(), MembershipError>> + Send + 'static,
) -> Result<(), Status> {
    let made = tokio::spawn(change).await.map_err(|_| Status::unavailable("this manager is stopping"))?;
    made.map_err(status)
}

fn status(error: MembershipError) -> Status {
    match error {
        MembershipError::NotLeader => leader_changing(),
        MembershipError::Busy | MembershipError::Slow => Status::unavailable(error.to_string()),
        MembershipError::Unconfirmed => Status::deadline_exceeded(error.to_string()),
        MembershipError::Record(error) => of_propose(error),
        MembershipError::Refused(error) => of_membership(error),
        // The node knows what to do then.
        MembershipError::Newcomer(NewcomerError::LetGo) => Status::aborted(error.to_string()),
        MembershipError::Newcomer(_)
        | MembershipError::Unreachable { .. }
        | MembershipError::Needed
        | MembershipError::Group(_) => Status::failed_precondition(error.to_string()),
    }
}
