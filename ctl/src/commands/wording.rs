//! The wording that the CLI shares with the dashboard.

use crate::output::{fits, stack_changes};
use proto::wire::{NodeFit, ServiceSpec};
use web::wording::Wording;

/// The dashboard's [`Wording`].
#[derive(Debug)]
pub struct CliWording;

impl Wording for CliWording {
    fn fit_reason(&self, fit: &NodeFit) -> String {
        fits::reason(fit)
    }

    fn spec_diff(&self, before: &ServiceSpec, after: &ServiceSpec) -> Vec<String> {
        stack_changes::spec_diff(Some(before), Some(after), false)
            .unwrap_or_else(|error| vec![format!("~ cannot compare the specs: {error}")])
    }
}
