//! What a cluster allows services that lets their containers out of what confines others.

use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, fmt, str::FromStr};

/// Something that confines a container less, which the cluster's settings allow or not.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Permission {
    /// Devices of the node.
    Devices,
    /// Namespaces of the node: its processes, its shared memory, its name.
    HostNamespaces,
    /// Everything at once.
    Privileged,
    /// No filter of system calls or another than the usual one, and nothing of `/proc` and `/sys` hidden.
    Unconfined,
}

/// Says that a word is no permission.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown permission `{0}`: use {known}, or all or none", known = words(&Permission::ALL.into()))]
pub struct PermissionError(String);

impl Permission {
    /// All there are, in order.
    pub const ALL: [Self; 4] = [Self::Devices, Self::HostNamespaces, Self::Privileged, Self::Unconfined];

    fn word(self) -> &'static str {
        match self {
            Self::Devices => "devices",
            Self::HostNamespaces => "host-namespaces",
            Self::Privileged => "privileged",
            Self::Unconfined => "unconfined",
        }
    }
}

/// Reads a list of permissions, where `all` stands for all and `none` for nothing.
pub fn parse_permissions(texts: &[String]) -> Result<BTreeSet<Permission>, PermissionError> {
    let mut read = BTreeSet::new();
    for text in texts.iter().map(|text| text.trim()) {
        match text {
            "all" => read.extend(Permission::ALL),
            "none" | "" => {}
            one => drop(read.insert(one.parse()?)),
        }
    }
    Ok(read)
}

/// Writes permissions as they are given.
pub fn words(permissions: &BTreeSet<Permission>) -> String {
    permissions.iter().map(|permission| permission.word()).collect::<Vec<_>>().join(",")
}

impl FromStr for Permission {
    type Err = PermissionError;

    fn from_str(text: &str) -> Result<Self, PermissionError> {
        let known = Self::ALL.into_iter().find(|permission| permission.word() == text);
        known.ok_or_else(|| PermissionError(text.chars().take(60).flat_map(char::escape_debug).collect()))
    }
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.word())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permissions_are_given_one_by_one_or_all_at_once() {
        let read = |texts: &[&str]| {
            let texts: Vec<String> = texts.iter().map(ToString::to_string).collect();
            parse_permissions(&texts).map(|read| words(&read)).map_err(|error| error.to_string())
        };
        assert_eq!(read(&["privileged", "devices"]).unwrap(), "devices,privileged");
        assert_eq!(read(&["all"]).unwrap(), "devices,host-namespaces,privileged,unconfined");
        assert_eq!(read(&["none"]).unwrap(), "");
        assert_eq!(
            read(&["root"]).unwrap_err(),
            "unknown permission `root`: use devices,host-namespaces,privileged,unconfined, or all or none"
        );
    }
}
