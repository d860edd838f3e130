//! The response of the managers, as the user sees it.

use super::{anonymous_volumes, images::Pinned};
use crate::{
    error::DeployError,
    frontend::Notice,
    output::{ports, release_order, stack_changes, start_first},
};
use docker_core::node::hostname;
use health::quote;
use proto::{
    client::Client,
    wire::{ApplyStackResponse, ListNodesRequest, Node, stack_change::Kind},
};

/// The result of a deployment or of a dry run.
pub struct Outcome {
    /// The managers' response.
    pub applied: ApplyStackResponse,
    /// The lines that name each changed object, or after a dry run the diff.
    pub changes: String,
    /// The notices about the result.
    pub notices: Vec<Notice>,
}

/// Formats the response to a dry run.
pub(super) async fn diff(
    client: &Client,
    applied: &ApplyStackResponse,
    show_values: bool,
) -> Result<String, DeployError> {
    let nodes = client.control().list_nodes(ListNodesRequest {}).await?.into_inner().nodes;
    let named = |node: &Node| (node.id.clone(), hostname(node).to_owned());
    let mut text = stack_changes::planned(&applied.changes, &nodes.iter().map(named).collect(), show_values)?;
    let spec = applied.stack.as_ref().and_then(|stack| stack.spec.as_ref());
    let order = spec.map(|spec| release_order::lines(spec, &applied.changes)).unwrap_or_default();
    if !order.is_empty() {
        text += &format!("order:\n    {}\n", order.join("\n    "));
    }
    Ok(quote::escaped_lines(&text))
}

/// Returns the notices about tasks that are not placed or replaced as the user may expect.
pub(super) fn notices(applied: &ApplyStackResponse, pinned: &Pinned) -> Vec<Notice> {
    let mut notices: Vec<Notice> = applied.services.iter().filter_map(start_first::notice).collect();
    notices.extend(data_warnings(applied));
    notices.extend(pinned.notes.iter().cloned().map(Notice::Note));
    let changed = applied
        .changes
        .iter()
        .filter(|it| it.before != it.after)
        .filter_map(|it| Some((it.before.as_ref(), it.after.as_ref()?)));
    notices.extend(ports::notes(changed, &applied.services).into_iter().map(Notice::Note));
    notices.extend(anonymous_volumes::notices(applied, &pinned.services));

    notices
}

/// Returns the managers' warnings about volumes and host paths.
pub fn data_warnings(applied: &ApplyStackResponse) -> impl Iterator<Item = Notice> {
    applied.warnings.iter().map(|warning| Notice::Warning(quote::one_line(warning)))
}

/// Gives the services whose updates wait their new specs, which notices and URLs are about.
pub(super) fn with_new_specs(mut applied: ApplyStackResponse) -> ApplyStackResponse {
    let entries = applied.release.as_ref().map(|release| release.services.as_slice()).unwrap_or_default();
    for service in &mut applied.services {
        let Some(spec) = &mut service.spec else { continue };
        let waits = entries.iter().any(|it| it.name == spec.name && !it.waiting_for.is_empty());
        let change = applied.changes.iter().find(|it| it.kind() == Kind::Service && it.name == spec.name);
        if waits && let Some(after) = change.and_then(|change| change.after.as_ref()) {
            service.previous_spec = Some(std::mem::replace(spec, after.clone()));
        }
    }
    applied
}
