//! The node's stored data path and WireGuard key.
//!
//! Both are stored before the network uses them. So a daemon that starts without a manager never falls back to clear VXLAN, and
//! never loses a key that the cluster has registered.

use crate::ledger::{Ledger, LedgerError};
use proto::{error_chain::Chain, model::DataPath};
use std::{
    error::Error,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use tracing::{info, warn};
use worker_network::{DataPathConfig, NodeKey, PrivateKey};

/// The reason why a WireGuard key cannot be read or written.
pub type KeyStoreError = Box<dyn Error + Send + Sync>;

/// Durable, encrypted storage of the node's WireGuard key. Its methods block.
pub trait TunnelKeyStore: Send + Sync + 'static {
    /// Returns the key, if there is one.
    fn load(&self) -> Result<Option<NodeKey>, KeyStoreError>;

    /// Replaces the key atomically.
    fn save(&self, key: &NodeKey) -> Result<(), KeyStoreError>;
}

/// The data path and the key that are on disk.
pub(crate) struct DataPathStore {
    ledger: Ledger,
    keys: Arc<dyn TunnelKeyStore>,
    stored: Mutex<Stored>,
}

struct Stored {
    config: DataPathConfig,
    /// Whether the ledger has the data path in memory only, because its disk is full.
    is_deferred: bool,
}

impl DataPathStore {
    /// Reads both. A node whose key is unreadable stays partitioned until a manager has registered a new one. Blocking.
    pub(crate) fn open(ledger: Ledger, keys: Arc<dyn TunnelKeyStore>) -> Result<Self, LedgerError> {
        let key = keys.load().unwrap_or_else(|error| {
            warn!(error = %Chain(&*error), "cannot read the WireGuard key; generating a new one when a manager is reachable");
            None
        });
        let config = DataPathConfig { data_path: ledger.data_path()?, key };
        Ok(Self { ledger, keys, stored: Mutex::new(Stored { config, is_deferred: false }) })
    }

    /// Returns the configuration for the network.
    pub(crate) fn config(&self) -> DataPathConfig {
        self.stored().config.clone()
    }

    /// Returns the VXLAN port, and the WireGuard port while encryption is on.
    pub(crate) fn ports(&self) -> (u16, Option<u16>) {
        let stored = self.stored();
        let data_path = &stored.config.data_path;
        (data_path.port, data_path.encryption.as_ref().map(|tunnel| tunnel.port))
    }

    /// Returns whether this is the stored data path.
    pub(crate) fn has(&self, data_path: &DataPath) -> bool {
        self.stored().config.data_path == *data_path
    }

    /// Stores a data path, and a new key if it needs one. Blocking.
    ///
    /// Returns the configuration for the network, and the reason if the call has to be repeated: the disk is full, or the old key
    /// stays.
    pub(crate) fn store(&self, wanted: DataPath) -> Result<(DataPathConfig, Option<String>), LedgerError> {
        let mut stored = self.stored();
        let epoch = wanted.encryption.as_ref().map(|tunnel| tunnel.key_epoch);
        if wanted != stored.config.data_path {
            self.ledger.put_data_path(&stored.config.data_path, &wanted)?;
            stored.config.data_path = wanted;
            stored.is_deferred = true;
        }
        let behind = self.ledger.check_durable().err().filter(|_| stored.is_deferred);
        stored.is_deferred = behind.is_some();
        // Without encryption, a restart with the previous data path sends nothing in clear that should not be.
        let Some(epoch) = epoch else { return Ok((stored.config.clone(), None)) };
        let mut problem = behind.map(|error| error.to_string());
        if stored.config.key.as_ref().is_none_or(|key| key.epoch < epoch) {
            match self.new_key(epoch) {
                Ok(key) => stored.config.key = Some(key),
                Err(error) => problem = Some(format!("cannot store a new WireGuard key: {}", Chain(&*error))),
            }
        }
        Ok((stored.config.clone(), problem))
    }

    fn new_key(&self, epoch: u64) -> Result<NodeKey, KeyStoreError> {
        let key = NodeKey { private: PrivateKey::generate()?, epoch };
        self.keys.save(&key)?;
        info!(public = %key.private.public(), "WireGuard key generated");
        Ok(key)
    }

    fn stored(&self) -> MutexGuard<'_, Stored> {
        // Each field is replaced whole, after its write.
        self.stored.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::model::{EncryptionStage, TunnelConfig};
    use std::sync::atomic::{AtomicBool, Ordering};
    use storage::disk::MemDisk;

    #[derive(Default)]
    struct Keys {
        key: Mutex<Option<NodeKey>>,
        is_broken: AtomicBool,
    }

    impl TunnelKeyStore for Keys {
        fn load(&self) -> Result<Option<NodeKey>, KeyStoreError> {
            Ok(self.key.lock().unwrap().clone())
        }

        fn save(&self, key: &NodeKey) -> Result<(), KeyStoreError> {
            if self.is_broken.load(Ordering::Relaxed) {
                return Err("read-only file system".into());
            }
            *self.key.lock().unwrap() = Some(key.clone());
            Ok(())
        }
    }

    fn open(disk: &MemDisk, keys: &Arc<Keys>) -> DataPathStore {
        DataPathStore::open(Ledger::open(Arc::new(disk.clone())).unwrap(), keys.clone()).unwrap()
    }

    fn encrypted(key_epoch: u64) -> DataPath {
        let stage = EncryptionStage::On;
        let tunnel = TunnelConfig { stage, port: 4789, mtu: None, key_epoch, peers: Default::default() };
        DataPath { encryption: Some(tunnel), ..DataPath::default() }
    }

    fn key_of(config: DataPathConfig) -> (PrivateKey, u64) {
        config.key.map(|key| (key.private, key.epoch)).unwrap()
    }

    #[test]
    fn the_wireguard_port_is_reported_after_a_switch_to_encryption() {
        let store = open(&MemDisk::new(), &Arc::default());
        assert_eq!(store.ports(), (4789, None));
        store.store(DataPath { port: 7789, ..encrypted(0) }).unwrap();
        assert_eq!(store.ports(), (7789, Some(4789)));
    }

    #[test]
    fn a_restarted_node_has_its_encrypted_data_path_and_its_key() {
        let (disk, keys) = (MemDisk::new(), Arc::default());
        assert!(open(&disk, &keys).store(DataPath::default()).unwrap().0.key.is_none());
        let (before, problem) = open(&disk, &keys).store(encrypted(0)).unwrap();
        let after = open(&disk, &keys).config();
        assert_eq!((&after.data_path, problem), (&encrypted(0), None));
        assert_eq!(key_of(after), key_of(before));
    }

    #[test]
    fn a_key_is_replaced_for_a_later_epoch_once_the_new_one_is_stored() {
        let keys = Arc::<Keys>::default();
        let store = open(&MemDisk::new(), &keys);
        let first = key_of(store.store(encrypted(5)).unwrap().0);
        assert_eq!(key_of(store.store(encrypted(4)).unwrap().0), first);
        keys.is_broken.store(true, Ordering::Relaxed);
        let (config, problem) = store.store(encrypted(6)).unwrap();
        assert_eq!(key_of(config), first);
        assert!(problem.unwrap().contains("read-only file system"));
        keys.is_broken.store(false, Ordering::Relaxed);
        let (private, epoch) = key_of(store.store(encrypted(6)).unwrap().0);
        assert!(private != first.0 && epoch == 6);
    }
}
