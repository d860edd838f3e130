//! Replies to the builder's queries.

use crate::{Context, Provider};
use futures::FutureExt;
use proto::wire::{
    BuildFileList, BuildQuery, BuildReply, BuildReplyEnd, BuildRequest, build_query::Kind as Query,
    build_reply::Kind as Reply, build_request,
};
use std::{
    collections::HashMap,
    io::{self, Read},
    mem,
    panic::AssertUnwindSafe,
    sync::Arc,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::{Mutex, OnceCell, Semaphore, mpsc},
    task::{self, JoinSet},
};
use tonic::Status;

/// The most bytes in a `data` reply, and the size at which a `files` reply is sent.
const CHUNK_BYTES: usize = 256 << 10;
/// The most files in a reply or a query.
const MAX_BATCH_FILES: usize = 1000;
/// The most queries that read files at the same time. Each has a thread and one chunk.
const MAX_READERS: usize = 8;
/// The most queries that have not ended.
const MAX_OPEN_QUERIES: usize = 4096;
/// The most messages that may wait for one SSH agent. Its clients wait for each response, so more close the connection.
const QUEUED_SSH_INPUT: usize = 256;

/// The open queries of a build. Dropping it stops them.
pub(crate) struct Queries {
    shared: Arc<Shared>,
    replies: mpsc::Sender<BuildRequest>,
    tasks: JoinSet<()>,
    ssh_inputs: HashMap<u64, mpsc::Sender<Vec<u8>>>,
}

type ContextCell = Arc<OnceCell<Arc<dyn Context>>>;

struct Shared {
    provider: Arc<dyn Provider>,
    contexts: Mutex<HashMap<String, ContextCell>>,
    readers: Semaphore,
}

/// The reason that a query failed.
enum Failure {
    NotFound,
    Error(String),
}

impl From<String> for Failure {
    fn from(message: String) -> Self {
        Self::Error(message)
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        Self::Error(error.to_string())
    }
}

impl Queries {
    pub fn new(provider: Arc<dyn Provider>, replies: mpsc::Sender<BuildRequest>) -> Self {
        let shared = Shared { provider, contexts: Mutex::default(), readers: Semaphore::new(MAX_READERS) };
        Self { shared: Arc::new(shared), replies, tasks: JoinSet::new(), ssh_inputs: HashMap::new() }
    }

    /// Starts to serve a query, without waiting.
    pub fn start(&mut self, BuildQuery { id, kind }: BuildQuery) -> Result<(), Status> {
        if let Some(Query::SshInput(data)) = kind {
            if data.is_empty() || self.ssh_inputs.get(&id).is_some_and(|input| input.try_send(data).is_err())
            {
                self.ssh_inputs.remove(&id);
            }
            return Ok(());
        }
        while self.tasks.try_join_next().is_some() {}
        if self.tasks.len() >= MAX_OPEN_QUERIES {
            return Err(Status::resource_exhausted(format!(
                "the builder exceeded the limit of {MAX_OPEN_QUERIES} open queries"
            )));
        }
        let (input, inputs) = mpsc::channel(QUEUED_SSH_INPUT);
        if matches!(kind, Some(Query::OpenSsh(_))) {
            self.ssh_inputs.retain(|_, input| !input.is_closed());
            self.ssh_inputs.insert(id, input);
        }
        let (shared, replies) = (self.shared.clone(), Replies { id, sender: self.replies.clone() });
        self.tasks.spawn(async move {
            // The builder would wait forever for a query without an end.
            let end = match AssertUnwindSafe(shared.serve(kind, &replies, inputs)).catch_unwind().await {
                Ok(Ok(())) => BuildReplyEnd::default(),
                Ok(Err(Failure::NotFound)) => BuildReplyEnd { not_found: true, ..Default::default() },
                Ok(Err(Failure::Error(error))) => BuildReplyEnd { error, not_found: false },
                Err(_) => BuildReplyEnd { error: "the client panicked".into(), not_found: false },
            };
            // It fails only if the build has ended.
            let _ = replies.send(Reply::End(end)).await;
        });
        Ok(())
    }
}

impl Shared {
    async fn serve(
        &self,
        query: Option<Query>,
        replies: &Replies,
        ssh_input: mpsc::Receiver<Vec<u8>>,
    ) -> Result<(), Failure> {
        match query {
            Some(Query::ListFiles(name)) => self.with_context(&name, Vec::new(), replies, list).await,
            Some(Query::HashFiles(files)) => {
                self.with_context(&files.context, files.paths, replies, hash).await
            }
            Some(Query::ReadFiles(files)) => {
                self.with_context(&files.context, files.paths, replies, read).await
            }
            Some(Query::ReadSecret(id)) => {
                let secret = self.provider.secret(&id).await?.ok_or(Failure::NotFound)?;
                for chunk in secret.chunks(CHUNK_BYTES) {
                    replies.send(Reply::Data(chunk.to_vec())).await?;
                }
                Ok(())
            }
            Some(Query::GetCredentials(registry)) => {
                let credentials = self.provider.credentials(&registry).await?.ok_or(Failure::NotFound)?;
                Ok(replies.send(Reply::Credentials(credentials)).await?)
            }
            Some(Query::CheckSsh(id)) => self.check_ssh(&id).await,
            Some(Query::OpenSsh(id)) => self.forward_ssh(&id, replies, ssh_input).await,
            Some(Query::SshInput(_)) | None => {
                Err(Failure::Error("the client does not support a query of the builder: upgrade it".into()))
            }
        }
    }

