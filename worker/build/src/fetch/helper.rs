//! The process that fetches, inside its container.

use super::{
    DESTINATION, DOWNLOAD, HELPER_COMMAND, MAX_BYTES, REQUEST, follow, git, http, request::Request,
    submodules,
};
use std::{fs, path::Path, process::ExitCode};

/// Executes the request that the daemon mounted. A result or an error goes to standard output, and progress to standard error.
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
        Request::Git(request) => {
            let complete = |root: &Path| {
                submodules::check_out(root, &request.remote)?.into_iter().try_for_each(|(_, fetched)| fetched)
            };
            git::check_out(&request, destination, MAX_BYTES, complete).map(drop)
        }
        Request::Branches { url, credentials } => follow::list_branches(&url, &credentials, destination),
        Request::Follow { url, credentials, checks_out } => {
            let head = follow::fetch(&url, &credentials, checks_out.then_some(destination))?;
            serde_json::to_string(&head).map(|json| println!("{json}")).map_err(|error| error.to_string())
        }
    }
}
