//! Measures the disk space of containers and volumes. The functions block, and visit every file.

use super::volumes::{NamedVolume, Volumes, link};
use proto::model::TaskId;
use std::{collections::BTreeMap, fs, io, path::Path};
use worker_runtime::ContainerDir;

/// Returns the bytes that each container uses for its writable layer, its logs and its anonymous volumes.
pub fn container_sizes(data_dir: &Path) -> io::Result<BTreeMap<TaskId, u64>> {
    let entries = match fs::read_dir(data_dir.join("containers")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(BTreeMap::new()),
        entries => entries?,
    };
    let (volumes, mut sizes) = (Volumes::new(data_dir), BTreeMap::new());
    for entry in entries {
        let entry = entry?;
        let Ok(task) = entry.file_name().to_string_lossy().parse::<TaskId>() else { continue };
        let container = ContainerDir::at(entry.path());
        let directories = [container.upper(), container.logs(), volumes.anonymous_dir(task)];
        sizes.insert(task, directories.iter().map(|path| size(path)).sum::<io::Result<u64>>()?);
    }
    Ok(sizes)
}

/// Returns the bytes that a volume uses in the data directory: 0 for that of a plugin or a device.
pub fn volume_size(volume: &NamedVolume) -> io::Result<u64> {
    if volume.plugin.is_some() || volume.device.is_some() {
        Ok(0)
    } else {
        size(&link::resolve(&volume.data))
    }
}

/// Measures a directory. One that contains a mount point, or is being removed, counts as empty.
pub(super) fn size(path: &Path) -> io::Result<u64> {
    worker_files::disk_usage(path).or_else(|error| match error.kind() {
        io::ErrorKind::CrossesDevices | io::ErrorKind::NotFound => Ok(0),
        _ => Err(error),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_counts_its_writable_layer_logs_and_anonymous_volumes() {
        const MIB: u64 = 1 << 20;
        let data = tempfile::tempdir().unwrap();
        assert_eq!(container_sizes(data.path()).unwrap(), BTreeMap::new());
        let task = TaskId::from_bits(7);
        let container = ContainerDir::new(&data.path().join("containers"), task);
        let anonymous = Volumes::new(data.path()).anonymous_dir(task);
        for directory in [container.upper(), container.logs(), anonymous, container.work()] {
            fs::create_dir_all(&directory).unwrap();
            fs::write(directory.join("file"), vec![1; 1 << 20]).unwrap();
        }
        assert_eq!(container_sizes(data.path()).unwrap()[&task] / MIB, 3);
    }
}
