//! Compose files: read, put together and checked, every value with its place.
//!
//! The loader accesses neither a cluster nor the disk: it gets files through [`Files`] and variables through a function,
//! and writes diagnostics to a [`Report`].
//!
//! ```text
//! text -> events -> tree of nodes -> variables filled in -> long form -> extended, merged, included -> model
//! ```

mod canonical;
pub mod csv;
mod dotenv;
mod extensions;
mod fields;
mod files;
mod interpolate;
mod load;
mod merge;
pub mod model;
mod node;
mod place;
mod redact;
#[cfg(test)]
mod reference;
mod report;
pub mod route_text;
pub mod text;
mod variables;
pub mod words;
pub mod yaml;

pub use dotenv::{format as format_env_file, parse_stored as parse_stored_variables};
pub use files::{Files, join};
pub use load::{Source, Values, load, project_variables};
pub use node::{Key, Map, MergeTag, Node, Value};
pub use place::{At, KeyPath, SourceLocation};
pub use report::{Finding, Report};

use model::Project;

/// A project, read and checked.
#[derive(Debug, Clone)]
pub struct Loaded {
    /// What it says.
    pub project: Project,
    /// The same as one tree, which can be written out and read again.
    pub tree: Node,
    /// What secrets and configs hold that are made of variables.
    pub values: Values,
}

/// Names profiles, with commas between them, where none are given.
const PROFILES: &str = "COMPOSE_PROFILES";

/// Names the project, whatever its files call it.
const PROJECT_NAME: &str = "COMPOSE_PROJECT_NAME";

/// Reads a project with the services of these profiles; of those that `COMPOSE_PROFILES` names if none are given. Whether it
/// is any good is up to the report.
pub fn read(source: &Source, profiles: &[String], report: &Report) -> Option<Loaded> {
    let (mut tree, values, variables) = load(source, report)?;
    let mut project = Project::read(&tree, report);
    let variable = |name: &str| (source.variable)(name).or_else(|| variables.get(name).cloned());
    let is_other = |name: &String| !name.is_empty() && project.name.as_deref() != Some(name);
    if let Some(value) = variable(PROJECT_NAME).filter(is_other) {
        project.name = Some(At { value, place: SourceLocation::outside("STACK"), path: KeyPath::root() });
    }
    let named = variable(PROFILES).unwrap_or_default();
    let named = named.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned);
    let named: Vec<String> = if profiles.is_empty() { named.collect() } else { profiles.to_vec() };
    project.choose(&named, report);
    project.resolve_followers(report);
    project.check_names(report);
    project.expand_volumes_from(report);
    project.resolve_links(report);
    if let Some(services) =
        tree.as_map_mut().and_then(|root| root.get_mut("services")).and_then(Node::as_map_mut)
    {
        services.retain(|name, _| project.any_service(name).is_some());
    }
    project.expand_pre_start(report);
    Some(Loaded { project, tree, values })
}

/// A property test configuration with a fixed seed.
#[cfg(test)]
fn seeded() -> proptest::test_runner::Config {
    proptest::test_runner::Config { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..Default::default() }
}
