//! Unpacked layers: one folder for each diff id, unpacked once however many images and daemons want it.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use tracing::debug;

use super::blobs::Blobs;
use super::fs::{
    FsError, create_private_folder, lock_file, names_in, remove_if_there, size_on_disk, sync_parent,
};
use super::scratch::Scratch;
use crate::rules::digest::{DiffId, Digest, DigestingReader};
use crate::rules::index::Layer;
use crate::rules::recipe::{fixup_id, stack};
use crate::unpack::{
    self, UnpackError, decompress,
    fixup::{self, FixupError},
    limits::{Allowance, Limits},
};

/// Says why a layer is not there, always with the digest of its archive.
#[derive(Debug, thiserror::Error)]
pub enum LayerError {
    /// The archive cannot be unpacked.
    #[error("cannot unpack layer {layer}")]
    Unpack {
        /// Digest of the archive.
        layer: Digest,
        /// What is wrong.
        #[source]
        source: UnpackError,
    },
    /// The archive unpacks to something else than the image's config says.
    #[error(
        "layer {layer} unpacks to {got}, but the image config expects {expected}: the image is malformed, rebuild it"
    )]
    DiffId {
        /// Digest of the archive.
        layer: Digest,
        /// What the config says.
        expected: DiffId,
        /// What came out.
        got: DiffId,
    },
    /// The archive changed since it was stored.
    #[error(
        "the stored archive of layer {layer} was corrupt and has been removed: pull or load the image again"
    )]
    Damaged {
        /// Digest that the archive had.
        layer: Digest,
    },
    /// The operating system refused.
    #[error(transparent)]
    Fs(#[from] FsError),
}

/// Keeps unpacked layers in one folder.
#[derive(Debug)]
pub(crate) struct Layers {
    folder: PathBuf,
    turns: PathBuf,
}

impl Layers {
    pub(crate) fn open(root: &Path) -> Result<Self, FsError> {
        let (folder, turns) = (root.join("layers"), root.join("turns"));
        create_private_folder(&folder)?;
        create_private_folder(&turns)?;
        Ok(Self { folder, turns })
    }

    pub(crate) fn path(&self, diff_id: DiffId) -> PathBuf {
        self.folder.join(diff_id.0.hex())
    }

    pub(crate) fn has(&self, diff_id: DiffId) -> bool {
        self.path(diff_id).is_dir()
    }

    /// Unpacks a stored archive unless that has been done, and returns what the layer takes on disk in bytes.
    pub(crate) fn ensure(
        &self,
        scratch: &Scratch,
        blobs: &Blobs,
        layer: Digest,
        diff_id: DiffId,
        limits: &Limits,
        mut allowance: Allowance,
    ) -> Result<u64, LayerError> {
        let path = self.path(diff_id);
        if !self.has(diff_id) {
            // Whoever wants the same layer waits here instead of unpacking it a second time.
            let _turn = lock_file(&self.turn(diff_id))?;
            if !self.has(diff_id) {
                self.unpack(scratch, blobs, layer, diff_id, limits, allowance)?;
                return Ok(size_on_disk(&path)?);
            }
        }
        let size = size_on_disk(&path)?;
        // It counts as if it came now: an image that is refused does not come layer by layer, each time that it is pulled.
        let taken = allowance.take(size, "the end");
        taken.map_err(|refused| LayerError::Unpack { layer, source: refused.into() })?;
        Ok(size)
    }

    fn unpack(
        &self,
        scratch: &Scratch,
        blobs: &Blobs,
        layer: Digest,
        diff_id: DiffId,
        limits: &Limits,
        allowance: Allowance,
    ) -> Result<(), LayerError> {
        let made = create_root(scratch)?;
        match unpack_into(&made, blobs, layer, diff_id, limits, allowance) {
            Ok(()) => {}
            Err(error @ LayerError::Fs(_)) => return Err(error),
            // The archive was right when it came in. If it no longer is, that is the cause and can be mended.
            Err(error) => {
                let damaged = blobs.drop_if_damaged(layer)?;
                return Err(if damaged { LayerError::Damaged { layer } } else { error });
            }
        }
        self.publish(&made, diff_id)?;
        debug!(%layer, %diff_id, "layer unpacked");
        Ok(())
    }

