//! Copies files out of a container and into it, whether it runs or not.

use super::{Containers, refusal, say};
use crate::executor::Node;
use build_core::compression::decompress;
use futures::{Stream, StreamExt};
use proto::{
    blocking,
    error_chain::Chain,
    model::TaskId,
    wire::{
        ContainerInput, ContainerOutput, ContainerRefusal, CopyInRequest, CopyOutRequest, FoundFile,
        LookRequest, ProgramEnded, container_input, container_output::Kind,
    },
};
use std::{
    convert::Infallible,
    error::Error,
    fs,
    future::pending,
    io, iter,
    path::{Path, PathBuf},
    thread,
    time::Duration,
};
use tokio::sync::mpsc;
use worker_core::{
    oci_spec::users,
    user_map::{IdMap, UserMap},
};
use worker_files::{Cutter, FileStat, FilesError, Owners, Pieces, Root, UnpackOptions};

/// Pieces of an archive that may wait to be written.
pub(super) const PIECES_MAX: usize = 4;
/// The attempts to open the root of a container, and the delay between them.
const ATTEMPTS_MAX: usize = 250;
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// The most bytes that are read of `/etc/passwd` and `/etc/group`.
const ACCOUNTS_BYTES_MAX: u64 = 4 << 20;

/// The access to the root of a container that does not run.
#[derive(Clone, Copy)]
enum Access {
    Read,
    Write,
    /// A write to a service's task, which never runs again.
    Rejected,
}

impl Containers {
    /// Describes the file at a path.
    pub(super) async fn look(&self, task: TaskId, wanted: LookRequest) -> Result<Kind, ContainerRefusal> {
        let stat = move |root: &Root| -> Result<FoundFile, ContainerRefusal> {
            let path = Path::new(&wanted.path);
            let Some(stat) = root.stat(path).map_err(|error| failed(&error))? else {
                return Ok(FoundFile::default());
            };
            // A loop of symlinks has no resolved target.
            let resolved = stat.link_target.as_ref().and_then(|_| root.resolve(path).ok());
            Ok(file(stat, resolved))
        };
        self.in_root(task, Access::Read, stat).await.map(Kind::File)
    }

    /// Sends the file or directory at a path as an archive.
    pub(super) async fn copy_out(
        &self,
        task: TaskId,
        CopyOutRequest { path, name, keep_owners }: CopyOutRequest,
        outputs: &mpsc::Sender<ContainerOutput>,
    ) -> Result<(), ContainerRefusal> {
        let to = outputs.clone();
        let owners = if keep_owners { Owners::Kept } else { Owners::Target };
        let pack = move |root: &Root| {
            root.pack(Path::new(&path), Path::new(&name), owners, stdout_writer(&to))
                .map_err(|error| failed(&error))
        };
        self.in_root(task, Access::Read, pack).await?;
        self.emit_copy(task, "archive-path");
        say(outputs, Kind::Ended(ProgramEnded { code: 0 })).await;
        Ok(())
    }

    /// Extracts an archive, which may be compressed, into a directory.
    pub(super) async fn copy_in(
        &self,
        task: TaskId,
        CopyInRequest { path, as_container_user, replace_types }: CopyInRequest,
        inputs: impl Stream<Item = ContainerInput> + Send + Unpin,
        outputs: &mpsc::Sender<ContainerOutput>,
    ) -> Result<(), ContainerRefusal> {
        let user = if as_container_user { self.user_of(task).await? } else { None };
        let access = if self.0.board.own_task(task).is_some() { Access::Write } else { Access::Rejected };
        let (pieces, mut queue) = mpsc::channel::<Vec<u8>>(PIECES_MAX);
        let unpack = move |root: &Root| -> Result<(), ContainerRefusal> {
            let owner = user.as_deref().map(|user| owner_in(root, user)).transpose()?;
            let options = UnpackOptions { owners: Owners::Kept, owner, replace_types };
            let archive = decompress(Pieces::new(|| queue.blocking_recv()));
            let archive = archive.map_err(|error| failed(&FilesError::Archive(error)))?;
            root.unpack_with(Path::new(&path), options, archive).map_err(|error| failed(&error))
        };
        tokio::select! {
            unpacked = self.in_root(task, access, unpack) => unpacked?,
            never = forward_stdin(inputs, pieces) => match never {},
        }
        self.emit_copy(task, "extract-to-dir");
        say(outputs, Kind::Ended(ProgramEnded { code: 0 })).await;
        Ok(())
    }

    /// Returns the `USER[:GROUP]` of a container or of its image, if either has one.
    async fn user_of(&self, task: TaskId) -> Result<Option<String>, ContainerRefusal> {
        let node = self.0.node.clone();
        let stored = blocking(move || node.ledger.task(task)).await.map_err(|error| failed(&error))?;
        let own =
            stored.and_then(|task| task.spec.task.container.user.clone()).filter(|user| !user.is_empty());
        let image = self.0.node.images.held(&task.to_string()).await.map_err(|error| failed(&error))?;
        Ok(own.or(image.map(|image| image.config.user)).filter(|user| !user.is_empty()))
    }

    fn emit_copy(&self, task: TaskId, action: &str) {
        if let Some(task) = self.0.board.own_task(task) {
            self.0.node.events.emit_container(&task, action, &[]);
        }
    }

