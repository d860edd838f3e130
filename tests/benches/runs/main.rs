//! How long `shoal run --rm IMAGE /bin/true` takes, from the call until it is back, with a network of the container's own and
//! nothing left of it; beside Docker in the same run. Then a hundred tasks at once, and a container that writes much.
//!
//! `cargo build --release -p ctl && cargo bench -p tests --bench runs`, as root, on a machine
//! that does nothing else. Docker's line needs its programs in `PATH` (`apt install docker.io`); its daemon need not run.

mod docker;
mod hundred;
mod output;

use anyhow::{Result, ensure};
use docker::Docker;
use proto::testing::Goals;
use serde_json::json;
use std::{
    process::ExitCode,
    time::{Duration, Instant},
};
use tests::{cluster::TestCluster, images};

/// How often each is called, in turns.
const ROUNDS: usize = 100;
const IMAGE: &str = "test:1";
const CALL: [&str; 4] = ["run", "--rm", IMAGE, "/bin/true"];
const GOAL_MS: f64 = 30.0;

fn main() -> Result<ExitCode> {
    // `cargo test --benches` runs this too.
    if !std::env::args().any(|arg| arg == "--bench") {
        return Ok(ExitCode::SUCCESS);
    }
    let cluster = TestCluster::start(1, 0)?;
    let archive = cluster.dir().join("image.tar");
    images::busybox(&archive, IMAGE, json!({}))?;
    cluster.load(&archive)?;
    let docker = Docker::start(&cluster.dir().join("docker"), &archive)?;

    let (mut ours, mut dockers) = (Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        ours.push(timed(|| cluster.shoal(&CALL))?);
        if let Some(docker) = &docker {
            dockers.push(timed(|| docker.call(&CALL))?);
        }
    }
    let ours = print("shoal run --rm IMAGE /bin/true", ours);
    let mut goals = Goals::default();
    println!("{:>40} {}", "in milliseconds", goals.at_most(ours.as_secs_f64() * 1e3, GOAL_MS));
    match docker {
        Some(_) => {
            let dockers = print("docker run --rm IMAGE /bin/true", dockers);
            println!("{:>40} {:>8.2}", "ratio", ours.div_duration_f64(dockers));
        }
        None => println!("docker is not installed: nothing to compare with"),
    }
    hundred::measure(&cluster, &mut goals)?;
    output::measure(&cluster, &mut goals)?;
    Ok(goals.outcome())
}

fn timed(call: impl FnOnce() -> Result<String>) -> Result<Duration> {
    let begun = Instant::now();
    let said = call()?;
    let taken = begun.elapsed();
    ensure!(said.is_empty(), "it should say nothing: {said}");
    Ok(taken)
}

/// Prints the median, the fastest and all but one in twenty, and says the median.
fn print(what: &str, mut taken: Vec<Duration>) -> Duration {
    taken.sort_unstable();
    let at = |part: usize| taken[taken.len() * part / 100];
    let [median, fastest, slowest] = [at(50), taken[0], at(95)].map(|taken| taken.as_secs_f64() * 1e3);
    println!("{what:>40} {median:>8.2} ms ({fastest:.2} to {slowest:.2})");
    at(50)
}
