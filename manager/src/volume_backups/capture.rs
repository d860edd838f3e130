//! Makes the copies that restic reads, at one instant on all nodes.

use super::{driver::Driver, millis};
use crate::clock::RandomIds;
use futures::future::try_join_all;
use manager_core::state::records::backups::Phase;
use proto::{
    model::{
        BackupMode, IdSource,
        volume_backup::{LIVE_PASSES_MAX, TARGET_PAUSE},
    },
    wire::volume_step::{Capture, Kind, Pass, Thaw},
};
use std::time::Duration;
use tokio::time::Instant;
use tonic::Status;

impl Driver<'_> {
    /// Runs `before`, and captures the parts. Returns the longest pause in milliseconds.
    ///
    /// Dumps come first, so that the files that they refer to are in the snapshot. Stopped volumes stay unchanged until the freeze.
    pub(super) async fn capture(&self, parts: &[Self]) -> Result<i64, Status> {
        let of_mode = |mode| Vec::from_iter(parts.iter().filter(|it| it.operation.kind.mode() == Some(mode)));
        let (frozen, stopped) = (of_mode(BackupMode::Freeze), of_mode(BackupMode::Stop));
        if self.operation.phase < Phase::Stopping {
            self.run_before().await?;
            for part in of_mode(BackupMode::Dump) {
                for volume in &part.operation.volumes {
                    part.dump(&volume.name).await?;
                }
            }
        }
        if !stopped.is_empty() {
            if self.operation.phase < Phase::Stopping {
                self.run_pass(&[&stopped[..], &frozen].concat(), Pass::Live).await?;
            }
            self.stop_tasks().await?;
            self.run_pass(&stopped, Pass::Stopped).await?;
        }
        if frozen.len() > 1 {
            self.freeze_together(frozen).await
        } else {
            self.run_pass(&frozen, Pass::Frozen).await
        }
    }

    /// Runs a pass of some parts concurrently.
    async fn run_pass(&self, parts: &[&Self], pass: Pass) -> Result<i64, Status> {
        self.show(format!("capturing {}", Vec::from_iter(parts.iter().flat_map(|it| it.names())).join(", ")));
        let steps = parts.iter().map(|it| self.step(it.operation.source, Kind::Capture(it.request(pass))));
        Ok(try_join_all(steps).await?.iter().map(|it| it.pause_ms).max().unwrap_or(0))
    }

    /// Captures parts on several nodes, none of which thaws before all have frozen. A failure drops the steps, which thaws them.
    async fn freeze_together(&self, mut parts: Vec<&Self>) -> Result<i64, Status> {
        for _ in 0..LIVE_PASSES_MAX {
            let started = Instant::now();
            self.run_pass(&parts, Pass::Live).await?;
            if parts.iter().all(|it| started.elapsed() <= it.max_pause().min(TARGET_PAUSE)) {
                break;
            }
        }
        // A node runs one freeze at a time, so without an order, two stacks could wait for each other.
        parts.sort_by_key(|it| it.operation.source);
        let (barrier, mut steps) = (format!("{:032x}", RandomIds.next_bits()), Vec::new());
        for part in &parts {
            let capture = Capture { barrier: barrier.clone(), ..part.request(Pass::Frozen) };
            let mut step = self.start_step(part.operation.source, Kind::Capture(capture)).await?;
            step.frozen().await?;
            steps.push(step);
        }
        let thaw = || Kind::Thaw(Thaw { barrier: barrier.clone() });
        let thawing = try_join_all(parts.iter().map(|it| self.leader.steps.run(it.operation.source, thaw())));
        let finishing = try_join_all(steps.into_iter().map(|step| step.finish(&|_| {})));
        let (_, results) = tokio::try_join!(thawing, finishing)?;
        Ok(results.iter().map(|it| it.pause_ms).max().unwrap_or(0))
    }

    fn request(&self, pass: Pass) -> Capture {
        Capture {
            volumes: self.names(),
            pass: pass.into(),
            max_pause_ms: millis(self.max_pause()),
            barrier: String::new(),
        }
    }

    fn max_pause(&self) -> Duration {
        self.names().iter().map(|volume| self.policy(volume).max_pause).min().unwrap_or_default()
    }
}
