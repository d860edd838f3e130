//! Objects that are not there, in docker's words: clients that look for a name among all kinds then go on to the next.

use crate::ApiError;
use http::StatusCode;

/// There is no such container.
pub fn container(name: &str) -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, format!("No such container: {name}"))
}

/// There is no such image.
pub fn image(name: &str) -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, format!("No such image: {name}"))
}

/// There is no such volume.
pub fn volume(name: &str) -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, format!("get {name}: no such volume"))
}

/// There is no such plugin.
pub fn plugin(name: &str) -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, format!("plugin \"{name}\" not found"))
}
