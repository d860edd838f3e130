//! Sends containers' output elsewhere, as docker's log drivers do: syslog, journald, gelf and fluentd.
//!
//! The files that a container's shim writes are the queue: a sender in the daemon follows them, and keeps how far it has
//! come. So neither a container nor its shim ever waits for a receiver, and lines outlast both an outage and the daemon,
//! within the limits of the files.

mod batch;
mod container;
mod fluentd;
mod gelf;
mod journald;
mod message;
mod outage;
mod partial;
mod sender;
mod senders;
mod sink;
mod socket;
mod syslog;
pub mod tls;

pub use container::{Facts, LoggedContainer};
pub use sender::SenderError;
pub use senders::Senders;
