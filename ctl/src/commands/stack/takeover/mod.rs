//! `stack deploy --replace-containers`: hands a Compose project's data and ports to a new stack.
//!
//! ```text
//! check, pull -> stop the containers -> release -+- succeeded -> remove the containers
//!                                                +- otherwise -> remove the stack -> start the containers
//! ```
//!
//! Each side starts only after the other has stopped, so a client that dies at any step leaves at most one writer.

mod checks;
mod error;
mod networks;

pub use checks::find_project;
pub use error::TakeoverError;

use super::Session;
use crate::{
    client::Client,
    commands::{container::start::start, volume_transfer},
    error::CliError,
    output::deploy_summary::DeployOutcome,
};
use deployment::{
    convert::{
        NAMESPACE,
        takeover::{Container, Obstacle, Plan},
    },
    project::LoadedProject,
};
use proto::{
    model::writers::COMPOSE_PROJECT_LABEL,
    wire::{
        ApplyStackRequest, ContainerRestartPolicy, ContainerState, GetStackRequest, ListContainersRequest,
        ListLocalNetworksRequest, LocalContainer, Release, RemoveContainerRequest, RemoveLocalNetworkRequest,
        RemoveStackRequest, StopContainerRequest, UpdateContainerRequest,
        container_restart_policy::Condition, release::State,
    },
};
use std::time::Duration;
use tokio::{
    signal::unix::{Signal, SignalKind, signal},
    time::{Instant, sleep},
};
use tonic::{Code, Status};

const POLL_PERIOD: Duration = Duration::from_millis(250);
/// The time that the node gets to release the ports of the removed stack.
const PORTS_TIMEOUT: Duration = Duration::from_secs(10);

/// A takeover that must be ended with [`Takeover::finish`].
pub struct Takeover {
    stack: String,
    plan: Plan,
    /// Catches the signals that would end the process while the project is stopped.
    pub signals: Signals,
    /// Whether the deployment may have been sent.
    may_be_applied: bool,
    networks: networks::Released,
}

/// SIGINT, SIGTERM and SIGHUP.
pub struct Signals([Signal; 3]);

impl Signals {
    fn catch() -> std::io::Result<Self> {
        Ok(Self([
            signal(SignalKind::interrupt())?,
            signal(SignalKind::terminate())?,
            signal(SignalKind::hangup())?,
        ]))
    }

    /// Runs `work` until a signal arrives. One that arrived since the previous call counts too.
    pub async fn guard<T>(&mut self, work: impl Future<Output = Result<T, CliError>>) -> Result<T, CliError> {
        let [interrupt, terminate, hangup] = &mut self.0;
        tokio::select! {
            biased;
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            _ = hangup.recv() => {}
            result = work => return result,
        }
        Err(CliError::Canceled("the containers were not replaced".to_owned()))
    }
}

impl Takeover {
    /// Checks a takeover and pulls its images. Returns `None` without containers, and for a dry run.
    pub async fn prepare(
        session: &Session,
        client: &Client,
        read: &LoadedProject,
        request: &ApplyStackRequest,
        containers: &[Container],
    ) -> Result<Option<Self>, CliError> {
        let Some(spec) = request.spec.as_ref().filter(|_| !containers.is_empty()) else { return Ok(None) };
        let plan = match Plan::new(containers, spec) {
            // A dry run builds nothing, so it cannot read the `VOLUME` paths of those images.
            Err(obstacle @ Obstacle::Anonymous { .. }) if request.dry_run && checks::has_builds(spec) => {
                session.printer.warning(&format!(
                    "unless a built image declares the volume, the takeover fails: {obstacle}"
                ));
                return Ok(None);
            }
            plan => plan.map_err(TakeoverError::Obstacle)?,
        };
        checks::copies_are_new(client, &plan).await?;
        checks::dry_run(client, read, request, &plan.in_place).await?;
        if request.dry_run {
            for container in &plan.containers {
                session.printer.note(&format!("Would replace container {}", container.name));
            }
            return Ok(None);
        }
        checks::pull_images(session, client, spec).await;
        let signals = Signals::catch().map_err(CliError::Signal)?;
        Ok(Some(Self {
            stack: read.stack.clone(),
            plan,
            signals,
            may_be_applied: false,
            networks: Default::default(),
        }))
    }

