//! The underlay namespace, which exists only while encryption is on or being turned on.

use std::path::PathBuf;

use tokio::sync::Mutex;

use crate::container::no_router;
use crate::links::Links;
use crate::namespace::{Namespace, NamespaceError};
use crate::overlay::OverlayFault;
use crate::sysctl::{self, Setting};

/// The underlay namespace, created on first use.
#[derive(Debug)]
pub(crate) struct Underlay {
    path: PathBuf,
    open: Mutex<Option<OpenUnderlay>>,
}

/// Handles that keep the namespace alive.
#[derive(Debug, Clone)]
pub(crate) struct OpenUnderlay {
    pub(crate) namespace: Namespace,
    pub(crate) links: Links,
}

impl Underlay {
    pub(crate) fn new(path: PathBuf) -> Self {
        Self { path, open: Mutex::default() }
    }

    /// Returns the namespace if it has been opened.
    pub(crate) async fn get(&self) -> Option<OpenUnderlay> {
        self.open.lock().await.clone()
    }

    /// Opens the namespace, or creates it.
    pub(crate) async fn open(&self) -> Result<OpenUnderlay, OverlayFault> {
        let mut open = self.open.lock().await;
        if let Some(open) = open.as_ref() {
            return Ok(open.clone());
        }
        let mut settings = no_router();
        if sysctl::kernel_has_ipv6() {
            // Tunnel addresses are IPv4, and no peer would take router solicitations.
            settings.push(Setting::new("ipv6/conf/default/disable_ipv6", "1"));
        }
        let namespace = sysctl::namespace_with(&self.path, settings).await?;
        let links = Links::of(&namespace).await?;
        Ok(open.insert(OpenUnderlay { namespace, links }).clone())
    }

    /// Removes the namespace. `is_needed` is evaluated under the lock, so no tunnel is created in a namespace that is about to go.
    pub(crate) async fn remove_unless(&self, is_needed: impl FnOnce() -> bool) -> Result<(), NamespaceError> {
        let mut open = self.open.lock().await;
        if !is_needed() {
            *open = None;
            Namespace::remove(&self.path)?;
        }
        Ok(())
    }
}