    /// Runs `work` once, on the root of the container's main process, or else on a mount of its layers and volumes.
    async fn in_root<T: Send + 'static>(
        &self,
        task: TaskId,
        access: Access,
        mut work: impl FnMut(&Root) -> Result<T, ContainerRefusal> + Send + 'static,
    ) -> Result<T, ContainerRefusal> {
        let node = self.0.node.clone();
        blocking(move || -> Result<T, ContainerRefusal> {
            // While a container starts or exits, neither root may be available.
            for _ in 0..ATTEMPTS_MAX {
                if let Some(root) = running(&node, task)? {
                    return root.in_its_name(&mut work).map_err(|error| failed(&error))?;
                }
                if let Some(done) = in_stopped(&node, task, access, &mut work)? {
                    return Ok(done);
                }
                if !node.runtime.dir(task).path().exists() {
                    break;
                }
                thread::sleep(RETRY_DELAY);
            }
            Err(refusal(format!("container {task} is not running, and has no file system")))
        })
        .await
    }
}

/// Returns a blocking writer that sends its bytes as `stdout` messages.
pub(super) fn stdout_writer(outputs: &mpsc::Sender<ContainerOutput>) -> impl io::Write {
    Cutter::new(move |chunk: Vec<u8>| {
        let output = ContainerOutput { kind: Some(Kind::Stdout(chunk)) };
        outputs.blocking_send(output).map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe))
    })
}

/// Forwards `stdin` messages to a channel, and closes it after the last one. Never returns.
pub(super) async fn forward_stdin(
    mut inputs: impl Stream<Item = ContainerInput> + Send + Unpin,
    chunks: mpsc::Sender<Vec<u8>>,
) -> Infallible {
    while let Some(ContainerInput { kind: Some(container_input::Kind::Stdin(chunk)) }) = inputs.next().await {
        if chunks.send(chunk).await.is_err() {
            break;
        }
    }
    drop(chunks);
    pending().await
}

/// Runs `work` on the root of a stopped container. Returns `None` if it runs, or has no root.
fn in_stopped<T: Send>(
    node: &Node,
    task: TaskId,
    access: Access,
    work: impl FnOnce(&Root) -> Result<T, ContainerRefusal> + Send,
) -> Result<Option<T>, ContainerRefusal> {
    let open = |path: &Path, users: Option<UserMap>| {
        Root::open(path).map(|root| with_users(root, users)).map_err(|error| failed(&error))
    };
    let done = match access {
        Access::Read => {
            node.runtime.files_left(task, |path, users| open(path, users).and_then(|root| work(&root)))
        }
        Access::Write => node.runtime.edit_files_left(task, |path, users| -> Result<T, ContainerRefusal> {
            open(path, users)?.in_its_name(work).map_err(|error| failed(&error))?
        }),
        Access::Rejected => {
            return Err(refusal(format!(
                "container {task} is not running: files can only be copied out of it"
            )));
        }
    };
    done.map_err(|error| failed(&error))?.transpose()
}

/// Resolves `USER[:GROUP]` with the container's own account files.
fn owner_in(root: &Root, user: &str) -> Result<(u32, u32), ContainerRefusal> {
    let read =
        |path: &str| root.read_text(Path::new(path), ACCOUNTS_BYTES_MAX).map_err(|error| failed(&error));
    let identity = users::resolve(Some(user), &[], &read("/etc/passwd")?, &read("/etc/group")?);
    identity.map(|identity| (identity.uid, identity.gid)).map_err(|error| failed(&error))
}

/// The files of a container that runs, as its main process sees them.
fn running(node: &Node, task: TaskId) -> Result<Option<Root>, ContainerRefusal> {
    let Some(running) = node.runtime.running(task).map_err(|error| failed(&error))? else { return Ok(None) };
    let root = Root::open(Path::new(&format!("/proc/{}/root", running.pid())));
    // Had it ended before, the number might be another process's by now, and the files the node's.
    let processes = node.runtime.processes(task).map_err(|error| failed(&error))?;
    if !processes.iter().any(|process| process.pid == running.pid()) {
        return Ok(None);
    }
    let root = root.map_err(|error| failed(&error))?;
    Ok(Some(with_users(root, users_of(running.pid()))))
}

fn with_users(root: Root, users: Option<UserMap>) -> Root {
    match users {
        Some(users) => root.with_users(users),
        None => root,
    }
}

fn failed(error: &(dyn Error + 'static)) -> ContainerRefusal {
    let read_only = iter::successors(Some(error), |&error| error.source())
        .filter_map(|error| error.downcast_ref::<io::Error>())
        .any(|error| error.kind() == io::ErrorKind::ReadOnlyFilesystem);
    ContainerRefusal { read_only, ..refusal(Chain(error).to_string()) }
}

/// Whom the users of a process are on the node, if they are others there.
fn users_of(pid: u32) -> Option<UserMap> {
    let read = |of: &str| fs::read_to_string(format!("/proc/{of}")).ok()?.parse::<IdMap>().ok();
    let map = UserMap { users: read(&format!("{pid}/uid_map"))?, groups: read(&format!("{pid}/gid_map"))? };
    (map.users != read("self/uid_map")?).then_some(map)
}

fn file(
    FileStat { mode, size, modified, link_target }: FileStat,
    resolved_target: Option<PathBuf>,
) -> FoundFile {
    let string =
        |path: Option<PathBuf>| path.map(|path| path.to_string_lossy().into_owned()).unwrap_or_default();
    FoundFile {
        mode,
        size,
        modified_at: modified.saturating_mul(1000),
        link_target: string(link_target),
        resolved_target: string(resolved_target),
    }
}
