//! The lifecycle hooks `post_start` and `pre_stop`.

use super::service::command;
use crate::{fields::Fields, place::At};

/// A command that runs in the service's container.
#[derive(Debug, Clone, PartialEq)]
pub struct Hook {
    /// The entry's position.
    pub at: At<()>,
    /// The program and its arguments.
    pub command: Vec<At<String>>,
    /// Replaces the container's user.
    pub user: Option<At<String>>,
    /// Replaces the container's working directory.
    pub working_dir: Option<At<String>>,
    /// Additional variables.
    pub environment: Vec<(String, At<String>)>,
    /// Whether it has all capabilities.
    pub privileged: Option<At<bool>>,
}

pub(super) fn read(service: &Fields, key: &'static str) -> Vec<Hook> {
    let hook = |fields: Fields| {
        let hook = Hook {
            at: At { value: (), place: fields.place.clone(), path: fields.path.clone() },
            command: command(&fields, "command"),
            user: fields.text_or_number("user"),
            working_dir: fields.text("working_dir"),
            environment: fields.pairs("environment"),
            privileged: fields.truth("privileged"),
        };
        fields.finish();
        hook
    };
    service.list(key).into_iter().map(hook).collect()
}
