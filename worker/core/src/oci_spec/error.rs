//! Why a container can't be described.

use super::HOSTNAME_MAX;
use proto::model::signal::SignalError;

/// Says why a container can't be described.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SpecError {
    /// Neither the spec nor the image names a program.
    #[error("image `{image}` has neither an entrypoint nor a command; specify a command")]
    NoCommand {
        /// The image.
        image: String,
    },
    /// The program's name is empty.
    #[error("the command name is empty; specify a path or a name in PATH")]
    EmptyProgram,
    /// Not `NAME=value`.
    #[error("invalid environment variable `{text}`: expected NAME=value")]
    Variable {
        /// What was given.
        text: String,
    },
    /// The kernel ends texts at a zero byte.
    #[error("{what} `{text}` must not contain a NUL byte")]
    Nul {
        /// What it is.
        what: &'static str,
        /// What was given, with the byte shown as `\0`.
        text: String,
    },
    /// Not an absolute path.
    #[error("working directory `{path}` must be an absolute path, such as /srv")]
    Workdir {
        /// What was given.
        path: String,
    },
    /// Too long for the kernel, or not a host name.
    #[error(
        "invalid hostname `{name}`: expected letters, digits, `-` and `.`, at most {HOSTNAME_MAX} characters"
    )]
    Hostname {
        /// What was given.
        name: String,
    },
    /// No such capability.
    #[error("invalid capability `{name}`: expected a name such as NET_ADMIN, or ALL")]
    UnknownCapability {
        /// What was given.
        name: String,
    },
    /// The daemon does not have it, so it can't hand it on.
    #[error("cannot add capability {name}: this node's daemon does not have it")]
    CapabilityUnavailable {
        /// Its name.
        name: String,
    },
    /// In the place of what steers the container.
    #[error(
        "cannot mount at {target}: the path is reserved by the container runtime; mount elsewhere, or use --device for a device"
    )]
    OwnPlace {
        /// Where it was to be mounted.
        target: String,
    },
    /// The kernel lets only those with SYS_RESOURCE keep processes from being ended.
    #[error(
        "cannot set OOM score adjustment {score}: a negative value requires capability SYS_RESOURCE, which \
         this node's daemon does not have"
    )]
    OomScore {
        /// What was asked for.
        score: i32,
    },
    /// The kernel does not count swap.
    #[error(
        "--memory-swap: this node's kernel does not support swap limits: boot it with swapaccount=1, or omit the option"
    )]
    SwapUnlimitable,
    /// Whoever else has the volume could change the container's devices.
    #[error(
        "cannot mount a volume at /dev: bind-mount the host's /dev, or use --device /dev for all host devices"
    )]
    DevMounted,
    /// It would be made in the node's own folder.
    #[error("cannot mount at `{target}`: /dev is bind-mounted from the host; mount elsewhere")]
    WithinDev {
        /// Where it was to be.
        target: String,
    },
    /// An option of a standalone container is out of range, or unsupported on this node.
    #[error("invalid {option}: {reason}")]
    InvalidOption {
        /// The option's name.
        option: &'static str,
        /// The cause and the valid values.
        reason: String,
    },
    /// The image's stop signal is not one.
    #[error("invalid stop signal in the image; specify one for the service")]
    ImageStopSignal {
        /// Why.
        #[source]
        source: SignalError,
    },
}
