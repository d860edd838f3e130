//! Snapshots in restic repositories.
//!
//! In the bucket, each start of restic spends about half a second on deriving its key. Commands are therefore tried first, and a
//! missing repository or a stale lock is handled when they fail.

mod binary;
mod creation;
mod diagnostics;
mod error;
mod process;
mod tags;

pub use binary::ResticBinary;
pub use error::ResticError;

use diagnostics::LiveSource;
use nix::unistd::{gethostname, syncfs};
use process::{Invocation, LOCK_HOST, Output, Stdout};
use proto::{
    blocking,
    wire::{BackupMode, BackupTarget, ResticSnapshot, VolumeStepEvent, VolumeStepResult},
};
use serde::Deserialize;
use std::{
    fs::{self, File},
    path::Path,
    time::SystemTime,
};
use tokio::sync::mpsc;
use tonic::Status;
use tracing::{info, warn};
use worker_runtime::jail::Bind;

/// The path of a directory, in the jail and in a snapshot.
const DATA: &str = "/_data";
/// The path of a dump.
const DUMP: &str = "/dump";
/// The first release with `restore --sparse`.
const SPARSE_RELEASE: (u32, u32) = (0, 15);
/// The first release with `restore --exclude-xattr`.
const XATTR_FILTER_RELEASE: (u32, u32) = (0, 18);
/// The first release that creates a repository with a key that is limited to a prefix of the bucket (restic's issue 4085).
const PREFIX_KEY_RELEASE: (u32, u32) = (0, 15);

/// The address and the credentials of a repository.
pub struct ResticEndpoint {
    /// The repository in restic's syntax. It may contain a password.
    pub url: String,
    /// The password of the repository's key.
    pub password: String,
    /// The bucket that contains it, if any.
    pub bucket: Option<BackupTarget>,
}

/// The commands on one repository. Dropping a future kills restic.
///
/// Only one daemon's command may write to a repository at a time, because each regards the locks of the others as stale.
pub struct Restic {
    /// The binary to run.
    pub binary: ResticBinary,
    /// The repository.
    pub repository: ResticEndpoint,
    /// The source of [`Self::copy`]. The two are not in different buckets.
    pub from: Option<ResticEndpoint>,
    /// Receives progress, and the data of [`Self::dump`].
    pub events: Option<mpsc::Sender<Result<VolumeStepEvent, Status>>>,
}

/// An entry of `restic snapshots --json`.
#[derive(Deserialize)]
struct Listed {
    id: String,
    #[serde(default)]
    tags: Vec<String>,
}

impl Restic {
    /// Creates the repository if needed. Checks the password and, by taking and releasing a lock, write and delete access.
    pub async fn init(&self) -> Result<(), ResticError> {
        match self.execute_locking(&Invocation::new(&["cat", "config"])).await {
            Err(ResticError::NoRepository) => self.create().await?,
            result => return result?.diagnostics.check_access(),
        }
        // Creating a repository lists nothing, so it also succeeds at a URL where listings do not work.
        match self.execute(&Invocation::new(&["cat", "config"])).await {
            Err(ResticError::WrongKey | ResticError::NoRepository) => Err(ResticError::NotListable),
            result => result?.diagnostics.check_access(),
        }
    }

    /// Stores a directory or, in mode `dump`, a file. Returns `size_bytes` and `added_bytes`.
    pub async fn backup(
        &self,
        snapshot: &ResticSnapshot,
        source: &Path,
    ) -> Result<VolumeStepResult, ResticError> {
        let target = path_of(snapshot);
        let mut invocation = Invocation {
            data: Some(Bind { source: source.to_owned(), target, is_writable: false }),
            live: (snapshot.mode() == BackupMode::Live)
                .then(|| LiveSource { directory: source.to_owned(), started: SystemTime::now() }),
            stdout: Stdout::Progress,
            ..Invocation::new(&["backup", "--json", "--host=shoal", &tags::flag(snapshot)?, target])
        };
        let mut output = self.execute_creating(&invocation).await;
        // The search for a parent fails on any damaged snapshot.
        if matches!(output, Err(ResticError::DamagedSnapshot(_))) {
            invocation.args.push("--force".to_owned());
            output = self.execute(&invocation).await;
        }
        // Writes to the bucket bypass the daemon, so restic may have finished before it was killed.
        if matches!(output, Err(ResticError::Incomplete(_)))
            && self.repository.bucket.is_some()
            && let Ok((restic_id, _)) = self.find(&snapshot.id).await
            && let Err(error) = self.execute_locking(&Invocation::new(&["forget", &restic_id])).await
        {
            warn!(snapshot = snapshot.id, %error, "cannot remove an incomplete snapshot from the bucket");
        }
        let Output { summary, diagnostics, .. } = output?;
        if !summary["snapshot_id"].is_string() {
            return Err(diagnostics.error("it reported no snapshot"));
        }
        Ok(VolumeStepResult {
            size_bytes: summary["total_bytes_processed"].as_u64().unwrap_or(0),
            added_bytes: summary["data_added"].as_u64().unwrap_or(0),
            ..Default::default()
        })
    }

