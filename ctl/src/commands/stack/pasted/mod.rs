//! `stack diff` and `stack deploy` for Compose files that are pasted into the dashboard.
//!
//! The process is the leader's daemon. So this module has no `Session`, and thus no way to the local socket; it runs no
//! builds and sends no registry credentials.

mod convert;
#[cfg(test)]
mod tests;

use super::{anonymous_volumes, deploy, diff, images, left_over, project::Read, release};
use crate::{
    client::Client, commands::cluster_support, error::CliError, output::stack_changes,
    parse::choice::ResolveImage,
};
use daemon::{TextDeployer, TextDeployment};
use proto::wire::{ApplyStackRequest, EditStackResponse};
use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    thread,
};
use tokio::{
    runtime::Handle,
    sync::{Semaphore, oneshot},
};
use tonic::transport::Channel;

/// Bounds the CPU and memory that pasted stacks take from a manager.
static IN_PROGRESS: Semaphore = Semaphore::const_new(2);
/// The size of the main thread's stack, which the parsers' nesting limits assume.
const THREAD_STACK_BYTES: usize = 8 << 20;

/// Returns the function with which the daemon deploys a stored file.
pub fn text_deployer() -> TextDeployer {
    Arc::new(|channel, stack| Box::pin(run(channel, stack)))
}

/// Converts and applies a stack on its own thread, because conversion is CPU-bound and a `Report` is not `Sync`.
async fn run(channel: Channel, stack: TextDeployment) -> Result<EditStackResponse, String> {
    let permit = IN_PROGRESS.acquire().await;
    let (runtime, client) = (Handle::current(), Client::for_cluster(channel));
    let (mut sender, receiver) = oneshot::channel();
    let work = move || {
        let _permit = permit;
        let applied = async {
            let (read, request) = convert::convert(&stack)?;
            let when = if stack.resolves_tags { ResolveImage::Always } else { ResolveImage::Changed };
            apply(&client, &read, request, when).await
        };
        runtime.block_on(async {
            let outcome = tokio::select! {
                outcome = applied => outcome,
                // A deployment is one transaction, so it can be canceled at any point.
                () = sender.closed() => return,
            };
            let _ = sender.send(outcome.map_err(|error| error.report()));
        });
    };
    let thread = thread::Builder::new().name("pasted-stack".to_owned()).stack_size(THREAD_STACK_BYTES);
    thread
        .spawn(work)
        .map_err(|error| format!("cannot start a thread for the Compose file: {error}; try again"))?;
    receiver.await.map_err(|_| "internal error in the Compose conversion: see the server's log".to_owned())?
}

async fn apply(
    client: &Client,
    read: &Read,
    mut request: ApplyStackRequest,
    when: ResolveImage,
) -> Result<EditStackResponse, CliError> {
    let (prune, spec) = (request.prune, request.spec.get_or_insert_default());
    let mut warnings = cluster_support::mtu_warnings(client, &spec.networks).await;
    let pinned = images::pin(client, read, spec, when, &HashMap::new(), BTreeSet::new()).await?;
    read.reconcile(spec, &pinned.services);
    warnings.extend(anonymous_volumes::keep(client, &mut request, &pinned.services, when, false).await?);
    warnings.extend(read.report.warnings().iter().map(ToString::to_string));
    warnings.extend_from_slice(&pinned.warnings);
    let (applied, text) = if request.dry_run {
        diff::plan(client, read, request).await?
    } else {
        let applied = client
            .control()
            .apply_stack(request)
            .await
            .map_err(|status| read.rejection(status))?
            .into_inner();
        let text = stack_changes::done(&applied.changes).join("\n");
        (release::with_new_specs(applied), text)
    };
    for notice in deploy::notices(&applied, &pinned) {
        warnings.push(
            notice.trim_start_matches("shoal: warning: ").trim_start_matches("shoal: note: ").to_owned(),
        );
    }
    if !prune {
        warnings.extend(left_over::warning(client, &applied).await?);
    }
    Ok(EditStackResponse {
        stack: read.stack.clone(),
        changes: text,
        release: applied.release.as_ref().map_or(0, |release| release.number),
        run: 0,
        differs: stack_changes::differ(&applied.changes),
        warnings,
    })
}
