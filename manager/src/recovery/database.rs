//! Opens the encrypted database that holds a manager's Raft log and snapshots.

use super::{
    DATABASE,
    autolock::{self, Vault, VaultError},
    start_error::StartError,
};
use manager_store::raft::DiskThread;
use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};
use storage::{
    disk::{DiskError, SledDisk},
    sealed::{DataKey, Sealed},
};

/// Time allowed for a stopped manager to release the database's lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(3);
/// Interval between attempts to take that lock.
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The storage of a manager's log and snapshots.
pub(crate) type ManagerDisk = Sealed<SledDisk>;

/// Opens or creates the database in a manager's directory, and makes the directory private.
pub(crate) async fn open_disk(dir: PathBuf, vault: Vault) -> Result<DiskThread<ManagerDisk>, StartError> {
    open_disk_with(dir, move |dir| autolock::database_key(dir, &vault)).await
}

/// Like [`open_disk`], with a function that supplies the database's key.
pub(crate) async fn open_disk_with(
    dir: PathBuf,
    key: impl FnOnce(&Path) -> Result<DataKey, VaultError> + Send + 'static,
) -> Result<DiskThread<ManagerDisk>, StartError> {
    let open = move || {
        let created =
            fs::create_dir_all(&dir).and_then(|()| fs::set_permissions(&dir, Permissions::from_mode(0o700)));
        created.map_err(|source| StartError::Folder { path: dir.clone(), source })?;
        let key = key(&dir)?;
        let disk = open_when_free(&dir.join(DATABASE)).map_err(StartError::Disk)?;
        let sealed = Sealed::open(disk, &key).map_err(StartError::Seal)?;
        DiskThread::start(sealed).map_err(StartError::Disk)
    };
    tokio::task::spawn_blocking(open).await.map_err(|error| StartError::Group(error.to_string()))?
}

/// Opens a database, waiting for a manager that has just stopped to release it.
fn open_when_free(path: &Path) -> Result<SledDisk, DiskError> {
    let deadline = Instant::now() + LOCK_TIMEOUT;
    loop {
        match SledDisk::open(path) {
            Err(DiskError::InUse { .. }) if Instant::now() < deadline => {
                std::thread::sleep(LOCK_POLL_INTERVAL)
            }
            opened => return opened,
        }
    }
}
