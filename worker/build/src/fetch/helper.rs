//! The process that fetches, inside its container.

use super::{DESTINATION, DOWNLOAD, HELPER_COMMAND, REQUEST, git, http, request::Request};
use std::{fs, path::Path, process::ExitCode};

/// Executes the request that the daemon mounted. An error goes to standard output, and progress to standard error.
pub fn main() -> ExitCode {
    match fetch() {
        Ok(()) => ExitCode::SUCCESS,
        Err(reason) => {
            println!("{reason}");
            ExitCode::FAILURE
        }
    }
}

fn fetch() -> Result<(), String> {
    let request = fs::read(REQUEST)
        .map_err(|_| format!("usage: {HELPER_COMMAND} (internal command, run by the daemon)"))?;
    let request: Request = serde_json::from_slice(&request)
        .map_err(|_| "the shoal binary was replaced by another version: restart the daemon")?;
    let destination = Path::new(DESTINATION);
    match request {
        Request::Download { url, sha256 } => {
            http::download(&url, sha256.as_deref(), &destination.join(DOWNLOAD))
        }
        Request::Git(request) => git::check_out(&request, destination),
    }
}
