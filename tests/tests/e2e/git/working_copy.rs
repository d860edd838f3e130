//! A developer's clone, on the host outside the cluster.

use anyhow::{Context, Result, ensure};
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};
use tests::cluster::{TestCluster, inside};

pub struct WorkingCopy {
    pub path: PathBuf,
    namespace: PathBuf,
}

impl WorkingCopy {
    /// Makes a directory a repository that pushes to `remote`.
    pub fn init(cluster: &TestCluster, path: &Path, remote: &str) -> Result<Self> {
        fs::create_dir_all(path)?;
        let this = Self { path: path.to_owned(), namespace: cluster.outside() };
        this.git(&["init", "--quiet", "--initial-branch=main"])?;
        this.git(&["remote", "add", "origin", remote])?;
        Ok(this)
    }

    /// Runs `git` without this machine's configuration, and returns its output. The test's own forge is not verified.
    pub fn git(&self, args: &[&str]) -> Result<String> {
        let mut git = Command::new("git");
        git.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        git.envs([("GIT_CONFIG_NOSYSTEM", "1"), ("GIT_SSL_NO_VERIFY", "1")]);
        git.args(["-c", "user.name=Test", "-c", "user.email=test@git.test"])
            .args(args)
            .current_dir(&self.path);
        let output = inside(&self.namespace, || git.output())??;
        ensure!(output.status.success(), "git {args:?}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?.trim().to_owned())
    }

    pub fn write(&self, file: &str, contents: &str) -> Result<()> {
        let path = self.path.join(file);
        fs::create_dir_all(path.parent().context("no parent")?)?;
        Ok(fs::write(path, contents)?)
    }

    /// Commits and pushes all changes, and returns the commit.
    pub fn push(&self, message: &str) -> Result<String> {
        self.git(&["add", "--all"])?;
        self.git(&["commit", "--quiet", "--allow-empty", "--message", message])?;
        self.git(&["push", "--quiet", "--force", "origin", "main"])?;
        self.git(&["rev-parse", "HEAD"])
    }
}
