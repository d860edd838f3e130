//! Collects the Dockerfile, contexts, secrets and credentials of a build from its client, and runs it.

use super::{
    Builds,
    file_send::Outputs,
    file_sync::{ListError, SyncedDirectory},
    session::Session,
    spool::{self, Chunks},
};
use crate::Backend;
use build_client::{Connection, Context, Provider};
use build_core::dockerfile::MAX_BYTES;
use docker_core::build::{BuildSpec, ContextSource, Directory, files};
use futures::future::BoxFuture;
use proto::wire::{BuildEvent, BuildOptions, BuildResult, RegistryLogin, build_event::Kind};
use proto::{blocking, error_chain::compact_chain};
use std::{collections::BTreeMap, io, sync::Arc};
use tokio::sync::mpsc;
use tonic::Status;

/// The number of events that may wait for a slow client.
pub const EVENTS_QUEUED: usize = 64;

/// The most unreadable directories that a context may have. Each costs another listing.
const MAX_UNREADABLE: usize = 32;

/// A build that is ready to run.
pub struct Inputs {
    /// The builder's options, with the Dockerfile unless it is in a remote context.
    pub options: BuildOptions,
    warnings: Vec<String>,
    provider: ClientProvider,
}

struct ClientProvider {
    builds: Builds,
    session: Option<Session>,
    /// The main context, if it is an archive.
    archive: Option<Arc<dyn Context>>,
    /// By context name, which is empty for the main context.
    directories: BTreeMap<String, Directory>,
    /// The content of `NAME.dockerignore` next to the Dockerfile, which replaces the main context's `.dockerignore`.
    ignore_file: Option<Vec<u8>>,
    logins: Vec<RegistryLogin>,
    outputs: Option<Outputs>,
}

impl Inputs {
    /// Receives the Dockerfile, and the context if it is an archive. `body` is the request body of `POST /build`.
    pub async fn receive(
        builds: Builds,
        spec: BuildSpec,
        body: Option<Chunks>,
        logins: Vec<RegistryLogin>,
    ) -> Result<Self, Status> {
        let BuildSpec {
            mut options, context, dockerfile, mut directories, session, warnings, outputs, ..
        } = spec;
        let session = match session {
            Some(id) => Some(builds.shared.sessions.wait_for(&builds.owner, &id).await?),
            None => None,
        };
        let name = options.dockerfile_name.clone();
        let mut ignore_file = None;
        if let Some(directory) = &dockerfile {
            let [content, ignore] =
                read_files(&builds, directory, [name.clone(), format!("{name}.dockerignore")]).await?;
            let missing = || {
                Status::not_found(format!(
                    "cannot find the Dockerfile {name:?}: create it, or specify another with --file"
                ))
            };
            options.dockerfile = Some(content.ok_or_else(missing)?);
            ignore_file = ignore;
        }
        let chunks = match (context, &session) {
            (ContextSource::Body, _) => body,
            (ContextSource::Upload(path), Some(session)) => Some(session.upload(&path).await?),
            (ContextSource::Directory(directory), _) => {
                directories.insert(String::new(), directory);
                None
            }
            (ContextSource::Upload(_) | ContextSource::Remote, _) => None,
        };
        let outputs = Outputs::new(outputs, &builds.shared.spool_directory)?;
        let mut provider =
            ClientProvider { builds, session, archive: None, directories, ignore_file, logins, outputs };
        if let Some(chunks) = chunks {
            let mut archive = spool::receive(chunks, provider.builds.shared.spool_directory.clone()).await?;
            if options.dockerfile.is_none() {
                let content;
                (archive, content) = blocking(move || {
                    let content = archive.dockerfile(&name).map_err(|error| compact_chain(&error))?;
                    archive.ignore_only_build_files(&name);
                    Ok::<_, String>((archive, content))
                })
                .await
                .map_err(Status::invalid_argument)?;
                options.dockerfile = Some(content);
            }
            provider.archive = Some(Arc::new(archive));
        }
        Ok(Inputs { options, warnings, provider })
    }

    /// Runs the build as the backend's caller. Dropping the future cancels it.
    pub async fn build(
        self,
        backend: &Backend,
        events: mpsc::Sender<BuildEvent>,
    ) -> Result<BuildResult, Status> {
        for warning in self.warnings {
            // Without a receiver, the build is about to be dropped.
            let _ = events.send(BuildEvent { step: 0, kind: Some(Kind::Warning(warning)) }).await;
        }
        let provider = Arc::new(self.provider);
        let built = build_client::build(backend.builder(), self.options, provider.clone(), events).await?;
        if let (Some(outputs), Some(session)) = (&provider.outputs, &provider.session) {
            outputs.send(session).await.map_err(|status| {
                Status::new(
                    status.code(),
                    format!("cannot send the output to the client: {}", status.message()),
                )
            })?;
        }
        Ok(built)
    }
}

