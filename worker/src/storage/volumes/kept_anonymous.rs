//! Changes the contents of a kept anonymous volume before its task starts. All functions block.

use super::{DATA, MAKING, Origin, Volumes, copy, delivery::Delivery, image_root, link, sync, unwritten};
use std::{fs, io, path::Path};
use tracing::warn;
use worker_files::remove_tree;

impl Volumes {
    /// Applies the changes to the image's files since the last delivery. A file that a container has changed stays.
    pub(crate) fn deliver_image(&self, name: &str, image_id: &str, origin: Origin) -> io::Result<()> {
        let (_lock, dir) = link::lock_contents(&self.named.join(name))?;
        let data = dir.join(DATA);
        if Delivery::new(&data).is_done(image_id) {
            return Ok(());
        }
        let was_unwritten = unwritten::is_unwritten(&dir);
        let delivered = image_root::within(origin.layers, origin.target, |files| {
            Delivery::new(&data).run(files, image_id)
        });
        let conflicts = delivered.map_err(io::Error::other)?.transpose()?.unwrap_or_default();
        if let Some(first) = conflicts.first() {
            let (count, first) = (conflicts.len(), first.display());
            warn!(volume = name, count, %first, "keeping files that both a container and the image changed");
            self.emit(
                "conflict",
                name,
                None,
                vec![("count", count.to_string()), ("path", first.to_string())],
            );
        } else if was_unwritten {
            unwritten::mark(&dir, origin);
        }
        Ok(())
    }

    /// Moves the data directory of an exited task's volume into a named one, unless that has data. Returns whether it did.
    pub(crate) fn adopt_task_volume(&self, name: &str, from: &Path) -> io::Result<bool> {
        let (_lock, dir) = link::lock_contents(&self.named.join(name))?;
        if !from.is_dir() || !unwritten::is_unwritten(&dir) {
            return Ok(false);
        }
        // After a crash, the next task fills the volume again and repeats this.
        let (data, making) = (dir.join(DATA), dir.join(MAKING));
        remove_tree(&making)?;
        if self.link_of(name).is_some() {
            // Nothing recreates a missing `_data` on a replicated device.
            fs::create_dir(&making)?;
            copy::tree(from, &making).map_err(io::Error::other)?;
            sync(&making).and_then(|()| link::exchange(&making, &data)).and_then(|()| sync(&dir))?;
            return remove_tree(&making).and_then(|()| remove_tree(from)).map(|()| true);
        }
        fs::rename(&data, &making)?;
        fs::create_dir(&data)?;
        remove_tree(&making)?;
        match fs::rename(from, &data) {
            Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
                fs::create_dir(&making)?;
                copy::tree(from, &making).map_err(io::Error::other)?;
                sync(&making)?;
                fs::rename(&making, &data)?;
            }
            renamed => renamed?,
        }
        sync(&dir)?;
        remove_tree(from).map(|()| true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_adoption_never_replaces_data() {
        let dir = tempfile::tempdir().unwrap();
        let (volumes, from) = (Volumes::new(dir.path()), dir.path().join("task"));
        let data = volumes.directory_of("kept").join(DATA);
        fs::create_dir_all(&data).unwrap();
        for (rows, adopts) in [("first", true), ("second", false)] {
            fs::create_dir(&from).unwrap();
            fs::write(from.join("rows"), rows).unwrap();
            assert_eq!(volumes.adopt_task_volume("kept", &from).unwrap(), adopts);
            assert_eq!(fs::read_to_string(data.join("rows")).unwrap(), "first");
        }
    }
}
