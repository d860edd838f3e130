//! What a container's processes are kept from, in the words of docker's `--security-opt`.

use super::{SeccompProfile, seccomp::SeccompError};
use serde::{Deserialize, Serialize};

/// The longest name of a profile in bytes.
const NAME_MAX: usize = 255;

/// The word for no AppArmor profile.
pub const UNCONFINED: &str = "unconfined";

/// What a container's processes are kept from.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Security {
    /// Whether no program can give them more rights than they have, such as one that runs as its owner.
    pub no_new_privileges: bool,
    /// Which system calls they may make.
    pub seccomp: Seccomp,
    /// The AppArmor profile that they run under, or [`UNCONFINED`]; else each node's usual one.
    pub apparmor: Option<String>,
    /// Whether it was said that they have no SELinux label, which none have.
    pub has_no_label: bool,
    /// Whether they see all of `/proc` and `/sys`, and may write to all of `/proc`.
    pub shows_system_paths: bool,
}

/// Which system calls a container's processes may make.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Seccomp {
    /// Those that do no harm; all, if the container is privileged.
    #[default]
    Usual,
    /// All.
    Unconfined,
    /// Those that the service's own profile lets through.
    Profile(SeccompProfile),
}

/// Says why a text is no such option.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SecurityError {
    /// There is none of this name.
    #[error(
        "unknown option `{0}`: use no-new-privileges, seccomp=unconfined|FILE, apparmor=PROFILE, label=disable or systempaths=unconfined"
    )]
    Unknown(String),
    /// It has other values.
    #[error("`{0}` is not supported: {1}")]
    Value(String, &'static str),
    /// The profile is wrong.
    #[error("seccomp: {0}")]
    Seccomp(#[from] SeccompError),
}

impl Security {
    /// Adds an option, which replaces one of the same name that was given before.
    pub fn set(&mut self, text: &str) -> Result<(), SecurityError> {
        let shown = || text.chars().take(60).flat_map(char::escape_debug).collect::<String>();
        let refused = |what| Err(SecurityError::Value(shown(), what));
        // Docker took a colon in place of the sign once, and Compose files still have it.
        let (name, value) = match text.split_once(['=', ':']) {
            Some((name, value)) => (name, value),
            None => (text, ""),
        };
        match (name, value) {
            ("no-new-privileges", "" | "true") => self.no_new_privileges = true,
            ("no-new-privileges", "false") => self.no_new_privileges = false,
            ("no-new-privileges", _) => {
                return refused("use no-new-privileges or no-new-privileges=false");
            }
            ("seccomp", "builtin") => self.seccomp = Seccomp::Usual,
            ("seccomp", "unconfined") => self.seccomp = Seccomp::Unconfined,
            ("seccomp", profile) => self.seccomp = Seccomp::Profile(profile.parse()?),
            ("apparmor", profile) if is_profile(profile) => self.apparmor = Some(profile.to_owned()),
            ("apparmor", _) => return refused("use the name of a profile that is loaded on the nodes"),
            ("label", "disable") => self.has_no_label = true,
            ("label", _) => {
                return refused("containers get no SELinux label, so only label=disable is accepted");
            }
            ("systempaths", "unconfined") => self.shows_system_paths = true,
            ("systempaths", _) => return refused("use systempaths=unconfined, or remove the option"),
            _ => return Err(SecurityError::Unknown(shown())),
        }
        Ok(())
    }

    /// The options that lead to it.
    pub fn options(&self) -> Vec<String> {
        let seccomp = match &self.seccomp {
            Seccomp::Usual => None,
            Seccomp::Unconfined => Some("seccomp=unconfined".to_owned()),
            Seccomp::Profile(profile) => Some(format!("seccomp={profile}")),
        };
        let word = |is_set: bool, word: &str| is_set.then(|| word.to_owned());
        [
            word(self.no_new_privileges, "no-new-privileges"),
            seccomp,
            self.apparmor.as_ref().map(|profile| format!("apparmor={profile}")),
            word(self.has_no_label, "label=disable"),
            word(self.shows_system_paths, "systempaths=unconfined"),
        ]
        .into_iter()
        .flatten()
        .collect()
    }
}

fn is_profile(name: &str) -> bool {
    (1..=NAME_MAX).contains(&name.len()) && !name.contains(char::is_control) && !name.contains(' ')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_option_of_a_name_counts() {
        let mut security = Security::default();
        for text in [
            "no-new-privileges:true",
            "seccomp=unconfined",
            "apparmor=web",
            "label:disable",
            "systempaths=unconfined",
            "no-new-privileges=false",
            "seccomp=builtin",
        ] {
            security.set(text).unwrap();
        }
        assert_eq!(security.options(), ["apparmor=web", "label=disable", "systempaths=unconfined"]);
        security.set("apparmor=unconfined").unwrap();
        assert_eq!(security.options()[0], "apparmor=unconfined", "which is not the same as nothing");
    }

    #[test]
    fn what_is_not_possible_is_refused_with_the_reason() {
        for (text, says) in [
            ("credentialspec=x", "unknown option `credentialspec=x`"),
            ("no-new-privileges=maybe", "use no-new-privileges or"),
            ("label=type:svirt_t", "containers get no SELinux label"),
            ("apparmor=", "use the name of a profile"),
            ("systempaths=masked", "use systempaths=unconfined"),
            ("seccomp=profile.json", "is not a profile"),
        ] {
            let refused = Security::default().set(text).unwrap_err().to_string();
            assert!(refused.contains(says), "{text}: {refused}");
        }
    }
}