/// Reads small files from a directory of the client. A file that does not exist is `None`.
async fn read_files<const N: usize>(
    builds: &Builds,
    directory: &Directory,
    paths: [String; N],
) -> Result<[Option<Vec<u8>>; N], Status> {
    let listed =
        open(builds, directory, files::headers("followpaths", &paths)).await.map_err(|error| error.status)?;
    blocking(move || {
        let mut contents = [const { None }; N];
        for (path, content) in paths.iter().zip(&mut contents) {
            *content = listed
                .read_small(path, MAX_BYTES)
                .map_err(|error| format!("cannot read {path:?}: {error}"))?;
        }
        Ok::<_, String>(contents)
    })
    .await
    .map_err(Status::invalid_argument)
}

async fn open(
    builds: &Builds,
    directory: &Directory,
    filter: Vec<(String, String)>,
) -> Result<SyncedDirectory, ListError> {
    let session = builds.shared.sessions.wait_for(&builds.owner, &directory.session).await?;
    SyncedDirectory::open(builds, &session, &directory.name, filter).await.map_err(|error| {
        let message =
            format!("cannot list the client's directory {:?}: {}", directory.name, error.status.message());
        ListError { status: Status::new(error.status.code(), message), ..error }
    })
}

impl ClientProvider {
    async fn open_context(&self, name: &str, directory: &Directory) -> Result<SyncedDirectory, Status> {
        let mut ignore_file = self.ignore_file.clone().filter(|_| name.is_empty());
        if ignore_file.is_none() {
            [ignore_file] = read_files(&self.builds, directory, [".dockerignore".to_owned()]).await?;
        }
        // The client applies the patterns, so it does not walk excluded directories.
        let mut patterns = files::exclude_patterns(&ignore_file.unwrap_or_default());
        let mut unreadable = Vec::new();
        loop {
            match open(&self.builds, directory, files::headers("exclude-patterns", &patterns)).await {
                Ok(listed) => return Ok(listed.with_unreadable(unreadable)),
                // The client's walk ends at a directory that it may not read, which no step may need.
                Err(ListError { unreadable: Some(file), .. }) if unreadable.len() < MAX_UNREADABLE => {
                    patterns.push(files::literal_pattern(&file.path));
                    unreadable.push(*file);
                }
                Err(error) => return Err(error.status),
            }
        }
    }
}

impl Provider for ClientProvider {
    fn context<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Arc<dyn Context>, String>> {
        Box::pin(async move {
            if let Some(directory) = self.directories.get(name) {
                let listed =
                    self.open_context(name, directory).await.map_err(|status| status.message().to_owned())?;
                return Ok(Arc::new(listed) as Arc<dyn Context>);
            }
            let archive = self.archive.clone().filter(|_| name.is_empty());
            archive.ok_or_else(|| format!("the client has no build context {name:?}"))
        })
    }

    fn store_files(&self, chunk: &[u8]) -> io::Result<()> {
        self.outputs.as_ref().ok_or(io::ErrorKind::Unsupported)?.store(chunk)
    }

    fn secret<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<Option<Vec<u8>>, String>> {
        Box::pin(async move {
            let Some(session) = &self.session else { return Ok(None) };
            session.secret(id).await
        })
    }

    fn has_ssh<'a>(&'a self, id: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let Some(session) = &self.session else { return false };
            session.has_ssh(id).await
        })
    }

    fn ssh<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<Box<dyn Connection>, String>> {
        Box::pin(async move {
            let session = self.session.as_ref().ok_or("the client forwards no SSH agent: use buildx")?;
            Ok(Box::new(session.ssh(id)) as Box<dyn Connection>)
        })
    }

    fn credentials<'a>(&'a self, registry: &'a str) -> BoxFuture<'a, Result<Option<RegistryLogin>, String>> {
        Box::pin(async move {
            let login = self.logins.iter().find(|login| login.registry == registry).cloned();
            match &self.session {
                Some(session) if login.is_none() => session.credentials(registry).await,
                _ => Ok(login),
            }
        })
    }
}
