//! What people do to containers, unlike looking at them.

use crate::wire::container_request::Action;

impl Action {
    /// What is done to the container, by the command that does it; `None` if it is only looked at.
    pub fn deed(&self) -> Option<&'static str> {
        match self {
            Action::Exec(_) => Some("exec"),
            Action::Attach(_) => Some("attach"),
            Action::Signal(_) => Some("kill"),
            Action::CopyOut(_) | Action::CopyIn(_) => Some("cp"),
            Action::Forward(_) => Some("port-forward"),
            Action::Volume(transfer) if transfer.is_import => Some("volume import"),
            Action::Volume(_) => Some("volume export"),
            Action::Logs(_)
            | Action::Processes(_)
            | Action::Usage(_)
            | Action::Look(_)
            | Action::Query(_)
            | Action::Resize(_) => None,
        }
    }
}
