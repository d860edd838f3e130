//! Which statuses the managers have yet to be told: batched, newest only, until they are acknowledged.

use super::Report;
use proto::model::{TaskId, TaskState, TaskStatus};
use std::{collections::BTreeSet, iter, time::Duration};

/// How long news waits for more, so that what happens meanwhile shares a report: most tasks run by then, and only that is told.
pub const REPORT_INTERVAL: Duration = Duration::from_millis(100);

/// How far urgent reports may run ahead of that: three of them follow another at once.
const AHEAD: Duration = Duration::from_millis(300);

/// How long what is urgent waits for tasks that are on their way and were not reported yet: those that came together mostly run together.
const COMPANY: Duration = Duration::from_millis(10);

/// How many tasks one report names at most; so many waiting are reported without delay. Even with long
/// error texts this stays below the 4 MiB of a gRPC message.
pub const REPORT_TASKS_MAX: usize = 500;

/// How long to wait for an acknowledgement before the report is sent again; then for as long again as it has taken so far.
const ACK_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Reports {
    /// Tasks whose newest status has not been sent.
    waiting: BTreeSet<TaskId>,
    /// Those of them that are on their way.
    coming: BTreeSet<TaskId>,
    /// Since when clients or a rollout wait for what one of the others has to say.
    urgent_since: Option<Duration>,
    unacked: Option<Unacked>,
    /// Since when there is something waiting; `None` if it has waited long enough.
    waits_since: Option<Duration>,
    /// When as many reports as were sent would have been, had they kept their distance: the generic cell rate algorithm's
    /// theoretical arrival time (ITU-T I.371).
    paid_until: Duration,
    sequence: u64,
}

#[derive(Debug)]
struct Unacked {
    sequence: u64,
    tasks: BTreeSet<TaskId>,
    sent_at: Duration,
    repeat_at: Duration,
}

impl Reports {
    /// Notes that a task has something to report. What runs or is over is urgent, what is on its way is not.
    pub(super) fn add(&mut self, task: TaskId, state: TaskState, now: Duration) {
        if self.waiting.is_empty() {
            self.waits_since = Some(now);
        }
        self.waiting.insert(task);
        if state < TaskState::Running {
            self.coming.insert(task);
        } else {
            self.coming.remove(&task);
            self.urgent_since.get_or_insert(now);
        }
    }

    /// Notes that the managers want to hear nothing of a task any more.
    pub(super) fn forget(&mut self, task: TaskId) {
        self.waiting.remove(&task);
        self.coming.remove(&task);
        if let Some(unacked) = &mut self.unacked {
            unacked.tasks.remove(&task);
        }
    }

    /// Applies an acknowledgement, and returns the tasks whose newest status it covers. It refers to the first transmission
    /// of its sequence number.
    pub(super) fn acked(&mut self, sequence: u64) -> Vec<TaskId> {
        let acked = self.unacked.take_if(|unacked| unacked.sequence == sequence);
        acked.into_iter().flat_map(|acked| acked.tasks).filter(|task| !self.waiting.contains(task)).collect()
    }

    /// Returns when the unacknowledged report was first sent.
    pub(super) fn unacked_since(&self) -> Option<Duration> {
        self.unacked.as_ref().map(|unacked| unacked.sent_at)
    }

    /// Puts back what was sent and not acknowledged: the session it was sent in is over.
    pub(super) fn resend(&mut self) {
        if let Some(unacked) = self.unacked.take() {
            self.waiting.extend(unacked.tasks);
        }
        self.waits_since = None;
    }

    /// When [`due`](Self::due) has something next, if nothing else happens.
    pub(super) fn deadline(&self) -> Option<Duration> {
        match (&self.unacked, self.waits_since) {
            (Some(unacked), _) => Some(unacked.repeat_at),
            (None, _) if self.waiting.is_empty() => None,
            (None, Some(_)) if self.waiting.len() >= REPORT_TASKS_MAX => Some(Duration::ZERO),
            (None, None) => Some(Duration::ZERO),
            (None, Some(since)) => {
                let usual = since.saturating_add(REPORT_INTERVAL);
                let Some(urgent) = self.urgent_since else { return Some(usual) };
                let together = if self.coming.is_empty() {
                    Duration::ZERO
                } else {
                    urgent.saturating_add(COMPANY).min(usual)
                };
                Some(together.max(self.paid_until.saturating_sub(AHEAD)))
            }
        }
    }

