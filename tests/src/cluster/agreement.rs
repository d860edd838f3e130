//! The state that managers have, looked at in the backups that they write, and whether all have the same.

use super::{SOON, TestCluster};
use anyhow::{Context, Result, ensure};
use manager::recovery::backup::{BackupKey, Folder, open};
use manager_core::state::State;
use std::fs;

impl TestCluster {
    /// The state that a manager has, with all keys.
    pub fn state(&self, manager: &str) -> Result<State> {
        let key: BackupKey = self.shoal_on(manager, &["swarm", "backup", "key"])?.trim().parse()?;
        let path = self.dir().join("state.backup");
        self.shoal_on(manager, &["swarm", "backup", "create", &path.display().to_string()])?;
        Ok(open(&fs::read(&path)?, &key)?.1)
    }

    /// Checks that these managers have the same state, while nobody changes anything.
    pub fn check_agreement(&self, managers: &[&str]) -> Result<()> {
        let via = managers.first().context("no managers are named")?;
        let key: BackupKey = self.shoal_on(via, &["swarm", "backup", "key"])?.trim().parse()?;
        let mut states = Vec::new();
        self.wait_until("the managers have come equally far", SOON, || {
            self.shoal_on(via, &["swarm", "backup", "create"])?;
            let found: Result<Vec<State>> =
                managers.iter().map(|name| self.last_backup(name, &key)).collect();
            states = found?;
            Ok(states.windows(2).all(|two| two[0].version() == two[1].version()))
        })?;
        for (name, state) in managers.iter().zip(&states) {
            ensure!(
                *state == states[0],
                "at version {}, {name} has another state than {via}",
                state.version()
            );
        }
        Ok(())
    }

    fn last_backup(&self, manager: &str, key: &BackupKey) -> Result<State> {
        let backups = Folder::new(self.node(manager).data_dir().join("backups")).list()?;
        let last = backups.first().with_context(|| format!("{manager} has no backup"))?;
        Ok(open(&fs::read(&last.path)?, key)?.1)
    }
}
