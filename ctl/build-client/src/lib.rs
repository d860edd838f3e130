//! The client side of `Builds.Build`: serves contexts, secrets, SSH agents and credentials to a builder.

mod archive;
mod compression;
mod digest_cache;
mod directory;
mod error;
mod queries;
mod session;
mod stamp;

pub use archive::{ArchiveContext, MAX_ARCHIVE_BYTES, SpecialFiles};
pub use compression::{HEADER_BYTES, is_archive};
pub use directory::DirectoryContext;
pub use error::ContextError;
pub use session::build;

use digest_io::IoWrapper;
use futures::future::BoxFuture;
use proto::wire::{BuildFile, RegistryLogin};
use sha2::{Digest, Sha256};
use std::{
    io::{self, Read},
    sync::Arc,
};
use tokio::io::{AsyncRead, AsyncWrite};

/// The files of a build context. All methods are called on blocking threads, possibly at the same time.
///
/// Paths come from the builder, so an implementation must reject those that it did not list as regular files.
pub trait Context: Send + Sync {
    /// Calls `each` for every entry that is not ignored, a directory before its content.
    fn list(&self, each: &mut dyn FnMut(BuildFile) -> io::Result<()>) -> io::Result<()>;

    /// Announces the files that are about to be hashed or read, so that a remote context can request them in one round trip.
    fn prefetch(&self, _paths: &[Vec<u8>], _needs_content: bool) {}

    /// Returns the SHA-256 digest of a file.
    fn digest(&self, path: &[u8]) -> io::Result<[u8; 32]>;

    /// Opens a file. The reader returns exactly the listed size, or fails.
    fn read(&self, path: &[u8]) -> io::Result<Box<dyn Read + Send>>;
}

/// A connection to an SSH agent.
pub trait Connection: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Connection for T {}

/// The source of everything that a builder may query. Errors are messages for the user.
pub trait Provider: Send + Sync {
    /// Returns a context, once for each name and build. The main context's name is empty.
    fn context<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Arc<dyn Context>, String>>;

    /// Returns a secret's value, if there is one with this ID.
    fn secret<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<Option<Vec<u8>>, String>>;

    /// Returns whether there is an SSH agent with this ID.
    fn has_ssh<'a>(&'a self, id: &'a str) -> BoxFuture<'a, bool>;

    /// Opens a new connection to an SSH agent.
    fn ssh<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<Box<dyn Connection>, String>>;

    /// Returns the credentials for a registry's `HOST[:PORT]`, if there are any.
    fn credentials<'a>(&'a self, registry: &'a str) -> BoxFuture<'a, Result<Option<RegistryLogin>, String>>;

    /// Stores the next chunk of the tar archive that `export_files` requests. Called on a blocking thread.
    fn store_files(&self, _chunk: &[u8]) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

fn sha256(mut content: impl Read) -> io::Result<[u8; 32]> {
    let mut hasher = IoWrapper(Sha256::new());
    io::copy(&mut content, &mut hasher)?;
    Ok(hasher.0.finalize().into())
}

/// Returns whether an extended attribute belongs in an image. Security labels and ACLs describe the client's host.
fn is_portable_xattr(name: &str) -> bool {
    name.starts_with("user.") || name == "security.capability"
}
