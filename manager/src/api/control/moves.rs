//! Moves of tasks to nodes that have fewer: which there would be, which there were, and asking for them.

use super::ControlService;
use crate::{clock::RandomIds, rpc::status::of_propose};
use manager_core::{
    queries::contacts::Liveness,
    rebalancer::{self, Move, RebalanceError},
    state::State,
};
use proto::{
    model::{NodeId, Timestamp},
    wire::{HeldService, ListMovesRequest, ListMovesResponse, RebalanceRequest, RebalanceResponse, TaskMove},
};
use tonic::{Request, Status};

impl ControlService {
    pub(super) async fn list_moves(
        &self,
        request: Request<ListMovesRequest>,
    ) -> Result<ListMovesResponse, Status> {
        let (state, now) = (self.state().await?, self.clock.now());
        let goes_on = state.cluster().is_some_and(|cluster| cluster.rebalancing_since.is_some());
        let made_since = request.into_inner().made_since;
        // What counts here is who is connected now: nobody else is waited for.
        let liveness = Liveness { contacts: self.hub.contacts(), ..Liveness::default() };
        let find = move || {
            let plan = match made_since {
                Some(since) => rebalancer::made_since(&state, Timestamp(since)),
                None => rebalancer::plan(&state, now, &liveness, &mut RandomIds),
            };
            let moves = plan.moves.into_iter().map(|one| on_wire(&state, one)).collect();
            let held = plan.held.into_iter().map(|(service, reason)| HeldService { service, reason });
            ListMovesResponse { moves, has_more: plan.has_more, goes_on, held: held.collect() }
        };
        // In a large cluster that takes a while.
        let found = tokio::task::spawn_blocking(find).await;
        found.map_err(|error| Status::internal(format!("cannot plan task moves: {error}")))
    }

    pub(super) async fn rebalance(
        &self,
        request: Request<RebalanceRequest>,
    ) -> Result<RebalanceResponse, Status> {
        let (state, now) = (self.recent_state().await?, self.clock.now());
        let (since, transaction) = match request.into_inner().stop {
            true => (now, rebalancer::stop(&state, now)),
            false => rebalancer::begin(&state, now).map_err(of_rebalance)?,
        };
        if let Some(transaction) = transaction {
            self.store.propose(transaction).await.map_err(of_propose)?;
        }
        Ok(RebalanceResponse { since: since.0 })
    }
}

fn of_rebalance(error: RebalanceError) -> Status {
    match error {
        RebalanceError::NoCluster => Status::unavailable(error.to_string()),
    }
}

fn on_wire(state: &State, one: Move) -> TaskMove {
    let name = |node: NodeId| {
        let described = state.node(node).and_then(|node| node.description.as_ref());
        described.map_or_else(|| node.to_string(), |description| description.hostname.clone())
    };
    TaskMove {
        service: one.service,
        slot: one.slot.to_string(),
        from: name(one.from),
        to: name(one.to),
        reason: one.reason,
        done: one.is_done,
        stops_first: one.stops_first,
    }
}
