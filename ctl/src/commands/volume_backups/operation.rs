//! Starts operations on volumes, shows their progress, and cancels them on Ctrl-C.

use super::overview;
use crate::{
    args::service::WaitArgs,
    client::Client,
    commands::{Session, retry, service::converge},
    error::CliError,
    output::{progress::Goal, quote, screen, volume_operations},
};
use proto::wire::{
    ListServicesRequest, StartVolumeOperationRequest, StartVolumeOperationResponse, VolumeOperation,
    VolumeOperationRequest,
    start_volume_operation_request::{Kind, Move},
};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tonic::Status;

/// Runs operations one after another.
pub struct Operations<'a> {
    session: &'a Session,
    /// The current connection, which is replaced if its manager fails.
    pub client: Client,
    /// One listener for all operations, so that no Ctrl-C is lost between them.
    pub interrupts: Signal,
}

impl<'a> Operations<'a> {
    /// Connects. From then on, Ctrl-C no longer kills the process.
    pub async fn connect(session: &'a Session) -> Result<Self, CliError> {
        let client = session.client().await?;
        Ok(Self { session, client, interrupts: signal(SignalKind::interrupt()).map_err(CliError::Signal)? })
    }

    /// Moves a volume and waits for its services. The leader chooses the destination if `to_node` is empty.
    pub async fn relocate(
        &mut self,
        volume: &str,
        from_node: Option<String>,
        to_node: String,
    ) -> Result<VolumeOperation, CliError> {
        let moved = self.run(volume, from_node, Kind::Relocate(Move { to_node })).await?;
        self.session.printer.note(&format!("Moved {} to node {}", moved.volumes.join(", "), moved.hostname));
        self.await_services(&moved).await?;
        Ok(moved)
    }

    /// Starts an operation, and returns it once it has succeeded.
    pub async fn run(
        &mut self,
        volume: &str,
        node: Option<String>,
        kind: Kind,
    ) -> Result<VolumeOperation, CliError> {
        let (volume, node) = (volume.to_owned(), node.unwrap_or_default());
        let request = StartVolumeOperationRequest { volume, node, kind: Some(kind), dry_run: false };
        let started = self.client.volume_backups().start_volume_operation(request).await;
        self.finish(started.map_err(CliError::cluster)?.into_inner()).await
    }

    /// Follows an operation that has started, and returns it once it has succeeded.
    pub async fn finish(
        &mut self,
        started: StartVolumeOperationResponse,
    ) -> Result<VolumeOperation, CliError> {
        started.warnings.iter().for_each(|warning| self.session.printer.warning(warning));
        let operation = started.operation.unwrap_or_default();
        if let Some(at) = operation.snapshot_created_at {
            self.session.printer.note(&format!(
                "Restoring {}",
                volume_operations::snapshot_with_age(&operation.snapshot, at)
            ));
        }
        // Polling only reads, so it can be dropped at any point.
        let finished = tokio::select! {
            finished = Box::pin(follow(self.session, &mut self.client, &operation)) => finished?,
            _ = self.interrupts.recv() => return Err(self.cancel(&operation).await),
        };
        if !finished.error.is_empty() {
            return Err(CliError::cluster(Status::aborted(volume_operations::outcome(&finished))));
        }
        Ok(finished)
    }

    /// Cancels an operation, and waits for its outcome or a second Ctrl-C.
    async fn cancel(&mut self, operation: &VolumeOperation) -> CliError {
        let (session, client) = (self.session, &mut self.client);
        let title = volume_operations::title(operation);
        session.printer.note(&format!("Canceling {title}; press Ctrl-C again to stop waiting"));
        let canceled = Box::pin(async {
            let request = VolumeOperationRequest { id: operation.id.clone() };
            let sent = retry::until_over(session, client, async |client: &Client| {
                client.volume_backups().cancel_volume_operation(request.clone()).await.map(Some)
            });
            if let Err(error) = sent.await {
                session.printer.warning(&error.report());
            }
            follow(session, client, operation).await
        });
        tokio::select! {
            finished = canceled => match finished {
                Ok(finished) => CliError::Canceled(volume_operations::outcome(&finished)),
                Err(error) => error,
            },
            _ = self.interrupts.recv() => CliError::Canceled(volume_operations::unknown_outcome(operation)),
        }
    }

    /// Waits until the services that a finished operation stopped run again.
    pub async fn await_services(&mut self, operation: &VolumeOperation) -> Result<(), CliError> {
        if operation.services.is_empty() {
            return Ok(());
        }
        // Waiting only reads. It is polled second, because it would treat Ctrl-C as success.
        tokio::select! {
            biased;
            _ = self.interrupts.recv() => {
                let outcome = volume_operations::outcome(operation);
                Err(CliError::Canceled(format!("{outcome}, and its services are starting: see 'shoal status'")))
            }
            running = Box::pin(until_running(self.session, &mut self.client, operation)) => running,
        }
    }
}

/// Shows an operation's progress until it has finished, and then its notes.
async fn follow(
    session: &Session,
    client: &mut Client,
    operation: &VolumeOperation,
) -> Result<VolumeOperation, CliError> {
    let printer = &session.printer;
    let mut previous = VolumeOperation::default();
    let finished = retry::until_over(session, client, async |client: &Client| {
        let request = VolumeOperationRequest { id: operation.id.clone() };
        let current = client.volume_backups().get_volume_operation(request).await?.into_inner();
        let line = volume_operations::progress(&current);
        let drawn = usize::from(!previous.id.is_empty());
        match printer.drawing_size() {
            Some(_) if current.is_finished => printer.aside(screen::redraw(drawn, &[])),
            Some([width, _]) => printer.aside(screen::redraw(drawn, &[quote::shorten(&line, width)])),
            None if volume_operations::has_advanced(&previous, &current) => printer.note(&line),
            None => {}
        }
        previous = current.clone();
        Ok(current.is_finished.then_some(current))
    });
    let finished =
        finished.await.inspect_err(|_| printer.warning(&volume_operations::unknown_outcome(operation)))?;
    finished.notes.iter().for_each(|note| printer.note(note));
    Ok(finished)
}

async fn until_running(
    session: &Session,
    client: &mut Client,
    operation: &VolumeOperation,
) -> Result<(), CliError> {
    let (services, backups) = retry::until_over(session, client, async |client: &Client| {
        let services = client.control().list_services(ListServicesRequest {}).await?.into_inner().services;
        Ok(Some((services, overview(client).await?)))
    })
    .await?;
    let mut waiting = Vec::new();
    // A job is not expected to keep running.
    for service in services.iter().filter(|service| service.job.is_none()) {
        let Some(spec) = service.spec.as_ref().filter(|it| operation.services.contains(&it.name)) else {
            continue;
        };
        match backups.volumes.iter().find(|it| it.is_unreachable && it.services.contains(&spec.name)) {
            Some(volume) => waiting.push(format!(
                "service {} still waits for volume {} on node {}: see 'shoal status'",
                spec.name, volume.name, volume.hostname
            )),
            None => {
                let args = WaitArgs { detach: None, quiet: false };
                converge::wait(session, client.clone(), service, Goal::Restart, &args).await?;
            }
        }
    }
    if waiting.is_empty() { Ok(()) } else { Err(CliError::NotLive(waiting)) }
}
