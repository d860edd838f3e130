//! Turns a Dockerfile into a [`Plan`]: resolves stages, expands variables and computes the image's config.

mod budget;
mod changes;
mod config;
mod copy;
mod evaluator;
mod expand;
mod mount;
mod pattern;
mod platform;
mod run;
mod stages;
mod state;
mod variables;

#[cfg(test)]
mod reference;
#[cfg(test)]
mod tests;

use crate::{
    diagnostic::{Diagnostic, Diagnostics},
    dockerfile::{self, Dockerfile},
    plan::{ImageRequest, Options, Plan},
};
use evaluator::Evaluator;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

pub use budget::{MAX_PLAN_BYTES, MAX_VALUE_BYTES};
pub use changes::apply_changes;
pub use run::proxy_env;

/// The outcome of one round of planning.
#[derive(Debug, Clone, PartialEq)]
pub enum Planned {
    /// The configs of these images are missing. Their `ONBUILD` triggers may need further images.
    Needs(Vec<ImageRequest>),
    /// The complete plan.
    Ready(Plan),
}

/// The problems of a Dockerfile, each list in the order of the file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Report {
    /// Problems that fail the build.
    pub errors: Vec<Diagnostic>,
    /// Problems that do not. The message of a build check starts with the rule's name.
    pub warnings: Vec<Diagnostic>,
}

/// Plans the stages that the target needs, given the configs of the images that are known so far.
pub fn plan(
    file: &Dockerfile,
    options: &Options,
    images: &BTreeMap<ImageRequest, Map<String, Value>>,
) -> Result<Planned, Vec<Diagnostic>> {
    let mut evaluator = Evaluator::new(file, options, images, Diagnostics::default());
    let target = evaluator.evaluate_target();
    if evaluator.errors.is_empty() && !evaluator.is_over_limit() && !evaluator.needs.is_empty() {
        return Ok(Planned::Needs(evaluator.needs.into_iter().collect()));
    }
    let Report { errors, warnings } = evaluator.report();
    match target.filter(|_| errors.is_empty()).and_then(|target| evaluator.into_stages(target)) {
        Some((stages, config)) => Ok(Planned::Ready(Plan { stages, config, warnings })),
        None => Err(errors),
    }
}

/// Checks all stages of a Dockerfile without any image.
///
/// A stage that the target does not need cannot fail the build, so only its syntax errors are errors.
pub fn check(bytes: &[u8], options: &Options) -> Report {
    let mut errors = Diagnostics::default();
    let file = dockerfile::parse_valid_parts(bytes, &mut errors);
    if file.stages.is_empty() {
        return Report { errors: errors.into_sorted(), warnings: Vec::new() };
    }
    let images = BTreeMap::new();
    let mut evaluator = Evaluator::new(&file, options, &images, errors);
    if evaluator.evaluate_target().is_some() {
        evaluator.is_needed = false;
    }
    (0..file.stages.len()).for_each(|index| evaluator.evaluate(index));
    evaluator.report()
}
