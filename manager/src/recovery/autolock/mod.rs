//! Autolock of managers: a node's data is encrypted with its data key, and the data key with an unlock key
//! that only operators and running managers hold.
//!
//! ```text
//! the cluster's unlock key --> each manager: its data key, sealed on its disk --> the key of its database
//!        '--> people: shoal swarm unlock-key           after a restart: shoal swarm unlock
//! ```
//!
//! Workers have nobody to unlock them, so they keep their data keys in clear.

mod database_key;
mod keeping;
mod service;
mod vault;

pub(crate) use database_key::database_key;
pub use database_key::give_database_up;
pub use keeping::keep_always;
pub use service::{LocksService, lock_all};
pub use vault::{Since, Vault, VaultError};
pub(crate) use vault::{replace, wipe};

use crate::recovery::secret_key::{Purpose, SecretKey};

/// The key that managers ask for after a restart.
pub type UnlockKey = SecretKey<ForManagers>;

/// Tells the keys of managers from others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ForManagers {}

impl Purpose for ForManagers {
    const PREFIX: &'static str = "SHLKEY-1-";
    const OF: &'static str = "locked managers";
    const PRINTED_BY: &'static str = "shoal swarm unlock-key";
    const DOMAIN: &'static str = "shoal unlock";
}
