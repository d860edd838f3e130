//! Persists the quorum alert. A disk fault can be why quorum is lost, so no message waits for a write.

use manager_core::{
    alerts::checkpoint,
    state::{State, records::alerts::AlertChange},
};
use proto::whole_file;
use std::{
    fs, io,
    path::{Path, PathBuf},
};
use tokio::{sync::watch, task::spawn_blocking};
use tracing::warn;

/// A file that exists from the alert until its recovery is delivered.
#[derive(Clone)]
pub(super) struct CheckpointFile(PathBuf);

impl CheckpointFile {
    pub(super) fn new(manager_dir: &Path) -> Self {
        Self(manager_dir.join("quorum-alert.json"))
    }

    /// Returns the checkpoint, which is empty if the file is missing or unreadable.
    pub(super) fn load(&self) -> Vec<AlertChange> {
        let parse =
            |bytes: Vec<u8>| serde_json::from_slice::<Vec<AlertChange>>(&bytes).map_err(io::Error::from);
        fs::read(&self.0).and_then(parse).unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                warn!(path = %self.0.display(), %error, "cannot read the quorum alert; ignoring it");
            }
            Vec::new()
        })
    }

    /// Saves each new checkpoint until the state is dropped. `saved` is the file's current content.
    pub(super) async fn follow(self, mut states: watch::Receiver<State>, mut saved: Vec<AlertChange>) {
        loop {
            let current = checkpoint(states.borrow_and_update().alerts());
            if current != saved {
                saved.clone_from(&current);
                let file = self.clone();
                if let Ok(Err(error)) = spawn_blocking(move || file.save(&current)).await {
                    warn!(path = %self.0.display(), %error, "cannot save the quorum alert; a restart may repeat it");
                }
            }
            if states.changed().await.is_err() {
                return;
            }
        }
    }

    fn save(&self, changes: &[AlertChange]) -> io::Result<()> {
        if changes.is_empty() {
            return fs::remove_file(&self.0);
        }
        whole_file::write(&self.0, &serde_json::to_vec(changes)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::alerts::{
        send::tests::{channel, problem},
        store::LocalState,
    };
    use manager_core::testing::TestHarness;
    use proto::model::alert::ChannelKind;
    use std::sync::Arc;

    #[tokio::test]
    async fn the_file_has_the_last_checkpoint_and_no_credentials() {
        let dir = tempfile::tempdir().unwrap();
        let file = CheckpointFile::new(dir.path());
        fs::write(&file.0, "corrupt").unwrap();
        assert!(file.load().is_empty());

        let spec = Arc::new(channel(ChannelKind::Webhook, "https://alerts.example/private"));
        let state = LocalState::new(TestHarness::new().state);
        let following = file.clone().follow(state.watch(), Vec::new());
        state.change(&mut |_| {
            vec![
                AlertChange::AddChannel(spec.clone()),
                AlertChange::Enqueue(spec.name.clone(), Arc::new(problem("quorum"))),
            ]
        });
        let expected = checkpoint(state.snapshot().alerts());
        drop(state);
        following.await;
        assert_eq!(file.load(), expected);
        let json = fs::read_to_string(&file.0).unwrap();
        assert!(!json.contains("example/private") && !json.contains("whsec_"), "{json}");

        let idle = LocalState::new(TestHarness::new().state).watch();
        file.clone().follow(idle, expected).await;
        assert!(!file.0.exists());
    }
}
