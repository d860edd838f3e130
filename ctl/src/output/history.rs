//! The list of the specs that a service had.

use super::{
    listing::{Listing, Row},
    services, times,
};
use docker_core::filters::Filters;
use docker_core::times::rfc3339;
use docker_core::words;
use gotmpl::Value;
use proto::wire::ServiceRevision;

/// What a history shows.
pub const LISTING: Listing = Listing {
    fields: &[
        ("Revision", "REVISION"),
        ("CreatedAt", "CREATED AT"),
        ("Created", "CREATED"),
        ("State", "STATE"),
        ("Image", "IMAGE"),
        ("Changed", "CHANGED"),
        ("Message", "MESSAGE"),
    ],
    table: "{{.Revision}}\t{{.Created}}\t{{.State}}\t{{.Image}}\t{{.Changed}}\t{{.Message}}",
    quiet: "{{.Revision}}",
};

/// The keys a history can be filtered by.
pub const FILTERS: &[&str] = &["revision"];

/// The rows, the present spec first.
pub fn rows(revisions: &[ServiceRevision], filters: &Filters, now_ms: i64) -> Vec<Row> {
    let matches =
        |revision: &&ServiceRevision| filters.any("revision", |wanted| wanted == revision.number.to_string());
    revisions.iter().filter(matches).map(|revision| row(revision, now_ms)).collect()
}

fn row(revision: &ServiceRevision, now_ms: i64) -> Row {
    let rollout = revision.rollout.clone().unwrap_or_default();
    let task = revision.spec.clone().unwrap_or_default().task.unwrap_or_default();
    let origin = match revision.restores {
        0 => None,
        restored => Some(format!("revision {restored} again")),
    };
    let told = Some(rollout.message.clone()).filter(|message| !message.is_empty());
    let message: Vec<_> = [origin, told].into_iter().flatten().collect();
    Row::from([
        ("Revision", Value::from(revision.number.to_string())),
        ("CreatedAt", Value::from(rfc3339(revision.since))),
        ("Created", Value::from(times::ago(revision.since, now_ms))),
        ("State", Value::from(words::rollout(rollout.state()))),
        ("Image", Value::from(services::image_word(services::image(&task)))),
        ("Changed", Value::from(revision.changed.join(", "))),
        ("Message", Value::from(message.join("; "))),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::{
        fixtures,
        listing::{Format, render},
    };

    #[test]
    fn a_history_names_what_each_spec_has_changed() {
        let revision = |number, changed: &[&str]| ServiceRevision {
            number,
            since: fixtures::NOW_MS - 60_000,
            spec: fixtures::web().spec,
            changed: changed.iter().map(ToString::to_string).collect(),
            ..Default::default()
        };
        let revisions = [revision(2, &["image", "env"]), revision(1, &[])];
        let rows = rows(&revisions, &Filters::new([]), fixtures::NOW_MS);
        let format = Format::choose(&LISTING, Some("{{.Revision}}: {{.Changed}}"), false);
        assert_eq!(render(&LISTING, &format, rows).unwrap(), "2: image, env\n1: \n");
    }
}
