//! The layers of a container, for diff, export and commit, and their sizes.

use super::Containers;
use crate::{board::Reader, build::unmap_xattr, executor::Node};
use proto::{
    blocking,
    error_chain::Chain,
    model::{DesiredState, ServiceSpec, Task, TaskId, standalone::ContainerOptions},
};
use std::{
    collections::BTreeMap,
    error::Error,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};
use tracing::warn;
use worker_core::{
    own_task::{self, FindError, is_own},
    templates,
};
use worker_runtime::ContainerLayers;

/// The kernel's overflow ID, for an owner that the container does not have.
const NOBODY: u32 = 65_534;

/// The reason why the layers of a container cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ContainerFilesError {
    /// No container on this node has the name or ID.
    #[error("no such container on this node: {0}; for a service's task, run the command on its node")]
    NotFound(String),
    /// Several IDs have the prefix.
    #[error("container ID prefix {0} is ambiguous: use a longer prefix")]
    Ambiguous(String),
    /// The task has no container.
    #[error("container {0} has no file system: start it first")]
    NoRoot(TaskId),
    /// The container has no image.
    #[error(
        "container {0} is an edge proxy, which has no files or programs: see `shoal service logs shoal-edge`"
    )]
    Proxy(TaskId),
    /// The container's files may be incomplete.
    #[error("container {0} is being removed")]
    Removed(TaskId),
    /// An error of the task store or the runtime.
    #[error(transparent)]
    Other(Box<dyn Error + Send + Sync>),
}

fn other(error: impl Error + Send + Sync + 'static) -> ContainerFilesError {
    ContainerFilesError::Other(Box::new(error))
}

/// The layers and settings of a container in any state. A `--rm` container stays while this exists.
pub struct ContainerFiles {
    node: Arc<Node>,
    /// With its templates filled in.
    task: Task,
    options: ContainerOptions,
    layers: ContainerLayers,
    _reader: Reader,
}

impl Containers {
    /// Finds a standalone container by its name, or any container by a prefix of its ID.
    pub async fn files(&self, name: &str) -> Result<ContainerFiles, ContainerFilesError> {
        let (node, board, name) = (self.0.node.clone(), self.0.board.clone(), name.to_owned());
        blocking(move || -> Result<ContainerFiles, ContainerFilesError> {
            let tasks = board.candidates(&name).into_iter().filter_map(|id| node.ledger.task(id).transpose());
            let mut task = find(&tasks.collect::<Result<Vec<_>, _>>().map_err(other)?, &name)?.clone();
            if task.spec.task.edge {
                return Err(ContainerFilesError::Proxy(task.id));
            }
            let reader = board.reader(task.id);
            let layers =
                node.runtime.layers(task.id).map_err(other)?.ok_or(ContainerFilesError::NoRoot(task.id))?;
            let options =
                node.ledger.own_task(task.id).map_err(other)?.map(|own| own.options).unwrap_or_default();
            if let Ok(Some(spec)) = templates::fill(&task, &node.description) {
                task.spec = Arc::new(spec);
            }
            Ok(ContainerFiles { node, task, options, layers, _reader: reader })
        })
        .await
    }

    /// Adds up the file sizes in the writable layers of containers, in bytes. No IDs means all containers.
    pub async fn writable_sizes(
        &self,
        ids: Vec<String>,
    ) -> Result<BTreeMap<TaskId, u64>, ContainerFilesError> {
        let (node, board) = (self.0.node.clone(), &self.0.board);
        let known = ids.iter().filter_map(|id| id.parse().ok()).filter(|id| board.state(*id).is_some());
        let ids = if ids.is_empty() { board.ids() } else { known.collect() };
        blocking(move || -> Result<BTreeMap<TaskId, u64>, ContainerFilesError> {
            let mut sizes = BTreeMap::new();
            for id in ids {
                let upper = node.runtime.dir(id).upper();
                let size = match worker_files::content_size(&upper) {
                    // It is being removed.
                    Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
                    size => size.map_err(other)?,
                };
                sizes.insert(id, size.saturating_sub(mtab_size(&upper).unwrap_or(0)));
            }
            Ok(sizes)
        })
        .await
    }
}

