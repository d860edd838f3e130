//! Holds: which layers the containers on this host need, whoever runs them and however long.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;

use proto::model::TaskId;
use serde::{Deserialize, Serialize};

use super::StoreError;
use super::core::Core;
use crate::disk::fs::{
    FsError, create_private_folder, names_in, read_if_there, remove_if_there, replace, sync_parent,
};
use crate::disk::scratch::StoreLock;
use crate::rules::config::{self, ImageConfig};
use crate::rules::digest::{DiffId, ImageId};
use crate::rules::index::Needs;

/// The longest name of an owner, in bytes.
const MAX_OWNER: usize = 128;
/// One of so many releases collects though its image is still there: what failed pulls have left goes then.
pub(crate) const COLLECTS_EVERY: usize = 16;
/// Where a hold is written by whoever has the store's lock, before it gets its name.
const COMING: &str = "coming-hold";

/// Tells which image a container was made from, and the folders it is mounted on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hold {
    /// The name the hold was taken under.
    pub owner: String,
    /// The image.
    pub image: ImageId,
    /// The lower directories for overlayfs, the topmost first.
    pub layers: Vec<PathBuf>,
}

/// The image of a container.
#[derive(Debug, Clone, PartialEq)]
pub struct HeldImage {
    /// The image's ID and layers.
    pub hold: Hold,
    /// The defaults for its containers.
    pub config: ImageConfig,
    /// The whole config, as JSON.
    pub raw_config: String,
}

#[derive(Serialize, Deserialize)]
struct OnDisk {
    image: ImageId,
    /// The topmost first.
    layers: Vec<DiffId>,
}

impl Core {
    /// Records that `owner` needs the layers of an image until it releases them.
    pub(crate) fn hold(&self, id: ImageId, owner: &str) -> Result<Hold, StoreError> {
        let path = self.hold_path(owner)?;
        let lock = self.lock()?;
        let index = self.catalog.read()?;
        let (_, record) = index.image(id).ok_or_else(|| StoreError::NotFound { query: id.to_string() })?;
        let layers = self.layers.to_mount(&record.layers);
        if let Some(missing) = layers.iter().find(|diff_id| !self.layers.has(**diff_id)) {
            return Err(StoreError::LayerMissing { id, layer: *missing });
        }
        let on_disk = OnDisk { image: id, layers };
        let bytes = serde_json::to_vec(&on_disk).expect("digests are strings, so this is always valid JSON");
        let coming = self.root.join(COMING);
        remove_if_there(&coming)?;
        replace(&path, &coming, &bytes)?;
        drop(lock);
        self.note_use(id);
        Ok(self.to_hold(owner, on_disk))
    }

    /// Ends a hold, if there is one, and collects what only it needed.
    pub(crate) fn release(&self, owner: &str) -> Result<(), StoreError> {
        let path = self.hold_path(owner)?;
        let lock = self.lock()?;
        let held: Option<OnDisk> = serde_json::from_slice(&read_if_there(&path)?.unwrap_or_default()).ok();
        held.iter().for_each(|held| self.note_use(held.image));
        remove_if_there(&path)?;
        sync_parent(&path)?;
        // An image keeps its layers, and to look for garbage takes a look at all other holds.
        let index = self.catalog.read()?;
        let is_due = self.releases.fetch_add(1, Ordering::Relaxed).is_multiple_of(COLLECTS_EVERY);
        if is_due || held.is_none_or(|held| index.image(held.image).is_none()) {
            self.collect(lock)?;
        }
        Ok(())
    }

    pub(crate) fn holds(&self) -> Result<Vec<Hold>, StoreError> {
        let lock = self.lock()?;
        let holds = self.read_holds(&lock)?;
        Ok(holds.into_iter().map(|(owner, on_disk)| self.to_hold(&owner, on_disk)).collect())
    }

