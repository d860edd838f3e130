//! The progress and outcome of snapshots, restores and moves.

use super::{quote, sizes, times};
use proto::{duration, wire::VolumeOperation};

/// Without a terminal, a step prints a line for each of this many parts of its bytes.
const PARTS: u64 = 10;

/// Names an operation: `the move of volume db`.
pub fn title(operation: &VolumeOperation) -> String {
    let noun = match operation.kind.as_str() {
        "verify" => "verification",
        "remove" => "removal of snapshots",
        kind => kind,
    };
    if !operation.stack.is_empty() {
        return format!("the {noun} of stack {}", operation.stack);
    }
    let plural = if operation.volumes.len() == 1 { "" } else { "s" };
    format!("the {noun} of volume{plural} {}", operation.volumes.join(", "))
}

/// Names a snapshot with its age: `snapshot 4f1c, taken 5 minutes ago`.
pub fn snapshot_with_age(id: &str, created_at: i64) -> String {
    format!("snapshot {id}, taken {}", times::ago(created_at, times::now_ms()).to_lowercase())
}

/// Formats the current step on one line.
pub fn progress(operation: &VolumeOperation) -> String {
    let subject =
        if operation.stack.is_empty() { operation.volumes.join(", ") } else { operation.stack.clone() };
    let mut line = format!("{subject}: {}", operation.step);
    match (operation.done_bytes, operation.total_bytes) {
        // restic's first total is incomplete.
        (0, _) => {}
        (done, total) if done > total => line += &format!(", {}", sizes::decimal(done)),
        (done, total) => line += &format!(", {} of {}", sizes::decimal(done), sizes::decimal(total)),
    }
    if let Some(seconds) = downtime_seconds(operation) {
        line += &format!("; estimated downtime {}", duration::go_text(seconds * 1000));
    }
    quote::one_line(&line)
}

fn downtime_seconds(operation: &VolumeOperation) -> Option<u64> {
    operation.estimated_downtime_ms.map(|ms| ms.max(1).unsigned_abs().div_ceil(1000))
}

/// Whether a running operation has changed enough for another line in a log.
pub fn has_advanced(before: &VolumeOperation, after: &VolumeOperation) -> bool {
    let part = |it: &VolumeOperation| it.done_bytes.saturating_mul(PARTS).checked_div(it.total_bytes);
    !after.is_finished
        && (before.step != after.step
            || part(before) != part(after)
            || downtime_seconds(before) != downtime_seconds(after))
}

/// Describes the result of a finished operation.
pub fn outcome(operation: &VolumeOperation) -> String {
    if operation.error.is_empty() {
        format!("{} has completed", title(operation))
    } else {
        format!("{} failed: {}", title(operation), operation.error)
    }
}

/// Describes an operation that the client no longer follows.
pub fn unknown_outcome(operation: &VolumeOperation) -> String {
    format!("{} may continue in the background: see 'shoal volume ls --cluster'", title(operation))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn copying(done_mb: u64) -> VolumeOperation {
        VolumeOperation {
            kind: "move".into(),
            volumes: vec!["db".into(), "wal".into()],
            step: "copying".into(),
            done_bytes: done_mb * 1_000_000,
            total_bytes: 500_000_000,
            estimated_downtime_ms: Some(2_100),
            ..Default::default()
        }
    }

    #[test]
    fn progress_has_the_step_the_bytes_and_the_estimate() {
        assert_eq!(progress(&copying(120)), "db, wal: copying, 120MB of 500MB; estimated downtime 3s");
    }

    #[test]
    fn a_log_gets_a_line_for_each_step_and_each_tenth() {
        assert!(has_advanced(&VolumeOperation::default(), &copying(0)));
        assert!(!has_advanced(&copying(100), &copying(149)));
        assert!(has_advanced(&copying(149), &copying(150)));
    }

    #[test]
    fn a_failure_names_the_volumes_and_the_cause() {
        let failed = VolumeOperation { error: "node w2 is full".into(), ..copying(0) };
        assert_eq!(outcome(&failed), "the move of volumes db, wal failed: node w2 is full");
    }
}
