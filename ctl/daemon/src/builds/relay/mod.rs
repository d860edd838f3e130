//! Builds on a node other than the manager that received the request.
//!
//! The manager authorizes the user, resolves every base image and publishes the result. The builder gets the client's
//! stream and the blobs of those images, but no credentials and no access to the catalog.
//!
//! | Module | Contents |
//! | --- | --- |
//! | `client_stream` | the client's stream, shared by the manager and the builder |
//! | `manager_side` | the calling side |
//! | `server` | the `BuildRelay` service |
//! | `link` | queries and image transfers between the two nodes |

mod client_stream;
mod link;
mod manager_side;
pub(crate) mod server;

pub(super) use client_stream::split;
pub(super) use manager_side::{build, connect, failed};

use tonic::Status;

/// Returns the error of a build that its node has canceled.
pub(super) fn stopped() -> Status {
    Status::unavailable(
        "the build was canceled because its node is stopping, or joining or leaving a cluster: try again",
    )
}
