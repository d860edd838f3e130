//! Clients that write again as soon as the last write is acknowledged.

use anyhow::{Context, Result};
use futures::future::try_join_all;
use std::time::{Duration, Instant};

/// Somebody who writes.
pub trait Writer {
    /// Writes once; returns when that is acknowledged.
    async fn write(&mut self) -> Result<()>;
}

/// What came of many writes.
pub struct Figures {
    /// Acknowledged writes in a second.
    pub each_second: f64,
    /// How long half of them took at most.
    pub median: Duration,
    /// How long all but one in a hundred took at most.
    pub slowest: Duration,
}

/// Lets all of them write for that long.
pub async fn closed_loop(writers: &mut [impl Writer], measured: Duration) -> Result<Figures> {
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
    let mut taken = try_join_all(writing).await?.concat();
    let each_second = taken.len() as f64 / begun.elapsed().as_secs_f64();
    taken.sort_unstable();
    let at = |part: usize| taken.get(taken.len() * part / 100).copied().context("nothing was written");
    Ok(Figures { each_second, median: at(50)?, slowest: at(99)? })
}
