//! The inputs of an image build.

use proto::wire::BuildOptions;
use std::{collections::BTreeMap, path::PathBuf};

/// The inputs of one build. Relative paths start at the working directory.
#[derive(Default)]
pub struct BuildInput {
    /// The options, without the Dockerfile and the contexts. The caller sets `on_cluster`.
    pub options: BuildOptions,
    /// A directory, a URL, or `-` for standard input.
    pub context: String,
    /// The Dockerfile.
    pub dockerfile: DockerfileSource,
    /// The named contexts: a directory, a URL or `docker-image://REFERENCE` by name.
    pub contexts: BTreeMap<String, String>,
    /// The secrets by ID.
    pub secrets: BTreeMap<String, SecretSource>,
    /// An agent's socket, or private keys, by ID. Empty for `$SSH_AUTH_SOCK`.
    pub ssh: BTreeMap<String, Vec<PathBuf>>,
}

/// The location of a Dockerfile.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum DockerfileSource {
    /// `Dockerfile` in the context.
    #[default]
    Default,
    /// A path from the working directory, or inside a context that is a URL or an archive.
    Path(PathBuf),
    /// The content.
    Inline(String),
    /// Standard input.
    Stdin,
}

/// The location of a secret's value.
#[derive(Clone, PartialEq, Eq)]
pub enum SecretSource {
    /// A file.
    File(PathBuf),
    /// An environment variable.
    Env(String),
    /// The value itself.
    Value(Vec<u8>),
}
