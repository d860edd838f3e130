//! `attach`.

use super::{
    Session,
    container_stream::open,
    exec::ExecFailed,
    streams::{Joining, size},
};
use crate::{args::views::AttachArgs, error::CliError};
use docker_core::detach_keys::DetachKeys;
use proto::{
    model::Problems,
    wire::{AttachRequest, container_output::Kind, container_request::Action},
};
use std::io::{self, IsTerminal};

/// Joins this program with a container's main process, and ends with its exit code.
pub async fn run(session: &Session, args: AttachArgs) -> Result<(), CliError> {
    let keys = keys(args.detach_keys.as_deref())?;
    let client = session.client().await?;
    let wanted = AttachRequest { stdin: !args.no_stdin, terminal: size() };
    let mut conversation = open(&client, &args.target, Action::Attach(wanted)).await?;
    let Some(Kind::Attached(attached)) = conversation.next().await? else {
        return Err(ExecFailed::Lost.into());
    };
    // What is not typed does not belong on a terminal, where it would find no end.
    let stdin = attached.stdin && (!attached.terminal || io::stdin().is_terminal());
    let (tty, signals) = (attached.terminal, args.sig_proxy);
    let joining = Joining { stdin, tty, keys: Some(keys), is_main: true, signals, detach: false };
    joining.join(session, conversation).await.map(drop)
}

/// The keys that leave a container, as they are given.
pub fn keys(given: Option<&str>) -> Result<DetachKeys, Problems> {
    DetachKeys::parse(given.unwrap_or_default()).map_err(|error| Problems::one("--detach-keys", error))
}
