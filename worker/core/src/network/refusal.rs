//! Why a task cannot have a namespace, an address or a port.

use thiserror::Error;

use super::names::{NameError, TaskShort};
use super::ports::PortKey;

/// Why a task cannot have what it asked for.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum LedgerError {
    /// The task's id cannot be part of a name.
    #[error(transparent)]
    Name(#[from] NameError),
    /// Two tasks would share every name in the kernel.
    #[error("task {task} has the same short ID {short} as task {holder}: remove one of them")]
    ShortTaken {
        /// The task that asked.
        task: String,
        /// What both ids start with.
        short: TaskShort,
        /// The task that has it.
        holder: String,
    },
    /// All addresses are leased.
    #[error(
        "cannot allocate an address for task {task}: all {size} addresses of {subnet} are in use; move some tasks to other nodes"
    )]
    Exhausted {
        /// The task that asked.
        task: String,
        /// The subnet.
        subnet: String,
        /// How many addresses it has for containers.
        size: u32,
    },
    /// A task that was attached before has addresses the configured subnets do not give.
    #[error(
        "task {task} has {addresses}, outside subnet {subnet}: restore the configured subnet or remove the task first"
    )]
    AddressForeign {
        /// The task that was attached before.
        task: String,
        /// Its addresses.
        addresses: String,
        /// The configured IPv4 subnet.
        subnet: String,
    },
    /// Two tasks claim one address.
    #[error("task {task} has {addresses}, also in use by another task: remove one of them")]
    AddressTaken {
        /// The task that claims it second.
        task: String,
        /// Its addresses.
        addresses: String,
    },
    /// The task is attached in the other way already.
    #[error("task {task} is already attached, {held}: detach it first")]
    OtherKind {
        /// The task that asked.
        task: String,
        /// What it has.
        held: &'static str,
    },
    /// The task holds nothing.
    #[error("task {task} is not attached: attach it before publishing ports")]
    Unknown {
        /// The task that asked.
        task: String,
    },
    /// A namespace without a link cannot be reached.
    #[error("task {task} has only a loopback interface and cannot publish ports: attach it to the network")]
    Unreachable {
        /// The task that asked.
        task: String,
    },
    /// Another task publishes the port. Docker's clients match "port is already allocated".
    #[error(
        "task {task} cannot publish {port}: port is already allocated to task {holder}; stop it, or use another port"
    )]
    PortTaken {
        /// The task that asked.
        task: String,
        /// The port.
        port: PortKey,
        /// The task that has it.
        holder: String,
    },
    /// One task lists a port twice.
    #[error("task {task} lists published port {port} twice: use a different published port for each target")]
    PortTwice {
        /// The task that asked.
        task: String,
        /// The port.
        port: PortKey,
    },
    /// A port on `::1` cannot be relayed.
    #[error(
        "cannot publish port {0} on ::1, which requires TCP or UDP and a local bridge network: use 127.0.0.1"
    )]
    NoRelay(PortKey),
}
