//! A table inside a container that is kept as it was loaded.

use std::path::Path;

use crate::namespace::Namespace;
use crate::nft::{Nft, NftError};
use crate::nft_dump::Dump;
use crate::nft_loaded::Loaded;

/// A table that is always loaded as a whole, by one script.
#[derive(Debug)]
pub struct KeptTable {
    nft: Nft,
    namespace: Namespace,
    name: String,
    script: String,
    loaded: Loaded,
    /// Stays open between checks, since entering the namespace costs a thread.
    socket: Option<Dump>,
}

impl KeptTable {
    /// Loads a table by a script that takes the place of whatever has its name. `nft` is the program, looked up in `PATH`
    /// when it is a bare name.
    pub async fn load(
        nft: &Path,
        namespace: &Namespace,
        name: &str,
        script: String,
    ) -> Result<Self, NftError> {
        let (nft, whole) = (Nft::new(nft), || script.clone());
        let loaded = Loaded::load(&nft, namespace, name, None, whole(), whole).await?.loaded;
        Ok(Self { nft, namespace: namespace.clone(), name: name.to_owned(), script, loaded, socket: None })
    }

    /// Reloads the table if another process has changed it, and returns the differences.
    pub async fn put_back(&mut self) -> Result<Vec<String>, NftError> {
        let generation = self.generation().await?;
        if self.loaded.generation() == Some(generation) {
            return Ok(Vec::new());
        }
        let differences = self.loaded.differences(&self.namespace).await?;
        if !differences.is_empty() {
            let whole = || self.script.clone();
            let loading = Loaded::load(&self.nft, &self.namespace, &self.name, None, whole(), whole).await?;
            self.loaded = loading.loaded;
        }
        Ok(differences)
    }

    /// Returns the generation of the namespace's ruleset. The kernel reads it under RCU, so this does not block.
    async fn generation(&mut self) -> Result<u32, NftError> {
        let failed = |source| NftError::Look { namespace: self.namespace.path().to_owned(), source };
        let socket = match self.socket.take() {
            Some(socket) => socket,
            None => self.namespace.run(Dump::open).await?.map_err(failed)?,
        };
        let generation = socket.generation().map_err(failed)?;
        self.socket = Some(socket);
        Ok(generation)
    }
}
