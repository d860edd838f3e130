//! The filters of the container list.

use crate::{
    container::{
        names::{container_name, resolve},
        parts::KnownContainer,
        ports::{self, Port},
    },
    filters::{FilterError, Filters},
    words,
};
use proto::{
    image_reference::{DEFAULT_TAG, Parts, canonical_name},
    wire::ContainerState,
};
use std::{cmp::Reverse, collections::BTreeSet};

/// The filter keys of the container list.
pub const FILTERS: &[&str] = &[
    "ancestor",
    "before",
    "exited",
    "expose",
    "health",
    "id",
    "is-task",
    "isolation",
    "label",
    "name",
    "network",
    "publish",
    "since",
    "status",
    "volume",
];

const STATES: [&str; 7] = ["created", "restarting", "running", "removing", "paused", "exited", "dead"];
const HEALTHS: [&str; 4] = ["starting", "healthy", "unhealthy", "none"];

/// Returns the containers that match, newest first. Stopped ones need `all`, a limit or a `status` filter.
pub fn chosen(
    containers: Vec<KnownContainer>,
    filters: &Filters,
    all: bool,
    limit: Option<usize>,
) -> Result<Vec<KnownContainer>, FilterError> {
    chosen_with(containers, filters, all, limit, &BTreeSet::new())
}

/// Like [`chosen`], where the `ancestor` filter also matches the images with these IDs.
pub fn chosen_with(
    mut containers: Vec<KnownContainer>,
    filters: &Filters,
    all: bool,
    limit: Option<usize>,
    ancestors: &BTreeSet<String>,
) -> Result<Vec<KnownContainer>, FilterError> {
    validate(filters)?;
    let is_task = filters.flag("is-task")?;
    let before = creation_order(&containers, filters, "before")?.into_iter().min();
    let since = creation_order(&containers, filters, "since")?.into_iter().max();
    let includes_stopped = all || limit.is_some() || !filters.values("status").is_empty();
    containers.retain(|known| {
        (includes_stopped || known.is_running())
            && is_task.is_none_or(|is_task| is_task != known.is_standalone())
            && before.as_ref().is_none_or(|before| order(known) < *before)
            && since.as_ref().is_none_or(|since| order(known) > *since)
            && (ancestors.contains(known.image_id())
                || filters.any("ancestor", |image| has_image(known, image)))
            && matches(known, filters)
    });
    containers.sort_by_cached_key(|known| Reverse(order(known)));
    containers.truncate(limit.unwrap_or(usize::MAX));
    Ok(containers)
}

fn validate(filters: &Filters) -> Result<(), FilterError> {
    let check = |key: &str, expected: &'static str, is_valid: fn(&str) -> bool| {
        let bad = filters.values(key).iter().find(|value| !is_valid(value));
        bad.map_or(Ok(()), |value| Err(invalid(key, value, expected)))
    };
    check("status", "created, restarting, running, removing, paused, exited or dead", |it| {
        STATES.contains(&it)
    })?;
    check("health", "starting, healthy, unhealthy or none", |it| HEALTHS.contains(&it))?;
    check("exited", "an exit code", |it| it.parse::<i32>().is_ok())?;
    check("expose", "PORT[-PORT][/PROTOCOL]", |it| ports::parse(it).is_ok())?;
    check("publish", "PORT[-PORT][/PROTOCOL]", |it| ports::parse(it).is_ok())
}

fn invalid(key: &str, value: &str, expected: &'static str) -> FilterError {
    FilterError::Value { key: key.to_owned(), value: value.to_owned(), expected }
}

/// Returns the sort key: the creation time, and the ID for containers from the same millisecond.
fn order(known: &KnownContainer) -> (i64, String) {
    (known.task_ref().created_at, known.id().to_owned())
}

/// Returns the sort keys of the containers that a filter names.
fn creation_order(
    all: &[KnownContainer],
    filters: &Filters,
    key: &str,
) -> Result<Vec<(i64, String)>, FilterError> {
    let find = |name: &String| {
        resolve(all, name)
            .map(order)
            .map_err(|_| invalid(key, name, "the name or ID of an existing container"))
    };
    filters.values(key).iter().map(find).collect()
}

fn matches(known: &KnownContainer, filters: &Filters) -> bool {
    let (name, labels) = (known.name(), known.labels());
    filters.any("id", |prefix| known.long_id().starts_with(prefix))
        && [name.as_str()]
            .into_iter()
            .chain(container_name(known.task_ref()))
            .any(|name| filters.any_pattern("name", name) || filters.any_pattern("name", &format!("/{name}")))
        && filters.labels("label", |key| labels.get(key).map(String::as_str))
        && filters.any("status", |state| known.state_name() == state)
        && filters.any("health", |health| known.health() == health)
        && filters.any("exited", |code| {
            known.state() == ContainerState::Exited && code.parse() == Ok(known.exit_code())
        })
        && filters.any("isolation", |isolation| isolation == "default")
        && filters.any("network", |wanted| {
            known
                .endpoints()
                .iter()
                .any(|(name, endpoint)| name == wanted || endpoint.network_id.starts_with(wanted))
        })
        && filters.any("volume", |wanted| {
            known.mounts().iter().any(|mount| mount.shown() == wanted || mount.destination == wanted)
        })
        && filters.any("expose", |wanted| has_port(known, wanted, |port| Some(port.private)))
        && filters.any("publish", |wanted| has_port(known, wanted, |port| port.public))
}

fn has_port(known: &KnownContainer, wanted: &str, number: fn(&Port) -> Option<u32>) -> bool {
    let Ok((numbers, protocol)) = ports::parse(wanted) else { return false };
    let is_wanted = |port: &Port| {
        port.protocol == words::protocol(protocol)
            && number(port).is_some_and(|number| numbers.contains(&number))
    };
    known.ports().iter().any(is_wanted)
}

/// Whether a container was created from this image ID, or from this name. A name without a tag matches every tag.
fn has_image(known: &KnownContainer, wanted: &str) -> bool {
    let id = known.image_id().trim_start_matches("sha256:");
    let prefix = wanted.trim_start_matches("sha256:");
    let (own, wanted) = (Parts::split(&known.spec().image), Parts::split(wanted));
    let is_named = canonical_name(own.name) == canonical_name(wanted.name)
        && wanted.tag.is_none_or(|tag| tag == own.tag.unwrap_or(DEFAULT_TAG))
        && wanted.digest.is_none_or(|digest| Some(digest) == own.digest);
    is_named || (!prefix.is_empty() && id.starts_with(prefix))
}
