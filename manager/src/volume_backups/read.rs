//! Streams a snapshot to a user, from the first repository that supplies any of it.

use super::{
    VolumeBackups,
    repositories::describe,
    restore::unreadable,
    steps::{RunningStep, repository_step},
};
use futures::{
    StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use manager_core::{
    backups,
    state::records::backups::{BackupSet, Location, Snapshot},
};
use proto::wire::{
    VolumeSnapshotChunk, VolumeStep,
    repository_step::{Dump, Kind as Action},
    volume_step_event::Kind as Event,
};
use tonic::Status;

type Chunks = BoxStream<'static, Result<VolumeSnapshotChunk, Status>>;

impl VolumeBackups {
    /// Returns a snapshot's content. The first chunk identifies it, and has the warnings. The work starts when the stream is polled.
    pub(crate) fn read(&self, set: BackupSet, snapshot: Snapshot, warnings: Vec<String>) -> Chunks {
        let mut header = VolumeSnapshotChunk {
            data: Vec::new(),
            snapshot: snapshot.id.clone(),
            snapshot_created_at: snapshot.created_at.0,
            warnings,
        };
        let chunks = stream::once(self.clone().open_any(set, snapshot)).try_flatten();
        chunks
            .map_ok(move |chunk| VolumeSnapshotChunk { data: chunk.data, ..std::mem::take(&mut header) })
            .boxed()
    }

    async fn open_any(self, set: BackupSet, snapshot: Snapshot) -> Result<Chunks, Status> {
        let permit = self.reads.clone().try_acquire_owned().map_err(|_| {
            Status::resource_exhausted(
                "too many snapshots are being downloaded: try again when one has finished",
            )
        })?;
        let sources = backups::sources(&self.store.latest(), &set, &snapshot, self.steps.me());
        let mut failures = Vec::new();
        for location in sources {
            match self.open(&set, location, snapshot.id.clone()).await {
                Ok(chunks) => {
                    return Ok(Box::pin(chunks.map(move |chunk| {
                        let _held = &permit;
                        chunk
                    })));
                }
                Err(status) => {
                    let place = describe(&self.store.latest(), location);
                    failures.push(format!("cannot read the snapshot {place}: {}", status.message()));
                }
            }
        }
        Err(unreadable(&set.name, &snapshot.id, &failures))
    }

    /// Waits for the first chunk. After it, another repository cannot take over.
    async fn open(&self, set: &BackupSet, location: Location, snapshot: String) -> Result<Chunks, Status> {
        let kind = repository_step(self.repository(set, location)?, Action::Dump(Dump { snapshot }));
        let step = VolumeStep { operation: String::new(), kind: Some(kind) };
        Ok(match next_chunk(self.steps.start(self.steps.me(), step).await?).await? {
            Some((first, step)) => {
                stream::iter([Ok(first)]).chain(stream::try_unfold(step, next_chunk)).boxed()
            }
            None => stream::empty().boxed(),
        })
    }
}

async fn next_chunk(mut step: RunningStep) -> Result<Option<(VolumeSnapshotChunk, RunningStep)>, Status> {
    loop {
        // Not the step's code: clients explain `UNAVAILABLE` as a loss of quorum.
        let event = step.next().await.map_err(|status| Status::failed_precondition(status.message()))?;
        match event {
            Event::Data(data) => return Ok(Some((VolumeSnapshotChunk { data, ..Default::default() }, step))),
            Event::Progress(_) | Event::Frozen(_) => {}
            Event::Result(_) => return Ok(None),
        }
    }
}
