//! A node's WireGuard device: the kernel's, or gotatun in a process of its own where the kernel has none.
//!
//! [`Device`] configures both in the same way. Both outlive the daemon, so its restart interrupts no traffic. The caller sets the
//! link's address, MTU and state.

mod device;
mod error;
mod kernel;
mod key;
mod netlink;
mod process;
mod protocol;
mod userspace;

pub use device::{Device, Peer, PeerState, State};
pub use error::Error;
pub use key::PrivateKey;
pub use process::main;
pub use userspace::Launch;

/// The hidden command of the `shoal` binary that runs [`main`].
pub const COMMAND: &str = "wireguard";
