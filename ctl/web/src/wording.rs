//! The interface to the CLI's wording of placement and spec changes.

use proto::wire::{NodeFit, ServiceSpec};

/// The descriptions that the dashboard shares with the CLI.
pub trait Wording: Send + Sync {
    /// Returns the REASON column of `shoal service explain`.
    fn fit_reason(&self, fit: &NodeFit) -> String;

    /// Returns a line for each changed field, as `shoal stack diff` does. Each starts with `+`, `-` or `~`.
    fn spec_diff(&self, before: &ServiceSpec, after: &ServiceSpec) -> Vec<String>;
}
