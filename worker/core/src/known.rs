//! What is known of the networks this node takes part in, and from whom.

use crate::{
    dns::{Names, Zones},
    network::local::LocalNetworks,
    overlay::failover::{PeerFaults, route_around},
    tables::{Row, Tables, TablesUpdate, UnknownNetwork},
};
use proto::model::{NetworkId, NetworkTable};
use std::sync::Arc;

/// What is known of the networks this node takes part in. Clones cost nothing.
#[derive(Debug, Clone, Default)]
pub struct Known {
    assigned: Tables,
    peer_faults: Arc<PeerFaults>,
    /// The assigned tables with the peer faults applied.
    tables: Tables,
    zones: Zones,
    source: Source,
    edition: u64,
    /// The local networks, which the managers neither know nor remove.
    pub local: LocalNetworks,
}

/// Where it is known from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Source {
    /// Nothing is known.
    #[default]
    Nobody,
    /// The managers told it to the daemon that ran before. The last of it may be missing.
    Ledger,
    /// The managers told it to this daemon: there is nothing besides.
    Managers,
}

impl Known {
    /// Begins with what the ledger has.
    pub fn recovered(tables: Option<Tables>) -> Self {
        let known = tables.map(|tables| Self {
            zones: Zones::of(&tables),
            assigned: tables.clone(),
            peer_faults: Arc::default(),
            tables,
            source: Source::Ledger,
            edition: 0,
            local: LocalNetworks::default(),
        });
        known.unwrap_or_default()
    }

    /// Takes in what the managers told, at the cost of what is new, which is returned; `None` if nothing is.
    pub fn take(&mut self, told: TablesUpdate) -> Result<Option<Vec<Row>>, UnknownNetwork> {
        let source = if told.full { Source::Managers } else { self.source };
        let rows = self.assigned.take(told)?;
        let is_new = !rows.is_empty() || self.source != source;
        self.source = source;
        self.edition += u64::from(is_new);
        self.derive(&rows);
        Ok(is_new.then_some(rows))
    }

    /// Sets the peers that this node cannot reach.
    pub fn set_peer_faults(&mut self, faults: PeerFaults) {
        let mut rows = Vec::new();
        for ((network, assigned), (_, current)) in self.assigned.iter().zip(self.tables.iter()) {
            for (id, service) in &assigned.services {
                if current.services.get(id) != Some(&route_around(service, &faults)) {
                    rows.push(Row::Service(network, *id));
                }
            }
        }
        self.peer_faults = Arc::new(faults);
        self.derive(&rows);
    }

    /// Updates these rows of the tables in effect, and their DNS names.
    fn derive(&mut self, rows: &[Row]) {
        if self.peer_faults.is_empty() {
            self.tables = self.assigned.clone();
        } else {
            let faults = &self.peer_faults;
            self.tables.copy_rows(&self.assigned, rows, |service| route_around(service, faults).into_owned());
        }
        self.zones.update(&self.tables, rows);
    }

    /// Whether the managers have told it to this daemon, so that there is nothing besides.
    pub fn is_all(&self) -> bool {
        self.source == Source::Managers
    }

    /// Grows with everything new that the managers tell this daemon.
    pub fn edition(&self) -> u64 {
        self.edition
    }

    /// Returns the tables of the cluster networks as the managers sent them.
    pub fn assigned(&self) -> &Tables {
        &self.assigned
    }

    /// Returns the tables of the cluster networks that are in effect: backends on unreachable peers do not serve.
    pub fn tables(&self) -> &Tables {
        &self.tables
    }

    /// Returns the tables of the cluster networks and the local networks.
    pub fn all_tables(&self) -> impl Iterator<Item = (NetworkId, &Arc<NetworkTable>)> {
        self.local.tables().chain(self.tables.iter())
    }

    /// Returns the table of a cluster network or a local network.
    pub fn get(&self, id: NetworkId) -> Option<&Arc<NetworkTable>> {
        self.tables.get(id).or_else(|| self.local.table(id))
    }

    /// The names that a container in these networks can ask for.
    pub fn names_of(&self, networks: &[NetworkId]) -> Names {
        self.zones.with_local(&self.local, networks, self.is_all())
    }
}
