//! Where a node keeps its data key: in clear, or sealed under the cluster's unlock key.

use super::UnlockKey;
use serde::{Deserialize, Serialize};
use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
};
use storage::sealed::{DATA_KEY_BYTES, DataKey, SealError, read_private};
use tokio::sync::watch;
use tracing::warn;
use zeroize::Zeroizing;

/// Which state of the cluster a lock is of: its generation, and the cluster's version in it. A manager that starts sees
/// earlier states again before it sees the last one.
pub type Since = (u64, u64);

/// Says why there is no data key.
#[derive(Debug, thiserror::Error)]
pub enum VaultError {
    /// It waits for the unlock key.
    #[error(
        "this manager is locked after a restart: run `shoal swarm unlock` on it and enter the cluster's \
         unlock key ({name})"
    )]
    Locked {
        /// Tells which key.
        name: String,
    },
    /// Another key was given.
    #[error(
        "this is key {given}, but this manager is locked with key {name}: if the key was rotated while it \
         was down, use the earlier key; without that key, run `shoal swarm leave --force` on it and join \
         it again"
    )]
    WrongKey {
        /// Tells which key was given.
        given: String,
        /// Tells which it takes.
        name: String,
    },
    /// A key was given for nothing.
    #[error("this node is not locked")]
    NotLocked,
    /// The file can't be read.
    #[error(transparent)]
    Seal(#[from] SealError),
    /// The file is not what was written.
    #[error(
        "the data key `{path}` is corrupt: run `shoal swarm leave --force` on this node and join it again"
    )]
    Damaged {
        /// The file.
        path: PathBuf,
    },
    /// The file can't be written.
    #[error("cannot write the data key `{path}`")]
    Write {
        /// The file.
        path: PathBuf,
        /// The system's reason.
        #[source]
        source: io::Error,
    },
}

/// What the file has, unless it is a bare key that was never locked.
#[derive(Serialize, Deserialize)]
struct Record {
    since: Since,
    /// Which unlock key the data key is sealed under; `None` if it is in clear.
    locked_with: Option<String>,
    key: Zeroizing<Vec<u8>>,
}

/// What is known of the file.
#[derive(Default)]
enum Known {
    #[default]
    Nothing,
    Locked {
        name: String,
    },
    Open {
        key: DataKey,
        lock: Option<UnlockKey>,
        since: Since,
    },
}

/// Where a node keeps its data key. Clones share it.
#[derive(Clone)]
pub struct Vault {
    path: PathBuf,
    known: Arc<watch::Sender<Known>>,
    /// Held while the file is read or written.
    turn: Arc<Mutex<()>>,
}

impl Vault {
    /// The vault in this file, which need not exist.
    pub fn new(path: PathBuf) -> Self {
        Self { path, known: Arc::new(watch::Sender::new(Known::Nothing)), turn: Arc::default() }
    }

    /// Takes over the file of a program that had it elsewhere.
    pub fn take_over(&self, earlier: &Path) -> Result<(), VaultError> {
        if self.path.exists() || !earlier.exists() {
            return Ok(());
        }
        fs::rename(earlier, &self.path).map_err(|source| self.not_written(source))
    }

    /// The data key. It is made if there is none.
    ///
    /// # Errors
    ///
    /// [`VaultError::Locked`] until [`Self::unlock`] is given the key.
    pub fn open(&self) -> Result<DataKey, VaultError> {
        let _turn = self.turn();
        if let Known::Open { key, .. } = &*self.known.borrow() {
            return Ok(key.clone());
        }
        let record = match self.read()? {
            Some(record) => record,
            None => {
                let key = DataKey::load_or_create(&self.path)?;
                self.known.send_replace(Known::Open { key: key.clone(), lock: None, since: (0, 0) });
                return Ok(key);
            }
        };
        if let Some(name) = record.locked_with {
            self.known.send_replace(Known::Locked { name: name.clone() });
            return Err(VaultError::Locked { name });
        }
        let key = self.key_of(&record.key)?;
        self.known.send_replace(Known::Open { key: key.clone(), lock: None, since: record.since });
        Ok(key)
    }

