//! The numbered files of a log.

use crate::container_dir::ContainerDir;
use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// Returns the path of a numbered log file.
pub fn path(folder: &Path, number: u64) -> PathBuf {
    // Padded so that listings are in order.
    folder.join(format!("{number:08}.json"))
}

/// Returns the log file that a container writes to, or would write to.
pub fn current_file(container: &ContainerDir) -> PathBuf {
    let directory = container.logs();
    path(&directory, numbers(&directory).unwrap_or_default().pop().unwrap_or(1))
}

/// Lists the numbers of a directory's log files, in order.
pub fn numbers(folder: &Path) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name();
        let number: Option<u64> =
            name.to_str().and_then(|name| name.strip_suffix(".json")).and_then(|stem| stem.parse().ok());
        numbers.extend(number);
    }
    numbers.sort_unstable();
    Ok(numbers)
}
