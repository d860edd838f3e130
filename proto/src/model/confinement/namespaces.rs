//! Which namespaces a container has for itself, in docker's words.

use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// What a container shares memory and message queues with (ipc_namespaces(7)).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum IpcNamespace {
    /// Only itself.
    #[default]
    Private,
    /// Only itself, and without `/dev/shm`.
    None,
    /// The node.
    Host,
}

/// Which cgroups a container sees (cgroup_namespaces(7)).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CgroupNamespace {
    /// Its own, as if it were the root.
    Private,
    /// All of the node's, by their names there.
    Host,
}

/// Says why a word stands for no namespace that a container can have.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NamespaceError {
    /// The containers of a service are on different nodes.
    #[error(
        "`{0}` is not supported, because the other container may be on another node: {1}; in a Compose file, `pid` and `ipc` accept service:NAME"
    )]
    OfContainer(String, &'static str),
    /// Another container would have to find it.
    #[error(
        "`shareable` is not supported, because other containers may be on other nodes: use private, or `host` on one node"
    )]
    Shareable,
    /// Users are those of the node.
    #[error(
        "`{0}` is not supported: containers use the host user namespace (`host`); use --user to run as a non-root user"
    )]
    Users(String),
    /// There is no such word.
    #[error("invalid mode `{0}`: {1}")]
    Unknown(String, &'static str),
}

fn refused(text: &str, choices: &'static str) -> NamespaceError {
    let shown = text.chars().take(60).flat_map(char::escape_debug).collect();
    match text.starts_with("container:") || text.starts_with("service:") {
        true => NamespaceError::OfContainer(shown, choices),
        false => NamespaceError::Unknown(shown, choices),
    }
}

/// Reads `--pid`.
pub fn is_host_pid(text: &str) -> Result<bool, NamespaceError> {
    is_host(text, "use host, or omit the option for a private PID namespace")
}

/// Reads `--uts`.
pub fn is_host_uts(text: &str) -> Result<bool, NamespaceError> {
    is_host(text, "use host, or omit the option for a private UTS namespace")
}

/// Reads `--userns`.
pub fn is_host_users(text: &str) -> Result<bool, NamespaceError> {
    is_host(text, "use host").map_err(|error| match error {
        NamespaceError::Unknown(text, _) | NamespaceError::OfContainer(text, _) => {
            NamespaceError::Users(text)
        }
        other => other,
    })
}

fn is_host(text: &str, choices: &'static str) -> Result<bool, NamespaceError> {
    match text {
        "" => Ok(false),
        "host" => Ok(true),
        other => Err(refused(other, choices)),
    }
}

impl FromStr for IpcNamespace {
    type Err = NamespaceError;

    fn from_str(text: &str) -> Result<Self, NamespaceError> {
        match text {
            "" | "private" => Ok(Self::Private),
            "none" => Ok(Self::None),
            "host" => Ok(Self::Host),
            "shareable" => Err(NamespaceError::Shareable),
            other => Err(refused(other, "use private, none or host")),
        }
    }
}

impl fmt::Display for IpcNamespace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Private => "private",
            Self::None => "none",
            Self::Host => "host",
        })
    }
}

impl FromStr for CgroupNamespace {
    type Err = NamespaceError;

    fn from_str(text: &str) -> Result<Self, NamespaceError> {
        match text {
            "private" => Ok(Self::Private),
            "host" => Ok(Self::Host),
            other => Err(refused(other, "use host or private")),
        }
    }
}

impl fmt::Display for CgroupNamespace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Private => "private",
            Self::Host => "host",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_cluster_can_not_do_is_refused_with_the_reason() {
        let of = |error: NamespaceError| error.to_string();
        for (refused, says) in [
            (
                is_host_pid("container:db").unwrap_err(),
                "may be on another node: use host, or omit the option",
            ),
            (is_host_pid("hots").unwrap_err(), "invalid mode `hots`: use host"),
            (is_host_users("private").unwrap_err(), "containers use the host user namespace"),
            ("shareable".parse::<IpcNamespace>().unwrap_err(), "use private, or `host` on one node"),
            ("service:db".parse::<IpcNamespace>().unwrap_err(), "use private, none or host"),
            ("".parse::<CgroupNamespace>().unwrap_err(), "use host or private"),
        ] {
            let said = of(refused);
            assert!(said.contains(says), "{said}");
        }
        assert_eq!((is_host_pid(""), is_host_uts("host")), (Ok(false), Ok(true)));
    }
}