    /// Seals something small that the node keeps, for one purpose.
    pub fn seal(&self, purpose: &str, value: &[u8]) -> Result<Vec<u8>, VaultError> {
        Ok(self.open()?.seal(purpose.as_bytes(), value)?)
    }

    /// Reads what [`Self::seal`] has made; `None` if it was not made with this key and for this purpose.
    pub fn unseal(&self, purpose: &str, sealed: &[u8]) -> Result<Option<Zeroizing<Vec<u8>>>, VaultError> {
        Ok(self.open()?.unseal(purpose.as_bytes(), sealed))
    }

    /// Gives a locked vault its key.
    pub fn unlock(&self, lock: &UnlockKey) -> Result<(), VaultError> {
        let _turn = self.turn();
        if !matches!(&*self.known.borrow(), Known::Locked { .. }) {
            return Err(VaultError::NotLocked);
        }
        let record = self.read()?.ok_or(VaultError::NotLocked)?;
        let name = record.locked_with.ok_or(VaultError::NotLocked)?;
        let key = cipher(lock).unseal(&purpose(record.since), &record.key);
        let key = key.ok_or_else(|| VaultError::WrongKey { given: lock.name(), name })?;
        let key = self.key_of(&key)?;
        self.known.send_replace(Known::Open { key, lock: Some(lock.clone()), since: record.since });
        Ok(())
    }

    /// Why it can't be opened, if it is known to be locked.
    pub fn locked(&self) -> Option<VaultError> {
        match &*self.known.borrow() {
            Known::Locked { name } => Some(VaultError::Locked { name: name.clone() }),
            Known::Nothing | Known::Open { .. } => None,
        }
    }

    /// Waits until it is not locked.
    pub async fn unlocked(&self) {
        // It can't fail: this vault has the sender.
        let _ = self.known.subscribe().wait_for(|known| !matches!(known, Known::Locked { .. })).await;
    }

    /// Seals the data key as the cluster wants it since then, or keeps it in clear; tells whether that changed anything. What
    /// the cluster wanted earlier is not done again.
    pub fn keep(&self, lock: Option<&UnlockKey>, since: Since) -> Result<bool, VaultError> {
        let _turn = self.turn();
        let key = match &*self.known.borrow() {
            Known::Open { key, lock: present, since: kept } if *kept <= since && present.as_ref() != lock => {
                key.clone()
            }
            _ => return Ok(false),
        };
        self.write(key, lock, since)?;
        Ok(true)
    }

    /// Keeps the data key, sealed if there is something to seal it with.
    fn write(&self, key: DataKey, lock: Option<&UnlockKey>, since: Since) -> Result<(), VaultError> {
        let record = match lock {
            None => Record { since, locked_with: None, key: Zeroizing::new(key.expose().to_vec()) },
            Some(lock) => {
                let sealed = cipher(lock).seal(&purpose(since), key.expose())?;
                Record { since, locked_with: Some(lock.name()), key: Zeroizing::new(sealed) }
            }
        };
        let text = Zeroizing::new(serde_json::to_vec(&record).expect("a record has only text and numbers"));
        replace(&self.path, &text).map_err(|source| self.not_written(source))?;
        self.known.send_replace(Known::Open { key, lock: lock.cloned(), since });
        Ok(())
    }

    /// The same as [`Self::release`] when the node has left its cluster: what the next one wants is new, however early.
    pub fn forget_cluster(&self) -> Result<(), VaultError> {
        if !matches!(&*self.known.borrow(), Known::Open { .. }) {
            self.release()?;
            // A daemon that has just started has not looked at a key in clear yet. Whoever needs one that is damaged is told so.
            if !self.path.exists() || self.open().is_err() {
                return Ok(());
            }
        }
        let key = match &*self.known.borrow() {
            Known::Open { key, lock, since } if lock.is_some() || *since != Since::default() => key.clone(),
            _ => return Ok(()),
        };
        let _turn = self.turn();
        self.write(key, None, Since::default())
    }

