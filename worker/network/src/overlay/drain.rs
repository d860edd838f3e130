//! Drains the ingress ports of a host that shuts down.

use std::sync::atomic::Ordering;

use worker_core::network::ConntrackQuery;

use crate::conntrack;
use crate::overlay::error::OverlayError;
use crate::overlay::overlays::Overlays;
use crate::tracked::Tracked;

impl Overlays {
    /// Rejects new connections from other hosts to the ingress ports, until the next daemon starts. The kernel would otherwise
    /// accept them until the power is off, and never complete the last ones.
    pub async fn close_ingress(&self) -> Result<(), OverlayError> {
        let ground = self.ground();
        ground.host.is_ingress_closed.store(true, Ordering::SeqCst);
        for (_, entry) in self.entries() {
            let mut overlay = entry.lock().await;
            if overlay.uplink.is_some() && overlay.table.is_some() {
                overlay.settle(ground).await?;
            }
        }
        Ok(())
    }

    /// Returns the number of open TCP connections that the host forwards to the ingress network.
    pub async fn ingress_connections(&self) -> Result<usize, OverlayError> {
        for (network, entry) in self.entries() {
            let Some(uplink) = entry.lock().await.uplink.map(|it| it.addresses) else { continue };
            let sought =
                [uplink.sandbox_ipv4().into(), uplink.sandbox_ipv6().into()].map(ConntrackQuery::AnsweredBy);
            let is_open = move |it: &Tracked| {
                it.is_open && !it.is_abandoned && uplink.is_sandbox(it.flow.answerer.ip())
            };
            let found = conntrack::find_all(&self.ground().host.namespace, sought.into(), is_open).await;
            return Ok(found.map_err(OverlayError::failed("inspect", network))?.len());
        }
        Ok(0)
    }
}
