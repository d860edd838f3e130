//! The local resources that a builder may query.

use super::ssh::Agent;
use crate::docker_config;
use build_client::{ArchiveContext, Connection, Context, DirectoryContext, Provider};
use futures::future::BoxFuture;
use proto::wire::{BuildEvent, RegistryLogin, build_event::Kind};
use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, Write},
    sync::Arc,
};
use tokio::{net::UnixStream, sync::mpsc, task};

/// The contexts, secrets and SSH agents of one build.
#[derive(Default)]
pub(super) struct Resources {
    /// The main context, if it came from standard input.
    pub archive: Option<Arc<ArchiveContext>>,
    pub directories: BTreeMap<String, Arc<DirectoryContext>>,
    pub secrets: BTreeMap<String, Vec<u8>>,
    pub agents: BTreeMap<String, Agent>,
}

impl Resources {
    pub fn save_digests(&self) {
        for directory in self.directories.values() {
            // Without the cache, the next build only takes longer.
            let _ = directory.save_digests();
        }
    }
}

pub(super) struct LocalProvider {
    pub resources: Resources,
    /// For warnings. It does not keep the build's events open.
    pub events: mpsc::WeakSender<BuildEvent>,
    /// Receives the exported files.
    pub archive: Option<Arc<File>>,
}

impl Provider for LocalProvider {
    fn context<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Arc<dyn Context>, String>> {
        Box::pin(async move {
            let context: Arc<dyn Context> =
                match (self.resources.directories.get(name), &self.resources.archive) {
                    (Some(directory), _) => directory.clone(),
                    (None, Some(archive)) if name.is_empty() => archive.clone(),
                    _ => {
                        return Err(format!(
                            "the client has no build context `{name}`: add it with --build-context"
                        ));
                    }
                };
            Ok(context)
        })
    }

    fn store_files(&self, chunk: &[u8]) -> io::Result<()> {
        let mut archive: &File = self.archive.as_deref().ok_or(io::ErrorKind::Unsupported)?;
        archive.write_all(chunk)
    }

    fn secret<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<Option<Vec<u8>>, String>> {
        Box::pin(async move { Ok(self.resources.secrets.get(id).cloned()) })
    }

    fn has_ssh<'a>(&'a self, id: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(async move { self.resources.agents.contains_key(id) })
    }

    fn ssh<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<Box<dyn Connection>, String>> {
        Box::pin(async move {
            let agent =
                self.resources.agents.get(id).ok_or_else(|| format!("there is no SSH agent `{id}`"))?;
            let stream = UnixStream::connect(&agent.socket).await.map_err(|error| {
                format!("cannot connect to SSH agent `{id}` at {}: {error}", agent.socket.display())
            })?;
            let connection: Box<dyn Connection> = Box::new(stream);
            Ok(connection)
        })
    }

    /// Like `shoal pull`, continues without credentials if they cannot be read.
    fn credentials<'a>(&'a self, registry: &'a str) -> BoxFuture<'a, Result<Option<RegistryLogin>, String>> {
        Box::pin(async move {
            let registry = registry.to_owned();
            let lookup = task::spawn_blocking(move || {
                docker_config::login(&registry).map_err(|error| error.to_string())
            });
            match lookup.await.map_err(|error| error.to_string())? {
                Ok(credentials) => Ok(credentials),
                Err(error) => {
                    if let Some(events) = self.events.upgrade() {
                        let kind = Some(Kind::Warning(format!("{error}; continuing without credentials")));
                        // It fails only if the build has ended.
                        let _ = events.send(BuildEvent { step: 0, kind }).await;
                    }
                    Ok(None)
                }
            }
        })
    }
}
