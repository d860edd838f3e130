//! Files copied out of a container, and into one that runs.

use super::{Containers, refusal, say};
use crate::{blocking::blocking, executor::Node};
use futures::{Stream, StreamExt};
use proto::{
    error_chain::Chain,
    model::TaskId,
    wire::{
        ContainerInput, ContainerOutput, ContainerRefusal, CopyInRequest, CopyOutRequest, FoundFile,
        LookRequest, ProgramEnded, container_input, container_output::Kind,
    },
};
use std::{convert::Infallible, error::Error, fs, future::pending, io, path::Path};
use tokio::sync::mpsc;
use worker_core::user_map::{IdMap, UserMap};
use worker_files::{Cutter, FileStat, FilesError, Owners, Pieces, Root};

/// Pieces of an archive that may wait to be written.
const PIECES_MAX: usize = 4;

impl Containers {
    /// Tells what is at a path.
    pub(super) async fn look(&self, task: TaskId, wanted: LookRequest) -> Result<Kind, ContainerRefusal> {
        let found = self.in_files(task, move |root| root.stat(Path::new(&wanted.path))).await?;
        Ok(Kind::File(found.map(file).unwrap_or_default()))
    }

    /// Sends what is at a path.
    pub(super) async fn copy_out(
        &self,
        task: TaskId,
        CopyOutRequest { path, name, keep_owners }: CopyOutRequest,
        outputs: &mpsc::Sender<ContainerOutput>,
    ) -> Result<(), ContainerRefusal> {
        let to = outputs.clone();
        let send = move |piece| {
            let output = ContainerOutput { kind: Some(Kind::Stdout(piece)) };
            to.blocking_send(output).map_err(|_| io::ErrorKind::BrokenPipe.into())
        };
        let owners = if keep_owners { Owners::Kept } else { Owners::Target };
        let pack =
            move |root: &Root| root.pack(Path::new(&path), Path::new(&name), owners, Cutter::new(send));
        self.in_files(task, pack).await?;
        say(outputs, Kind::Ended(ProgramEnded { code: 0 })).await;
        Ok(())
    }

    /// Takes an archive into a folder.
    pub(super) async fn copy_in(
        &self,
        task: TaskId,
        CopyInRequest { path }: CopyInRequest,
        mut inputs: impl Stream<Item = ContainerInput> + Send + Unpin,
        outputs: &mpsc::Sender<ContainerOutput>,
    ) -> Result<(), ContainerRefusal> {
        let (pieces, mut queue) = mpsc::channel(PIECES_MAX);
        let unpack = move |root: &Root| {
            root.unpack(Path::new(&path), Owners::Kept, Pieces::new(|| queue.blocking_recv()))
        };
        let hand_on = async {
            while let Some(ContainerInput { kind: Some(container_input::Kind::Stdin(piece)) }) =
                inputs.next().await
            {
                if pieces.send(piece).await.is_err() {
                    break;
                }
            }
            drop(pieces);
            pending::<Infallible>().await
        };
        tokio::select! {
            unpacked = self.in_running(task, unpack) => unpacked?,
            never = hand_on => match never {},
        }
        say(outputs, Kind::Ended(ProgramEnded { code: 0 })).await;
        Ok(())
    }

    /// Reads something of a container's files: as its main process sees them, or as it has left them.
    async fn in_files<T: Send + 'static>(
        &self,
        task: TaskId,
        work: impl FnOnce(&Root) -> Result<T, FilesError> + Send + 'static,
    ) -> Result<T, ContainerRefusal> {
        let node = self.0.node.clone();
        let done = move || match running(&node, task)? {
            Some(root) => within(&root, work),
            None => in_files_left(&node, task, work),
        };
        blocking(done).await
    }

    /// Changes something of them. One that has ended does not run again, and nobody would ever see it.
    async fn in_running<T: Send + 'static>(
        &self,
        task: TaskId,
        work: impl FnOnce(&Root) -> Result<T, FilesError> + Send + 'static,
    ) -> Result<T, ContainerRefusal> {
        let node = self.0.node.clone();
        let done = move || match running(&node, task)? {
            Some(root) => within(&root, work),
            None => {
                Err(refusal(format!("container {task} is not running: files can only be copied out of it")))
            }
        };
        blocking(done).await
    }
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

fn within<T: Send>(
    root: &Root,
    work: impl FnOnce(&Root) -> Result<T, FilesError> + Send,
) -> Result<T, ContainerRefusal> {
    root.in_its_name(work).map_err(|error| failed(&error))?.map_err(|error| failed(&error))
}

fn in_files_left<T: Send>(
    node: &Node,
    task: TaskId,
    work: impl FnOnce(&Root) -> Result<T, FilesError> + Send,
) -> Result<T, ContainerRefusal> {
    let look = |path: &Path, users| work(&with_users(Root::open(path)?, users));
    let found = node.runtime.files_left(task, look).map_err(|error| failed(&error))?;
    let missing = || refusal(format!("container {task} is not running, and its file system was not kept"));
    found.ok_or_else(missing)?.map_err(|error| failed(&error))
}

fn with_users(root: Root, users: Option<UserMap>) -> Root {
    match users {
        Some(users) => root.with_users(users),
        None => root,
    }
}

fn failed(error: &(dyn Error + 'static)) -> ContainerRefusal {
    refusal(Chain(error).to_string())
}

/// Whom the users of a process are on the node, if they are others there.
fn users_of(pid: u32) -> Option<UserMap> {
    let read = |of: &str| fs::read_to_string(format!("/proc/{of}")).ok()?.parse::<IdMap>().ok();
    let map = UserMap { users: read(&format!("{pid}/uid_map"))?, groups: read(&format!("{pid}/gid_map"))? };
    (map.users != read("self/uid_map")?).then_some(map)
}

fn file(FileStat { mode, size, modified, link_target }: FileStat) -> FoundFile {
    let link_target = link_target.map(|target| target.to_string_lossy().into_owned()).unwrap_or_default();
    FoundFile { mode, size, modified_at: modified.saturating_mul(1000), link_target }
}
