//! Lists the files of a host directory that Git tracks.

use std::{
    collections::BTreeSet,
    ffi::OsStr,
    fs, io,
    os::unix::ffi::OsStrExt,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

/// Returns their relative paths; none outside a checkout. `scratch` is a private directory.
///
/// Containers can write to the checkout, and its configuration can run commands. So Git reads only the index, as that of an
/// empty repository.
pub(super) fn list(directory: &Path, scratch: &Path) -> io::Result<BTreeSet<PathBuf>> {
    let Some(root) = directory.ancestors().find(|it| it.join(".git").exists()) else {
        return Ok(BTreeSet::new());
    };
    let mut git_dir = root.join(".git");
    if git_dir.is_file() {
        git_dir = root.join(fs::read_to_string(&git_dir)?.trim_start_matches("gitdir:").trim());
    }
    if !git_dir.join("index").is_file() {
        return Ok(BTreeSet::new());
    }
    ["objects", "refs"].iter().try_for_each(|name| fs::create_dir_all(scratch.join(name)))?;
    fs::write(scratch.join("HEAD"), "ref: refs/heads/main\n")?;
    let output = Command::new("git")
        .args(["ls-files", "-z"])
        .env("GIT_DIR", scratch)
        .env("GIT_INDEX_FILE", git_dir.join("index"))
        .current_dir(scratch)
        .stdin(Stdio::null())
        .output()?;
    if !output.status.success() {
        return Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
    }
    let names = output.stdout.split(|&byte| byte == 0).filter(|name| !name.is_empty());
    let relative = |name| Some(root.join(OsStr::from_bytes(name)).strip_prefix(directory).ok()?.to_owned());
    Ok(names.filter_map(relative).collect())
}
