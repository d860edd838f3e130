//! `x-backup`: the backup policy of a volume.

use crate::{fields::Fields, place::At};

/// The options of a backup policy.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Backup {
    /// The schedule, or `off`.
    pub cron: Option<At<String>>,
    /// The retention period.
    pub keep: Option<At<String>>,
    /// The number of copies on other nodes.
    pub copies: Option<At<u32>>,
    /// `freeze`, `stop`, `dump` or `live`.
    pub mode: Option<At<String>>,
    /// The longest freeze.
    pub max_pause: Option<At<String>>,
    /// The command whose output a dump stores.
    pub command: Vec<String>,
    /// The command that runs before the capture.
    pub before: Vec<String>,
    /// The command that runs after the capture.
    pub after: Vec<String>,
    /// The key of the service whose task runs the commands.
    pub service: Option<At<String>>,
}

impl Backup {
    /// Reads a map of options, or a string with only the schedule.
    pub(super) fn read(fields: &Fields, key: &'static str) -> Option<At<Backup>> {
        let node = fields.get(key)?;
        let at = |value| At { value, place: node.place.clone(), path: fields.at(key) };
        if node.as_text().is_some() {
            return Some(at(Backup { cron: fields.text(key), ..Backup::default() }));
        }
        let options = fields.fields(key)?;
        let backup = Backup {
            cron: options.text("cron"),
            keep: options.nonempty_text("keep"),
            copies: options.count("copies"),
            mode: options.nonempty_text("mode"),
            max_pause: options.nonempty_text("max_pause"),
            command: command(&options, "command"),
            before: command(&options, "before"),
            after: command(&options, "after"),
            service: options.nonempty_text("service"),
        };
        options.finish();
        Some(at(backup))
    }
}

/// Reads a list of arguments or, as in a health check, a string for the shell.
fn command(fields: &Fields, key: &'static str) -> Vec<String> {
    match fields.get(key).and_then(|node| node.as_text()) {
        Some("") => Vec::new(),
        Some(script) => ["/bin/sh", "-c", script].map(str::to_owned).into(),
        None => fields.texts(key).into_iter().map(|argument| argument.value).collect(),
    }
}
