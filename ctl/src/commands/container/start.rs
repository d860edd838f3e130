//! `start`, and the second half of `run`.

use super::{all, find};
use crate::{
    args::lifecycle::StartArgs,
    client::Client,
    commands::{
        Session, attach,
        container_stream::{ContainerStream, open_here},
        exec::ExecFailed,
        several::Refusals,
        streams::{Joining, Muted, Parting, size},
    },
    error::CliError,
};
use proto::{
    model::Problems,
    wire::{
        AttachRequest, ContainerAttached, ContainerRefusal, StartContainerRequest, WaitContainerRequest,
        container_output::Kind, container_request::Action,
    },
};
use std::{
    io::{self, IsTerminal},
    time::Duration,
};
use tokio::time::timeout;
use tonic::Status;

/// How long to wait for the automatic removal of a container whose exit code is already known.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Starts containers in the order given.
pub async fn run(session: &Session, args: StartArgs) -> Result<(), CliError> {
    if args.attach || args.interactive {
        return run_attached(session, &args).await;
    }
    let client = session.client().await?;
    let mut refusals = Refusals::default();
    for name in &args.containers {
        let started = match start(&client, name).await {
            Ok(Some(refusal)) => {
                let message = format!("cannot start container {name}: {}", refusal.reason);
                Err(CliError::node(Status::failed_precondition(message)))
            }
            started => started,
        };
        if refusals.take(started)?.is_some() {
            session.printer.line(name)?;
        }
    }
    refusals.finish()
}

async fn run_attached(session: &Session, args: &StartArgs) -> Result<(), CliError> {
    let [name] = args.containers.as_slice() else {
        return Err(Problems::one("--attach", "cannot attach to several containers: specify one").into());
    };
    let keys = attach::keys(args.detach_keys.as_deref())?;
    let client = session.client().await?;
    let containers = all(&client).await?;
    let known = find(&containers, name)?;
    let (id, auto_remove) = (known.id(), known.container.remove_when_ended);
    let (stream, attached) = attach_stream(&client, id, args.interactive).await?;
    let (stdin, tty) = (attached.stdin, attached.terminal);
    if stdin && tty && !io::stdin().is_terminal() {
        return Err(ExecFailed::NoTerminal.into());
    }
    if let Some(refusal) = start(&client, id).await? {
        return Err(ExecFailed::refused(refusal).into());
    }
    let joining = Joining {
        stdin,
        tty,
        keys: Some(keys),
        is_main: true,
        signals: true,
        detach: false,
        muted: Muted::default(),
    };
    let parted = joining.join(session, stream).await;
    if auto_remove && has_exited(&parted) {
        await_removal(&client, id).await;
    }
    parted.map(drop)
}

/// Attaches to a container of this node. No output of a later start is lost.
pub(in crate::commands) async fn attach_stream(
    client: &Client,
    id: &str,
    stdin: bool,
) -> Result<(ContainerStream, ContainerAttached), CliError> {
    let mut stream = open_here(client, id, Action::Attach(AttachRequest { stdin, terminal: size() })).await?;
    match stream.next().await? {
        Some(Kind::Attached(attached)) => {
            Ok((stream, ContainerAttached { stdin: stdin && attached.stdin, ..attached }))
        }
        _ => Err(ExecFailed::Lost.into()),
    }
}

/// Starts a container. Returns the reason if its process cannot be started.
pub(in crate::commands) async fn start(
    client: &Client,
    container: &str,
) -> Result<Option<ContainerRefusal>, CliError> {
    let request = StartContainerRequest { container: container.to_owned() };
    let mut outputs = client.node().start_container(request).await.map_err(CliError::node)?.into_inner();
    match outputs.message().await.map_err(CliError::node)?.and_then(|output| output.kind) {
        Some(Kind::Started(_)) => Ok(None),
        Some(Kind::Refused(refusal)) => Ok(Some(refusal)),
        _ => Err(ExecFailed::Lost.into()),
    }
}

/// Whether an attached session ended because the container exited.
pub(in crate::commands) fn has_exited(parted: &Result<Parting, CliError>) -> bool {
    matches!(parted, Ok(Parting::Ended)) || parted.as_ref().is_err_and(CliError::is_told)
}

/// Waits until a `--rm` container is removed, because the next command may reuse its name, ports or volumes.
pub(in crate::commands) async fn await_removal(client: &Client, id: &str) {
    let request = WaitContainerRequest {
        container: id.to_owned(),
        next_end: true,
        removed: true,
        ..Default::default()
    };
    // An error means that it is gone already.
    let _ = timeout(REMOVAL_TIMEOUT, client.node().wait_container(request)).await;
}
