//! The node's WireGuard key. It is sealed like the key of its certificate, and removed with it.

use super::{IdentityError, IdentityStore, replace_file};
use std::{fs, io};
use worker::{KeyStoreError, NodeKey, PrivateKey, TunnelKeyStore};

/// The file. Its sealed content is the 32 bytes of the key, followed by its epoch in big-endian order.
const FILE: &str = "wireguard.key";
/// The purpose that it is sealed for.
const PURPOSE: &str = "wireguard key";

impl TunnelKeyStore for IdentityStore {
    fn load(&self) -> Result<Option<NodeKey>, KeyStoreError> {
        let path = self.dir.join(FILE);
        let sealed = match fs::read(&path) {
            Ok(sealed) => sealed,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(IdentityError::Read { path, source }.into()),
        };
        let key = self.vault.unseal(PURPOSE, &sealed)?.and_then(|content| decode(&content));
        key.map(Some).ok_or_else(|| format!("cannot decrypt `{}`", path.display()).into())
    }

    fn save(&self, key: &NodeKey) -> Result<(), KeyStoreError> {
        let content = [key.private.as_bytes().as_slice(), key.epoch.to_be_bytes().as_slice()].concat();
        let (path, sealed) = (self.dir.join(FILE), self.vault.seal(PURPOSE, &content)?);
        replace_file(&self.dir, &path, &sealed).map_err(|source| IdentityError::Write { path, source }.into())
    }
}

fn decode(content: &[u8]) -> Option<NodeKey> {
    let (private, epoch) = content.split_first_chunk::<32>()?;
    Some(NodeKey {
        private: PrivateKey::from_bytes(*private),
        epoch: u64::from_be_bytes(epoch.try_into().ok()?),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager::recovery::autolock::Vault;

    #[test]
    fn a_key_is_stored_sealed_and_removed_with_the_identity() {
        let dir = tempfile::tempdir().unwrap();
        let identity =
            IdentityStore::new(dir.path().join("identity"), Vault::new(dir.path().join("data.key")));
        let keys: &dyn TunnelKeyStore = &identity;
        let private = PrivateKey::generate().unwrap();
        keys.save(&NodeKey { private: private.clone(), epoch: 7 }).unwrap();
        let loaded = keys.load().unwrap().unwrap();
        assert_eq!((&loaded.private, loaded.epoch), (&private, 7));

        let path = identity.dir.join(FILE);
        assert!(!fs::read(&path).unwrap().windows(32).any(|bytes| bytes == private.as_bytes()));
        fs::write(&path, "corrupt").unwrap();
        assert!(keys.load().unwrap_err().to_string().contains(FILE));
        identity.remove().unwrap();
        assert!(keys.load().unwrap().is_none());
    }
}
