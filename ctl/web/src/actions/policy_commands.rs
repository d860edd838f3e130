//! The commands of a backup policy, which the schedule dialog keeps but does not edit.

use crate::ui::format::shell_word;
use proto::model::{BackupMode, BackupPolicy};

/// The argument lists of a policy's commands, each empty if it is unset.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PolicyCommands {
    pub dump: Vec<String>,
    pub before: Vec<String>,
    pub after: Vec<String>,
}

impl PolicyCommands {
    /// Returns those that a new policy keeps. `app.js` applies the same rule while the user types.
    pub fn kept_by(&self, policy: &BackupPolicy) -> Self {
        match policy.mode {
            _ if policy.cron.is_none() => Self::default(),
            BackupMode::Dump => self.clone(),
            _ => Self { dump: Vec::new(), ..self.clone() },
        }
    }

    /// Formats the dump command as a flag of `volume update`, with a leading space.
    pub fn dump_flag(&self) -> String {
        flag("command", &self.dump)
    }

    /// Formats the hooks as flags of `volume update`, each with a leading space.
    pub fn hook_flags(&self) -> String {
        [flag("before", &self.before), flag("after", &self.after)].concat()
    }
}

/// The flags take a shell script, whereas a Compose file can also have a list of arguments.
fn flag(name: &str, arguments: &[String]) -> String {
    let script = match arguments {
        [] => return String::new(),
        [shell, option, script] if shell == "/bin/sh" && option == "-c" => script.clone(),
        _ => Vec::from_iter(arguments.iter().map(String::as_str).map(shell_word)).join(" "),
    };
    format!(" --backup-{name} {}", shell_word(&script))
}
