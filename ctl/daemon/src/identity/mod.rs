//! Persisted cluster membership of a node: its identity, the managers' addresses and its certificate.

pub(crate) mod address;
pub(crate) mod address_change;
pub(crate) mod cluster_generation;
pub(crate) mod engine_id;
pub(crate) mod enrol;
pub(crate) mod sealed_pem;
mod tunnel_key;
pub(crate) mod upgrade_hold;

use address_change::Given;
use cluster_generation::ClusterGeneration;
use manager::recovery::autolock::{Vault, VaultError};
use pki::Material;
use proto::model::{ClusterId, NodeId, Role};
use serde::{Deserialize, Serialize};
use std::{
    fs::{self, File},
    io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

const MEMBERSHIP: &str = "membership.json";
/// Is there instead of a membership while a node enters or leaves a cluster: what else it has of one counts for nothing.
const UNSETTLED: &str = "unsettled";
/// Key and certificate are in one file, so that a crash can't leave one without the other.
pub(crate) const KEY_AND_CERTIFICATE: &str = "node.pem";
const CERTIFICATE_BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const ROOT: &str = "root.crt";

/// A node's membership in a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    /// The node.
    pub node: NodeId,
    /// Its cluster.
    pub cluster: ClusterId,
    /// What it was when it last looked.
    pub role: Role,
    /// How often it became a manager: each time it takes part in the consensus group as a new member.
    pub incarnation: u32,
    /// `HOST:PORT` at which others reach it as a manager.
    pub advertise_addr: String,
    /// `HOST:PORT` it listens on as a manager.
    pub listen_addr: String,
    /// The address for container traffic, if it was given.
    pub data_path_addr: Option<std::net::IpAddr>,
    /// The managers it knows, as `HOST:PORT`.
    pub managers: Vec<String>,
    /// Which founding of the cluster it follows.
    #[serde(default)]
    pub following: ClusterGeneration,
    /// Its addresses as people gave them; `None` if an earlier program wrote this.
    #[serde(default)]
    pub given: Option<Given>,
    /// Where managers were that are none any more, or have moved; the last ones first.
    #[serde(default)]
    pub former: Vec<String>,
    /// The cluster's node access setting as last received. It applies until a manager is reachable.
    #[serde(default)]
    pub node_access: bool,
}

/// The folder in which a node keeps its identity.
#[derive(Clone)]
pub struct IdentityStore {
    dir: PathBuf,
    /// Has the key that the node's private key is encrypted with.
    vault: Vault,
}

/// Says why the identity could not be kept or read.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// A file can't be read.
    #[error("cannot read `{path}`")]
    Read {
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// A file can't be written.
    #[error("cannot write `{path}`")]
    Write {
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// The file is not what was written.
    #[error("`{path}` is corrupt: run `shoal swarm leave --force` on this node and join it again")]
    Damaged {
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: serde_json::Error,
    },
    /// The file holds no engine ID.
    #[error("`{path}` is corrupt: restore it, or run `shoal swarm leave --force` to rewrite it")]
    EngineId {
        /// The file.
        path: PathBuf,
    },
    /// The private key is not what was written, or was encrypted with another key.
    #[error(
        "cannot decrypt the private key in `{path}`: run `shoal swarm leave --force` on this node and join it again"
    )]
    Key {
        /// The file.
        path: PathBuf,
    },
    /// The node's files can't be decrypted.
    #[error(transparent)]
    Vault(#[from] VaultError),
}

impl IdentityStore {
    /// The identity in this folder; it need not exist.
    pub fn new(dir: PathBuf, vault: Vault) -> Self {
        Self { dir, vault }
    }

    /// The membership, if the node is in a cluster. This much is known of a locked node.
    pub fn membership(&self) -> Result<Option<Membership>, IdentityError> {
        let path = self.dir.join(MEMBERSHIP);
        let text = match fs::read(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(IdentityError::Read { path, source }),
        };
        serde_json::from_slice(&text).map(Some).map_err(|source| IdentityError::Damaged { path, source })
    }

    /// The membership and the certificate, if the node is in a cluster.
    pub fn load(&self) -> Result<Option<(Membership, Material)>, IdentityError> {
        let Some(membership) = self.membership()? else { return Ok(None) };
        let both = self.read(KEY_AND_CERTIFICATE)?;
        let (key, cert) = both.split_at(both.find(CERTIFICATE_BEGIN).unwrap_or(both.len()));
        let path = || self.dir.join(KEY_AND_CERTIFICATE);
        let key_pem =
            sealed_pem::open(&self.vault, key)?.ok_or_else(|| IdentityError::Key { path: path() })?;
        let material = Material { cert_pem: cert.to_owned(), key_pem, root_pem: self.read(ROOT)? };
        Ok(Some((membership, material)))
    }

    /// Keeps both, the membership last: it says that the rest is there.
    pub fn save(&self, membership: &Membership, material: &Material) -> Result<(), IdentityError> {
        self.save_material(material)?;
        self.save_membership(membership)?;
        self.settle()
    }

