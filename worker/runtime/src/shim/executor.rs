//! The last steps in the container before its program runs: finding the program, and exec.

use super::{edge::Proxy, explain, failure::StartFailure, init, os, users::Beside};
use libcontainer::workload::{Executor, ExecutorError, ExecutorSetEnvsError, ExecutorValidationError};
use nix::{
    errno::Errno,
    unistd::{AccessFlags, access, execve, geteuid},
};
use oci_spec::runtime::{Process, Spec};
use rustix::termios::{Winsize, tcsetwinsize};
use std::{
    collections::HashMap,
    ffi::CString,
    io,
    os::unix::ffi::OsStrExt,
    path::{Path, PathBuf},
    rc::Rc,
};

/// Runs the container's program. What goes wrong is said in words for the user.
#[derive(Clone, Default)]
pub(super) struct ProgramExecutor {
    has_init: bool,
    proxy: Option<Proxy>,
    beside: Option<Rc<Beside>>,
    /// What libcontainer was not told of: see [`crate::seccomp_cache`].
    filter: Option<Rc<[u8]>>,
}

impl ProgramExecutor {
    /// Whether the program is begun by an init, which stays its parent.
    pub fn with_init(self, has_init: bool) -> Self {
        Self { has_init, ..self }
    }

    /// Runs the edge proxy instead of the spec's program.
    pub fn with_proxy(self, proxy: Option<Proxy>) -> Self {
        Self { proxy, ..self }
    }

    /// Has the program take its place among the users of a container by itself.
    pub fn with_user(self, beside: Option<Beside>) -> Self {
        Self { beside: beside.map(Rc::new), ..self }
    }

    /// Which system calls the program may make.
    pub fn with_filter(self, filter: Option<Vec<u8>>) -> Self {
        Self { filter: filter.map(Rc::from), ..self }
    }

    /// Has the system calls filtered, and becomes the program's user, unless libcontainer has done so.
    fn take_place(&self, spec: &Spec) -> Result<(), String> {
        let filter = || {
            let filtered = self.filter.as_deref().map_or(Ok(()), os::filter_calls);
            filtered.map_err(|errno| format!("cannot apply the seccomp filter: {}", errno.desc()))
        };
        let Some(beside) = &self.beside else { return filter() };
        let failed = |errno: Errno| format!("cannot switch to the container's user: {}", errno.desc());
        let process = process(spec)?;
        beside.come().map_err(failed)?;
        // With no-new-privileges anybody may put up a filter, so that is done last: it may allow little.
        if process.no_new_privileges() == Some(true) {
            beside.enter(process).map_err(failed)?;
            return filter();
        }
        filter()?;
        beside.enter(process).map_err(failed)
    }
}

impl Executor for ProgramExecutor {
    /// Called when everything but the exec is done, as the container's user.
    fn validate(&self, spec: &Spec) -> Result<(), ExecutorValidationError> {
        if self.proxy.is_some() {
            return Ok(());
        }
        let found = process(spec).map_err(StartFailure::from).and_then(find);
        found.map(drop).map_err(|failure| ExecutorValidationError::ArgValidationError(failure.encode()))
    }

    /// The environment is given to the exec, in the spec's order, instead of being set here.
    fn setup_envs(&self, _: HashMap<String, String>) -> Result<(), ExecutorSetEnvsError> {
        Ok(())
    }

    fn exec(&self, spec: &Spec) -> Result<(), ExecutorError> {
        if let Some(proxy) = self.proxy {
            let Err(reason) = proxy.enter(spec, self.filter.as_deref());
            return Err(ExecutorError::Other(reason));
        }
        size_terminal(spec);
        let begin = || if self.has_init { init::fork_program(spec) } else { Ok(()) };
        let entered = self.take_place(spec).and_then(|()| begin()).map_err(StartFailure::from);
        let failure = match entered.and_then(|()| prepare(spec)) {
            Ok(Prepared { program, path, args, env }) => {
                os::reset_signals();
                let Err(errno) = execve(&path, &args, &env);
                explain::exec(&program, errno)
            }
            Err(failure) => failure,
        };
        Err(ExecutorError::Other(failure.encode()))
    }
}

/// Makes the terminal, if there is one, as large as it is to be, before the program looks.
fn size_terminal(spec: &Spec) {
    let size = spec.process().as_ref().and_then(Process::console_size);
    let lines = |number| u16::try_from(number).unwrap_or(u16::MAX);
    if let Some(size) = size {
        let size =
            Winsize { ws_row: lines(size.height()), ws_col: lines(size.width()), ws_xpixel: 0, ws_ypixel: 0 };
        // Without a terminal there is nothing to be sized.
        let _ = tcsetwinsize(io::stdin(), size);
    }
}

/// What exec is given.
struct Prepared {
    program: PathBuf,
    path: CString,
    args: Vec<CString>,
    env: Vec<CString>,
}

fn prepare(spec: &Spec) -> Result<Prepared, StartFailure> {
    let process = process(spec)?;
    let program = find(process)?;
    let text =
        |text: &String| CString::new(text.as_str()).map_err(|_| format!("`{text}` contains a NUL byte"));
    let args = process.args().iter().flatten().map(text).collect::<Result<_, _>>()?;
    let env = process.env().iter().flatten().map(text).collect::<Result<_, _>>()?;
    let path = CString::new(program.as_os_str().as_bytes())
        .map_err(|_| "the executable path contains a NUL byte")?;
    Ok(Prepared { program, path, args, env })
}

fn process(spec: &Spec) -> Result<&Process, String> {
    spec.process().as_ref().ok_or_else(|| "config.json describes no process".to_owned())
}

/// Finds the program as a shell would: by path, or in `PATH`.
fn find(process: &Process) -> Result<PathBuf, StartFailure> {
    let name = process.args().iter().flatten().next().ok_or("config.json has no command")?;
    if name.contains('/') {
        return check(Path::new(name)).map(|()| name.into()).map_err(|problem| match problem {
            Problem::Missing => StartFailure::missing(format!("the image has no {name}")),
            Problem::Unusable(reason) => reason.into(),
        });
    }
    let path =
        process.env().iter().flatten().find_map(|variable| variable.strip_prefix("PATH=")).unwrap_or("");
    let mut unusable = None;
    for folder in path.split(':') {
        let candidate = Path::new(if folder.is_empty() { "." } else { folder }).join(name);
        match check(&candidate) {
            Ok(()) => return Ok(candidate),
            Err(Problem::Missing) => {}
            Err(Problem::Unusable(reason)) => unusable = unusable.or(Some(StartFailure::from(reason))),
        }
    }
    let hint = if name.starts_with('-') { "; options must come before the image name" } else { "" };
    Err(unusable.unwrap_or_else(|| {
        StartFailure::missing(format!("the image has no program `{name}` in its PATH, which is {path}{hint}"))
    }))
}

enum Problem {
    Missing,
    Unusable(String),
}

fn check(program: &Path) -> Result<(), Problem> {
    let shown = program.display();
    match access(program, AccessFlags::X_OK) {
        Ok(()) if program.is_dir() => {
            Err(Problem::Unusable(format!("permission denied: {shown} is a directory")))
        }
        Ok(()) => Ok(()),
        Err(Errno::ENOENT | Errno::ENOTDIR) => Err(Problem::Missing),
        Err(Errno::EACCES) => {
            let user = geteuid();
            Err(Problem::Unusable(format!("permission denied: {shown} is not executable by user {user}")))
        }
        Err(errno) => Err(Problem::Unusable(format!("cannot execute {shown}: {}", errno.desc()))),
    }
}
