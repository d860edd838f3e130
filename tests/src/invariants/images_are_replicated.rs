//! In the end, each blob of which a copy has survived is on three ready nodes, or on all if there are fewer.

use super::{Broken, Kept, converged::is_ready};
use manager_core::state::State;

/// Checks every blob of the catalog.
pub(super) fn check(state: &State) -> Kept {
    let wanted = state.nodes().filter(|node| is_ready(state, node.id)).count().min(3);
    for (digest, blob) in &state.catalog().blobs {
        let copies = blob.replicas.iter().filter(|node| is_ready(state, **node)).count();
        if copies != 0 && copies != wanted {
            return Err(Broken::new(
                "images_are_replicated",
                format!("{digest} has {copies} copies, not {wanted}"),
            ));
        }
    }
    Ok(())
}
