//! The wording that the CLI shares with the dashboard.

use super::node::data::{Departure, describe_all};
use crate::output::{fits, replication, stack_changes};
use docker_core::node::hostname;
use proto::wire::{ListNodeDataResponse, Node, NodeFit, ReplicatedVolume, ServiceSpec};
use web::wording::Wording;

/// The dashboard's [`Wording`].
#[derive(Debug)]
pub struct CliWording;

impl Wording for CliWording {
    fn fit_reason(&self, fit: &NodeFit) -> String {
        fits::reason(fit)
    }

    fn drain_warning(
        &self,
        node: &Node,
        mut data: ListNodeDataResponse,
        replicated: &[ReplicatedVolume],
    ) -> Option<String> {
        replication::omit_switched(&mut data, replicated, &node.id);
        describe_all(hostname(node), &data, Departure::Drain)
    }

    fn removal_warning(&self, node: &Node, data: &ListNodeDataResponse) -> Option<String> {
        describe_all(hostname(node), data, Departure::Removal)
    }

    fn spec_diff(&self, before: &ServiceSpec, after: &ServiceSpec) -> Vec<String> {
        stack_changes::spec_diff(Some(before), Some(after), false)
            .unwrap_or_else(|error| vec![format!("~ cannot compare the specs: {error}")])
    }
}