    /// Stops the containers, dependents first, copies their anonymous volumes, and releases their networks.
    pub async fn stop(
        &mut self,
        session: &Session,
        client: &Client,
        read: &LoadedProject,
        request: &ApplyStackRequest,
    ) -> Result<(), CliError> {
        // A signal does not cancel this loop: a container that is still stopping could not be started again.
        for container in self.plan.containers.iter().rev() {
            session.printer.note(&format!("Stopping container {}", container.name));
            // After a reboot, `always` would start it in addition to the stack.
            replace_always(client, container, Condition::UnlessStopped).await?;
            let stop = StopContainerRequest { container: container.id.clone(), ..Default::default() };
            client.node().stop_container(stop).await.map_err(CliError::node)?;
        }
        for (copy, original) in &self.plan.copies {
            session.printer.note(&format!("Copying anonymous volume {original} to {copy}"));
            self.signals.guard(volume_transfer::copy(session, original, copy, &self.stack)).await?;
        }
        if let Some(spec) = &request.spec {
            let containers = Vec::from_iter(self.plan.containers.iter().map(|it| it.id.as_str()));
            self.networks.release(client, spec, &containers).await?;
        }
        // The copies affect placement, and a container may have written its first data while it stopped.
        let data = [self.plan.in_place.as_slice(), self.plan.copied.as_slice()].concat();
        self.signals.guard(checks::dry_run(client, read, request, &data)).await?;
        if stack_exists(client, &self.stack).await? {
            return Err(TakeoverError::Deployed(self.stack.clone()).into());
        }
        self.may_be_applied = true;
        Ok(())
    }

    /// Removes the containers after a successful deployment, and otherwise restores the project.
    pub async fn finish(
        self,
        session: &Session,
        result: Result<DeployOutcome, CliError>,
        release: Option<&Release>,
    ) -> Result<DeployOutcome, CliError> {
        let stack = &self.stack;
        let remedy = format!("remove them with `docker compose -p {stack} down`, without --volumes");
        let error = match (result, release.map(Release::state)) {
            // A signal after the release only ends the wait for routes.
            (Ok(DeployOutcome::Succeeded), _) | (Err(CliError::Canceled(_)), Some(State::Succeeded)) => {
                if let Err(error) = self.remove_project(session).await {
                    let cause = error.report();
                    session
                        .printer
                        .warning(&format!("stopped containers or their networks remain: {cause}; {remedy}"));
                }
                return Ok(DeployOutcome::Succeeded);
            }
            (result, Some(State::Superseded)) => {
                session.printer.warning(&format!(
                    "a newer release has started, so the containers stay stopped: {remedy}"
                ));
                return result;
            }
            // A closed pipe would exit with 0.
            (Err(error), _) if error.exit_status() != 0 => error,
            _ => TakeoverError::Unfinished(stack.clone()).into(),
        };
        // Only a new Ctrl-C ends the restoration: a closing terminal sends SIGHUP more than once.
        let cause = tokio::select! {
            restored = self.restore_project(session) => match restored {
                Ok(()) => return Err(error),
                Err(cause) => cause.report(),
            },
            Ok(()) = tokio::signal::ctrl_c() => "interrupted".to_owned(),
        };
        session.printer.note(&format!("shoal: error: {}", error.report()));
        Err(TakeoverError::NotRestored { stack: stack.clone(), cause }.into())
    }

    /// Removes the containers without their volumes, and the local networks, which would hide the stack's of the same name.
    async fn remove_project(&self, session: &Session) -> Result<(), CliError> {
        let client = session.client().await?;
        for container in self.plan.containers.iter().rev() {
            session.printer.note(&format!("Removing container {}", container.name));
            let request =
                RemoveContainerRequest { container: container.id.clone(), force: false, volumes: false };
            client.node().remove_container(request).await.map_err(CliError::node)?;
        }
        let listed = client.engine().list_local_networks(ListLocalNetworksRequest {}).await;
        for network in listed.map_err(CliError::node)?.into_inner().networks {
            if network.spec.is_some_and(|spec| spec.labels.get(COMPOSE_PROJECT_LABEL) == Some(&self.stack)) {
                let request = RemoveLocalNetworkRequest { network: network.id };
                client.engine().remove_local_network(request).await.map_err(CliError::node)?;
            }
        }
        Ok(())
    }

