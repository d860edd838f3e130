//! Image builds as Docker clients request them: `POST /build`, and the BuildKit protocol that buildx uses.

pub mod buildkit;
pub mod files;
pub mod lint;
pub mod prune;
pub mod query;
pub mod solve;
pub mod status;
pub mod text_log;

use proto::wire::BuildOptions;
use std::collections::BTreeMap;

/// The Dockerfile's name unless the client specifies one.
const DEFAULT_DOCKERFILE: &str = "Dockerfile";

/// The warning for `--cache-from`.
const CACHE_IMPORT: &str = "--cache-from is ignored: Shoal uses only the build cache of this node";

/// The reason why a build request is invalid or unsupported.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SpecError(pub String);

/// A requested build, before any of its files are read.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct BuildSpec {
    /// The builder's options, without the Dockerfile's content.
    pub options: BuildOptions,
    /// The location of the main context.
    pub context: ContextSource,
    /// The directory with the Dockerfile. `None` if it is in an archive or in a remote context.
    pub dockerfile: Option<Directory>,
    /// The named contexts that are directories of the client.
    pub directories: BTreeMap<String, Directory>,
    /// The ID of the session that provides secrets, SSH agents and credentials.
    pub session: Option<String>,
    /// A warning for each option that has no effect.
    pub warnings: Vec<String>,
    /// Whether to check the Dockerfile instead of building it.
    pub is_check: bool,
    /// The outputs that the session receives, by their index among all outputs.
    pub outputs: BTreeMap<usize, FileOutput>,
}

/// The form in which a client receives the files of the target stage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileOutput {
    /// `type=local`.
    Directory,
    /// `type=tar`.
    Tar,
}

/// The location of a build's main context.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum ContextSource {
    /// An archive in the request body.
    #[default]
    Body,
    /// An archive that the session uploads, with its URL path.
    Upload(String),
    /// A directory of the client.
    Directory(Directory),
    /// The URL in the options.
    Remote,
}

/// A directory that a client serves in a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Directory {
    /// The session's ID.
    pub session: String,
    /// The directory's name in the session.
    pub name: String,
}

impl BuildSpec {
    /// Applies an output: an image in the node's store, or files for the session.
    fn export(
        &mut self,
        index: usize,
        kind: &str,
        attributes: &BTreeMap<String, String>,
    ) -> Result<(), SpecError> {
        if matches!(kind, "local" | "tar") {
            if self.session.is_none() {
                return Err(SpecError(format!("output type {kind:?} needs a BuildKit session: use buildx")));
            }
            self.outputs.insert(index, if kind == "tar" { FileOutput::Tar } else { FileOutput::Directory });
            self.options.export_files = true;
        } else if kind != "moby" {
            return Err(SpecError(format!(
                "output type {kind:?} is not supported by Shoal: use local or tar, or build an image and use `docker save`"
            )));
        }
        for (key, value) in attributes {
            match key.as_str() {
                "name" => self.options.tags.extend(list(value)),
                // The client pushes through the Engine API after the build, and stored images are always unpacked.
                "push" | "unpack" => {}
                _ => {
                    self.warnings.push(format!("output option {key:?} is ignored: Shoal does not support it"))
                }
            }
        }
        Ok(())
    }

    /// Sets the URL of the main context.
    fn set_remote(&mut self, url: &str) -> Result<(), SpecError> {
        if !is_url(url) {
            // The URL may contain credentials, so it is not repeated.
            return Err(SpecError("invalid remote context: expected a Git or HTTP URL".into()));
        }
        self.options.context_url = url.to_owned();
        self.context = ContextSource::Remote;
        Ok(())
    }
}

fn is_url(text: &str) -> bool {
    build_core::remote::is_git_url(text) || build_core::remote::is_http_url(text)
}

/// Splits a comma-separated list.
fn list(text: &str) -> impl Iterator<Item = String> {
    text.split(',').filter(|item| !item.is_empty()).map(str::to_owned)
}

/// Escapes control characters other than newlines and tabs, because clients print messages unchanged.
pub fn printable(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if character.is_control() && !matches!(character, '\n' | '\t') {
            escaped.extend(character.escape_default());
        } else {
            escaped.push(character);
        }
    }
    escaped
}
