//! Loads images into the nodes' separate image stores.

use super::TestCluster;
use crate::images;
use anyhow::{Result, ensure};
use proto::model::Role;
use serde_json::json;
use std::path::{Path, PathBuf};

impl TestCluster {
    /// Writes the archive of the busybox image, `test:1`.
    pub fn busybox(&self) -> Result<PathBuf> {
        let path = self.dir().join("busybox.tar");
        images::busybox(&path, "test:1", json!({ "Cmd": ["sleep", "1000000"], "StopSignal": "SIGKILL" }))?;
        Ok(path)
    }

    /// Loads `test:1` on the managers.
    pub fn load_busybox(&self) -> Result<()> {
        self.load(&self.busybox()?)
    }

    /// Loads a version of the example's image on the managers.
    pub fn load_example(&self, version: &str) -> Result<()> {
        self.load(&images::example(version)?)
    }

    /// Loads an archive on the managers, so that a service can be created through any of them. Workers fetch the images of their
    /// tasks from the cluster.
    pub fn load(&self, archive: &Path) -> Result<()> {
        let mut managers = self.names();
        managers.retain(|name| self.node(name).role() == Role::Manager);
        self.load_on(&managers, archive)
    }

    /// Loads an archive on these nodes in parallel. A worker needs this for a standalone container.
    pub fn load_on(&self, nodes: &[impl AsRef<str>], archive: &Path) -> Result<()> {
        let archive = archive.display().to_string();
        let loads =
            nodes.iter().map(|node| self.spawn(node.as_ref(), &["image", "load", "-q", "-i", &archive]));
        for (node, load) in nodes.iter().zip(loads.collect::<Result<Vec<_>>>()?) {
            let output = load.wait_with_output()?;
            let stderr = String::from_utf8_lossy(&output.stderr);
            ensure!(
                output.status.success(),
                "cannot load {archive} on {}: {stderr}{}",
                node.as_ref(),
                self.logs()
            );
        }
        Ok(())
    }
}
