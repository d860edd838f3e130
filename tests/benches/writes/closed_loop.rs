//! Clients that write again as soon as the last write is acknowledged.

use anyhow::{Context, Result};
use futures::future::try_join_all;
use std::time::{Duration, Instant};

/// Somebody who writes.
pub trait Writer {
    /// Writes once; returns when that is acknowledged.
    async fn write(&mut self) -> Result<()>;
}

/// The writes of one kind, in all their turns.
#[derive(Default)]
pub struct Writes {
    /// How long each took, the shortest first.
    taken: Vec<Duration>,
    /// How long the turns took.
    turns: Duration,
}

impl Writes {
    /// Lets all of them write for that long.
    pub async fn turn(&mut self, writers: &mut [impl Writer], measured: Duration) -> Result<()> {
        let begun = Instant::now();
        let writing = writers.iter_mut().map(|writer| async move {
            let mut taken = Vec::new();
            while begun.elapsed() < measured {
                let asked = Instant::now();
                writer.write().await?;
                taken.push(asked.elapsed());
            }
            anyhow::Ok(taken)
        });
        self.taken.extend(try_join_all(writing).await?.concat());
        self.turns += begun.elapsed();
        self.taken.sort_unstable();
        Ok(())
    }

    /// Acknowledged writes in a second.
    pub fn each_second(&self) -> f64 {
        self.taken.len() as f64 / self.turns.as_secs_f64()
    }

    /// How long so many percent of them took at most, in milliseconds.
    pub fn ms(&self, percent: usize) -> Result<f64> {
        let taken = self.taken.get(self.taken.len() * percent / 100).context("nothing was written")?;
        Ok(taken.as_secs_f64() * 1e3)
    }
}