    /// Builds the [fixup layer](fixup) for the unpacked layers of an image, the lowest first, if they need one.
    pub(crate) fn ensure_fixup(&self, scratch: &Scratch, layers: &[Layer]) -> Result<(), LayerError> {
        let id = fixup_id(layers.iter().map(|layer| layer.diff_id));
        if self.has(id) {
            return Ok(());
        }
        let paths: Vec<PathBuf> = layers.iter().map(|layer| self.path(layer.diff_id)).collect();
        let (made, staging) = (create_root(scratch)?, create_root(scratch)?);
        let is_needed = fixup::build(&paths, &made, &staging).map_err(|error| match error {
            FixupError::Fs(error) | FixupError::Layer(_, UnpackError::Fs(error)) => LayerError::Fs(error),
            FixupError::Layer(index, source) => LayerError::Unpack { layer: layers[index].blob, source },
        })?;
        // The staged names would add to the link counts that containers see.
        worker_files::remove_tree(&staging).map_err(FsError::at("remove", &staging))?;
        if is_needed {
            self.publish(&made, id)?;
        }
        Ok(())
    }

    /// Returns the layers to mount for an image, the topmost first, including its fixup layer if it has one.
    pub(crate) fn to_mount(&self, layers: &[Layer]) -> Vec<DiffId> {
        let diff_ids = || layers.iter().map(|layer| layer.diff_id);
        stack(diff_ids().chain(Some(fixup_id(diff_ids())).filter(|id| self.has(*id))))
    }

    /// Syncs everything in one go, which is far cheaper than file by file, and gives the layer its name.
    fn publish(&self, made: &Path, diff_id: DiffId) -> Result<(), FsError> {
        let folder = File::open(made).map_err(FsError::at("open", made))?;
        nix::unistd::syncfs(&folder).map_err(FsError::at("sync", made))?;
        let path = self.path(diff_id);
        match fs::rename(made, &path) {
            Ok(()) => sync_parent(&path),
            // Without the turn file, which a collection may remove, another may have been faster.
            Err(error) if is_taken(&error) => Ok(()),
            Err(error) => Err(FsError::new("move into place", &path, error)),
        }
    }

    fn turn(&self, diff_id: DiffId) -> PathBuf {
        self.turns.join(diff_id.0.hex())
    }

    /// Lists the layers that are there.
    pub(crate) fn all(&self) -> Result<Vec<DiffId>, FsError> {
        let names = names_in(&self.folder)?;
        Ok(names.iter().filter_map(|name| Digest::from_hex(name)).map(DiffId).collect())
    }

    /// Moves a layer to `to` in a scratch folder.
    pub(crate) fn discard(&self, diff_id: DiffId, to: &Path) -> Result<(), FsError> {
        let path = self.path(diff_id);
        fs::rename(&path, to).map_err(FsError::at("move", &path))?;
        remove_if_there(&self.turn(diff_id))
    }
}

/// Creates the root directory of a new layer, with mode 0755 whatever the daemon's umask.
fn create_root(scratch: &Scratch) -> Result<PathBuf, FsError> {
    let root = scratch.fresh_path();
    fs::create_dir(&root).map_err(FsError::at("create directory", &root))?;
    fs::set_permissions(&root, Permissions::from_mode(0o755))
        .map_err(FsError::at("set the mode of", &root))?;
    Ok(root)
}

fn unpack_into(
    made: &Path,
    blobs: &Blobs,
    layer: Digest,
    diff_id: DiffId,
    limits: &Limits,
    allowance: Allowance,
) -> Result<(), LayerError> {
    let fail = |source| match source {
        UnpackError::Fs(error) => LayerError::Fs(error),
        source => LayerError::Unpack { layer, source },
    };
    let plain = decompress::reader(blobs.reader(layer)?).map_err(|error| fail(error.into()))?;
    let mut reader = DigestingReader::new(plain);
    unpack::unpack(&mut reader, made, limits, allowance).map_err(fail)?;
    let got = DiffId(reader.finish());
    if got != diff_id {
        return Err(LayerError::DiffId { layer, expected: diff_id, got });
    }
    Ok(())
}

fn is_taken(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::AlreadyExists | io::ErrorKind::DirectoryNotEmpty)
}
