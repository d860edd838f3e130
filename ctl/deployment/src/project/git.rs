//! The Git commit and the tracked files of a project.

use super::RunInput;
use std::{
    ffi::OsStr,
    io,
    os::unix::ffi::OsStrExt,
    path::{Path, PathBuf},
    process::Stdio,
};
use tokio::process::Command;

/// Returns the commit that is checked out, with `-dirty` if tracked files in `directory` differ from it.
/// Returns `None` outside a repository, and if `git` is missing or fails.
pub async fn commit(directory: &Path) -> Option<String> {
    if !is_in_repository(directory) {
        return None;
    }
    let head = git(directory, &["rev-parse", "--verify", "HEAD"]).await?;
    let changes = git(directory, &["status", "--porcelain", "--untracked-files=no", "--", "."]).await?;
    Some(if changes.is_empty() { head } else { format!("{head}-dirty") })
}

/// Returns the tracked files below `directory`, relative to it, or `None` outside a repository.
pub async fn tracked_files(directory: &Path) -> io::Result<Option<Vec<PathBuf>>> {
    if !is_in_repository(directory) {
        return Ok(None);
    }
    let listed = output(directory, &["ls-files", "-z", "--recurse-submodules"]).await?;
    let names = listed.split(|byte| *byte == 0).filter(|name| !name.is_empty());
    Ok(Some(names.map(|name| PathBuf::from(OsStr::from_bytes(name))).collect()))
}

/// Like [`tracked_files`], for a run. Its checkout has only tracked files.
pub fn tracked_in_run(run: &RunInput) -> Vec<PathBuf> {
    run.tracked.iter().filter_map(|path| Some(path.strip_prefix(&run.root).ok()?.to_owned())).collect()
}

fn is_in_repository(directory: &Path) -> bool {
    directory.ancestors().any(|parent| parent.join(".git").exists())
}

async fn git(directory: &Path, args: &[&str]) -> Option<String> {
    Some(String::from_utf8_lossy(&output(directory, args).await.ok()?).trim().to_owned())
}

async fn output(directory: &Path, args: &[&str]) -> io::Result<Vec<u8>> {
    let mut command = Command::new("git");
    // Under sudo, a refreshed index or a file monitor would belong to root.
    command.args(["--no-optional-locks", "-c", "core.fsmonitor="]).args(args);
    // A Git hook sets these for its own repository and working directory.
    command.env_remove("GIT_DIR").env_remove("GIT_WORK_TREE").env_remove("GIT_INDEX_FILE");
    let output = command.current_dir(directory).stdin(Stdio::null()).output().await?;
    if !output.status.success() {
        return Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
    }
    Ok(output.stdout)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_changes_to_tracked_files_make_a_commit_dirty() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        std::fs::write(path.join("tracked"), "1").unwrap();
        std::fs::write(path.join("untracked"), "1").unwrap();
        git(path, &["init"]).await.expect("git is installed");
        assert_eq!(commit(path).await, None);
        git(path, &["add", "tracked"]).await.unwrap();
        let first =
            "-c user.name=a -c user.email=a@example.com -c core.hooksPath=none commit --no-gpg-sign -m a";
        git(path, &first.split(' ').collect::<Vec<_>>()).await.unwrap();
        let clean = commit(path).await.unwrap();
        std::fs::write(path.join("tracked"), "22").unwrap();
        assert_eq!(commit(path).await, Some(format!("{clean}-dirty")));
    }
}
