//! Acts on the nodes' comparisons of tracked files with the volumes that hold data.

use super::{Plan, Survey};
use compose::At;
use proto::{
    file_list::digest_of_paths,
    model::sent_paths::SentPaths,
    wire::{InspectProjectRequest, InspectProjectResponse, TrackedFiles},
};
use std::{collections::BTreeSet, path::Path};

/// The number of files that a message names.
const NAMED_MAX: usize = 10;

/// A comparison that must precede the deployment.
pub struct Check {
    pub(super) at: At<String>,
    pub(super) files: TrackedFiles,
}

impl Check {
    /// Returns the request whose response goes to [`Plan::resolve`].
    pub fn request(&self, stack: &str) -> InspectProjectRequest {
        InspectProjectRequest {
            stack: stack.to_owned(),
            paths: vec![self.at.value.clone()],
            tracked: Some(self.files.clone()),
            ..Default::default()
        }
    }
}

impl Plan {
    /// Reports each conflict as an error, or with `overwrite` allows the nodes to replace those files.
    pub fn resolve(
        &mut self,
        survey: &Survey,
        check: &Check,
        response: &InspectProjectResponse,
        overwrite: bool,
    ) {
        let (at, source) = (&check.at, &check.files.source);
        let Some(mut sent) = self.sent.remove(source) else { return };
        let (is_file, tracked) = (sent.is_file, sent.tracked.get_or_insert_default());
        let checkout = Path::new(&survey.checkout.directory).join(at.as_str());
        let mut failures: Vec<_> = response.failures.iter().map(|it| (&it.hostname, &it.error)).collect();
        for node in &response.nodes {
            let Some(found) = node.found.as_ref().and_then(|it| it.tracked.as_ref()) else { continue };
            if !found.error.is_empty() {
                failures.push((&node.hostname, &found.error));
            }
            tracked.revision = tracked.revision.wrapping_add(u64::from(found.has_changes));
            tracked.keep.extend(still_present(&checkout, &found.dropped));
            // Clearing out the old directory of a moved path must not delete the files in its volume.
            let missing = still_tracked(survey, at, &found.dropped);
            if source.starts_with('/') && !missing.is_empty() {
                let (files, node) = (names(at, &missing), &node.hostname);
                self.fail(at, &format!(
                    "has moved to node {node}, and this checkout lacks files that Git tracks: {files}; run `git restore` \
                     to keep them there, or `git rm` to delete them"
                ));
            }
            let mut conflicts = found.conflicts.clone();
            conflicts.retain(|path| !tracked.keep.iter().any(|kept| Path::new(path).starts_with(kept)));
            if conflicts.is_empty() {
                continue;
            }
            let (files, node) =
                (if is_file { at.value.clone() } else { names(at, &conflicts) }, &node.hostname);
            if overwrite {
                tracked.overwrite.push(format!(
                    "{} {} {}",
                    digest_of_paths(&conflicts),
                    survey.now_ms,
                    found.copy_id
                ));
                self.decisions.insert(format!("{files}: overwritten on node {node}"));
            } else {
                self.fail(at, &format!(
                    "has files that changed both on node {node} and in this checkout: {files}; save the node's versions \
                     with `shoal cp` if you need them, then deploy with --overwrite-project-files"
                ));
            }
        }
        for (node, error) in failures {
            self.fail(at, &format!("cannot be updated on node {node}: {error}"));
        }
        self.sent.insert(source.clone(), sent);
    }
}

/// Returns a line for each sent path of a service whose tracked files have not all reached a node that runs it.
pub fn undelivered(service: &str, paths: &SentPaths, response: &InspectProjectResponse) -> Vec<String> {
    let mut lines = Vec::new();
    for node in response.nodes.iter().filter(|node| node.running.iter().any(|name| name == service)) {
        for (source, sent) in paths {
            let Some(found) = node.found.as_ref().and_then(|it| it.undelivered.get(source)) else { continue };
            if !found.error.is_empty() {
                lines.push(format!(
                    "{} on node {} (cannot be checked: {})",
                    sent.path, node.hostname, found.error
                ));
            } else if found.digest == sent.digest.as_str() && !found.paths.is_empty() {
                let files = if sent.is_file { sent.path.clone() } else { names(&sent.path, &found.paths) };
                lines.push(format!("{files} on node {}", node.hostname));
            }
        }
    }
    lines
}

/// Returns the topmost paths that have left Git, but are wholly in the checkout, as after `git rm --cached`.
fn still_present(checkout: &Path, dropped: &[String]) -> Vec<String> {
    let mut present: BTreeSet<&Path> = dropped.iter().map(Path::new).collect();
    for gone in dropped.iter().filter(|path| checkout.join(path).symlink_metadata().is_err()) {
        for path in Path::new(gone).ancestors() {
            present.remove(path);
        }
    }
    let topmost = present.iter().filter(|path| path.parent().is_none_or(|parent| !present.contains(parent)));
    topmost.map(|path| path.display().to_string()).collect()
}

/// Returns the paths below `parent` that have left the checkout, but not Git.
fn still_tracked(survey: &Survey, parent: &str, dropped: &[String]) -> Vec<String> {
    let tracked = survey.tracked_below(parent).unwrap_or_default();
    let checkout = Path::new(&survey.checkout.directory).join(parent);
    let mut missing = dropped.to_vec();
    missing
        .retain(|path| tracked.contains(Path::new(path)) && checkout.join(path).symlink_metadata().is_err());
    missing
}

fn names(parent: &str, files: &[String]) -> String {
    let named: Vec<String> = files.iter().take(NAMED_MAX).map(|file| format!("{parent}/{file}")).collect();
    match files.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}
