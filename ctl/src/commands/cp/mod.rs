//! `cp`.

pub(crate) mod local;
mod place;
mod side;
mod transfer;

use super::{Session, container_stream::open_task, resolve_target};
use crate::{args::cp::CpArgs, error::CliError, output::sizes};
use docker_core::container::file::base;
use local::{FilesError, Root};
use place::{End, Landing, landing};
use proto::wire::{CopyInRequest, CopyOutRequest, container_request::Action};
use side::Side;
use std::{
    io::{self, IsTerminal, Write},
    path::Path,
};
use transfer::{Archive, receive, send};

/// Says why files are not copied.
#[derive(Debug, thiserror::Error)]
pub enum CopyFailed {
    /// No container is named.
    #[error("either SOURCE or TARGET must be in a container: use CONTAINER:PATH, such as web.1:/etc/hosts")]
    NoContainer,
    /// Two containers.
    #[error("copying between containers is not supported: copy to a local path first")]
    TwoContainers,
    /// Nothing is there.
    #[error("`{0}` not found")]
    Missing(String),
    /// A folder is needed.
    #[error("`{0}` is not a directory")]
    NoFolder(String),
    /// A folder can't take the place of a file.
    #[error("cannot overwrite file `{0}` with a directory")]
    OverFile(String),
    /// Links that lead to each other.
    #[error("too many levels of symbolic links in `{0}`")]
    Links(String),
    /// Nobody wants an archive on a terminal.
    #[error("cannot write an archive to a terminal: redirect the output, or specify a directory")]
    Terminal,
    /// Files can't be read or written here.
    #[error(transparent)]
    Files(#[from] FilesError),
    /// Standard input can't be read.
    #[error("cannot read standard input")]
    Input(#[source] io::Error),
    /// The folder that relative paths begin at.
    #[error("cannot determine the current directory")]
    Here(#[source] io::Error),
    /// Not all came.
    #[error("the connection to the container's node was lost; the copy is incomplete")]
    Lost,
}

/// Copies files out of a container, or into it.
pub async fn run(session: &Session, args: CpArgs) -> Result<(), CliError> {
    let ends = (End::parse(&args.source), End::parse(&args.target));
    let size = match ends {
        (End::Container { .. }, End::Container { .. }) => return Err(CopyFailed::TwoContainers.into()),
        (End::Container { name, path }, to) => copy_out(session, &args, &name, path, to).await?,
        (from, End::Container { name, path }) => copy_in(session, &args, from, &name, path).await?,
        (End::Pipe | End::Here(_), End::Pipe | End::Here(_)) => return Err(CopyFailed::NoContainer.into()),
    };
    if !args.quiet && args.target != "-" {
        session.printer.note(&format!("Successfully copied {} to {}", sizes::decimal(size), args.target));
    }
    Ok(())
}

async fn copy_out(
    session: &Session,
    args: &CpArgs,
    container: &str,
    path: String,
    to: End,
) -> Result<u64, CliError> {
    if matches!(to, End::Pipe) && io::stdout().is_terminal() {
        return Err(CopyFailed::Terminal.into());
    }
    let client = session.client().await?;
    // All is asked of the same container, whatever its service does meanwhile.
    let task = resolve_target::one(&client, container).await?;
    let there = Side::There { client: &client, task: &task };
    let (path, name) = (there.source(path.clone(), args.follow_link).await?, base(&path).to_owned());
    let found = there.look(&path).await?.ok_or_else(|| CopyFailed::Missing(args.source.clone()))?;
    let request =
        |name, keep_owners| Action::CopyOut(CopyOutRequest { path: path.clone(), name, keep_owners });
    match to {
        End::Here(target) => {
            let (target, at) = Side::Here.follow(side::absolute(&target)?).await?;
            let Landing { folder, name } =
                landing(&name, found.is_directory, &target, at.map(|at| at.is_directory))?;
            let root = Root::open(Path::new(&folder)).map_err(CopyFailed::from)?;
            let keep_owners = args.archive;
            let sent = open_task(&client, &task, request(name, keep_owners)).await?;
            receive(sent, move |archive| local::unpack(&root, local::Content::Copy { keep_owners }, archive))
                .await
        }
        _ => {
            let sent = open_task(&client, &task, request(name, true)).await?;
            let out = |mut pieces: Archive| {
                // A reader that has gone has what it wants.
                let _ = io::copy(&mut pieces, &mut io::stdout().lock()).and_then(|_| io::stdout().flush());
                Ok(())
            };
            receive(sent, out).await
        }
    }
}

async fn copy_in(
    session: &Session,
    args: &CpArgs,
    from: End,
    container: &str,
    path: String,
) -> Result<u64, CliError> {
    let client = session.client().await?;
    let task = resolve_target::one(&client, container).await?;
    let there = Side::There { client: &client, task: &task };
    let (target, at) = there.follow(path).await?;
    let at = at.map(|at| at.is_directory);
    // Docker's --archive assigns the files to the container's user, while Shoal's keeps their numeric owners.
    let as_container_user = args.archive && session.is_docker();
    let request = |path| Action::CopyIn(CopyInRequest { path, as_container_user, ..Default::default() });
    match from {
        End::Here(source) => {
            let path = Side::Here.source(side::absolute(&source)?, args.follow_link).await?;
            let found = Side::Here.look(&path).await?.ok_or_else(|| CopyFailed::Missing(source.clone()))?;
            let Landing { folder, name } = landing(base(&source), found.is_directory, &target, at)?;
            let keep_owners = args.archive;
            let taken = open_task(&client, &task, request(folder)).await?;
            let pack = move |to: &mut dyn Write| {
                Ok(local::pack(Path::new(&path), Path::new(&name), keep_owners, to)?)
            };
            send(taken, pack).await
        }
        _ if at != Some(true) => Err(CopyFailed::NoFolder(args.target.clone()).into()),
        _ => {
            let taken = open_task(&client, &task, request(target)).await?;
            let pass_on = |to: &mut dyn Write| {
                io::copy(&mut io::stdin().lock(), to).and_then(|_| to.flush()).map_err(CopyFailed::Input)
            };
            send(taken, pass_on).await
        }
    }
}
