//! Checks, at the managers' request, whether this node's networks match their assignments, and counts new
//! connections in them.

use crate::{executor::Node, network::states::Progress};
use proto::{
    error_chain::Chain,
    model::{NetworkId, NetworkKind, NetworkTable, ServiceId},
    wire::{NetworkFinding, NetworkFindings, NetworkQuestion},
};
use std::{
    collections::BTreeSet,
    error::Error,
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};
use worker_network::{Counted, Inspection, OverlayError, Repairs};

/// The name of the finding on the WireGuard device, which has no network ID.
const WIREGUARD: &str = "wireguard";

/// Answers managers' questions about networks.
#[derive(Clone)]
pub(crate) struct NetworkChecks {
    node: Arc<Node>,
}

impl NetworkChecks {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self { node }
    }

    /// Looks at what is asked for.
    pub(crate) async fn answer(&self, question: NetworkQuestion) -> NetworkFindings {
        let mut networks = Vec::new();
        let is_asked =
            |id: NetworkId| question.network_id.is_empty() || question.network_id == id.to_string();
        if question.network_id.is_empty() {
            networks.push(self.own_network().await);
        }
        let told = self.node.networks.told();
        for (table, progress) in told.iter().filter(|(table, _)| is_asked(table.info.id)) {
            networks.push(self.network(table, progress).await);
        }
        let is_told = |id: NetworkId| told.iter().any(|(table, _)| table.info.id == id);
        let (overlays, macvlans) = (self.node.network.overlays(), self.node.network.macvlans());
        let others = overlays.list().into_iter().chain(macvlans.list());
        networks.extend(
            others.filter(|id| is_asked(*id) && !is_told(*id) && !self.node.networks.is_local(*id)).map(
                |id| NetworkFinding {
                    network_id: id.to_string(),
                    differences: vec!["it still exists on the node, which is no longer a member".to_owned()],
                    ..NetworkFinding::default()
                },
            ),
        );
        let has_tunnel = |table: &NetworkTable| matches!(table.info.kind, NetworkKind::Overlay);
        if question.network_id.is_empty()
            || told.iter().any(|(table, _)| is_asked(table.info.id) && has_tunnel(table))
        {
            networks.extend(self.wireguard().await);
        }
        NetworkFindings { question_id: question.question_id, networks }
    }

    /// Has new connections to these services be counted from now on, and to no others; tells how many there were since that
    /// began, and why some can't be counted.
    pub(crate) async fn count_connections(
        &self,
        services: &BTreeSet<ServiceId>,
    ) -> (Counted, Option<OverlayError>) {
        self.node.network.overlays().count_connections(services).await
    }

    async fn own_network(&self) -> NetworkFinding {
        let mut found = finding(NetworkFinding::default(), self.node.network.inspect().await.map_err(unseen));
        found.differences.extend(self.node.network.port_faults().report());
        found
    }

    /// Returns `None` while encryption is off.
    async fn wireguard(&self) -> Option<NetworkFinding> {
        let inspected = self.node.network.inspect_data_path().await?;
        let found = NetworkFinding { name: WIREGUARD.to_owned(), ..NetworkFinding::default() };
        Some(finding(found, inspected.map_err(unseen)))
    }

    async fn network(&self, table: &NetworkTable, progress: &Progress) -> NetworkFinding {
        let id = table.info.id;
        let network = &self.node.network;
        let inspected = match table.info.kind {
            NetworkKind::Macvlan(_) => network.macvlans().inspect(&table.info).await.map_err(unseen),
            NetworkKind::Overlay | NetworkKind::Bridge => match network.overlays().inspect(id).await {
                Some(inspected) => inspected.map_err(unseen),
                None => Err("it does not exist".to_owned()),
            },
        };
        let name = table.info.name.to_string();
        let found = NetworkFinding { network_id: id.to_string(), name, ..NetworkFinding::default() };
        match progress {
            Progress::Done => finding(found, inspected),
            Progress::Pending => {
                let said = "it is not applied yet".to_owned();
                NetworkFinding { differences: vec![said], ..found }
            }
            Progress::ButPorts => {
                let mut found = finding(found, inspected);
                found.differences.push("some of its published ports are in use by host processes".to_owned());
                found.occupied_ports = network.port_faults().occupied();
                found
            }
            Progress::Failed(reason) => {
                let said = format!("cannot set it up: {reason}");
                NetworkFinding { differences: vec![said], ..found }
            }
        }
    }
}

fn finding(found: NetworkFinding, inspected: Result<Inspection, String>) -> NetworkFinding {
    match inspected {
        Ok(Inspection { differences, repairs: Repairs { count, last } }) => {
            NetworkFinding { differences, repairs: count, last_repair: last.and_then(millis), ..found }
        }
        Err(said) => NetworkFinding { differences: vec![said], ..found },
    }
}

fn unseen(error: impl Error + 'static) -> String {
    format!("cannot inspect it: {}", Chain(&error))
}

fn millis(at: SystemTime) -> Option<i64> {
    i64::try_from(at.duration_since(UNIX_EPOCH).ok()?.as_millis()).ok()
}
