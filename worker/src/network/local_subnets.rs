//! Node-local subnets for this node's containers: chosen once, and kept for as long as its containers may be
//! running.

use crate::network::host_routes::around;
use proto::model::Name;
use std::{
    fs, io,
    path::{Path, PathBuf},
};
use tracing::{info, warn};
use worker_core::{
    network::{Ipv4Subnet, OwnSubnets, choice::overlap, local::LocalNetwork},
    tables::Tables,
};
use worker_network::{Adopted, NetworkConfig};

/// The file in the run folder, which goes as the containers do when the machine restarts.
const FILE: &str = "own-subnets.json";

/// Returns the settings of this node's network: with the subnets its containers have, or those that nothing around the
/// node has.
pub fn own_network(node_id: impl Into<String>, run_dir: impl Into<PathBuf>) -> NetworkConfig {
    let mut config = NetworkConfig::new(node_id, run_dir);
    let around: Vec<_> = around().collect();
    let path = config.run_dir.join(FILE);
    let chosen = kept(&path).unwrap_or_else(|| {
        let chosen = OwnSubnets::choose(&around);
        info!(ipv4 = %chosen.ipv4, ipv6 = %chosen.ipv6, "local container subnets selected");
        if let Err(error) = keep(&path, &chosen) {
            warn!(path = %path.display(), %error, "cannot persist local container subnets; they may change with the host's routes");
        }
        chosen
    });
    for hidden in chosen.hidden(&around) {
        warn!(subnet = %hidden, "local container subnet overlaps a host route; containers cannot reach that destination");
    }
    (config.ipv4, config.ipv6) = (chosen.ipv4, chosen.ipv6);
    config
}

/// Why the network `bridge` keeps its subnet.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MoveError {
    #[error(
        "running containers have addresses in the current subnet: stop them and restart the daemon, or reboot"
    )]
    InUse,
    #[error(
        "it overlaps network `{0}`: remove that network and restart the daemon, or choose another subnet"
    )]
    Overlap(Name),
    #[error("cannot store it in the run directory")]
    Store(#[source] io::Error),
}

/// Changes the IPv4 subnet of the network `bridge`, unless that would disconnect a container. The network must not be open.
pub(crate) fn move_bridge(
    config: &mut NetworkConfig,
    ipv4: Ipv4Subnet,
    adopted: &[Adopted],
    cluster: Option<&Tables>,
    local: &[LocalNetwork],
) -> Result<(), MoveError> {
    if adopted.iter().any(|container| !container.attachment.addresses.is_empty()) {
        return Err(MoveError::InUse);
    }
    let cluster =
        cluster.into_iter().flat_map(|tables| tables.iter()).map(|(_, it)| (&it.info.name, it.info.ipv4));
    let mut networks = local.iter().map(|it| (&it.spec.name, it.ipv4)).chain(cluster);
    if let Some((name, _)) = networks.find(|(_, pool)| overlap(&pool.subnet.into(), &ipv4.net())) {
        return Err(MoveError::Overlap(name.clone()));
    }
    keep(&config.run_dir.join(FILE), &OwnSubnets { ipv4, ipv6: config.ipv6 }).map_err(MoveError::Store)?;
    config.ipv4 = ipv4;
    Ok(())
}

fn kept(path: &Path) -> Option<OwnSubnets> {
    serde_json::from_slice(&fs::read(path).ok()?).ok()
}

fn keep(path: &Path, chosen: &OwnSubnets) -> io::Result<()> {
    if let Some(folder) = path.parent() {
        fs::create_dir_all(folder)?;
    }
    proto::whole_file::write(path, &serde_json::to_vec(chosen)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_chosen_stays_until_it_is_forgotten() {
        let folder = tempfile::tempdir().unwrap();
        let run_dir = folder.path().join("run");
        let first = own_network("node", &run_dir);
        let other = OwnSubnets { ipv4: "10.9.0.0/16".parse().unwrap(), ipv6: first.ipv6 };
        assert_eq!(kept(&run_dir.join(FILE)).unwrap().ipv4, first.ipv4);
        keep(&run_dir.join(FILE), &other).unwrap();
        assert_eq!(own_network("node", &run_dir).ipv4, other.ipv4);
        fs::write(run_dir.join(FILE), "half a f").unwrap();
        assert_eq!(own_network("node", &run_dir).ipv4, first.ipv4);
    }
}
