//! Runs file system calls that may never return, such as those on a hung NFS mount.
//!
//! They get their own threads, because the runtime waits for its blocking pool at shutdown.

use std::{collections::BTreeSet, sync::Arc, thread, time::Duration};
use tokio::{
    sync::{oneshot, watch},
    time::timeout,
};

const THREADS_MAX: usize = 64;

/// A bounded set of threads, with at most one for each key.
pub(crate) struct ProbeThreads {
    busy: Arc<watch::Sender<BTreeSet<String>>>,
}

impl Default for ProbeThreads {
    fn default() -> Self {
        Self { busy: Arc::new(watch::Sender::new(BTreeSet::new())) }
    }
}

impl ProbeThreads {
    /// Runs `probe` once the previous one with this key has returned. Returns `None` on a timeout. Cancel safe.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        key: &str,
        limit: Duration,
        probe: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let run = async {
            let mut changes = self.busy.subscribe();
            while !self.busy.send_if_modified(|busy| busy.len() < THREADS_MAX && busy.insert(key.to_owned()))
            {
                changes.changed().await.ok()?;
            }
            let claim = Claim { busy: self.busy.clone(), key: key.to_owned() };
            let (sender, result) = oneshot::channel();
            let work = move || {
                // Fails if the caller has timed out.
                let _ = sender.send(probe());
                drop(claim);
            };
            thread::Builder::new().name("fs-probe".to_owned()).spawn(work).ok()?;
            result.await.ok()
        };
        timeout(limit, run).await.ok().flatten()
    }
}

/// Releases a key on drop.
struct Claim {
    busy: Arc<watch::Sender<BTreeSet<String>>>,
    key: String,
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.busy.send_if_modified(|busy| busy.remove(&self.key));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;

    #[tokio::test]
    async fn a_hung_probe_holds_one_thread_and_blocks_only_its_own_key() {
        let (threads, long) = (ProbeThreads::default(), Duration::from_secs(60));
        let (release, hang) = mpsc::channel::<()>();
        assert_eq!(threads.run("/nfs", Duration::ZERO, move || hang.recv()).await, None);
        let (started, starts) = mpsc::channel();
        assert_eq!(threads.run("/nfs", Duration::ZERO, move || started.send(())).await, None);
        assert!(starts.recv().is_err(), "a second thread was started");
        assert_eq!(threads.run("/srv", long, || 1).await, Some(1));
        drop(release);
        assert_eq!(threads.run("/nfs", long, || 2).await, Some(2));
    }
}
