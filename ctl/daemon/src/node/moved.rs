//! Taking up the node's place in its cluster from another address.

use super::{Node, NodeError};
use crate::identity::{
    Membership,
    address_change::{self, Machine},
};
use tracing::{info, warn};

impl Node {
    /// The membership with the addresses that the node has now, which are kept.
    pub(super) fn readdressed(&self, kept: Membership) -> Result<Membership, NodeError> {
        match address_change::readdressed(&kept, &self.config.advertise_addr, &Machine::this()) {
            Ok(now) => {
                if now != kept {
                    self.identity.save_membership(&now)?;
                }
                if address_change::has_moved(&kept, &now) {
                    info!(from = kept.advertise_addr, to = now.advertise_addr, "node address changed");
                }
                Ok(now)
            }
            // It may come later, as from DHCP: that is noticed.
            Err(problems) => {
                warn!(%problems, "cannot determine this node's current address; using the previous one");
                Ok(kept)
            }
        }
    }

    /// Whether the node has other addresses than those by which it takes part in its cluster.
    pub(crate) fn has_moved(&self) -> bool {
        let Some(membership) = self.snapshot().map(|snapshot| snapshot.membership) else { return false };
        // While it can't tell it stays where it is.
        address_change::readdressed(&membership, &self.config.advertise_addr, &Machine::this())
            .is_ok_and(|now| address_change::has_moved(&membership, &now))
    }
}
