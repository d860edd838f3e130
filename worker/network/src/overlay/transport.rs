//! Applies a change of the transport to all networks: their MTUs, and whether their tunnels run inside WireGuard.

use futures::future::join_all;
use proto::model::NodeId;
use tokio::sync::Mutex;
use tracing::warn;
use worker_core::overlay::Transport;
use worker_core::overlay::names::TUNNEL;

use crate::data_path::Underlay;
use crate::link_error::LinkError;
use crate::namespace::NamespaceError;
use crate::overlay::applied::Applied;
use crate::overlay::error::OverlayError;
use crate::overlay::overlays::Overlays;
use crate::overlay::settle::{Ground, Overlay};
use crate::overlay::tunnel;

impl Overlays {
    /// Returns this node's ID in the cluster.
    pub(crate) fn node(&self) -> Result<NodeId, OverlayError> {
        self.ground().node()
    }

    /// Returns the desired transport.
    pub(crate) fn transport(&self) -> Transport {
        self.ground().transport()
    }

    /// Sets the transport for every later change of a network.
    pub(crate) fn set_transport(&self, transport: Transport) {
        self.ground().host.transport.send_if_modified(|current| {
            // An equal value is not stored, because comparisons of shared peers are free.
            let is_new = *current != transport;
            if is_new {
                *current = transport;
            }
            is_new
        });
    }

    /// Switches all networks to the desired transport, and returns the first error. They switch concurrently, because a network
    /// is partitioned until all its nodes have switched.
    pub(crate) async fn apply_transport(&self) -> Result<(), OverlayError> {
        let entries = self.entries();
        let mut switches = Vec::new();
        for (_, entry) in &entries {
            switches.push(switch(entry, self.ground()));
        }
        join_all(switches).await.into_iter().collect()
    }

    /// Returns the namespace of encrypted tunnels' sockets.
    pub(crate) fn underlay(&self) -> &Underlay {
        &self.ground().host.underlay
    }

    /// Removes that namespace, unless the desired transport uses it.
    pub(crate) async fn remove_underlay(&self) -> Result<(), NamespaceError> {
        self.underlay().remove_unless(|| self.transport().is_encrypted()).await
    }
}

async fn switch(entry: &Mutex<Overlay>, ground: Ground<'_>) -> Result<(), OverlayError> {
    let mut overlay = entry.lock().await;
    let transport = ground.transport();
    let is_local = overlay.table.as_ref().is_some_and(|table| table.info.kind.is_local());
    if is_local || overlay.transport.as_ref() == Some(&transport) {
        return Ok(());
    }
    // A network that was never set up is left to `Overlays::apply`, whose caller retries and reports it.
    let mut settled = Ok(0);
    if overlay.transport.is_some() {
        overlay.let_go_of_lost(ground);
        settled = overlay.settle(ground).await;
    }
    // A network that did not switch must not keep running in clear.
    if transport.is_encrypted() && overlay.transport.as_ref() != Some(&transport) {
        let removed = overlay.remove_clear_tunnel().await;
        removed.map_err(OverlayError::failed("remove the unencrypted tunnel of", overlay.network))?;
    }
    settled.map(drop)
}

impl Overlay {
    async fn remove_clear_tunnel(&mut self) -> Result<(), LinkError> {
        let Some(sandbox) = &self.sandbox else { return Ok(()) };
        let found = sandbox.links.find(TUNNEL).await?;
        if found.as_ref().and_then(tunnel::read).is_some_and(|tunnel| tunnel.local.is_some()) {
            self.applied = Applied::default();
            sandbox.links.delete(TUNNEL).await?;
            warn!(network = %self.network, "unencrypted tunnel removed");
        }
        Ok(())
    }
}
