//! Deploys a Compose file that is pasted into the dashboard, or that the cluster stores.
//!
//! The process is the leader's daemon. So nothing is read from its files or environment, no build runs, and no registry credentials
//! are sent.

use crate::{
    build_input::BuildInput,
    error::DeployError,
    frontend::{Frontend, Notice, Output},
    output::stack_changes,
    parse::choice::ResolveImage,
    pipeline::{Deployment, Options, Outcome},
    project::pasted,
};
use proto::{
    client::Client,
    error_chain::full_chain,
    error_detail::StatusExt,
    model::variables::Variables,
    wire::ErrorReason,
    wire::{BuildResult, EditStackResponse, RegistryLogin},
};
use std::{cell::RefCell, thread};
use tokio::{
    runtime::Handle,
    sync::{Semaphore, oneshot},
};
use tonic::Status;
use tonic::transport::Channel;

/// Bounds the CPU and memory that pasted stacks take from a manager.
static IN_PROGRESS: Semaphore = Semaphore::const_new(2);
/// The size of the main thread's stack, which the parsers' nesting limits assume.
const THREAD_STACK_BYTES: usize = 8 << 20;

/// The deployment of a self-contained Compose file.
#[derive(Clone, Default)]
pub struct TextDeployment {
    /// The stack's name; empty for the file's `name`.
    pub stack: String,
    /// The Compose file.
    pub text: String,
    /// All variables.
    pub variables: Variables,
    /// The revision of the source to replace with the file and the variables.
    pub revision: u64,
    /// Whether to remove the stack's objects that the file lacks.
    pub prune: bool,
    /// Whether to resolve unchanged image tags. A change of variables must not upgrade a database.
    pub resolves_tags: bool,
    /// Whether to return the diff, and change nothing.
    pub dry_run: bool,
    /// Whether missing variables, and ports that close, are confirmed.
    pub is_confirmed: bool,
}

/// Deploys a file as the user of `channel`, which leads to a manager. An error is a message for that user.
///
/// It runs on its own thread, because conversion is CPU-bound and a `Report` is not `Sync`.
pub async fn deploy_text(channel: Channel, stack: TextDeployment) -> Result<EditStackResponse, Status> {
    let permit = IN_PROGRESS.acquire().await;
    let (runtime, client) = (Handle::current(), Client::for_cluster(channel));
    let (mut sender, receiver) = oneshot::channel();
    let work = move || {
        let _permit = permit;
        runtime.block_on(async {
            let outcome = tokio::select! {
                outcome = deploy(&client, &stack) => outcome,
                // A deployment is one transaction, so it can be canceled at any point.
                () = sender.closed() => return,
            };
            let _ = sender.send(outcome.map_err(status_of));
        });
    };
    let thread = thread::Builder::new().name("pasted-stack".to_owned()).stack_size(THREAD_STACK_BYTES);
    thread.spawn(work).map_err(|error| {
        Status::unavailable(format!("cannot start a thread for the Compose file: {error}; try again"))
    })?;
    receiver
        .await
        .map_err(|_| Status::internal("internal error in the Compose conversion: see the server's log"))?
}

/// Keeps a request for confirmation recognizable.
fn status_of(error: DeployError) -> Status {
    match error {
        DeployError::Cluster(status) if status.reason() == ErrorReason::ConfirmationRequired => status,
        error => Status::invalid_argument(full_chain(&error)),
    }
}

async fn deploy(client: &Client, stack: &TextDeployment) -> Result<EditStackResponse, DeployError> {
    let (project, frontend) = (pasted::load(stack)?, Pasted::default());
    let mut request = project.request(&frontend, stack.prune, stack.dry_run)?;
    request.is_confirmed |= stack.is_confirmed;
    let options =
        Options::new(if stack.resolves_tags { ResolveImage::Always } else { ResolveImage::Changed });
    let deployment = Deployment::prepare(&frontend, client, &project, request, &options).await?;
    let Outcome { applied, changes, notices } = deployment.apply().await?;
    notices.into_iter().for_each(|notice| frontend.notify(notice));
    Ok(EditStackResponse {
        stack: project.stack,
        changes: changes.trim_end().to_owned(),
        release: applied.release.as_ref().map_or(0, |release| release.number),
        differs: stack_changes::differ(&applied.changes),
        warnings: frontend.messages.take(),
        ..Default::default()
    })
}

/// The frontend of a pasted file, which collects the notices for the response.
#[derive(Default)]
pub(crate) struct Pasted {
    pub messages: RefCell<Vec<String>>,
}

impl Output for Pasted {
    fn notify(&self, notice: Notice) {
        if let Notice::Warning(text) | Notice::Note(text) = notice {
            self.messages.borrow_mut().push(text);
        }
    }
}

impl Frontend for Pasted {
    type Error = DeployError;

    async fn build(&self, _: Vec<(String, BuildInput)>) -> Result<Vec<BuildResult>, DeployError> {
        Err(DeployError::Build("a pasted stack cannot build images".to_owned()))
    }

    fn login(&self, _: &str) -> Result<Option<RegistryLogin>, DeployError> {
        Ok(None)
    }
}
