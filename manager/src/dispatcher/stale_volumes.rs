//! The nodes whose heartbeats have requested a refresh of their volume records.

use proto::model::NodeId;
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, PoisonError},
};

/// The pending requests. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct StaleVolumes(Arc<Mutex<BTreeSet<NodeId>>>);

impl StaleVolumes {
    pub(super) fn insert(&self, node: NodeId) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(node);
    }

    /// Returns the requests since the last call.
    pub(crate) fn take(&self) -> BTreeSet<NodeId> {
        std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