/// Returns the size of the symlink that the runtime adds to a writable layer.
fn mtab_size(upper: &Path) -> Option<u64> {
    let stat = worker_files::Root::open(upper).ok()?.stat(Path::new("etc/mtab")).ok()??;
    stat.link_target.map(|target| target.as_os_str().len() as u64)
}

fn find<'a>(tasks: &'a [Task], name: &str) -> Result<&'a Task, ContainerFilesError> {
    // The name in a service task's spec is that of its service.
    let candidates = tasks.iter().filter(|task| is_own(task) || task.id.to_string().starts_with(name));
    own_task::find(candidates, name).map_err(|error| match error {
        FindError::Missing(name) => ContainerFilesError::NotFound(name),
        FindError::Several(name) => ContainerFilesError::Ambiguous(name),
    })
}

impl ContainerFiles {
    /// Returns the container's ID.
    pub fn id(&self) -> TaskId {
        self.task.id
    }

    /// Returns the container's spec.
    pub fn spec(&self) -> &ServiceSpec {
        &self.task.spec
    }

    /// Returns the options of a standalone container, and the defaults for a service's task.
    pub fn options(&self) -> &ContainerOptions {
        &self.options
    }

    /// Returns the layers of the image, lowest first.
    pub fn image_layers(&self) -> &[PathBuf] {
        &self.layers.lower_dirs
    }

    /// Returns the overlayfs upper directory, which a running container can change at any time.
    pub fn writable_layer(&self) -> &Path {
        &self.layers.upper
    }

    /// Translates a file's owner on the node to the IDs in the container.
    pub fn unmap_owner(&self, uid: u32, gid: u32) -> (u32, u32) {
        match &self.layers.users {
            Some(map) => (map.users.inside(uid).unwrap_or(NOBODY), map.groups.inside(gid).unwrap_or(NOBODY)),
            None => (uid, gid),
        }
    }

    /// Translates the IDs in an ACL or a file capability likewise.
    pub fn unmap_xattr(&self, name: &str, value: Vec<u8>) -> Vec<u8> {
        match &self.layers.users {
            Some(map) => unmap_xattr(name, value, map),
            None => value,
        }
    }

    /// Runs `work` on a read-only mount of the image and the writable layer. Blocks.
    pub fn with_root<T: Send>(&self, work: impl FnOnce(&Path) -> T + Send) -> Result<T, ContainerFilesError> {
        let done = self.node.runtime.view_root(self.task.id, |root, _| work(root)).map_err(other)?;
        done.ok_or(ContainerFilesError::Removed(self.task.id))
    }

    /// Runs `work` while the container is paused. One that is stopped or already paused stays so. Blocks.
    pub fn while_paused<T>(&self, work: impl FnOnce() -> T) -> Result<T, ContainerFilesError> {
        let id = self.task.id;
        if !self.node.runs.pause(id).map_err(other)? {
            return Ok(work());
        }
        self.emit("pause", &[]);
        let done = work();
        match self.node.runs.resume(id) {
            Ok(true) => self.emit("unpause", &[]),
            Ok(false) => {}
            Err(error) => warn!(task = %id, error = %Chain(&error), "cannot unpause container after commit"),
        }
        Ok(done)
    }

    /// Fails if the container's removal has started, because files that were read before may then be missing. Blocks.
    pub fn check_exists(&self) -> Result<(), ContainerFilesError> {
        let task = self.node.ledger.task(self.task.id).map_err(other)?;
        if task.is_some_and(|task| task.desired != DesiredState::Remove) && self.layers.upper.exists() {
            Ok(())
        } else {
            Err(ContainerFilesError::Removed(self.task.id))
        }
    }

    /// Emits an event for a standalone container.
    pub fn emit(&self, action: &str, attributes: &[(&str, String)]) {
        self.node.events.emit_container(&self.task, action, attributes);
    }
}
