//! A build plan: the stages that the target needs, with all variables expanded.
//!
//! The serialized form of an [`Operation`] is part of its cache key.

use crate::diagnostic::{Diagnostic, Position};
use serde::Serialize;
use std::collections::BTreeMap;

/// The result of planning.
#[derive(Debug, Clone, PartialEq)]
pub struct Plan {
    /// The needed stages. Each refers only to earlier ones, and the last is the target.
    pub stages: Vec<Stage>,
    /// The target's image config, without `created` and `rootfs`. Its `history` is that of the base image only.
    pub config: serde_json::Map<String, serde_json::Value>,
    /// Problems that do not stop the build.
    pub warnings: Vec<Diagnostic>,
}

/// An image that a Dockerfile uses.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ImageRequest {
    /// A valid reference.
    pub reference: String,
    /// `OS/ARCH[/VARIANT]`.
    pub platform: String,
}

/// A root file system or a directory that a step reads.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// An empty directory.
    Scratch,
    /// An image.
    Image(ImageRequest),
    /// The result of a stage, as an index into [`Plan::stages`].
    Stage(usize),
    /// A context that is not an image, by its name. The main context's name is empty.
    Context(String),
}

/// A `FROM` instruction and those after it.
#[derive(Debug, Clone, PartialEq)]
pub struct Stage {
    /// The lowercase name, or `stage-N` with its index in the Dockerfile.
    pub name: String,
    /// The position of `FROM`.
    pub position: Position,
    /// The initial root file system.
    pub base: Source,
    /// `OS/ARCH[/VARIANT]`.
    pub platform: String,
    /// The base's `ONBUILD` triggers, and then the stage's instructions.
    pub steps: Vec<Step>,
}

/// An instruction that has an entry in the image's history.
#[derive(Debug, Clone, PartialEq)]
pub struct Step {
    /// The position of the instruction, or of `FROM` for a trigger.
    pub position: Position,
    /// The instruction on one line, for progress output.
    pub title: String,
    /// The history entry's `created_by`.
    pub created_by: String,
    /// The change to the file system. `None` if the step only changes the config.
    pub operation: Option<Operation>,
}

/// A change to a stage's file system, which becomes one layer.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub enum Operation {
    /// `RUN`.
    Run(Run),
    /// `COPY` or `ADD`.
    Copy(CopyFiles),
    /// `WORKDIR`, which creates the missing directories.
    Workdir {
        /// An absolute path.
        path: String,
        /// The stage's `USER`, who owns the new directories. Empty for root.
        user: String,
    },
}

/// A command.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Run {
    /// The program and its arguments, including the shell.
    pub args: Vec<String>,
    /// `NAME=VALUE` for each `ENV` and each `ARG` with a value.
    pub env: Vec<String>,
    /// `NAME=VALUE` for the predefined proxy arguments, which are in neither the cache key nor the history.
    #[serde(skip)]
    pub proxy_env: Vec<String>,
    /// `USER[:GROUP]`, or empty for root.
    pub user: String,
    /// An absolute path.
    pub workdir: String,
    /// `--mount`, and the script of a heredoc with a shebang.
    pub mounts: Vec<Mount>,
    /// `--network`.
    pub network: Network,
    /// `--security=insecure`.
    pub is_insecure: bool,
}

/// The network of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum Network {
    /// The build's default.
    Default,
    /// Only loopback.
    None,
    /// The node's network namespace.
    Host,
}

/// The owner and the permissions of a mounted file or directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Access {
    /// The user ID.
    pub uid: u32,
    /// The group ID.
    pub gid: u32,
    /// The permission bits.
    pub mode: u32,
}

/// The behavior of concurrent commands that mount the same cache.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum Sharing {
    /// All use it at once.
    Shared,
    /// A later one gets another cache.
    Private,
    /// A later one waits.
    Locked,
}

/// A mount for one command. Every `target` is absolute.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[allow(missing_docs)] // The fields are the options of `RUN --mount`.
pub enum Mount {
    /// A file or directory of a source. Writes are discarded.
    Bind {
        #[serde(skip)]
        from: Source,
        source: String,
        target: String,
        is_writable: bool,
    },
    /// A directory that persists between builds. `from` and `source` give its initial content.
    Cache {
        id: String,
        target: String,
        is_writable: bool,
        sharing: Sharing,
        #[serde(skip)]
        from: Source,
        source: String,
        access: Access,
    },
    /// An empty directory in memory.
    Tmpfs { target: String, size_bytes: Option<u64> },
    /// A secret of the client, as a file, an environment variable or both.
    Secret { id: String, target: Option<String>, env: Option<String>, is_required: bool, access: Access },
    /// A socket that forwards to an SSH agent of the client. The first one sets `SSH_AUTH_SOCK`.
    Ssh { id: String, target: String, is_required: bool, access: Access },
    /// An executable file with the content of a heredoc.
    Script { target: String, content: Vec<u8> },
}

/// A `COPY` or `ADD` instruction.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct CopyFiles {
    /// The source that [`CopySource::Path`] refers to.
    #[serde(skip)]
    pub from: Source,
    /// The sources, in order.
    pub sources: Vec<CopySource>,
    /// An absolute path, which ends with `/` if it names a directory.
    pub destination: String,
    /// `--chown`: `USER[:GROUP]`, as names in the stage or as IDs.
    pub chown: Option<String>,
    /// `--chmod`: octal or symbolic.
    pub chmod: Option<String>,
    /// `--link`: the layer does not depend on the earlier ones.
    pub is_linked: bool,
    /// `--parents`.
    pub keeps_parents: bool,
    /// `--exclude`.
    pub excludes: Vec<String>,
}

/// One source of `COPY` or `ADD`.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[allow(missing_docs)] // The fields are the options of the instructions.
pub enum CopySource {
    /// A path, which may have wildcards. With `unpack`, a tar archive is extracted.
    Path { pattern: String, unpack: bool },
    /// A heredoc.
    Inline { name: String, content: Vec<u8> },
    /// A download over HTTP. `checksum` is `sha256:HEX`.
    Url { url: String, checksum: Option<String>, unpack: bool },
    /// A Git repository: `url` may end with `#REF[:DIRECTORY]`, and `checksum` is a commit or its prefix.
    Git { url: String, checksum: Option<String>, keeps_git_dir: bool },
}

/// The options of a build that affect its plan.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Options {
    /// The stage to build. Defaults to the last.
    pub target: Option<String>,
    /// `--build-arg`.
    pub build_args: BTreeMap<String, String>,
    /// `--label`.
    pub labels: BTreeMap<String, String>,
    /// `--build-context`, with the reference of each context that is an image.
    pub contexts: BTreeMap<String, Option<String>>,
    /// The builder's `OS/ARCH[/VARIANT]`.
    pub build_platform: String,
    /// The image's `OS/ARCH[/VARIANT]`.
    pub target_platform: String,
}
