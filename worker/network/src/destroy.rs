//! Removing all that a node's network left in the kernel, from names alone.

use std::fs;
use std::io;

use proto::error_chain::full_chain;
use tracing::{info, warn};
use worker_core::network::{Ruleset, half_close};
use worker_core::overlay::Gate;
use worker_core::overlay::names::network_of_file;

use crate::bridge;
use crate::config::NetworkConfig;
use crate::data_path::remove_device;
use crate::error::NetworkError;
use crate::forwarding;
use crate::links::Links;
use crate::macvlan::remove_vlans;
use crate::namespace::Namespace;
use crate::network::Network;
use crate::nft::Nft;
use crate::open::names_in;
use crate::overlay::remove_tunnel;
use crate::uplink::check_owner;

impl Network {
    /// Removes the namespaces, uplinks, tables and WireGuard device of a node, after a crash too; containers that still run lose their network.
    ///
    /// An open [`Network`] of the same node must not be used any more, and keeps its sandbox alive until it is dropped.
    pub async fn destroy(config: &NetworkConfig) -> Result<(), NetworkError> {
        let node = config.node()?;
        let host = Namespace::open(config.host())?;
        let links = Links::of(&host).await?;
        let present = links.list().await?;
        for name in [node.uplink(), node.mesh_uplink()] {
            if let Some(link) = present.iter().find(|link| link.name == name) {
                check_owner(config, &host, link)?;
                links.delete(&name).await?;
            }
        }
        bridge::remove_others(config, &links, &Default::default()).await?;
        remove_vlans(&links, &config.engine_id).await?;
        // Before the guard is removed, so that foreign traffic is never forwarded.
        forwarding::release(&host, &links).await?;
        let nft = Nft::new(&config.nft);
        nft.load(&host, &node.mesh_table(), Gate::removal(&node)).await?;
        nft.load(&host, &node.table(), Ruleset::removal(&node) + &half_close::removal(&node)).await?;

        if let Err(error) = remove_device(config).await {
            // The device goes with its namespace, and the process then exits.
            warn!(error = full_chain(&error), "cannot remove the WireGuard device");
        }

        let folder = config.netns_dir();
        for namespace in names_in(&folder)? {
            let path = folder.join(&namespace);
            if let Some(network) = network_of_file(&namespace) {
                remove_tunnel(network, &path).await?;
            }
            Namespace::remove(&path)?;
        }
        match fs::remove_dir(&folder) {
            Err(source) if source.kind() != io::ErrorKind::NotFound => {
                Err(NetworkError::Folder { verb: "remove", path: folder, source })
            }
            Ok(()) | Err(_) => {
                info!(node = %node, "network removed");
                Ok(())
            }
        }
    }
}
