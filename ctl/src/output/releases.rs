//! The list of a stack's releases, and the consequences of one that did not succeed.

use super::{
    listing::{Listing, Row},
    times,
};
use docker_core::{times::rfc3339, words};
use gotmpl::Value;
use proto::wire::{Release, ReleaseService, release::State};

/// The fields of `stack history`.
pub const LISTING: Listing = Listing {
    fields: &[
        ("Release", "RELEASE"),
        ("CreatedAt", "CREATED AT"),
        ("Created", "CREATED"),
        ("User", "USER"),
        ("Commit", "COMMIT"),
        ("Outcome", "OUTCOME"),
        ("Message", "MESSAGE"),
        ("Changed", "CHANGED"),
        ("Restores", "RESTORES"),
        ("Error", "ERROR"),
        ("Snapshot", "SNAPSHOT"),
    ],
    table: "{{.Release}}\t{{.Created}}\t{{.User}}\t{{.Commit}}\t{{.Outcome}}\t{{.Restores}}\t{{.Message}}\t{{.Error}}",
    quiet: "{{.Release}}",
};

/// Returns the row of a release. `shorten` abbreviates its commit.
pub fn row(release: &Release, shorten: bool, now_ms: i64) -> Row {
    let commit = if shorten { words::short_commit(&release.commit) } else { release.commit.clone() };
    let restores = if release.restores > 0 { release.restores.to_string() } else { String::new() };
    let error = release.failure.as_ref().map(|failure| format!("{}: {}", failure.service, failure.reason));
    Row::from([
        ("Release", Value::from(release.number.to_string())),
        ("CreatedAt", Value::from(rfc3339(release.created_at))),
        ("Created", Value::from(times::ago(release.created_at, now_ms))),
        ("User", Value::from(words::release_user(release))),
        ("Commit", Value::from(commit)),
        ("Outcome", Value::from(words::release(release))),
        ("Message", Value::from(release.message.as_str())),
        ("Changed", Value::from(names(release, |service| service.changed && !service.withdrawn))),
        ("Restores", Value::from(restores)),
        ("Error", Value::from(error.unwrap_or_default())),
        ("Snapshot", Value::from(release.snapshot.as_str())),
    ])
}

/// Returns the last lines of the error of a deployment or rollback.
pub fn consequences(stack: &str, release: &Release) -> Vec<String> {
    let mut lines = Vec::new();
    let kept = names(release, |service| service.withdrawn);
    if !kept.is_empty() {
        lines.push(format!("these services were not updated, and stay as they were: {kept}"));
    }
    let outcome = match release.state() {
        State::Succeeded => return lines,
        State::Failed => "failed",
        State::Superseded => "was superseded by a newer one",
        State::Running | State::Unspecified => "continues in the background",
    };
    lines.push(format!("release {} {outcome}: see 'shoal stack history {stack}'", release.number));
    lines
}

/// Returns the number of the rollback that the failure of a release started.
pub fn rolled_back_by(release: &Release) -> Option<u64> {
    release.failure.as_ref().map(|failure| failure.rolled_back_by).filter(|number| *number > 0)
}

/// Returns the command that restores the first snapshot since the release that a rollback restores. `all` is oldest first.
pub fn restore_hint(stack: &str, rollback: &Release, all: &[Release]) -> Option<String> {
    let Release { number, snapshot, .. } =
        all.iter().find(|it| it.number > rollback.restores && !it.snapshot.is_empty())?;
    Some(format!(
        "To also return the data to before release {number}, run: shoal stack restore --snapshot {snapshot} {stack}"
    ))
}

fn names(release: &Release, is_listed: impl Fn(&ReleaseService) -> bool) -> String {
    let listed = release.services.iter().filter(|service| is_listed(service));
    listed.map(|service| service.name.as_str()).collect::<Vec<_>>().join(", ")
}
