//! The interface to the CLI's Compose support, for pasted stacks.

use futures::future::BoxFuture;
use tonic::transport::Channel;

/// The maximum size of a pasted Compose file, and of its variables, in bytes.
pub const PASTE_BYTES_MAX: usize = 512 * 1024;

/// A pasted stack. It has no `Debug`, because it can contain secrets.
#[derive(Clone, Default)]
pub struct PastedStack {
    /// The stack's name; empty for the file's `name`.
    pub name: String,
    /// The Compose file.
    pub compose: String,
    /// The variables, in the format of `.env`.
    pub variables: String,
    /// Whether to remove the stack's objects that the file lacks.
    pub prune: bool,
}

/// The result of a diff or a deployment.
#[derive(Debug, Clone, Default)]
pub struct StackOutcome {
    /// The stack's name.
    pub name: String,
    /// The output of `shoal stack diff` or `shoal stack deploy`.
    pub text: String,
    /// Whether anything changes.
    pub differs: bool,
    /// The warnings.
    pub warnings: Vec<String>,
}

/// Applies pasted stacks as the channel's user, without reading this process's files or environment. An error is a message for
/// that user, and can have several lines.
pub trait Compose: Send + Sync {
    /// Returns the changes that a deployment would make.
    fn diff(&self, channel: Channel, stack: PastedStack) -> BoxFuture<'_, Result<StackOutcome, String>>;

    /// Deploys a stack without waiting for it to converge.
    fn deploy(&self, channel: Channel, stack: PastedStack) -> BoxFuture<'_, Result<StackOutcome, String>>;
}
