//! Fetches URLs and Git repositories, for builds and for stacks that follow a repository.
//!
//! The daemon never contacts the server. It runs this binary as `shoal build-fetch` ([`helper_main`]) in a container, as an
//! unprivileged user and with the network of `RUN`. The container sees the node's programs, libraries and CA certificates
//! read-only, and can write only to the destination.

mod follow;
mod git;
mod helper;
mod http;
pub mod jail;
mod request;
mod submodules;
mod unavailable;

pub use follow::{Branches, Head};
pub use helper::main as helper_main;

use nix::sys::stat::Mode;
use proto::model::git::{GitCredentials, GitUrl};
use request::{GitRequest, Request};
use std::{
    env,
    fs::{self, Permissions},
    io,
    os::unix::fs::{MetadataExt, PermissionsExt, lchown},
    path::{Path, PathBuf},
};
use tokio::{sync::mpsc, task::spawn_blocking};
use tokio_util::sync::CancellationToken;
use worker::{
    BuildCommand, BuildMount, BuildNetwork, BuildOutput, BuildRunError, BuildRunner, BuildSettings,
};

/// The hidden command that calls [`helper_main`].
pub const HELPER_COMMAND: &str = "build-fetch";
/// The most bytes that one download or checkout may take on disk.
pub const MAX_BYTES: u64 = 32 << 30;

/// The helper's user and group.
const NOBODY: u32 = 65534;
/// Paths in the helper's container.
const PROGRAM: &str = "/shoal";
const REQUEST: &str = "/request.json";
const DESTINATION: &str = "/destination";
const HOME: &str = "/tmp";
/// The name under which the helper stores a download.
const DOWNLOAD: &str = "download";
/// The most bytes that are kept of the helper's result or error message.
const MAX_MESSAGE_BYTES: usize = 16 << 10;
/// `ssh` requires an entry for its user.
const PASSWD: &str = "nobody:x:65534:65534::/tmp:/bin/sh\n";
/// The node's paths that the helper sees, where they exist. None of them holds private keys.
const NODE_PATHS: [&str; 15] = [
    "/bin",
    "/lib",
    "/lib64",
    "/nix/store",
    "/usr",
    "/etc/alternatives",
    "/etc/ca-certificates",
    "/etc/crypto-policies",
    "/etc/ld.so.cache",
    "/etc/pki/ca-trust",
    "/etc/pki/tls/certs",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
    "/etc/ssl/certs",
    "/var/lib/ca-certificates",
];

/// The reason why a fetch failed.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// The build was canceled.
    #[error("the build was canceled")]
    Canceled,
    /// Any other failure.
    #[error("cannot fetch {url}: {reason}")]
    Failed {
        /// The URL, without credentials and query.
        url: String,
        /// The cause.
        reason: String,
    },
}

/// Fetches with the settings of one build.
#[derive(Clone)]
pub struct Fetcher {
    /// Runs the helper.
    pub runner: BuildRunner,
    /// The settings of `RUN`.
    pub settings: BuildSettings,
    /// The default network of `RUN`.
    pub network: BuildNetwork,
    /// `NAME=VALUE` for the proxy arguments.
    pub proxy_env: Vec<String>,
    /// Receives the helper's progress messages.
    pub output: mpsc::Sender<BuildOutput>,
    /// Cancels the fetch.
    pub cancel: CancellationToken,
}

impl Fetcher {
    /// Downloads a URL into an empty directory, and returns the name of the file. Its mode is 0600, and its modification
    /// time is the response's `Last-Modified`, or else the epoch.
    pub async fn download(
        &self,
        url: &str,
        checksum: Option<&str>,
        directory: &Path,
    ) -> Result<String, FetchError> {
        let (request, name) = request::download(url, checksum).map_err(|reason| failed(url, reason))?;
        self.run(url, &request, directory).await?;
        let renamed = tokio::fs::rename(directory.join(DOWNLOAD), directory.join(&name)).await;
        renamed.map_err(|error| failed(url, error))?;
        Ok(name)
    }

    /// Checks out `URL[#REF[:DIRECTORY]]` with its submodules into an empty directory. The files belong to root.
    pub async fn git(
        &self,
        url: &str,
        checksum: Option<&str>,
        keeps_git_dir: bool,
        directory: &Path,
    ) -> Result<(), FetchError> {
        let request =
            GitRequest::parse(url, checksum, keeps_git_dir).map_err(|reason| failed(url, reason))?;
        self.run(url, &Request::Git(request), directory).await.map(drop)
    }

    /// Returns the head of a followed repository. `checks_out` also fills the empty directory with the whole repository.
    pub async fn follow(
        &self,
        url: &GitUrl,
        credentials: &GitCredentials,
        checks_out: bool,
        directory: &Path,
    ) -> Result<Head, FetchError> {
        let request = Request::Follow { url: url.clone(), credentials: credentials.clone(), checks_out };
        let result = self.run(&url.remote, &request, directory).await?;
        serde_json::from_str(&result).map_err(|error| failed(&url.remote, format!("invalid result: {error}")))
    }