    /// Reads one hold. That needs no lock, because holds are replaced atomically.
    pub(crate) fn held(&self, owner: &str) -> Result<Option<HeldImage>, StoreError> {
        let path = self.hold_path(owner)?;
        let Some(bytes) = read_if_there(&path)? else { return Ok(None) };
        let on_disk: OnDisk =
            serde_json::from_slice(&bytes).map_err(|source| StoreError::HoldDamaged { path, source })?;
        let id = on_disk.image;
        if !self.blobs.has(id.0) {
            return Ok(None);
        }
        let bytes = self.blobs.read(id.0)?;
        let parsed = config::parse(&bytes).map_err(|source| StoreError::Config { id, source })?;
        Ok(Some(HeldImage {
            hold: self.to_hold(owner, on_disk),
            config: parsed.config,
            raw_config: String::from_utf8_lossy(&bytes).into_owned(),
        }))
    }

    /// Returns the configs and layers that containers need.
    pub(crate) fn held_content(&self, lock: &StoreLock) -> Result<Needs, StoreError> {
        let mut needs = Needs::default();
        for (_, on_disk) in self.read_holds(lock)? {
            needs.blobs.insert(on_disk.image.0);
            needs.layers.extend(on_disk.layers);
        }
        Ok(needs)
    }

    /// Counts the containers of each image. It takes no lock, and skips holds that are corrupt or released meanwhile.
    pub(crate) fn container_counts(&self) -> Result<BTreeMap<ImageId, u32>, StoreError> {
        let directory = hold_folder(&self.root);
        let mut counts = BTreeMap::new();
        // Builds have holds too, under other names.
        for owner in names_in(&directory)?.iter().filter(|owner| owner.parse::<TaskId>().is_ok()) {
            let bytes = read_if_there(&directory.join(owner))?.unwrap_or_default();
            if let Ok(on_disk) = serde_json::from_slice::<OnDisk>(&bytes) {
                *counts.entry(on_disk.image).or_insert(0) += 1;
            }
        }
        Ok(counts)
    }

    /// Returns the images that some container has.
    pub(crate) fn held_images(&self, lock: &StoreLock) -> Result<BTreeSet<ImageId>, StoreError> {
        Ok(self.read_holds(lock)?.into_iter().map(|(_, on_disk)| on_disk.image).collect())
    }

    /// Returns who holds an image, if anybody does.
    pub(crate) fn holder_of(&self, lock: &StoreLock, id: ImageId) -> Result<Option<String>, StoreError> {
        let mut holds = self.read_holds(lock)?.into_iter();
        Ok(holds.find(|(_, on_disk)| on_disk.image == id).map(|(owner, _)| owner))
    }

    fn read_holds(&self, _lock: &StoreLock) -> Result<Vec<(String, OnDisk)>, StoreError> {
        let folder = hold_folder(&self.root);
        let mut holds = Vec::new();
        for owner in names_in(&folder)? {
            let path = folder.join(&owner);
            let bytes = read_if_there(&path)?.unwrap_or_default();
            let on_disk = serde_json::from_slice(&bytes);
            holds.push((owner, on_disk.map_err(|source| StoreError::HoldDamaged { path, source })?));
        }
        Ok(holds)
    }

    fn to_hold(&self, owner: &str, on_disk: OnDisk) -> Hold {
        let layers = on_disk.layers.iter().map(|diff_id| self.layers.path(*diff_id)).collect();
        Hold { owner: owner.to_owned(), image: on_disk.image, layers }
    }

    fn hold_path(&self, owner: &str) -> Result<PathBuf, StoreError> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
        let is_right = owner.bytes().all(is_plain) && !owner.starts_with('.');
        if !is_right || owner.is_empty() || owner.len() > MAX_OWNER {
            return Err(StoreError::Owner { owner: owner.to_owned() });
        }
        Ok(hold_folder(&self.root).join(owner))
    }
}

pub(crate) fn prepare(root: &Path) -> Result<(), FsError> {
    create_private_folder(&hold_folder(root))
}

fn hold_folder(root: &Path) -> PathBuf {
    root.join("holds")
}
