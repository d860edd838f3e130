//! Runs the edge proxy as a container's main process.
//!
//! The proxy has no image, so there is nothing to exec: the process that libcontainer has prepared calls a function of this
//! binary. [`Proxy::enter`] does what the exec would have done. The process keeps the memory of its fork server, which has an
//! empty environment, is started for this container alone, and has read nothing but the container's configuration.

use super::{apparmor::ProfileChange, os};
use crate::container_dir::ContainerDir;
use nix::{
    errno::Errno,
    sys::{
        prctl,
        resource::{Resource, getrlimit, setrlimit},
        signal::{SigSet, Signal},
    },
};
use oci_spec::runtime::Spec;
use proto::model::TaskId;
use rustix::thread::{CapabilitySet, CapabilitySets, set_capabilities};
use std::{convert::Infallible, ffi::CStr, fs, panic, path::PathBuf};

/// The name in process listings.
const NAME: &CStr = c"shoal-edge";
/// The hard limit on open files: the kernel's default `fs.nr_open`.
const OPEN_FILES_MAX: u64 = 1 << 20;
/// The exit code of a Rust program that panics.
const PANICKED: i32 = 101;

/// The proxy's entry point. It takes the proxy's task and returns the exit code.
pub type EdgeMain = fn(TaskId) -> i32;

/// The proxy of one task.
#[derive(Clone, Copy)]
pub(super) struct Proxy {
    main: EdgeMain,
    task: TaskId,
}

impl Proxy {
    /// Prepares the proxy of the container `id`. Called in the shim, which can still raise limits.
    pub fn prepare(main: Option<EdgeMain>, id: &str) -> Result<Self, String> {
        let main = main.ok_or("cannot start the edge proxy: this binary does not include it")?;
        let task = id.parse::<TaskId>().map_err(|error| format!("shim.json is corrupt: {error}"))?;
        let limited = getrlimit(Resource::RLIMIT_NOFILE).and_then(|(soft, _)| {
            setrlimit(Resource::RLIMIT_NOFILE, soft.min(OPEN_FILES_MAX), OPEN_FILES_MAX)
        });
        match limited {
            // Without CAP_SYS_RESOURCE the proxy keeps the daemon's limit.
            Ok(()) | Err(Errno::EPERM) => Ok(Self { main, task }),
            Err(errno) => Err(format!("cannot set the edge proxy's limit on open files: {}", errno.desc())),
        }
    }

    /// Confines this process and runs the proxy in it. Returns only if the proxy cannot start.
    pub fn enter(self, spec: &Spec, filter: Option<&[u8]>) -> Result<Infallible, String> {
        ProfileChange::prepare(spec)?.map_or(Ok(()), ProfileChange::apply)?;
        drop_privileges().map_err(failed("drop the edge proxy's privileges"))?;
        filter.map_or(Ok(()), os::filter_calls).map_err(failed("apply the seccomp filter"))?;
        prctl::set_name(NAME).map_err(failed("name the edge proxy's process"))?;
        os::forget_arguments(NAME);
        os::reset_signals();
        // The first process of a PID namespace discards a signal without a handler, unless it is blocked. The proxy unblocks these.
        let stop: SigSet = [Signal::SIGTERM, Signal::SIGINT].into_iter().collect();
        stop.thread_set_mask().map_err(failed("block the edge proxy's stop signals"))?;
        // Last, because closing the error pipe reports a successful start to the shim.
        os::close_all_but_streams().map_err(failed("close inherited file descriptors"))?;
        // A panic must not unwind into libcontainer, whose destructors would close descriptors that are reused by now.
        os::end(panic::catch_unwind(move || (self.main)(self.task)).unwrap_or(PANICKED))
    }
}

/// Creates the only layer of a proxy's root, which is empty.
pub(super) fn empty_layer(container: &ContainerDir) -> Result<PathBuf, String> {
    let path = container.path().join("empty");
    fs::create_dir_all(&path).map_err(|error| format!("cannot create `{}`: {error}", path.display()))?;
    Ok(path)
}

/// Clears the capabilities that libcontainer keeps across the change of user, and protects the TLS keys in memory.
fn drop_privileges() -> Result<(), Errno> {
    let none = CapabilitySet::empty();
    set_capabilities(None, CapabilitySets { effective: none, permitted: none, inheritable: none })
        .map_err(|errno| Errno::from_raw(errno.raw_os_error()))?;
    prctl::set_no_new_privs()?;
    // The change of user has reset this to `fs.suid_dumpable`.
    prctl::set_dumpable(false)
}

fn failed(action: &'static str) -> impl Fn(Errno) -> String {
    move |errno| format!("cannot {action}: {}", errno.desc())
}
