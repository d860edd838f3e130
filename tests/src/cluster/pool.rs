//! A pool of clusters that test processes use one after the other.
//!
//! The pool is the directory named by `SHOAL_TEST_POOL`, with a subdirectory per cluster. An idle cluster has a marker file, and the
//! process that deletes the marker holds the lease. Only a passed audit writes the marker, so the cluster of a test that failed or
//! was killed is never leased again.

use super::{ANY_DISK, Guard, Layout, SOON, TestCluster, await_gone, program, roots_in, runtime, test_dir};
use anyhow::{Context, Result, ensure};
use dev_cluster::Cluster;
use std::{
    env, fs,
    io::ErrorKind,
    path::{Path, PathBuf},
};

const POOL: &str = "SHOAL_TEST_POOL";

/// A test's exclusive use of a pooled cluster.
pub(super) struct Lease {
    /// The file that marks the cluster as idle.
    marker: PathBuf,
    /// Whether the cluster is back in the pool, and so must outlive the test.
    pub released: bool,
}

impl TestCluster {
    /// Leases an idle cluster of this size, or starts one that later tests can lease. Without a pool, the same as [`Self::start`].
    ///
    /// The cluster has no services and no networks but `ingress`. It may have the images, events and logs of earlier tests. The test may
    /// create services and networks and load images; it must not stop nodes or change node or cluster settings.
    pub fn shared(managers: u8, workers: u8) -> Result<Self> {
        let Some(pool) = env::var_os(POOL) else { return Self::start(managers, workers) };
        let marker = format!("idle-{managers}-{workers}");
        let lease = |dir: PathBuf| Some(Lease { marker: dir.join(&marker), released: false });
        for entry in fs::read_dir(&pool).context(POOL)? {
            let dir = entry?.path();
            match fs::remove_file(dir.join(&marker)) {
                Ok(()) => {
                    let roots = roots_in(&dir);
                    let cluster = Cluster::open(&roots)?.context("the pooled cluster has no record")?;
                    return Ok(Self {
                        cluster,
                        roots,
                        runtime: runtime()?,
                        dir: test_dir()?,
                        lease: lease(dir),
                    });
                }
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(error).with_context(|| format!("cannot lease {}", dir.display())),
            }
        }
        let dir = tempfile::Builder::new().prefix("p").tempdir_in(&pool)?.keep();
        // Not named after the process, whose id may be reused while the cluster lives.
        let name = dir.file_name().context("no directory name")?.to_string_lossy().to_lowercase();
        let mut cluster = Self::up(
            &name,
            roots_in(&dir),
            test_dir()?,
            Layout::new(managers, workers),
            &ANY_DISK,
            program()?,
        )?;
        cluster.lease = lease(dir);
        Ok(cluster)
    }

    /// Returns an audited cluster to the pool, after checking that the test left nothing for the next one to find.
    pub(super) fn release(mut self) -> Result<()> {
        let Some(marker) = self.lease.as_ref().map(|lease| lease.marker.clone()) else { return Ok(()) };
        self.wait_until("all nodes are ready, active and without containers", SOON, || {
            let nodes = self.shoal(&["node", "ls", "--format", "{{.Status}} {{.Availability}}"])?;
            ensure!(nodes.lines().all(|node| node == "Ready Active"), "{nodes}");
            let running = self.names().into_iter().map(|node| self.containers_running(&node));
            Ok(running.sum::<Result<u32>>()? == 0)
        })?;
        for kind in ["secret", "config"] {
            let left = self.shoal(&[kind, "ls", "-q"])?;
            ensure!(left.is_empty(), "a test that leaves a {kind} needs a cluster of its own: {left}");
        }
        for node in self.names() {
            let left = self.shoal_on(&node, &["volume", "ls", "-q"])?;
            ensure!(left.is_empty(), "a test that leaves a volume needs a cluster of its own: {left}");
        }
        // Before the marker: once it exists, the cluster is no longer this test's to remove.
        await_gone(self.dir.path())?;
        fs::write(marker, "")?;
        if let Some(lease) = &mut self.lease {
            lease.released = true;
        }
        Ok(())
    }
}

/// Removes the pool and all its clusters, leased or not, and checks that they leave no mount and no process.
pub fn remove_pool() -> Result<()> {
    let pool = PathBuf::from(env::var_os(POOL).with_context(|| format!("{POOL} is not set"))?);
    let dirs = fs::read_dir(&pool)?.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>>>()?;
    // One failure must not leave the other clusters running.
    let results: Vec<_> = dirs.iter().map(|dir| remove(dir)).collect();
    results.into_iter().collect::<Result<()>>()?;
    Ok(fs::remove_dir(&pool)?)
}

fn remove(dir: &Path) -> Result<()> {
    let roots = roots_in(dir);
    if let Some(cluster) = Cluster::open(&roots)? {
        drop(Guard { name: cluster.name().to_owned(), roots, armed: true });
    }
    await_gone(dir)?;
    Ok(fs::remove_dir_all(dir)?)
}
