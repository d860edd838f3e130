//! `attach`.

use super::{
    Session, container,
    container_stream::{ContainerRoute, open},
    exec::ExecFailed,
    streams::{Joining, Muted, size},
};
use crate::{args::views::AttachArgs, client::Client, error::CliError};
use docker_core::detach_keys::DetachKeys;
use proto::{
    model::Problems,
    wire::{AttachRequest, ContainerState, container_output::Kind, container_request::Action},
};
use std::io::{self, IsTerminal};

/// Joins this program with a container's main process, and ends with its exit code.
pub async fn run(session: &Session, args: AttachArgs) -> Result<(), CliError> {
    let keys = keys(args.detach_keys.as_deref())?;
    let client = session.client().await?;
    let wanted = AttachRequest { stdin: !args.no_stdin, terminal: size() };
    // Checked first, so that a container that exits right after the attach still reports its exit code.
    let obstacle = obstacle(&client, &args.target).await;
    let mut conversation = open(&client, &args.target, Action::Attach(wanted)).await?;
    if let (Some(reason), ContainerRoute::Here(_)) = (obstacle, &conversation.way) {
        return Err(ExecFailed::Refused { reason, code: 1 }.into());
    }
    let Some(Kind::Attached(attached)) = conversation.next().await? else {
        return Err(ExecFailed::Lost.into());
    };
    // What is not typed does not belong on a terminal, where it would find no end.
    let stdin = attached.stdin && (!attached.terminal || io::stdin().is_terminal());
    let (tty, signals) = (attached.terminal, args.sig_proxy);
    let joining = Joining {
        stdin,
        tty,
        keys: Some(keys),
        is_main: true,
        signals,
        detach: false,
        muted: Muted::default(),
    };
    joining.join(session, conversation).await.map(drop)
}

/// Returns why the standalone container with this name cannot be attached to. The daemon would wait for its next start.
async fn obstacle(client: &Client, name: &str) -> Option<String> {
    let containers = container::all(client).await.ok()?;
    let known = container::find(&containers, name).ok().filter(|known| known.is_standalone())?;
    let reason = match known.state() {
        ContainerState::Exited => format!("is not running: use 'shoal start --attach {name}'"),
        ContainerState::Paused => format!("is paused: run 'shoal unpause {name}' first"),
        ContainerState::Restarting => "is restarting: wait until it runs".to_owned(),
        ContainerState::Created | ContainerState::Running | ContainerState::Removing => return None,
    };
    Some(format!("container {name} {reason}"))
}

/// The keys that leave a container, as they are given.
pub fn keys(given: Option<&str>) -> Result<DetachKeys, Problems> {
    DetachKeys::parse(given.unwrap_or_default()).map_err(|error| Problems::one("--detach-keys", error))
}
