//! Converts the queries and the results of data path probes.

use proto::{
    model::NodeId,
    wire::{NodeSignals, PathEndpoint, PathQuery},
};
use std::collections::BTreeMap;
use worker_core::overlay::probes::Outcome;
use worker_network::PathCheck;

/// Reads the leader's query; `None` if it is malformed.
pub(crate) fn path_check(query: &PathQuery) -> Option<PathCheck> {
    let read = |it: &PathEndpoint| Some((it.node_id.parse().ok()?, (it.index, it.addr.parse().ok()?)));
    Some(PathCheck {
        vni: Some(query.vni).filter(|vni| *vni != 0),
        own: read(query.own.as_ref()?)?.1,
        peers: query.peers.iter().map(read).collect::<Option<_>>()?,
    })
}

/// Returns signals that have only the failed probes.
pub(crate) fn probe_signals(outcomes: &BTreeMap<NodeId, Outcome>) -> NodeSignals {
    let mut signals = NodeSignals::default();
    for (node, outcome) in outcomes {
        match outcome {
            Outcome::Silent => signals.unreachable_node_ids.push(node.to_string()),
            Outcome::Limited(mtu) => _ = signals.path_mtus.insert(node.to_string(), *mtu),
            Outcome::Passed => {}
        }
    }
    signals
}
