//! Runs a task's `post_start` and `pre_stop` hooks in its container.
//!
//! A hook's process is tied to the daemon. Each success is recorded, so the next daemon repeats only the one that was interrupted.

use super::node::Node;
use proto::model::alert::OUTPUT_MARK;
use proto::{
    blocking,
    error_chain::Chain,
    model::{Hook, HookPhase, Task, container::STOP_GRACE_PERIOD, task::LAST_LINES_MAX},
};
use std::time::Duration;
use tokio::time::timeout;
use tracing::warn;
use worker_core::oci_spec::exec::ExecSpec;

/// The most output in an error, in characters.
const OUTPUT_CHARS_MAX: usize = 600;

/// Runs the hooks in order, and returns the error of the first that fails.
pub(super) async fn run(node: &Node, task: &Task, phase: HookPhase) -> Option<String> {
    let limit = match phase {
        HookPhase::PostStart => Duration::MAX,
        HookPhase::PreStop => task.spec.task.container.stop_grace_period.unwrap_or(STOP_GRACE_PERIOD),
    };
    let timed_out = |_| Err(format!("{} hooks exceeded the stop grace period of {limit:?}", phase.as_str()));
    let error = timeout(limit, run_remaining(node, task, phase)).await.unwrap_or_else(timed_out).err()?;
    warn!(task = %task.id, error, "hook failed");
    Some(error)
}

async fn run_remaining(node: &Node, task: &Task, phase: HookPhase) -> Result<(), String> {
    let (files, id) = (node.files.clone(), task.id);
    let done = blocking(move || files.hooks_done(id, phase)).await;
    for (number, hook) in (1..).zip(task.spec.task.container.hooks(phase)).skip(done) {
        let failed = |cause: String| format!("{} hook {number} failed: {cause}", phase.as_str());
        let ended = node.runtime.run_hook(id, exec_spec(node, hook)).await;
        let ended = ended.map_err(|error| failed(Chain(&error).to_string()))?;
        if let Some(code) = ended.code.filter(|code| *code != 0) {
            return Err(failed(format!("exit code {code}{}", last_lines(&ended.output))));
        }
        let files = node.files.clone();
        if let Err(error) = blocking(move || files.set_hooks_done(id, phase, number)).await {
            warn!(task = %id, error = %Chain(&error), "cannot record a hook's success; a daemon restart may repeat it");
        }
    }
    Ok(())
}

fn exec_spec(node: &Node, hook: &Hook) -> ExecSpec {
    let Hook { command, user, workdir, env, privileged } = hook.clone();
    let capabilities = privileged.then(|| node.capabilities.clone());
    ExecSpec { args: command, env, user, workdir, terminal: None, capabilities }
}

/// Returns the end of a hook's output as a suffix for its error.
fn last_lines(output: &[u8]) -> String {
    let output = String::from_utf8_lossy(output);
    let lines: Vec<&str> = output.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    let text = lines[lines.len().saturating_sub(LAST_LINES_MAX)..].join("; ");
    let skipped = text.chars().count().saturating_sub(OUTPUT_CHARS_MAX);
    let text: String = text.chars().skip(skipped).flat_map(printable).collect();
    if text.is_empty() { text } else { format!("{OUTPUT_MARK}{text}") }
}

fn printable(character: char) -> Vec<char> {
    if character.is_control() { character.escape_default().collect() } else { vec![character] }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_has_the_last_lines_without_control_characters() {
        assert_eq!(last_lines(b"1\n2\n3\n\n4\n5\n\x1b[2J6\n"), r"; output: 2; 3; 4; 5; \u{1b}[2J6");
        assert_eq!(last_lines(b"\n"), "");
    }
}
