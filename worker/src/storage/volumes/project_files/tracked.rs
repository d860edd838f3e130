//! Delivers the files that Git tracks into a project volume, or into a host path that has moved to this node.

use super::{Seed, current, held_version, read_listing};
use crate::storage::volumes::{
    DATA, MAKING, TransferError, Volumes, delivery::Delivery, link, named, transfer::disk_error,
};
use proto::{
    file_list,
    model::{VolumeOptions, project_files::FILE_NAME, sent_paths::Tracked},
    wire::{TrackedFiles, TrackedFilesCheck, UndeliveredFiles},
};
use std::{
    io,
    path::{Path, PathBuf},
};
use tracing::warn;
use worker_files::remove_tree;

impl Seed {
    /// Delivers the archive's files one by one. A conflict that arose after the deployment's check must not keep the service
    /// down, so the client reports it, from [`Volumes::undelivered`].
    pub(crate) fn deliver(&self, options: &Tracked) -> Result<(), TransferError> {
        let Some((digest, archive)) = &self.archive else { return Ok(()) };
        let (_lock, dir) = self.lock()?;
        let (source, failed) = (dir.join(MAKING), disk_error(&dir));
        let delivery = Delivery {
            overwrite: options.overwrite.clone(),
            keep: options.keep.clone(),
            ..delivery(&self.data)
        };
        let version = format!("{digest} {}", options.revision);
        if delivery.is_done(&version) {
            return Ok(());
        }
        remove_tree(&source).map_err(failed)?;
        self.unpack(archive, &source)?;
        let conflicts = delivery.run(&source, &version).map_err(failed)?;
        if let Some(first) = conflicts.first() {
            let first = self.data.join(first);
            warn!(first = %first.display(), count = conflicts.len(), "project files are not updated");
        }
        remove_tree(&source).map_err(failed)
    }
}

impl Volumes {
    /// Returns the data directory that receives the tracked files of a volume or host path. A live bind mount has none.
    pub(crate) fn tracked_destination(&self, source: &str) -> Option<PathBuf> {
        if source.starts_with('/') {
            let moved = self.moved_path(source)?;
            let is_file = moved.subpath.as_deref() == Some(FILE_NAME) && !moved.data.join(FILE_NAME).is_dir();
            return (is_file || moved.subpath.is_none()).then_some(moved.data);
        }
        named::check(source, &VolumeOptions::default()).ok()?;
        Some(self.named.join(source).join(DATA))
    }

    /// Reports the files that a volume or moved host path lacks, if its last delivery was incomplete.
    pub(crate) fn undelivered(&self, source: &str) -> Option<UndeliveredFiles> {
        Some(match delivery(&self.tracked_destination(source)?).undelivered().transpose()? {
            Ok((version, paths)) => UndeliveredFiles {
                digest: version.split(' ').next().unwrap_or_default().to_owned(),
                paths: paths.iter().map(|path| path.display().to_string()).collect(),
                error: String::new(),
            },
            Err(error) => UndeliveredFiles { error: error.to_string(), ..Default::default() },
        })
    }

    /// Reports what a delivery would do.
    pub(crate) fn check_tracked(&self, files: &TrackedFiles) -> io::Result<TrackedFilesCheck> {
        let wanted =
            file_list::decode(&files.list).ok_or_else(|| io::Error::other("the file list is malformed"))?;
        let data = self
            .tracked_destination(&files.source)
            .ok_or_else(|| io::Error::other("it has moved as part of a parent directory"))?;
        link::check_mounted(&data).map_err(io::Error::other)?;
        let plan = delivery(&data).check(&wanted)?;
        let text = |path: &PathBuf| path.display().to_string();
        let dropped = plan.remove.iter().chain(&plan.conflicts).filter(|path| !wanted.contains_key(*path));
        Ok(TrackedFilesCheck {
            has_changes: !(plan.write.is_empty() && plan.remove.is_empty() && plan.conflicts.is_empty()),
            conflicts: plan.conflicts.iter().map(text).collect(),
            dropped: dropped.map(text).collect(),
            copy_id: Delivery::new(&data).copy_id()?,
            error: String::new(),
        })
    }
}

fn delivery(data: &Path) -> Delivery {
    let data = link::resolve(data);
    let dir = data.parent().unwrap_or(&data);
    let version = Some(current(dir)).filter(|version| version.ends_with(held_version(dir)));
    Delivery {
        inherits_owners: true,
        seeded: version.map(|version| read_listing(&version).into_contents()).unwrap_or_default(),
        ..Delivery::new(&data)
    }
}
