//! What managers and workers need while nothing happens, how soon many watchers hear of a change, and how long a manager with many
//! tasks takes to start.
//!
//! `cargo build --release -p ctl && cargo bench -p tests --bench managers`, as root, on a machine
//! that does nothing else. With `SHOAL_GOALS=1` it fails if a goal is missed.

mod idle;
mod restart;
mod watchers;

use anyhow::Result;
use proto::testing::Goals;
use std::{process::ExitCode, time::Duration};
use tests::cluster::TestCluster;

fn main() -> Result<ExitCode> {
    // `cargo test --benches` runs this too.
    if !std::env::args().any(|arg| arg == "--bench") {
        return Ok(ExitCode::SUCCESS);
    }
    let cluster = TestCluster::start(3, 2)?;
    let mut goals = Goals::default();
    idle::measure(&cluster, &mut goals)?;
    watchers::measure(&cluster)?;
    idle::measure_with_containers(&cluster, &mut goals)?;
    drop(cluster);
    restart::measure(&TestCluster::start(1, 0)?, &mut goals)?;
    Ok(goals.outcome())
}

/// The middle one and the longest, in milliseconds.
fn summary(times: &mut [Duration]) -> String {
    times.sort_unstable();
    let ms = |at: usize| times.get(at).map_or(f64::NAN, |time| time.as_secs_f64() * 1e3);
    format!("{:.1} ms, at most {:.1} ms", ms(times.len() / 2), ms(times.len().saturating_sub(1)))
}