    /// Lists the branches of a followed repository. The helper uses the empty directory.
    pub async fn branches(
        &self,
        url: &GitUrl,
        credentials: &GitCredentials,
        directory: &Path,
    ) -> Result<Branches, FetchError> {
        let request = Request::Branches { url: url.clone(), credentials: credentials.clone() };
        self.run(&url.remote, &request, directory).await?;
        let json =
            tokio::fs::read(directory.join(DOWNLOAD)).await.map_err(|error| failed(&url.remote, error))?;
        serde_json::from_slice(&json).map_err(|error| failed(&url.remote, format!("invalid result: {error}")))
    }

    /// Runs the helper, and returns its standard output.
    async fn run(&self, url: &str, request: &Request, directory: &Path) -> Result<String, FetchError> {
        let command = self.command(request, directory).map_err(|error| failed(url, error))?;
        lchown(directory, Some(NOBODY), Some(NOBODY)).map_err(|error| failed(url, error))?;
        let (sender, mut receiver) = mpsc::channel(4);
        let collect = async {
            let mut message = Vec::new();
            while let Some(chunk) = receiver.recv().await {
                match chunk {
                    BuildOutput::Stdout(bytes) => {
                        message.extend(bytes);
                        message.truncate(MAX_MESSAGE_BYTES);
                    }
                    progress => drop(self.cancel.run_until_cancelled(self.output.send(progress)).await),
                }
            }
            String::from_utf8_lossy(&message).trim().to_owned()
        };
        let result = match tokio::join!(self.runner.run(command, sender, &self.cancel), collect) {
            (Ok(0), result) => result,
            (Ok(code), message) if message.is_empty() => {
                return Err(failed(url, format!("`shoal {HELPER_COMMAND}` exited with code {code}")));
            }
            (Ok(_), message) => return Err(failed(url, message)),
            (Err(BuildRunError::Canceled), _) => return Err(FetchError::Canceled),
            (Err(error), _) => return Err(failed(url, error)),
        };
        let directory = directory.to_owned();
        let adopted = spawn_blocking(move || adopt(&directory)).await.map_err(|error| failed(url, error))?;
        adopted.map(|()| result).map_err(|error| failed(url, error))
    }

    fn command(&self, request: &Request, directory: &Path) -> io::Result<BuildCommand> {
        let mut mounts = node_mounts()?;
        // A file, because arguments would show credentials to the node's users.
        let content = serde_json::to_vec(request)?;
        mounts.extend([
            BuildMount::File {
                content: PASSWD.into(),
                target: "/etc/passwd".into(),
                uid: 0,
                gid: 0,
                mode: 0o444,
            },
            BuildMount::File { content, target: REQUEST.into(), uid: NOBODY, gid: NOBODY, mode: 0o400 },
            BuildMount::Tmpfs { target: HOME.into(), size_bytes: Some(64 << 20) },
            BuildMount::Directory { source: directory.into(), target: DESTINATION.into(), is_writable: true },
        ]);
        Ok(BuildCommand {
            layers: Vec::new(),
            output: None,
            args: vec![PROGRAM.into(), HELPER_COMMAND.into()],
            env: self.proxy_env.iter().cloned().chain([format!("HOME={HOME}")]).collect(),
            user: format!("{NOBODY}:{NOBODY}"),
            workdir: "/".into(),
            mounts,
            network: self.network,
            is_insecure: false,
            settings: self.settings.clone(),
        })
    }
}

/// Returns the mounts of this binary, and of the node's programs and libraries.
fn node_mounts() -> io::Result<Vec<BuildMount>> {
    let present = NODE_PATHS.into_iter().filter(|path| Path::new(path).exists());
    let paths = present.map(|path| (PathBuf::from(path), path)).chain([(own_binary()?, PROGRAM)]);
    Ok(paths.map(|(source, target)| BuildMount::Host { source, target: target.into() }).collect())
}

fn failed(url: &str, reason: impl ToString) -> FetchError {
    FetchError::Failed { url: request::redact(url), reason: reason.to_string() }
}

/// Returns the path of the daemon's binary, or of its replacement after an upgrade: a deleted file cannot be mounted.
fn own_binary() -> io::Result<PathBuf> {
    let path = env::current_exe()?;
    let replaced = path.to_str().and_then(|path| path.strip_suffix(" (deleted)")).map(PathBuf::from);
    Ok(replaced.unwrap_or(path))
}

/// Gives the helper's files to root. The helper is not trusted, so special files and setuid bits are rejected.
fn adopt(directory: &Path) -> io::Result<()> {
    lchown(directory, Some(0), Some(0))?;
    fs::set_permissions(directory, Permissions::from_mode(0o755))?;
    worker_files::visit_tree(directory, |path, metadata| {
        let is_setuid = metadata.mode() & (Mode::S_ISUID | Mode::S_ISGID).bits() != 0;
        if metadata.is_dir() || metadata.is_symlink() || metadata.is_file() && !is_setuid {
            lchown(path, Some(0), Some(0))
        } else {
            Err(io::Error::other("the result contains a special or setuid file"))
        }
    })
}