    async fn restore_project(&self, session: &Session) -> Result<(), CliError> {
        // The deployment may have failed with its connection.
        let (client, stack) = (session.client().await?, &self.stack);
        if self.may_be_applied && stack_exists(&client, stack).await? {
            session.printer.note(&format!("Removing stack {stack}, and waiting for its tasks to stop"));
            let request = RemoveStackRequest { stack: stack.clone(), variables: false };
            client.control().remove_stack(request).await.map_err(CliError::cluster)?;
            // The managers do not wait for the tasks of a node that they consider down.
            while stack_exists(&client, stack).await? || runs_tasks(&client, stack).await? {
                sleep(POLL_PERIOD).await;
            }
        } else if stack_exists(&client, stack).await.unwrap_or(false) {
            // Another client has deployed it.
            return Err(TakeoverError::Deployed(stack.clone()).into());
        }
        let mut result = self.networks.restore(&client).await;
        for container in &self.plan.containers {
            let restored = restore_container(&client, container).await;
            result = result.and(restored);
        }
        result?;
        session.printer.note(&format!("Restored the containers of Compose project {stack}"));
        for copy in self.plan.copies.keys().filter(|_| self.may_be_applied) {
            session.printer.note(&format!(
                "Keeping volume {copy}, which the tasks may have written to; the containers use its original"
            ));
        }
        Ok(())
    }
}

async fn restore_container(client: &Client, container: &Container) -> Result<(), CliError> {
    replace_always(client, container, Condition::Always).await?;
    if !container.was_running {
        return Ok(());
    }
    let deadline = Instant::now() + PORTS_TIMEOUT;
    while let Some(refusal) = start(client, &container.id).await? {
        if Instant::now() >= deadline {
            let message = format!("cannot start container {}: {}", container.name, refusal.reason);
            return Err(CliError::node(Status::failed_precondition(message)));
        }
        sleep(POLL_PERIOD).await;
    }
    Ok(())
}

/// Sets the restart policy of a container that had `restart: always`.
async fn replace_always(
    client: &Client,
    container: &Container,
    condition: Condition,
) -> Result<(), CliError> {
    if container.restarts_always {
        let restart = Some(ContainerRestartPolicy { condition: condition.into(), max_retries: 0 });
        let request =
            UpdateContainerRequest { container: container.id.clone(), restart, ..Default::default() };
        client.engine().update_container(request).await.map_err(CliError::node)?;
    }
    Ok(())
}

async fn local_containers(client: &Client) -> Result<Vec<LocalContainer>, CliError> {
    let listed =
        client.node().list_containers(ListContainersRequest::default()).await.map_err(CliError::node)?;
    Ok(listed.into_inner().containers)
}

/// Returns whether a task of the stack has a process on this node.
async fn runs_tasks(client: &Client, stack: &str) -> Result<bool, CliError> {
    Ok(local_containers(client).await?.iter().any(|listed| {
        let owner = listed.task.as_ref().and_then(|task| task.spec.as_ref()?.labels.get(NAMESPACE));
        let state = listed.details.as_ref().map(|details| details.state());
        owner.is_some_and(|owner| owner == stack)
            && matches!(state, Some(ContainerState::Running | ContainerState::Paused))
    }))
}

async fn stack_exists(client: &Client, stack: &str) -> Result<bool, CliError> {
    match client.control().get_stack(GetStackRequest { stack: stack.to_owned() }).await {
        // The managers also match ID prefixes.
        Ok(found) => Ok(found.into_inner().spec.is_some_and(|spec| spec.name == stack)),
        Err(status) if status.code() == Code::NotFound => Ok(false),
        Err(status) => Err(CliError::cluster(status)),
    }
}
