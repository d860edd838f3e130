//! Restart policy: whether and when a task that ended is replaced.
//!
//! [`restart_backoff`] has the delays. A run is measured by the clock of the task's node, and has length zero if the task never
//! reached `Running`.

use proto::model::{
    RestartCondition, RestartHistory, RestartPolicy, Task, TaskState, Timestamp, restart_backoff,
};
use std::time::Duration;

/// What the policy says of a task that ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::orchestrator) enum Verdict {
    /// Replace it.
    Restart {
        /// When the replacement may start.
        at: Timestamp,
        /// What to remember.
        history: RestartHistory,
    },
    /// Do not replace it.
    GiveUp {
        /// Why, for people.
        reason: String,
    },
}

/// Judges a task that ended by itself.
pub(in crate::orchestrator) fn judge(
    policy: &RestartPolicy,
    history: &RestartHistory,
    task: &Task,
    now: Timestamp,
) -> Verdict {
    let failed = task.status.state != TaskState::Complete;
    match policy.condition {
        RestartCondition::None => return give_up("the restart condition is none"),
        RestartCondition::OnFailure if !failed => {
            return give_up("it completed, and the restart condition is on-failure");
        }
        RestartCondition::OnFailure | RestartCondition::Any => {}
    }
    // What a clock ahead has written would count for as much longer.
    let counted = |at: &&Timestamp| policy.window.is_zero() || **at <= now && now.since(**at) < policy.window;
    let mut attempts: Vec<Timestamp> = history.attempts.iter().filter(counted).copied().collect();
    let max = policy.max_attempts as usize;
    if max > 0 && attempts.len() >= max {
        let window = match policy.window.is_zero() {
            true => String::new(),
            false => format!(" within {:?}", policy.window),
        };
        return give_up(&format!("it was restarted {} times{window}, which is the limit", attempts.len()));
    }
    if max > 0 {
        attempts.push(now);
    }
    let ran = if task.status.is_unhealthy() {
        task.status.running_at.map(|from| now.since(from))
    } else {
        ran_for(task)
    };
    let (delay, streak) = restart_backoff::next(policy, history.streak, failed, ran.unwrap_or_default());
    Verdict::Restart { at: now + delay, history: RestartHistory { streak, attempts, given_up: None } }
}

fn give_up(reason: &str) -> Verdict {
    Verdict::GiveUp { reason: reason.to_owned() }
}

/// How long a task ran that has ended; `None` if it never did.
pub(crate) fn ran_for(task: &Task) -> Option<Duration> {
    task.status.running_at.map(|from| task.status.at.since(from))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::task;

    const NOW: Timestamp = Timestamp(1_000_000);

    fn policy() -> RestartPolicy {
        RestartPolicy { delay: Duration::from_secs(5), ..RestartPolicy::default() }
    }

    /// A task that ended `lasted` after it began to run.
    fn ended(state: TaskState, lasted: Duration) -> Task {
        let mut task = task(1, "web");
        (task.status.state, task.status.at) = (state, NOW);
        task.status.running_at = Some(Timestamp(NOW.0 - lasted.as_millis() as i64));
        task
    }

    fn restarted(verdict: Verdict) -> (Duration, RestartHistory) {
        match verdict {
            Verdict::Restart { at, history } => (at.since(NOW), history),
            Verdict::GiveUp { reason } => panic!("given up: {reason}"),
        }
    }

    fn reason(verdict: Verdict) -> String {
        match verdict {
            Verdict::GiveUp { reason } => reason,
            Verdict::Restart { .. } => panic!("restarted"),
        }
    }

    #[test]
    fn a_quick_failure_lengthens_the_row_and_a_late_one_begins_a_new_one() {
        let history = RestartHistory { streak: 3, ..RestartHistory::default() };
        let quick =
            restarted(judge(&policy(), &history, &ended(TaskState::Failed, Duration::from_secs(1)), NOW));
        assert_eq!((quick.0.as_secs(), quick.1.streak), (40, 4));
        let late = restarted(judge(
            &policy(),
            &history,
            &ended(TaskState::Failed, restart_backoff::STABLE_RUN),
            NOW,
        ));
        assert_eq!((late.0.as_secs(), late.1.streak), (0, 1));
    }

    #[test]
    fn a_task_that_never_ran_lengthens_the_row_however_long_it_took() {
        let history = RestartHistory { streak: 1, ..RestartHistory::default() };
        for state in [TaskState::Rejected, TaskState::Failed] {
            let mut task = ended(state, Duration::from_secs(60));
            (task.status.running_at, task.created_at) = (None, Timestamp(0));
            assert_eq!(restarted(judge(&policy(), &history, &task, NOW)).1.streak, 2, "{state}");
        }
    }

    #[test]
    fn a_task_that_completes_is_no_failure_and_is_not_backed_off() {
        let history = RestartHistory { streak: 5, ..RestartHistory::default() };
        let verdict = judge(&policy(), &history, &ended(TaskState::Complete, Duration::from_secs(1)), NOW);
        assert_eq!(restarted(verdict), (Duration::from_secs(5), RestartHistory::default()));
    }

    #[test]
    fn the_condition_decides_what_is_replaced() {
        let failed = ended(TaskState::Failed, Duration::ZERO);
        let complete = ended(TaskState::Complete, Duration::ZERO);
        let judge = |condition, task| {
            judge(&RestartPolicy { condition, ..policy() }, &RestartHistory::default(), task, NOW)
        };
        assert!(reason(judge(RestartCondition::None, &failed)).contains("none"));
        assert!(reason(judge(RestartCondition::OnFailure, &complete)).contains("on-failure"));
        restarted(judge(RestartCondition::OnFailure, &failed));
        restarted(judge(RestartCondition::Any, &complete));
    }

    #[test]
    fn attempts_are_counted_in_the_window_only() {
        let policy = RestartPolicy { max_attempts: 2, window: Duration::from_secs(60), ..policy() };
        let failed = ended(TaskState::Failed, Duration::ZERO);
        let at = |ago_s: i64| Timestamp(NOW.0 - ago_s * 1000);
        let history = |attempts: &[Timestamp]| RestartHistory {
            attempts: attempts.to_vec(),
            ..RestartHistory::default()
        };
        let (_, kept) = restarted(judge(&policy, &history(&[at(61), at(30)]), &failed, NOW));
        assert_eq!(kept.attempts, [at(30), NOW]);
        let said = reason(judge(&policy, &history(&[at(59), at(30)]), &failed, NOW));
        assert_eq!(said, "it was restarted 2 times within 60s, which is the limit");
    }

    #[test]
    fn without_a_window_attempts_count_for_ever() {
        let policy = RestartPolicy { max_attempts: 1, ..policy() };
        let history = RestartHistory { attempts: vec![Timestamp(0)], ..RestartHistory::default() };
        reason(judge(&policy, &history, &ended(TaskState::Failed, Duration::ZERO), NOW));
    }
}
