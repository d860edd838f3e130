//! What agents ask.

use super::rule::{Rule, ServedBy, Who, rule, stream};

/// A few hundred names, or a few thousand ids.
const ATTACHMENT_BYTES_MAX: usize = 256 << 10;

pub(super) const RULES: &[Rule] = &[
    stream("/shoal.v1.Dispatcher/Session", Who::Node, ServedBy::Leader),
    stream("/shoal.v1.Dispatcher/PublishLogs", Who::Node, ServedBy::Leader),
    stream("/shoal.v1.Dispatcher/ServeContainer", Who::Node, ServedBy::Leader),
    // For its own containers, and in attachable networks only.
    rule("/shoal.v1.Dispatcher/AttachContainer", Who::Node, ServedBy::Leader).of_bytes(ATTACHMENT_BYTES_MAX),
    rule("/shoal.v1.Dispatcher/DetachContainers", Who::Node, ServedBy::Leader).of_bytes(ATTACHMENT_BYTES_MAX),
];
