//! What managers write down of a node's reports.

use manager_core::state::{Change, State};
use proto::{
    model::{NodeId, TaskId, TaskState, TaskStatus},
    wire::TaskReport,
};
use tracing::warn;

/// The changes that a report makes. There are none for what is known already: nodes repeat what is not acknowledged in time, and
/// managers that are behind would have ever more to write.
pub(super) fn changes(state: &State, node: NodeId, report: Vec<TaskReport>) -> Vec<Change> {
    report.into_iter().filter_map(|told| change(state, node, told)).collect()
}

fn change(state: &State, node: NodeId, told: TaskReport) -> Option<Change> {
    let id: TaskId = told.task_id.parse().ok()?;
    if state.task(id)?.node != Some(node) {
        warn!(task = %id, "report about another node's task ignored");
        return None;
    }
    match TaskStatus::try_from(told.status?) {
        Ok(status) if status.state == TaskState::Orphaned => {
            warn!(task = %id, "report ignored: only managers can mark a task as orphaned");
            None
        }
        Ok(mut status) => {
            if let Some(health) = &mut status.health {
                health.has_failed &= state.has_gradual_releases();
            }
            state.is_news(id, &status).then_some(Change::ReportStatus { task: id, status })
        }
        Err(error) => {
            warn!(task = %id, %error, "malformed report ignored");
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::{TestHarness, node, service};

    #[test]
    fn a_report_that_is_repeated_has_nothing_written() {
        let mut harness = TestHarness::new();
        let on = harness.add(node(1));
        let web = harness.create(service("web"));
        harness.pass();
        let task = harness.live(web)[0].id;
        let status = TaskStatus { state: TaskState::Running, ..TaskStatus::new(harness.now) };
        let report = || vec![TaskReport { task_id: task.to_string(), status: Some((&status).into()) }];
        let first = changes(&harness.state, on, report());
        assert_eq!(first, [Change::ReportStatus { task, status: status.clone() }]);
        first.into_iter().for_each(|change| harness.change(change));
        assert_eq!(changes(&harness.state, on, report()), []);
    }
}