    /// Lets the next start of this node need no key, as it is no manager any more. A key that nobody can read is thrown away;
    /// tells whether it was.
    pub fn release(&self) -> Result<bool, VaultError> {
        let is_open = match &*self.known.borrow() {
            Known::Open { since, .. } => Some(*since),
            Known::Locked { .. } | Known::Nothing => None,
        };
        if let Some(since) = is_open {
            self.keep(None, since)?;
            return Ok(false);
        }
        let _turn = self.turn();
        if !matches!(
            self.read(),
            Ok(Some(Record { locked_with: Some(_), .. })) | Err(VaultError::Damaged { .. })
        ) {
            return Ok(false);
        }
        fs::remove_file(&self.path).map_err(|source| self.not_written(source))?;
        self.known.send_replace(Known::Nothing);
        Ok(true)
    }

    fn turn(&self) -> std::sync::MutexGuard<'_, ()> {
        self.turn.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What the file has; `None` if there is none.
    fn read(&self) -> Result<Option<Record>, VaultError> {
        let bytes = match read_private(&self.path) {
            Err(SealError::ReadKey { source, .. }) if source.kind() == io::ErrorKind::NotFound => {
                return Ok(None);
            }
            read => read?,
        };
        if bytes.len() == DATA_KEY_BYTES {
            return Ok(Some(Record { since: (0, 0), locked_with: None, key: bytes }));
        }
        let record = serde_json::from_slice(&bytes);
        record.map(Some).map_err(|_| VaultError::Damaged { path: self.path.clone() })
    }

    fn key_of(&self, bytes: &[u8]) -> Result<DataKey, VaultError> {
        let key = <[u8; DATA_KEY_BYTES]>::try_from(bytes);
        key.map(DataKey::from_bytes).map_err(|_| VaultError::Damaged { path: self.path.clone() })
    }

    fn not_written(&self, source: io::Error) -> VaultError {
        VaultError::Write { path: self.path.clone(), source }
    }
}

/// What seals the data key.
fn cipher(lock: &UnlockKey) -> DataKey {
    DataKey::from_bytes(lock.cipher_key())
}

/// So that nobody can pass a lock off as a later one.
fn purpose((generation, version): Since) -> Vec<u8> {
    format!("data key {generation} {version}").into_bytes()
}

/// Puts a file in place of another, whole or not at all, and overwrites the other: the key in it should not be found on the
/// disk. (Disks that write elsewhere than they are told, as most that are made of flash, may still have it for a while.)
pub(crate) fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let old = OpenOptions::new().write(true).open(path);
    proto::whole_file::write(path, bytes)?;
    if let Ok(old) = old
        && let Err(error) = wipe(old)
    {
        warn!(path = %path.display(), %error, "data key replaced, but cannot overwrite the previous file");
    }
    Ok(())
}

