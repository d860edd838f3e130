//! `run`.

use super::{
    Session, attach,
    container::{
        create::create,
        start::{attach_stream, await_removal, has_exited, start},
    },
    exec::ExecFailed,
    streams::{Joining, Muted},
};
use crate::{args::run::RunArgs, error::CliError};
use std::io::{self, IsTerminal};

/// Creates and starts a container. In the foreground, forwards its streams and exits with its exit code.
pub async fn run(session: &Session, args: RunArgs) -> Result<(), CliError> {
    let (stdin, tty, auto_remove) = (args.create.interactive, args.create.tty, args.create.rm);
    if tty && stdin && !args.detach && !io::stdin().is_terminal() {
        return Err(ExecFailed::NoTerminal.into());
    }
    let not_run = |error: CliError| CliError::NotRun(Box::new(error));
    let keys = attach::keys(args.detach_keys.as_deref()).map_err(|problems| not_run(problems.into()))?;
    let (client, id) = create(session, &args.create, args.detach).await.map_err(not_run)?;
    let stream = match args.detach {
        true => None,
        false => Some(attach_stream(&client, &id, stdin).await.map_err(not_run)?.0),
    };
    if let Some(refusal) = start(&client, &id).await.map_err(not_run)? {
        if auto_remove {
            drop(stream);
            await_removal(&client, &id).await;
        }
        return Err(ExecFailed::refused(refusal).into());
    }
    let Some(stream) = stream else { return Ok(session.printer.line(&proto::container_id::long(&id))?) };
    let is_muted = |name: &str| {
        !args.attach.is_empty() && !args.attach.iter().any(|given| given.eq_ignore_ascii_case(name))
    };
    let muted = Muted { stdout: is_muted("stdout"), stderr: is_muted("stderr") };
    if muted.stdout && muted.stderr {
        session.printer.line(&proto::container_id::long(&id))?;
    }
    let joining = Joining {
        stdin,
        tty,
        keys: Some(keys),
        is_main: true,
        signals: args.sig_proxy,
        detach: false,
        muted,
    };
    let parted = joining.join(session, stream).await;
    if auto_remove && has_exited(&parted) {
        await_removal(&client, &id).await;
    }
    parted.map(drop)
}
