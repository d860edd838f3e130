//! What nodes and Prometheus say of the work that a service has to do, by whatever its number of tasks follows.
//!
//! All figures come from the same work, in thousandths of processors, so they ask for the same number of tasks.

use super::automation::load_for;
use manager_core::{
    autoscaler::{NewConnections, QueryResult, Usage, counts_connections},
    state::State,
};
use proto::model::{Autoscale, NodeId, Service, Task, Timestamp};

/// So many tasks would meet the work exactly.
fn tasks_for(work: u64) -> f64 {
    work as f64 / load_for(1) as f64
}

/// The memory that a task uses whose share of the work this is.
pub(super) fn memory(task: &Task, bounds: &Autoscale, share: u64) -> Option<u64> {
    let at_target = task.spec.task.memory_base()? * u64::from(bounds.memory?) / 100;
    Some(at_target * share / load_for(1))
}

/// Has nodes tell how many connections a service gets. Who would come in at a node that is not heard comes in at the others.
pub(super) fn tell_connections(
    usage: &mut Usage,
    state: &State,
    service: &Service,
    work: u64,
    is_heard: impl Fn(NodeId) -> bool,
    now: Timestamp,
) {
    usage.connections.retain(|(known, _), _| *known != service.id);
    let Some(target) = service.spec.autoscale.as_ref().and_then(|bounds| bounds.connections) else { return };
    let nodes = state.nodes().map(|node| node.id);
    let counting: Vec<NodeId> =
        nodes.filter(|&node| is_heard(node) && counts_connections(state, service, node)).collect();
    let per_second = tasks_for(work) * target / counting.len().max(1) as f64;
    let told = counting.into_iter().map(|node| ((service.id, node), NewConnections { per_second, at: now }));
    usage.connections.extend(told);
}

/// What Prometheus answers to a service's query, if it has one.
pub(super) fn answer(bounds: &Autoscale, work: u64, is_away: bool) -> Option<QueryResult> {
    let query = bounds.query.clone()?;
    let value = tasks_for(work) * query.target;
    let said = if is_away { Err("Prometheus does not answer".to_owned()) } else { Ok(value) };
    Some((query, said))
}
