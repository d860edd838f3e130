//! The networks that every node has. The cluster keeps no record of them.

use proto::wire::{LocalNetwork, NetworkSpec};

/// Their names and Docker's names for their drivers.
const PREDEFINED: [(&str, &str); 3] = [("bridge", "bridge"), ("host", "host"), ("none", "null")];

/// Returns them without addresses and containers. The ID of each is its name, by which services attach to it.
pub fn networks() -> impl Iterator<Item = LocalNetwork> {
    PREDEFINED.into_iter().map(|(name, driver)| LocalNetwork {
        id: name.to_owned(),
        spec: Some(NetworkSpec { name: name.to_owned(), driver: driver.to_owned(), ..Default::default() }),
        predefined: true,
        ..Default::default()
    })
}

/// Whether a network with this name or ID is one of them.
pub fn is_predefined(name: &str) -> bool {
    PREDEFINED.iter().any(|(known, _)| *known == name)
}