    /// Restores a snapshot's `_data` as `directory`, which is empty or missing. Verifies and syncs the files.
    pub async fn restore(&self, id: &str, directory: &Path) -> Result<(), ResticError> {
        let selector = tags::selector(id)?;
        let args = [
            "restore",
            "latest",
            &selector,
            "--path=/_data",
            "--target=/",
            "--verify",
            "--no-lock",
            "--json",
        ];
        let mut invocation = Invocation {
            data: Some(Bind { source: directory.to_owned(), target: DATA, is_writable: true }),
            stdout: Stdout::Progress,
            ..Invocation::new(&args)
        };
        if self.binary.release >= SPARSE_RELEASE {
            invocation.args.push("--sparse".to_owned());
        }
        // restic removes the attributes that a snapshot lacks, and with XFS's alias of an ACL, the ACL.
        if self.binary.release >= XATTR_FILTER_RELEASE {
            invocation
                .args
                .extend(["--exclude-xattr=trusted.SGI_ACL_*", "--exclude-xattr=btrfs.*"].map(str::to_owned));
        }
        // `syncfs` reports the writeback errors since its descriptor was opened.
        let path = directory.to_owned();
        let opened = blocking(move || fs::create_dir_all(&path).and_then(|()| File::open(&path))).await;
        let opened = opened.map_err(ResticError::Write)?;
        match self.execute(&invocation).await {
            // `latest` fails on any damaged snapshot, whereas a listing skips those.
            Err(ResticError::DamagedSnapshot(_)) => {
                let (restic_id, _) = self.find(id).await?;
                invocation.args.splice(1..4, [restic_id]);
                self.execute(&invocation).await?
            }
            output => output?,
        };
        blocking(move || syncfs(&opened)).await.map_err(|errno| ResticError::Write(errno.into()))
    }

    /// Returns the snapshots, oldest first. A missing repository has none.
    pub async fn list(&self) -> Result<Vec<ResticSnapshot>, ResticError> {
        let listed = match self.listed().await {
            Err(ResticError::NoRepository) => Vec::new(),
            listed => listed?,
        };
        let mut snapshots: Vec<_> = listed.iter().filter_map(|entry| tags::parse(&entry.tags)).collect();
        snapshots.sort_by(|a, b| (a.created_at, &a.id).cmp(&(b.created_at, &b.id)));
        // A repeated backup stores its snapshot twice.
        snapshots.dedup();
        Ok(snapshots)
    }

    /// Copies snapshots from `from`, which is only read.
    pub async fn copy(&self, ids: &[String]) -> Result<(), ResticError> {
        // Without a selector, restic would copy all.
        if ids.is_empty() {
            return Ok(());
        }
        // The destination is locked despite `--no-lock`.
        let mut invocation = Invocation::new(&["copy", "--no-lock"]);
        for id in ids {
            invocation.args.push(tags::selector(id)?);
        }
        let output = self.execute_creating(&invocation).await?;
        if ids.len() == 1
            && String::from_utf8_lossy(&output.stdout).lines().any(|line| line.ends_with(" saved"))
        {
            return Ok(());
        }
        // restic also succeeds if a selector matches nothing.
        let present = self.list().await?;
        let has_all = ids.iter().all(|id| present.iter().any(|snapshot| snapshot.id == *id));
        if has_all { Ok(()) } else { Err(ResticError::NoSnapshot) }
    }

    /// Removes snapshots and unreferenced data. Returns the remaining snapshots.
    pub async fn forget(&self, ids: &[String]) -> Result<Vec<ResticSnapshot>, ResticError> {
        let mut listed = match self.listed().await {
            Err(ResticError::NoRepository) => return Ok(Vec::new()),
            listed => listed?,
        };
        listed.retain(|entry| tags::parse(&entry.tags).is_some_and(|snapshot| ids.contains(&snapshot.id)));
        if !listed.is_empty() {
            let mut invocation = Invocation::new(&["forget", "--quiet"]);
            invocation.args.extend(listed.into_iter().map(|entry| entry.id));
            self.execute_locking(&invocation).await?;
        }
        // restic 0.18 succeeds if a deletion is denied, so the result is checked before any data is pruned.
        let remaining = self.list().await?;
        if let Some(kept) = remaining.iter().find(|snapshot| ids.contains(&snapshot.id)) {
            return Err(ResticError::Denied(format!("snapshot {} was not deleted", kept.id)));
        }
        self.execute_locking(&Invocation::new(&["prune", "--quiet"])).await?;
        Ok(remaining)
    }

