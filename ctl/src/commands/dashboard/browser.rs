//! Opens a login link in the user's browser.

use std::{
    env,
    io::{self, Write},
    process::Stdio,
};
use tempfile::NamedTempFile;
use tokio::process::Command;

/// Opens a private file that redirects to `link`, because other users can read a process's arguments. The file is deleted
/// when the result is dropped.
pub fn open(link: &str) -> io::Result<NamedTempFile> {
    let opener = if cfg!(target_os = "macos") {
        "open"
    } else if ["DISPLAY", "WAYLAND_DISPLAY", "BROWSER"].iter().any(|name| env::var_os(name).is_some()) {
        "xdg-open"
    } else {
        return Err(io::Error::other("there is no graphical session"));
    };
    // Browsers in a snap can read neither /tmp nor hidden files.
    let directory = env::home_dir().unwrap_or_else(env::temp_dir);
    let mut file = tempfile::Builder::new().prefix("shoal-login-").suffix(".html").tempfile_in(directory)?;
    write!(file, r#"<!DOCTYPE html><meta http-equiv="refresh" content="0; url={link}">"#)?;
    let mut command = Command::new(opener);
    // In its own process group, the browser survives Ctrl-C.
    command
        .arg(file.path())
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    command.spawn().map_err(|error| io::Error::new(error.kind(), format!("{opener}: {error}")))?;
    Ok(file)
}
