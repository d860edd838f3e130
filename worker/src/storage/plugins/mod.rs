//! Managed plugins: volume drivers distributed as images, as accepted by `docker plugin install`. Each runs
//! in a standalone container while it is enabled, and `volume_plugins` calls it like any other plugin.
//!
//! ```text
//! <data>/plugins/<id>/plugin.json   what it is, how it is set, and whether it is enabled
//! <data>/plugins/<id>/run/          its socket
//! <data>/plugins/<id>/propagated/   what it mounts for the node to see
//! ```

mod installed;
pub(crate) mod propagation;

pub use installed::{InstalledPlugin, InstalledPlugins};

use crate::storage::volume_plugins::PluginError;
use proto::model::Problems;
use std::{io, path::PathBuf};
use worker_core::plugin::{PluginConfigError, SettingError};

/// Why something can't be done with a plugin.
#[derive(Debug, thiserror::Error)]
pub enum PluginsError {
    /// There is none of this name.
    #[error("plugin \"{0}\" not found")]
    NotFound(String),
    /// Another one is called so.
    #[error("plugin {0} is already installed: remove it first, or install this one with --alias NAME")]
    Taken(String),
    /// It does what is asked for already.
    #[error("plugin {0} is already enabled")]
    Enabled(String),
    /// It does so already.
    #[error("plugin {0} is already disabled")]
    Disabled(String),
    /// It has to end first.
    #[error("plugin {0} is enabled: disable it first")]
    Active(String),
    /// Somebody needs it.
    #[error("plugin {name} is in use by {users}: remove them first, or use --force")]
    Used {
        /// Its name.
        name: String,
        /// Who has something of it.
        users: String,
    },
    /// Its config asks for what can't be had.
    #[error("cannot use plugin {name}")]
    Config {
        /// Its name.
        name: String,
        /// What is wrong.
        #[source]
        source: PluginConfigError,
    },
    /// Its settings ask for what can't be had.
    #[error("cannot run plugin {name}: {problems}")]
    Settings {
        /// Its name.
        name: String,
        /// What is wrong.
        problems: Problems,
    },
    /// It can't be set so.
    #[error(transparent)]
    Setting(#[from] SettingError),
    /// Its container did not start, or has ended at once.
    #[error("plugin {name} is not running: {reason}")]
    NotRunning {
        /// Its name.
        name: String,
        /// Why.
        reason: String,
    },
    /// Its container can't be made, ended or removed.
    #[error("cannot update the container of plugin {name}")]
    Container {
        /// Its name.
        name: String,
        /// Why.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// It runs and does not answer as it should.
    #[error(transparent)]
    Unanswered(Box<dyn std::error::Error + Send + Sync>),
    /// The disk does not do as it should.
    #[error("cannot {what} `{path}`")]
    Disk {
        /// What was to be done.
        what: &'static str,
        /// With which file or folder.
        path: PathBuf,
        /// Why it was not.
        #[source]
        source: io::Error,
    },
}

impl From<PluginError> for PluginsError {
    fn from(error: PluginError) -> Self {
        Self::Unanswered(Box::new(error))
    }
}