    /// Checks the structure, and reads part `part` (from 1) of `parts` of the data, or none with 0. No writer may be running.
    pub async fn check(&self, part: u32, parts: u32) -> Result<(), ResticError> {
        // Without a lock, it also works on a full disk and on a read-only bucket.
        let mut invocation = Invocation::new(&["check", "--no-lock", "--quiet"]);
        invocation.args.extend((part > 0).then(|| format!("--read-data-subset={part}/{parts}")));
        self.execute(&invocation).await.map(drop)
    }

    /// Sends a dump, or a tar archive with the directory `_data`, as `data` events.
    pub async fn dump(&self, id: &str) -> Result<(), ResticError> {
        let (restic_id, snapshot) = self.find(id).await?;
        // An archive of `/_data` would lack the entry with that directory's owner and mode.
        let path = if snapshot.mode() == BackupMode::Dump { DUMP } else { "/" };
        let invocation = Invocation::new(&["dump", "--no-lock", "--quiet", &restic_id, path]);
        self.execute(&Invocation { stdout: Stdout::Forward, ..invocation }).await.map(drop)
    }

    /// Returns a snapshot with its restic ID: the last one, if it was stored twice.
    async fn find(&self, id: &str) -> Result<(String, ResticSnapshot), ResticError> {
        let mut parsed =
            self.listed().await?.into_iter().filter_map(|entry| Some((entry.id, tags::parse(&entry.tags)?)));
        parsed.rfind(|(_, snapshot)| snapshot.id == id).ok_or(ResticError::NoSnapshot)
    }

    async fn listed(&self) -> Result<Vec<Listed>, ResticError> {
        let output = self.execute(&Invocation::new(&["snapshots", "--no-lock", "--json"])).await?;
        serde_json::from_slice::<Option<Vec<Listed>>>(&output.stdout)
            .map(Option::unwrap_or_default)
            .map_err(|error| ResticError::Failed(format!("invalid list of snapshots: {error}")))
    }

    async fn create(&self) -> Result<(), ResticError> {
        if let Some(url) = self.repository.url.strip_prefix("rest:") {
            return creation::create(url, &self.repository.password).await.map_err(ResticError::Create);
        }
        let mut invocation = Invocation::new(&["init", "--repository-version=2"]);
        if self.from.is_some() {
            // Copies then deduplicate with direct backups.
            invocation.args.push("--copy-chunker-params".to_owned());
        }
        match self.execute(&invocation).await {
            Err(ResticError::Denied(detail))
                if self.repository.bucket.is_some() && self.binary.release < PREFIX_KEY_RELEASE =>
            {
                Err(ResticError::CreationDenied(detail))
            }
            result => result.map(drop),
        }
    }

    /// Runs a command that takes a lock, and creates the repository if it is missing.
    async fn execute_creating(&self, invocation: &Invocation) -> Result<Output, ResticError> {
        match self.execute_locking(invocation).await {
            Err(ResticError::NoRepository) => self.create().await?,
            result => return result,
        }
        self.execute(invocation).await
    }

    /// Runs a command that takes a lock, and removes stale locks if it cannot.
    async fn execute_locking(&self, invocation: &Invocation) -> Result<Output, ResticError> {
        match self.execute(invocation).await {
            Err(ResticError::Locked { .. }) => self.remove_stale_locks().await?,
            result => return result,
        }
        self.execute(invocation).await
    }

    async fn remove_stale_locks(&self) -> Result<(), ResticError> {
        // In its jail, restic only recognizes those that are older than 30 minutes.
        self.execute(&Invocation::new(&["unlock"])).await?;
        let locks = self.execute(&Invocation::new(&["list", "locks", "--no-lock", "--quiet"])).await?.stdout;
        let locks = String::from_utf8_lossy(&locks).into_owned();
        if locks.is_empty() {
            return Ok(());
        }
        // It cannot remove a single lock, so all must be stale.
        for id in locks.lines() {
            let output = self.execute(&Invocation::new(&["cat", "lock", id, "--no-lock", "--quiet"])).await?;
            let lock: Lock = serde_json::from_slice(&output.stdout)
                .map_err(|error| ResticError::Failed(format!("invalid lock {id}: {error}")))?;
            if !lock.is_stale() {
                return Err(ResticError::Locked { pid: lock.pid, host: lock.hostname });
            }
        }
        info!("removing the stale locks of a restic repository");
        self.execute(&Invocation::new(&["unlock", "--remove-all"])).await.map(drop)
    }
}

/// The output of `restic cat lock`.
#[derive(Deserialize)]
struct Lock {
    hostname: String,
    pid: u32,
}

impl Lock {
    fn is_stale(&self) -> bool {
        let is_local = gethostname().is_ok_and(|name| name == self.hostname.as_str());
        self.hostname == LOCK_HOST || (is_local && !Path::new(&format!("/proc/{}", self.pid)).exists())
    }
}

fn path_of(snapshot: &ResticSnapshot) -> &'static str {
    if snapshot.mode() == BackupMode::Dump { DUMP } else { DATA }
}
