//! The managers' consensus in one thread, from one seed: openraft, our log and state, our elections and our network code,
//! over simulated disks and connections.
//!
//! ```text
//! consensus-tests SEED                      one history, of which the last line tells what came
//! consensus-tests SEED older-copy           one in which a manager's disk is set back to an older copy
//! consensus-tests SEED regrouping           one in which managers leave the group and come back
//! consensus-tests SEED distant              one with a round trip of 500 ms
//! consensus-tests SEED cut-snapshot         one in which a link breaks in the middle of a snapshot
//! consensus-tests SEED regrouped-snapshot   one in which the group is set in the middle of a snapshot
//! SHOAL_TRACE=1 … SEED                      prints what happens
//! ```
//!
//! A process goes through one history only: what the libraries below take for chance depends on what the process did
//! before. `tests/sim_consensus.rs` starts one for each seed.

mod chance;
mod cut_snapshot;
mod disk;
mod distant;
mod faults;
mod history;
mod host;
mod invariants;
mod older_copy;
mod regrouping;
mod sight;
mod trace;
mod users;
mod wire;

use anyhow::{Context, bail};
use cut_snapshot::End;
use history::Kind;
use std::{
    process::{ExitCode, exit},
    thread,
    time::Duration,
};

/// Far longer than any history takes: one that gets nowhere must not keep anybody waiting.
const TIME_MAX: Duration = Duration::from_secs(300);

fn main() -> anyhow::Result<ExitCode> {
    let seed = std::env::args().nth(1).context("say which seed: consensus-tests SEED")?;
    let seed: u64 = seed.parse().with_context(|| format!("`{seed}` is no number"))?;
    let kind = match std::env::args().nth(2).as_deref() {
        None => Kind::Storm,
        Some("older-copy") => Kind::OlderCopy,
        Some("regrouping") => Kind::Regrouping,
        Some("distant") => Kind::Distant,
        Some("cut-snapshot") => Kind::CutSnapshot(End::Cut),
        Some("regrouped-snapshot") => Kind::CutSnapshot(End::Regrouped),
        Some(other) => {
            bail!(
                "`{other}` is no kind of history: leave it out, or say `older-copy`, `regrouping`, `distant`, \
                 `cut-snapshot` or `regrouped-snapshot`"
            )
        }
    };
    chance::seed_process(seed);
    let tell = std::panic::take_hook();
    // A task that panics would only be missing.
    std::panic::set_hook(Box::new(move |info| {
        tell(info);
        exit(101);
    }));
    thread::spawn(|| {
        thread::sleep(TIME_MAX);
        eprintln!("the history does not end");
        exit(102);
    });
    match history::run(seed, kind, std::env::var_os("SHOAL_TRACE").is_some())? {
        Ok(summary) => {
            println!("{summary}");
            Ok(ExitCode::SUCCESS)
        }
        Err(broken) => {
            println!("broken: {}: {}", broken.promise, broken.seen);
            Ok(ExitCode::FAILURE)
        }
    }
}
