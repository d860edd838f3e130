//! Sends the files of the target stage to the client, for `build --output`.

use crate::{
    BuildError, Client,
    files::{self, LayeredTree},
    solve::{Snapshot, Solver},
};
use proto::{blocking, wire::build_response};
use std::io::{self, BufWriter, Write};
use tokio::runtime::Handle;

/// The most bytes in one response.
const CHUNK_BYTES: usize = 256 << 10;

impl Solver<'_> {
    pub(crate) async fn export_files(&self, snapshot: &Snapshot) -> Result<(), BuildError> {
        let (epoch, cancel) = (self.source_date_epoch()?, self.build.cancel.clone());
        let tree = LayeredTree::new(snapshot.layers.clone());
        let writer = ClientWriter { client: self.build.job.client.clone(), runtime: Handle::current() };
        blocking(move || {
            let mut tar = BufWriter::with_capacity(CHUNK_BYTES, writer);
            files::pack_merged(&tree, &mut tar, epoch, &cancel).map_err(BuildError::other)
        })
        .await
    }
}

/// Blocks while the client is behind.
struct ClientWriter {
    client: Client,
    runtime: Handle,
}

impl Write for ClientWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let chunk = &bytes[..bytes.len().min(CHUNK_BYTES)];
        self.runtime.block_on(self.client.send(build_response::Kind::Files(chunk.to_vec())));
        Ok(chunk.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
