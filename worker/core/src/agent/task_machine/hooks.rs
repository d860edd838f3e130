//! The transitions of lifecycle hooks.

use super::{Action, TaskMachine, Work};
use proto::model::HookPhase;

/// The progress of the hooks in the current run. A new agent requests them again, and the executor skips those that have ended.
#[derive(Debug, Clone, Default)]
pub(super) struct Hooks {
    has_run_post_start: bool,
    has_run_pre_stop: bool,
    /// The error of a `post_start` hook, which fails the task.
    pub failure: Option<String>,
    /// The error of a `pre_stop` hook, which the stopped task reports.
    pub pre_stop_error: Option<String>,
}

impl TaskMachine {
    /// Whether the hooks of a phase are still to run.
    pub(super) fn has_hooks_due(&self, phase: HookPhase) -> bool {
        let has_run = match phase {
            HookPhase::PostStart => self.hooks.has_run_post_start,
            HookPhase::PreStop => self.hooks.has_run_pre_stop,
        };
        !has_run && self.may_run() && !self.task.spec.task.container.hooks(phase).is_empty()
    }

    pub(super) fn run_post_start(&mut self, pid: u32) -> Action {
        self.work = Work::PostStart { pid };
        self.set_message("running the post_start hooks", None);
        Action::RunHooks(Box::new(self.task.clone()), HookPhase::PostStart)
    }

    pub(super) fn run_pre_stop(&mut self) -> Action {
        self.work = Work::PreStop;
        Action::RunHooks(Box::new(self.task.clone()), HookPhase::PreStop)
    }

    pub(super) fn hooks_ended(&mut self, phase: HookPhase, error: Option<String>) {
        match (phase, self.work) {
            (HookPhase::PostStart, Work::PostStart { pid }) => {
                (self.work, self.hooks.has_run_post_start, self.hooks.failure) =
                    (Work::Started { pid }, true, error);
            }
            (HookPhase::PreStop, Work::PreStop) => {
                (self.work, self.hooks.has_run_pre_stop, self.hooks.pre_stop_error) =
                    (Work::Nothing, true, error);
            }
            _ => {}
        }
    }
}
