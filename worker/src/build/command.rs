//! The description of a build's command.

use proto::{
    model::{ExtraHost, Ulimit, resources::MEMORY_BYTES_MIN},
    wire::BuildOptions,
};
use std::{fmt::Display, path::PathBuf, str::FromStr};
use tokio::{net::UnixStream, sync::mpsc};

/// The build argument that sets the hostname.
const HOSTNAME_ARG: &str = "BUILDKIT_SANDBOX_HOSTNAME";
/// The hostname that BuildKit uses.
const DEFAULT_HOSTNAME: &str = "buildkitsandbox";

/// A command and its container. It may hold secrets, so it does not implement `Debug`.
pub struct BuildCommand {
    /// The overlayfs directories of the root, lowest first. There may be none.
    pub layers: Vec<PathBuf>,
    /// An empty directory on the file system of the data directory. After exit code 0 it is the command's overlayfs layer,
    /// not yet synced to disk. Without it, changes are discarded.
    pub output: Option<PathBuf>,
    /// The program and its arguments.
    pub args: Vec<String>,
    /// `NAME=VALUE`. `PATH` and `HOME` have defaults.
    pub env: Vec<String>,
    /// `USER[:GROUP]`, or empty for root.
    pub user: String,
    /// An absolute path, which is created if it is missing.
    pub workdir: String,
    /// The mounts, in any order.
    pub mounts: Vec<BuildMount>,
    /// The network.
    pub network: BuildNetwork,
    /// Whether the container is privileged.
    pub is_insecure: bool,
    /// The settings of the build.
    pub settings: BuildSettings,
}

/// The network of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BuildNetwork {
    /// The network of standalone containers.
    Node,
    /// Only loopback.
    None,
    /// The node's network namespace.
    Host,
}

/// A mount for one command. Every `target` is absolute, and IDs are those in the container.
#[allow(missing_docs)] // The fields are the options of `RUN --mount`.
pub enum BuildMount {
    /// A file or directory, resolved inside overlayfs layers (lowest first). Writes are discarded.
    Layers { layers: Vec<PathBuf>, subpath: String, target: String, is_writable: bool },
    /// A directory of the builder, whose files have the container's IDs on disk.
    Directory { source: PathBuf, target: String, is_writable: bool },
    /// A read-only file or directory of the node's operating system.
    Host { source: PathBuf, target: String },
    /// An empty directory in memory.
    Tmpfs { target: String, size_bytes: Option<u64> },
    /// A read-only file in memory.
    File { content: Vec<u8>, target: String, uid: u32, gid: u32, mode: u32 },
    /// A listening Unix socket.
    Socket { connections: mpsc::Sender<UnixStream>, target: String, uid: u32, gid: u32, mode: u32 },
}

/// A chunk of a command's output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BuildOutput {
    /// Standard output.
    Stdout(Vec<u8>),
    /// Standard error.
    Stderr(Vec<u8>),
}

/// The options of a build that apply to each of its commands.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BuildSettings {
    /// The hostname, unless it is the default.
    pub hostname: Option<String>,
    pub(super) hosts: Vec<ExtraHost>,
    pub(super) restricts_host_gateway: bool,
    pub(super) shm_bytes: Option<u64>,
    pub(super) ulimits: Vec<Ulimit>,
    pub(super) memory_bytes: Option<u64>,
}

impl BuildSettings {
    /// Validates the options. An error names the flag.
    pub fn from_options(options: &BuildOptions) -> Result<Self, String> {
        if (1..MEMORY_BYTES_MIN).contains(&options.memory_bytes) {
            return Err(format!("--memory: the limit must be at least {} MiB", MEMORY_BYTES_MIN >> 20));
        }
        let hostname = options.build_args.get(HOSTNAME_ARG).filter(|name| !name.is_empty());
        if hostname.is_some_and(|name| name.len() > 64 || !name.bytes().all(|byte| byte.is_ascii_graphic())) {
            return Err(format!("{HOSTNAME_ARG}: use at most 64 ASCII characters, without spaces"));
        }
        let given = |bytes: u64| (bytes > 0).then_some(bytes);
        Ok(Self {
            hostname: hostname.cloned(),
            hosts: parse_all("--add-host", &options.extra_hosts)?,
            restricts_host_gateway: options.restricts_host_gateway,
            shm_bytes: given(options.shm_size_bytes),
            ulimits: parse_all("--ulimit", &options.ulimits)?,
            memory_bytes: given(options.memory_bytes),
        })
    }

    /// Returns the memory limit in bytes, or 0 for none. The default, three quarters of the node's memory, applies only with the
    /// memory controller. An explicit limit is never dropped, so the command fails if it cannot be enforced.
    pub(super) fn memory_limit(&self, node_bytes: u64, has_controller: bool) -> u64 {
        self.memory_bytes.unwrap_or(if has_controller { node_bytes / 4 * 3 } else { 0 })
    }

    pub(super) fn effective_hostname(&self) -> &str {
        self.hostname.as_deref().unwrap_or(DEFAULT_HOSTNAME)
    }
}

fn parse_all<T: FromStr<Err: Display>>(flag: &str, values: &[String]) -> Result<Vec<T>, String> {
    values.iter().map(|value| value.parse::<T>().map_err(|error| format!("{flag}: {error}"))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_default_memory_limit_is_dropped_without_the_controller() {
        let default = BuildSettings::default();
        assert_eq!([default.memory_limit(400, true), default.memory_limit(400, false)], [300, 0]);
        assert_eq!(BuildSettings { memory_bytes: Some(100), ..default }.memory_limit(400, false), 100);
    }

    #[test]
    fn invalid_settings_are_rejected_with_their_flag() {
        assert_eq!(BuildSettings::from_options(&BuildOptions::default()), Ok(BuildSettings::default()));
        for (options, flag) in [
            (BuildOptions { extra_hosts: vec!["db".into()], ..Default::default() }, "--add-host: "),
            (BuildOptions { ulimits: vec!["files=1".into()], ..Default::default() }, "--ulimit: "),
            (BuildOptions { memory_bytes: 1024, ..Default::default() }, "--memory: "),
            (
                BuildOptions {
                    build_args: [(HOSTNAME_ARG.to_owned(), "a b".to_owned())].into(),
                    ..Default::default()
                },
                HOSTNAME_ARG,
            ),
        ] {
            let error = BuildSettings::from_options(&options).unwrap_err();
            assert!(error.starts_with(flag), "{error}");
        }
    }
}