/// Overwrites a file that was opened to be written.
pub(crate) fn wipe(mut file: File) -> io::Result<()> {
    let length = usize::try_from(file.metadata()?.len()).unwrap_or(0);
    file.write_all(&vec![0; length])?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proto::testing::{damaged, read_frugally};
    use std::os::unix::fs::OpenOptionsExt;
    use std::sync::LazyLock;

    fn lock(secret: &str) -> UnlockKey {
        UnlockKey::of_secret(secret)
    }

    /// The vault as a daemon finds it that starts.
    fn restarted(dir: &tempfile::TempDir) -> Vault {
        Vault::new(dir.path().join("data.key"))
    }

    #[test]
    fn a_locked_key_opens_with_its_own_key_only_and_is_not_on_the_disk() {
        let dir = tempfile::tempdir().unwrap();
        let vault = restarted(&dir);
        let key = vault.open().unwrap();
        assert!(vault.keep(Some(&lock("a")), (0, 5)).unwrap());
        assert!(!vault.keep(Some(&lock("a")), (0, 6)).unwrap(), "nothing changed");
        let clear = serde_json::to_string(&key.expose().to_vec()).unwrap();
        assert!(
            !fs::read_to_string(dir.path().join("data.key"))
                .unwrap()
                .contains(clear.trim_matches(['[', ']']))
        );

        let vault = restarted(&dir);
        assert!(vault.locked().is_none(), "nobody has looked");
        assert!(matches!(vault.open(), Err(VaultError::Locked { name }) if name == lock("a").name()));
        let wrong = vault.unlock(&lock("b")).unwrap_err().to_string();
        assert!(wrong.contains(&lock("a").name()) && wrong.contains(&lock("b").name()), "{wrong}");
        assert!(vault.locked().is_some());
        vault.unlock(&lock("a")).unwrap();
        assert_eq!(vault.open().unwrap(), key);
        assert!(matches!(vault.unlock(&lock("a")), Err(VaultError::NotLocked)));
    }

    #[test]
    fn what_the_cluster_wanted_earlier_is_not_done_again() {
        let dir = tempfile::tempdir().unwrap();
        let vault = restarted(&dir);
        vault.open().unwrap();
        vault.keep(Some(&lock("a")), (0, 5)).unwrap();
        vault.keep(Some(&lock("b")), (0, 8)).unwrap();
        let vault = restarted(&dir);
        vault.open().unwrap_err();
        vault.unlock(&lock("b")).unwrap();
        // As a manager sees them again that reads its log.
        assert!(!vault.keep(None, (0, 3)).unwrap());
        assert!(!vault.keep(Some(&lock("a")), (0, 5)).unwrap());
        assert!(vault.keep(None, (0, 9)).unwrap());
        assert!(restarted(&dir).open().is_ok());
        let vault = restarted(&dir);
        vault.open().unwrap();
        assert!(!vault.keep(Some(&lock("b")), (0, 8)).unwrap());
        assert!(vault.keep(Some(&lock("b")), (1, 2)).unwrap(), "the cluster was founded anew");
    }

    #[test]
    fn a_node_that_is_no_manager_any_more_needs_no_key() {
        let dir = tempfile::tempdir().unwrap();
        let vault = restarted(&dir);
        let key = vault.open().unwrap();
        vault.keep(Some(&lock("a")), (0, 5)).unwrap();
        assert!(!vault.release().unwrap());
        assert_eq!(restarted(&dir).open().unwrap(), key);

        vault.keep(Some(&lock("a")), (0, 6)).unwrap();
        let vault = restarted(&dir);
        vault.open().unwrap_err();
        assert!(vault.release().unwrap(), "nobody can read it");
        assert!(vault.locked().is_none());
        assert_ne!(vault.open().unwrap(), key);
    }

    #[test]
    fn the_next_cluster_locks_a_node_whose_leaving_was_cut_off() {
        let dir = tempfile::tempdir().unwrap();
        let vault = restarted(&dir);
        let key = vault.open().unwrap();
        vault.keep(Some(&lock("a")), (0, 5)).unwrap();
        vault.keep(None, (0, 60)).unwrap();
        let vault = restarted(&dir);
        vault.forget_cluster().unwrap();
        assert_eq!(vault.open().unwrap(), key);
        assert!(
            vault.keep(Some(&lock("b")), (0, 2)).unwrap(),
            "it goes by the version of the cluster that it left"
        );
    }

    #[test]
    fn the_key_of_an_earlier_program_is_taken_over() {
        let dir = tempfile::tempdir().unwrap();
        let earlier = dir.path().join("earlier.key");
        let key = DataKey::load_or_create(&earlier).unwrap();
        let vault = restarted(&dir);
        vault.take_over(&earlier).unwrap();
        assert_eq!(vault.open().unwrap(), key);
        assert!(!earlier.exists());
    }

    /// A data key, and its file: as it is made, locked, and in clear again.
    static KEPT: LazyLock<(DataKey, Vec<Vec<u8>>)> = LazyLock::new(|| {
        let dir = tempfile::tempdir().unwrap();
        let vault = restarted(&dir);
        let key = vault.open().unwrap();
        let file = || fs::read(&vault.path).unwrap();
        let made = file();
        vault.keep(Some(&lock("a")), (0, 5)).unwrap();
        let locked = file();
        vault.keep(None, (0, 6)).unwrap();
        (key, vec![made, locked, file()])
    });

    proptest! {
        #[test]
        fn a_garbled_file_is_survived_and_never_unlocked_to_another_key(bytes in damaged(KEPT.1.clone())) {
            let dir = tempfile::tempdir().unwrap();
            let vault = restarted(&dir);
            let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&vault.path).unwrap();
            file.write_all(&bytes).unwrap();
            let is_open = read_frugally(&bytes, |_| vault.open()).is_ok();
            if !is_open && vault.unlock(&lock("a")).is_ok() {
                prop_assert_eq!(vault.open().unwrap(), KEPT.0.clone());
            }
        }
    }
}
