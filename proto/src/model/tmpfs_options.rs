//! Mount options of a tmpfs other than its size in bytes, its mode and `ro`. See tmpfs(5) and mount(8).

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Flags that differ from the default, each with the flag that restores the default.
const FLAGS: [(&str, &str); 6] = [
    ("exec", "noexec"),
    ("suid", "nosuid"),
    ("dev", "nodev"),
    ("noatime", "atime"),
    ("nodiratime", "diratime"),
    ("strictatime", "nostrictatime"),
];

/// Flags that Docker accepts and that describe every tmpfs: it has no backing device and no peer mounts, and the kernel
/// defaults to `relatime` even with `norelatime`.
const IMPLIED: [&str; 11] = [
    "defaults",
    "relatime",
    "norelatime",
    "sync",
    "async",
    "dirsync",
    "nomand",
    "private",
    "rprivate",
    "slave",
    "rslave",
];

const POLICIES: [&str; 5] = ["default", "local", "prefer", "bind", "interleave"];
/// The maximum length of a NUMA policy in bytes.
const POLICY_MAX: usize = 64;

/// Validated options in canonical form: sorted by name, each name once, and without defaults.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TmpfsMountOptions(Vec<String>);

/// An invalid tmpfs option.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TmpfsOptionError {
    /// The option is unknown, or cannot be honored.
    #[error(
        "tmpfs option `{0}` is not supported: use exec, suid, dev, noatime, nodiratime, strictatime, uid, gid, \
         nr_inodes, nr_blocks or mpol"
    )]
    Unsupported(String),
    /// The value is malformed.
    #[error("invalid tmpfs option `{option}`: expected {expected}")]
    Value {
        /// The option with its value.
        option: String,
        /// A description of valid values.
        expected: &'static str,
    },
}

impl TmpfsMountOptions {
    /// Parses options of the form `FLAG` or `NAME=VALUE`. A later option overrides an earlier one.
    pub fn parse<'a>(options: impl IntoIterator<Item = &'a str>) -> Result<Self, TmpfsOptionError> {
        let mut set = BTreeMap::new();
        for option in options.into_iter().filter(|option| !IMPLIED.contains(option)) {
            match FLAGS.iter().find(|(flag, default)| option == *flag || option == *default) {
                Some(&(flag, _)) if option == flag => set.insert(flag, flag.to_owned()),
                Some(&(flag, _)) => set.remove(flag),
                None => {
                    let (name, value) = option.split_once('=').unwrap_or((option, ""));
                    set.insert(name, format!("{name}={}", canonical_value(option, name, value)?))
                }
            };
        }
        // The kernel gives `strictatime` precedence, whatever the order.
        if set.contains_key("strictatime") {
            set.remove("noatime");
        }
        Ok(Self(set.into_values().collect()))
    }

    /// Returns the options as mount(8) takes them.
    pub fn as_slice(&self) -> &[String] {
        &self.0
    }

    /// Whether the tmpfs has only default options.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the options, preceded by those of `nosuid`, `noexec` and `nodev` that they do not override.
    pub fn with_defaults(&self) -> impl Iterator<Item = &str> {
        let defaults = [("suid", "nosuid"), ("exec", "noexec"), ("dev", "nodev")];
        let kept = defaults.into_iter().filter(|(flag, _)| !self.0.iter().any(|option| option == flag));
        kept.map(|(_, default)| default).chain(self.0.iter().map(String::as_str))
    }
}

fn canonical_value(option: &str, name: &str, value: &str) -> Result<String, TmpfsOptionError> {
    let shown = || option.chars().take(40).flat_map(char::escape_debug).collect();
    let (value, expected) = match name {
        // The largest ID means "no ID" to the kernel.
        "uid" | "gid" => {
            (value.parse::<u32>().ok().filter(|id| *id < u32::MAX).map(|id| id.to_string()), "a numeric ID")
        }
        "nr_inodes" | "nr_blocks" => {
            (count(value).map(|count| count.to_string()), "a number with an optional suffix k, m or g")
        }
        "size" => {
            let percent = value.strip_suffix('%').and_then(|number| number.parse::<u16>().ok());
            (
                percent.map(|percent| format!("{percent}%")),
                "a percentage of the node's memory, such as size=10%",
            )
        }
        "mpol" => (is_policy(value).then(|| value.to_owned()), "a NUMA policy, such as mpol=interleave:0-3"),
        _ => return Err(TmpfsOptionError::Unsupported(shown())),
    };
    value.ok_or_else(|| TmpfsOptionError::Value { option: shown(), expected })
}

/// Parses a number with an optional binary suffix.
fn count(text: &str) -> Option<u64> {
    let digits = text.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let shift = match &text[digits.len()..] {
        "" => 0,
        "k" | "K" => 10,
        "m" | "M" => 20,
        "g" | "G" => 30,
        _ => return None,
    };
    digits.parse::<u64>().ok()?.checked_mul(1 << shift)
}

/// Whether a string has the form `POLICY[=FLAG][:NODES]`. Only the node knows which NUMA nodes exist.
fn is_policy(text: &str) -> bool {
    let (policy, nodes) = text.split_once(':').unwrap_or((text, ""));
    let (policy, flag) = policy.split_once('=').unwrap_or((policy, "static"));
    text.len() <= POLICY_MAX
        && POLICIES.contains(&policy)
        && matches!(flag, "static" | "relative")
        && nodes.chars().all(|c| c.is_ascii_digit() || c == '-')
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn canonical(text: &str) -> Result<String, String> {
        let options = TmpfsMountOptions::parse(text.split(',')).map_err(|error| error.to_string())?;
        Ok(options.as_slice().join(","))
    }

    #[test]
    fn the_last_option_wins_and_defaults_are_dropped() {
        for (text, expected) in [
            ("noexec,nosuid,nodev,defaults,relatime,rprivate", ""),
            ("uid=1,exec,uid=1000,gid=007", "exec,gid=7,uid=1000"),
            ("exec,suid,noexec,dev", "dev,suid"),
            ("nr_inodes=10k,nr_blocks=5,size=50%", "nr_blocks=5,nr_inodes=10240,size=50%"),
            ("strictatime,noatime,mpol=bind=static:0-1", "mpol=bind=static:0-1,strictatime"),
        ] {
            assert_eq!(canonical(text).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn invalid_options_are_named() {
        for text in [
            "bind",
            "exec=1",
            "uid",
            "uid=app",
            "gid=-1",
            "uid=4294967295",
            "nr_inodes=1x",
            "size=1m",
            "mpol=any",
        ] {
            assert!(canonical(text).unwrap_err().contains(&format!("`{text}`")), "{text}");
        }
    }

    proptest! {
        #[test]
        fn the_canonical_form_is_a_fixed_point(options in prop::collection::vec(
            "(no)?(exec|suid|dev|atime|strictatime)|(uid|size|nr_inodes)=[0-9]{0,21}[k%é]?|mpol=(bind|x)(:[0-9,-]{0,3})?",
            0..4,
        )) {
            if let Ok(parsed) = TmpfsMountOptions::parse(options.iter().map(String::as_str)) {
                prop_assert!(parsed.as_slice().iter().all(|option| !option.contains(',')));
                prop_assert_eq!(TmpfsMountOptions::parse(parsed.with_defaults()), Ok(parsed.clone()));
            }
        }
    }
}
