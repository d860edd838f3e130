//! Runs the system's programs.

use std::{
    env,
    fmt::Display,
    io,
    path::PathBuf,
    process::{Command, Stdio},
};

/// Returns the path of a program. A user's `PATH` may lack the system directories.
pub(crate) fn find(program: &str) -> Option<PathBuf> {
    let path = env::var_os("PATH").unwrap_or_default();
    let directories = env::split_paths(&path).chain(["/usr/sbin", "/sbin"].map(PathBuf::from));
    directories.map(|directory| directory.join(program)).find(|path| path.is_file())
}

/// Returns the command for a line whose words contain no spaces.
pub(crate) fn command(line: &str) -> Command {
    let mut words = line.split_whitespace();
    let program = words.next().unwrap_or_default();
    let mut command = Command::new(find(program).unwrap_or_else(|| program.into()));
    command.args(words).stdin(Stdio::null());
    command
}

/// Runs a command, and returns its trimmed output.
pub(crate) fn output(command: &mut Command) -> io::Result<String> {
    let first = command.get_args().next().unwrap_or_default();
    let name = format!("{} {}", command.get_program().display(), first.display());
    let output = command.output().map_err(cannot(format!("run `{name}`")))?;
    if !output.status.success() {
        let message = Vec::from_iter(String::from_utf8_lossy(&output.stderr).split_whitespace()).join(" ");
        return Err(io::Error::other(format!("`{name}` failed ({}): {message}", output.status)));
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Runs a [line](command).
pub(crate) fn run(line: &str) -> io::Result<()> {
    output(&mut command(line)).map(drop)
}

/// Returns a function that adds the attempted action to an error.
pub(crate) fn cannot<E: Into<io::Error>>(action: impl Display) -> impl FnOnce(E) -> io::Error {
    move |error| {
        let error = error.into();
        io::Error::new(error.kind(), format!("cannot {action}: {error}"))
    }
}

/// Turns the error for a missing file into `None`.
pub(crate) fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