    /// Notes that what the node has of a cluster counts for nothing from now on, until a membership is kept.
    pub fn unsettle(&self) -> Result<(), IdentityError> {
        let path = self.dir.join(UNSETTLED);
        // A new name needs no room, which a full disk may not have.
        let moved =
            fs::rename(self.dir.join(MEMBERSHIP), &path).and_then(|()| File::open(&self.dir)?.sync_all());
        match moved {
            Err(error) if error.kind() == io::ErrorKind::NotFound && self.is_unsettled() => Ok(()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => self.write(UNSETTLED, ""),
            moved => moved.map_err(|source| IdentityError::Write { path, source }),
        }
    }

    /// Whether the node was entering or leaving a cluster when it last stopped, or is now.
    pub fn is_unsettled(&self) -> bool {
        self.dir.join(UNSETTLED).exists()
    }

    /// Notes that the membership counts, though a crash may have cut off the entering after it was kept.
    pub fn settle(&self) -> Result<(), IdentityError> {
        let path = self.dir.join(UNSETTLED);
        match fs::remove_file(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed
                .and_then(|()| File::open(&self.dir)?.sync_all())
                .map_err(|source| IdentityError::Write { path, source }),
        }
    }

    /// Keeps a renewed certificate and its key.
    pub fn save_material(&self, material: &Material) -> Result<(), IdentityError> {
        self.write(ROOT, &material.root_pem)?;
        let key = sealed_pem::seal(&self.vault, &material.key_pem)?;
        self.write(KEY_AND_CERTIFICATE, &format!("{key}{}", material.cert_pem))
    }

    /// Keeps a changed membership.
    pub fn save_membership(&self, membership: &Membership) -> Result<(), IdentityError> {
        let text = serde_json::to_string_pretty(membership).expect("a membership has only text and numbers");
        self.write(MEMBERSHIP, &text)
    }

    /// Removes the folder. What says that nothing in it counts goes last.
    pub fn remove(&self) -> Result<(), IdentityError> {
        let files = [MEMBERSHIP, KEY_AND_CERTIFICATE, ROOT].map(|name| fs::remove_file(self.dir.join(name)));
        for removed in files.into_iter().chain([fs::remove_dir_all(&self.dir)]) {
            match removed {
                Err(source) if source.kind() != io::ErrorKind::NotFound => {
                    return Err(IdentityError::Write { path: self.dir.clone(), source });
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn read(&self, name: &str) -> Result<String, IdentityError> {
        let path = self.dir.join(name);
        fs::read_to_string(&path).map_err(|source| IdentityError::Read { path, source })
    }

    /// Writes a file that only root can read, whole or not at all.
    fn write(&self, name: &str, text: &str) -> Result<(), IdentityError> {
        let path = self.dir.join(name);
        replace_file(&self.dir, &path, text.as_bytes())
            .map_err(|source| IdentityError::Write { path, source })
    }
}

fn replace_file(dir: &Path, path: &Path, bytes: &[u8]) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    proto::whole_file::write(path, bytes)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use proptest::prelude::*;
    use proto::{model::Timestamp, testing::damaged};
    use std::os::unix::fs::PermissionsExt;

    pub(crate) fn membership() -> Membership {
        Membership {
            node: NodeId::from_bits(1),
            cluster: ClusterId::from_bits(2),
            role: Role::Manager,
            incarnation: 3,
            advertise_addr: "10.0.0.1:2377".into(),
            listen_addr: "0.0.0.0:2377".into(),
            data_path_addr: None,
            managers: vec!["10.0.0.1:2377".into()],
            following: ClusterGeneration { generation: 1, ..ClusterGeneration::default() },
            given: Some(Given::new(["", "eth0", ""], "")),
            former: vec!["10.0.0.2:2377".into()],
            node_access: true,
        }
    }

    pub(crate) fn material() -> Material {
        Material {
            cert_pem: format!("{CERTIFICATE_BEGIN}\nc\n"),
            key_pem: "k\n".into(),
            root_pem: "r".into(),
        }
    }

    #[test]
    fn an_identity_is_read_back_and_only_root_can_read_it() {
        let dir = tempfile::tempdir().unwrap();
        let store = IdentityStore::new(dir.path().join("identity"), Vault::new(dir.path().join("data.key")));
        assert!(store.load().unwrap().is_none());
        store.save(&membership(), &material()).unwrap();
        let (read, material) = store.load().unwrap().unwrap();
        assert_eq!(read, membership());
        assert_eq!(material.key_pem, "k\n");
        assert_eq!(material.cert_pem, self::material().cert_pem);
        let mode =
            fs::metadata(dir.path().join("identity").join(KEY_AND_CERTIFICATE)).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        let file = dir.path().join("identity").join(KEY_AND_CERTIFICATE);
        assert!(!fs::read_to_string(&file).unwrap().contains("k\n"), "the key is there in clear");
        store.remove().unwrap();
        assert!(store.load().unwrap().is_none());
    }

    #[test]
    fn a_damaged_identity_is_named() {
        let dir = tempfile::tempdir().unwrap();
        let store = IdentityStore::new(dir.path().to_owned(), Vault::new(dir.path().join("data.key")));
        store.save(&membership(), &material()).unwrap();
        fs::write(dir.path().join(MEMBERSHIP), "{").unwrap();
        let error = store.load().err().unwrap().to_string();
        assert!(error.contains("membership.json") && error.contains("leave --force"), "{error}");
    }

    proptest! {
        #[test]
        fn a_garbled_membership_is_survived(bytes in damaged(vec![serde_json::to_vec(&membership()).unwrap()])) {
            let dir = tempfile::tempdir().unwrap();
            let store = IdentityStore::new(dir.path().to_owned(), Vault::new(dir.path().join("data.key")));
            fs::write(dir.path().join(MEMBERSHIP), bytes).unwrap();
            match store.membership() {
                // It is never taken for a node that is in no cluster.
                Ok(read) => drop(read.unwrap().following.meet(1, Timestamp(1))),
                Err(error) => prop_assert!(error.to_string().contains(MEMBERSHIP), "{}", error),
            }
        }
    }
}