    /// Runs `work` on a blocking thread.
    async fn with_context(
        &self,
        name: &str,
        paths: Vec<Vec<u8>>,
        replies: &Replies,
        work: FileWork,
    ) -> Result<(), Failure> {
        if paths.len() > MAX_BATCH_FILES {
            return Err(format!("the builder queried more than {MAX_BATCH_FILES} files at once").into());
        }
        let cell = self.contexts.lock().await.entry(name.to_owned()).or_default().clone();
        let opening = self.provider.context(name);
        let context = cell.get_or_try_init(move || opening).await?.clone();
        let _permit = self.readers.acquire().await.map_err(io::Error::other)?;
        let replies = replies.clone();
        let done = task::spawn_blocking(move || work(context.as_ref(), &paths, &replies)).await;
        Ok(done.map_err(io::Error::other)??)
    }

    async fn check_ssh(&self, id: &str) -> Result<(), Failure> {
        if self.provider.has_ssh(id).await { Ok(()) } else { Err(Failure::NotFound) }
    }

    /// Connects the builder to an SSH agent until the agent closes the connection.
    async fn forward_ssh(
        &self,
        id: &str,
        replies: &Replies,
        mut input: mpsc::Receiver<Vec<u8>>,
    ) -> Result<(), Failure> {
        self.check_ssh(id).await?;
        let connection = self.provider.ssh(id).await?;
        let (mut reader, mut writer) = tokio::io::split(connection);
        let to_agent = async {
            while let Some(data) = input.recv().await {
                writer.write_all(&data).await?;
                writer.flush().await?;
            }
            writer.shutdown().await?;
            std::future::pending::<io::Result<()>>().await
        };
        let from_agent = async {
            let mut buffer = vec![0; 16 << 10];
            loop {
                match reader.read(&mut buffer).await? {
                    0 => return io::Result::Ok(()),
                    length => replies.send(Reply::Data(buffer[..length].to_vec())).await?,
                }
            }
        };
        let forwarded = tokio::select! {
            result = to_agent => result,
            result = from_agent => result,
        };
        forwarded.map_err(|error| format!("the connection to SSH agent `{id}` failed: {error}").into())
    }
}

/// The sender for the replies to one query.
#[derive(Clone)]
struct Replies {
    id: u64,
    sender: mpsc::Sender<BuildRequest>,
}

impl Replies {
    fn request(&self, reply: Reply) -> BuildRequest {
        BuildRequest { kind: Some(build_request::Kind::Reply(BuildReply { id: self.id, kind: Some(reply) })) }
    }

    async fn send(&self, reply: Reply) -> io::Result<()> {
        self.sender.send(self.request(reply)).await.map_err(|_| ended())
    }

    fn blocking_send(&self, reply: Reply) -> io::Result<()> {
        self.sender.blocking_send(self.request(reply)).map_err(|_| ended())
    }
}

fn ended() -> io::Error {
    io::Error::other("the build has ended")
}

type FileWork = fn(&dyn Context, &[Vec<u8>], &Replies) -> io::Result<()>;

fn list(context: &dyn Context, _: &[Vec<u8>], replies: &Replies) -> io::Result<()> {
    let (mut files, mut bytes) = (Vec::new(), 0);
    context.list(&mut |file| {
        let xattrs: usize = file.xattrs.iter().map(|(name, value)| name.len() + value.len()).sum();
        bytes += file.path.len() + file.link_target.len() + xattrs;
        files.push(file);
        if files.len() == MAX_BATCH_FILES || bytes >= CHUNK_BYTES {
            bytes = 0;
            replies.blocking_send(Reply::Files(BuildFileList { files: mem::take(&mut files) }))?;
        }
        Ok(())
    })?;
    if files.is_empty() { Ok(()) } else { replies.blocking_send(Reply::Files(BuildFileList { files })) }
}

fn hash(context: &dyn Context, paths: &[Vec<u8>], replies: &Replies) -> io::Result<()> {
    context.prefetch(paths, false);
    let mut digests = Vec::new();
    for path in paths {
        if replies.sender.is_closed() {
            return Err(ended());
        }
        digests.extend(context.digest(path).map_err(|error| read_error(path, &error))?);
    }
    replies.blocking_send(Reply::Data(digests))
}

fn read(context: &dyn Context, paths: &[Vec<u8>], replies: &Replies) -> io::Result<()> {
    context.prefetch(paths, true);
    let mut chunk = Vec::with_capacity(CHUNK_BYTES);
    for path in paths {
        let mut file = context.read(path).map_err(|error| read_error(path, &error))?;
        loop {
            let free = (CHUNK_BYTES - chunk.len()) as u64;
            (&mut file).take(free).read_to_end(&mut chunk).map_err(|error| read_error(path, &error))?;
            if chunk.len() < CHUNK_BYTES {
                break;
            }
            replies.blocking_send(Reply::Data(mem::replace(&mut chunk, Vec::with_capacity(CHUNK_BYTES))))?;
        }
    }
    if chunk.is_empty() { Ok(()) } else { replies.blocking_send(Reply::Data(chunk)) }
}

fn read_error(path: &[u8], cause: &io::Error) -> io::Error {
    let path = String::from_utf8_lossy(path);
    io::Error::new(cause.kind(), format!("cannot read `{path}` of the build context: {cause}"))
}
