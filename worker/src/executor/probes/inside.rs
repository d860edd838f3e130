//! Probes that run a program in the container.

use super::{Attempt, Subject};
use proto::error_chain::Chain;
use proto::model::alert::OUTPUT_MARK;
use std::time::Duration;
use worker_core::health::ProbeResult;

/// The exit code that Docker logs for a probe that timed out.
const TIMED_OUT: i32 = -1;

/// Runs the program. It is killed after `timeout`.
pub(super) async fn run(subject: &Subject, args: Vec<String>, timeout: Duration) -> Attempt {
    let done = match subject.node.runtime.probe(subject.task, args, timeout).await {
        Ok(done) => done,
        Err(error) => return Attempt::of(Err(Chain(&error).to_string())),
    };
    let output = String::from_utf8_lossy(&done.output).into_owned();
    let lines: Vec<&str> = output.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    let lines = lines.join("; ");
    let with_output =
        |cause: String| if lines.is_empty() { cause } else { format!("{cause}{OUTPUT_MARK}{lines}") };
    let seen = match done.code {
        Some(0) => lines,
        Some(code) => with_output(format!("exit code {code}")),
        None => with_output(format!("timed out after {timeout:?}")),
    };
    let output = if done.code.is_some() { output } else { seen.clone() };
    let result = ProbeResult { passed: done.code == Some(0), seen };
    Attempt { result, exit_code: done.code.unwrap_or(TIMED_OUT), output }
}