    /// The report to send now, if it is time for one. There is at most one without an answer.
    ///
    /// It is repeated under its number, so that an answer counts however late it is. Were it a new report, managers that take
    /// longer than they are waited for would never answer the last one, and would have ever more to write.
    pub(super) fn due(
        &mut self,
        now: Duration,
        status: impl Fn(TaskId) -> Option<TaskStatus>,
    ) -> Option<Report> {
        if self.deadline().is_none_or(|deadline| now < deadline) {
            return None;
        }
        let sent = match self.unacked.take() {
            Some(sent) => Unacked { repeat_at: now.saturating_add(now.saturating_sub(sent.sent_at)), ..sent },
            None => self.next(now),
        };
        let newest = |&task: &TaskId| Some((task, status(task)?));
        let report =
            Report { sequence: sent.sequence, tasks: sent.tasks.iter().filter_map(newest).collect() };
        self.unacked = (!report.tasks.is_empty()).then_some(sent);
        self.unacked.is_some().then_some(report)
    }

    /// Takes what goes into a new report.
    fn next(&mut self, now: Duration) -> Unacked {
        let tasks = iter::from_fn(|| self.waiting.pop_first()).take(REPORT_TASKS_MAX).collect();
        self.waits_since = None;
        self.sequence += 1;
        self.paid_until = self.paid_until.max(now).saturating_add(REPORT_INTERVAL);
        self.coming.retain(|task| self.waiting.contains(task));
        self.urgent_since = self.urgent_since.filter(|_| !self.waiting.is_empty());
        let repeat_at = now.saturating_add(ACK_TIMEOUT);
        Unacked { sequence: self.sequence, tasks, sent_at: now, repeat_at }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::model::Timestamp;
    use std::collections::VecDeque;

    const ON_ITS_WAY: TaskState = TaskState::Preparing;

    fn task(number: usize) -> TaskId {
        TaskId::from_bits(number as u128)
    }

    fn due(reports: &mut Reports, at_ms: u64) -> Option<(u64, usize)> {
        let report = reports.due(Duration::from_millis(at_ms), |_| Some(TaskStatus::new(Timestamp(0))))?;
        Some((report.sequence, report.tasks.len()))
    }

    fn add(reports: &mut Reports, number: usize, state: TaskState, at_ms: u64) {
        reports.add(task(number), state, Duration::from_millis(at_ms));
    }

    #[test]
    fn what_happens_within_the_interval_shares_a_report() {
        let mut reports = Reports::default();
        add(&mut reports, 1, ON_ITS_WAY, 1000);
        add(&mut reports, 2, ON_ITS_WAY, 1050);
        add(&mut reports, 1, ON_ITS_WAY, 1060);
        assert_eq!(due(&mut reports, 1099), None);
        assert_eq!(reports.deadline(), Some(Duration::from_millis(1100)));
        assert_eq!(due(&mut reports, 1100), Some((1, 2)));
        reports.acked(1);
        add(&mut reports, 3, ON_ITS_WAY, 1500);
        assert_eq!((due(&mut reports, 1599), due(&mut reports, 1600)), (None, Some((2, 1))));
    }

    #[test]
    fn a_task_that_runs_is_reported_at_once_and_many_that_do_share_reports() {
        let mut reports = Reports::default();
        for (sequence, at_ms) in [(1, 1000), (2, 1005), (3, 1010), (4, 1015)] {
            add(&mut reports, 1, TaskState::Running, at_ms);
            assert_eq!(due(&mut reports, at_ms), Some((sequence, 1)), "at {at_ms} ms");
            reports.acked(sequence);
        }
        add(&mut reports, 1, TaskState::Running, 1020);
        assert_eq!(due(&mut reports, 1099), None, "four were sent in one interval");
        assert_eq!(due(&mut reports, 1100), Some((5, 1)));
        reports.acked(5);
        add(&mut reports, 1, ON_ITS_WAY, 1110);
        assert_eq!(due(&mut reports, 1209), None, "nothing urgent is left");
        assert_eq!(due(&mut reports, 1210), Some((6, 1)));
    }

    #[test]
    fn tasks_that_came_together_are_reported_together_unless_one_takes_long() {
        let mut reports = Reports::default();
        (1..=2).for_each(|number| add(&mut reports, number, ON_ITS_WAY, 1000));
        add(&mut reports, 1, TaskState::Running, 1040);
        assert_eq!(due(&mut reports, 1040), None);
        add(&mut reports, 2, TaskState::Running, 1042);
        assert_eq!(due(&mut reports, 1042), Some((1, 2)));
        reports.acked(1);
        (3..=4).for_each(|number| add(&mut reports, number, ON_ITS_WAY, 2000));
        add(&mut reports, 3, TaskState::Running, 2040);
        assert_eq!((due(&mut reports, 2049), due(&mut reports, 2050)), (None, Some((2, 2))));
    }

    #[test]
    fn an_unacknowledged_report_is_sent_again() {
        let mut reports = Reports::default();
        add(&mut reports, 1, TaskState::Running, 0);
        due(&mut reports, 0);
        add(&mut reports, 2, ON_ITS_WAY, 10);
        assert_eq!(due(&mut reports, 4999), None, "one at a time");
        assert_eq!(due(&mut reports, 5000), Some((1, 1)));
        assert_eq!(due(&mut reports, 9999), None, "who is slow is not asked ever more often");
        assert_eq!(due(&mut reports, 10_000), Some((1, 1)));
        reports.acked(1);
        assert_eq!(due(&mut reports, 10_001), Some((2, 1)));
        reports.acked(1);
        assert_eq!(due(&mut reports, 15_001), Some((2, 1)), "the second answer was to another report");
        reports.acked(2);
        assert_eq!(reports.deadline(), None);
    }

    #[test]
    fn managers_that_take_longer_than_they_are_waited_for_hear_everything_and_are_left_alone() {
        let (mut reports, mut unanswered) = (Reports::default(), VecDeque::new());
        for second in 0..120 {
            let at_ms = second as u64 * 1000;
            if second < 10 {
                add(&mut reports, second, TaskState::Running, at_ms);
            }
            unanswered.extend(due(&mut reports, at_ms).map(|(sequence, _)| sequence));
            // They write down one report after the other.
            if second % 12 == 11 {
                unanswered.pop_front().into_iter().for_each(|sequence| drop(reports.acked(sequence)));
            }
        }
        assert_eq!((reports.deadline(), unanswered.len()), (None, 0));
    }

    #[test]
    fn a_new_session_gets_what_the_old_one_did_not_acknowledge() {
        let mut reports = Reports::default();
        add(&mut reports, 1, TaskState::Running, 0);
        due(&mut reports, 0);
        reports.resend();
        assert_eq!(due(&mut reports, 1), Some((2, 1)));
    }

    #[test]
    fn many_statuses_go_out_in_several_reports_without_delay() {
        let mut reports = Reports::default();
        (0..2 * REPORT_TASKS_MAX).for_each(|number| add(&mut reports, number, ON_ITS_WAY, 0));
        assert_eq!(due(&mut reports, 0), Some((1, REPORT_TASKS_MAX)));
        reports.acked(1);
        assert_eq!(due(&mut reports, 1), Some((2, REPORT_TASKS_MAX)));
    }

    #[test]
    fn a_forgotten_task_is_not_reported() {
        let mut reports = Reports::default();
        add(&mut reports, 1, ON_ITS_WAY, 0);
        add(&mut reports, 2, TaskState::Running, 0);
        due(&mut reports, 10);
        reports.forget(task(1));
        reports.resend();
        assert_eq!(due(&mut reports, 11), Some((2, 1)));
    }
}
