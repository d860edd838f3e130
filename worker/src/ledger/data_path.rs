//! The last data path from the managers, for a daemon that starts without one.
//!
//! Each peer has a row of its own, so that a joining node costs one small write. The default data path has no rows.

use super::{Ledger, LedgerError, damaged, encode};
use proto::model::{DataPath, NodeId, TunnelConfig, TunnelPeer};
use std::collections::BTreeMap;
use storage::disk::{KeyRange, Op, Table};

/// The table. A peer's key is its node ID.
pub(super) const DATA_PATH: Table = Table::new("ledger.data-path");
/// The row with the data path, without its peers.
const SETTINGS_KEY: &[u8] = b"settings";

impl Ledger {
    /// Returns the stored data path, or the default one.
    pub fn data_path(&self) -> Result<DataPath, LedgerError> {
        let (mut data_path, mut peers) = (DataPath::default(), BTreeMap::<NodeId, TunnelPeer>::new());
        for (key, value) in self.raw(DATA_PATH)? {
            let corrupt = |error: serde_json::Error| damaged(DATA_PATH, &key, error);
            if key == SETTINGS_KEY {
                data_path = serde_json::from_slice(&value).map_err(corrupt)?;
            } else {
                let node = String::from_utf8_lossy(&key).parse::<NodeId>();
                let node = node.map_err(|error| damaged(DATA_PATH, &key, error))?;
                peers.insert(node, serde_json::from_slice(&value).map_err(corrupt)?);
            }
        }
        if let Some(tunnel) = &mut data_path.encryption {
            tunnel.peers = peers;
        }
        Ok(data_path)
    }

    /// Replaces the `stored` data path atomically.
    pub fn put_data_path(&self, stored: &DataPath, wanted: &DataPath) -> Result<(), LedgerError> {
        if *wanted == DataPath::default() {
            return self.forget_data_path();
        }
        let none = BTreeMap::new();
        let [before, after] =
            [stored, wanted].map(|path| path.encryption.as_ref().map_or(&none, |it| &it.peers));
        let removed = before.keys().filter(|&node| !after.contains_key(node));
        let changed = after.iter().filter(|&(node, peer)| before.get(node) != Some(peer));
        let encryption =
            wanted.encryption.as_ref().map(|tunnel| TunnelConfig { peers: BTreeMap::new(), ..*tunnel });
        let mut ops = vec![Op::put(DATA_PATH, SETTINGS_KEY, encode(&DataPath { encryption, ..*wanted }))];
        ops.extend(removed.map(|node| Op::remove(DATA_PATH, node.to_string())));
        ops.extend(changed.map(|(node, peer)| Op::put(DATA_PATH, node.to_string(), encode(peer))));
        self.write(ops)
    }

    /// Resets the data path to the default.
    pub fn forget_data_path(&self) -> Result<(), LedgerError> {
        self.write(vec![Op::remove_range(DATA_PATH, KeyRange::all())])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection, prelude::*};
    use proto::testing;
    use std::sync::Arc;
    use storage::disk::MemDisk;

    fn open(disk: &MemDisk) -> Ledger {
        Ledger::open(Arc::new(disk.clone())).unwrap()
    }

    proptest! {
        #[test]
        fn each_data_path_is_read_back_whatever_preceded_it(history in collection::vec(testing::data_path(), 1..4)) {
            let (disk, mut stored) = (MemDisk::new(), DataPath::default());
            for wanted in history.into_iter().chain([DataPath::default()]) {
                open(&disk).put_data_path(&stored, &wanted).unwrap();
                stored = open(&disk).data_path().unwrap();
                prop_assert_eq!(&stored, &wanted);
            }
        }
    }
}
