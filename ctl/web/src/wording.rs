//! The interface to the CLI's wording of placement, spec changes and the data of nodes.

use proto::wire::{ListNodeDataResponse, Node, NodeFit, ReplicatedVolume, ServiceSpec};

/// The descriptions that the dashboard shares with the CLI.
pub trait Wording: Send + Sync {
    /// Returns the REASON column of `shoal service explain`.
    fn fit_reason(&self, fit: &NodeFit) -> String;

    /// Returns the warning of `shoal node update --availability drain` about a node's data.
    fn drain_warning(
        &self,
        node: &Node,
        data: ListNodeDataResponse,
        replicated: &[ReplicatedVolume],
    ) -> Option<String>;

    /// Returns the warning of `shoal node rm` about a node's data.
    fn removal_warning(&self, node: &Node, data: &ListNodeDataResponse) -> Option<String>;

    /// Returns a line for each changed field, as `shoal stack diff` does. Each starts with `+`, `-` or `~`.
    fn spec_diff(&self, before: &ServiceSpec, after: &ServiceSpec) -> Vec<String>;
}
