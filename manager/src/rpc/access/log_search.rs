//! Searches in logs. Nodes limit the result to the caller's stacks.

use super::rule::{Rule, ServedBy, Who, read};

pub(super) const RULES: &[Rule] =
    &[read("/shoal.v1.LogSearch/SearchLogs", Who::Viewer, ServedBy::Leader).by_stack()];
