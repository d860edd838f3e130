//! Rules of the dispatcher: the assignments and network updates that each node is sent, and their acknowledgements.

pub mod affected_nodes;
pub mod assignments;
pub mod connection_drain;
pub mod edge_proxies;
pub mod network_acks;
pub mod network_updates;
