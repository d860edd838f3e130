//! Error responses of the Docker Engine API: Docker's status codes, and the message strings that clients
//! match.

use crate::ApiResponse;
use docker_core::{field_names, filters::FilterError, query::QueryError, routing::RouteError};
use http::StatusCode;
use proto::{error_detail, model::Problems};
use serde::Serialize;
use tonic::{Code, Status};

/// Why a call is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ApiError {
    /// The status of HTTP.
    pub status: StatusCode,
    /// The reason, which clients print.
    pub message: String,
}

#[derive(Serialize)]
struct Body<'a> {
    message: &'a str,
}

impl ApiError {
    /// Refuses with a reason.
    pub fn new(status: StatusCode, message: impl Into<String>) -> Self {
        ApiError { status, message: message.into() }
    }

    /// Something in the call is wrong.
    pub fn bad_request(message: impl Into<String>) -> Self {
        ApiError::new(StatusCode::BAD_REQUEST, message)
    }

    /// What is asked for does not go with how things are.
    pub fn conflict(message: impl Into<String>) -> Self {
        ApiError::new(StatusCode::CONFLICT, message)
    }

    /// Something failed that is not the caller's fault.
    pub fn internal(message: impl Into<String>) -> Self {
        ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, message)
    }

    /// There is no such object: `service web not found`.
    pub fn not_found(kind: &str, name: &str) -> Self {
        ApiError::new(StatusCode::NOT_FOUND, format!("{kind} {name} not found"))
    }

    /// What the cluster says to a call about one object; that it is missing in docker's words.
    pub fn about(kind: &str, name: &str, status: Status) -> Self {
        match status.code() {
            Code::NotFound => ApiError::not_found(kind, name),
            _ => status.into(),
        }
    }

    /// What the cluster says to a new object; that there is one of its name in docker's words, which scripts look for.
    pub fn creating(exists: impl Into<String>, status: Status) -> Self {
        match status.code() {
            Code::AlreadyExists => {
                ApiError::new(StatusCode::CONFLICT, format!("{}: {}", exists.into(), status.message()))
            }
            _ => status.into(),
        }
    }

    /// Someone else changed the object since the client read it.
    pub fn out_of_sequence(what: &str) -> Self {
        let message =
            format!("update out of sequence: {what} was modified concurrently; inspect it again and retry");
        ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, message)
    }

    /// The answer that says so.
    pub fn answer(&self) -> ApiResponse {
        ApiResponse::json(self.status, &Body { message: &self.message })
    }
}

impl From<Status> for ApiError {
    fn from(status: Status) -> Self {
        let code = match status.code() {
            Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => StatusCode::BAD_REQUEST,
            Code::NotFound => StatusCode::NOT_FOUND,
            Code::AlreadyExists => StatusCode::CONFLICT,
            Code::PermissionDenied => StatusCode::FORBIDDEN,
            Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
            Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        ApiError::new(code, error_detail::renamed(status, field_names::of_spec).message())
    }
}

impl From<Problems> for ApiError {
    fn from(problems: Problems) -> Self {
        ApiError::bad_request(problems.renamed(field_names::of_spec).to_string())
    }
}

impl From<QueryError> for ApiError {
    fn from(error: QueryError) -> Self {
        ApiError::bad_request(error.to_string())
    }
}

impl From<FilterError> for ApiError {
    fn from(error: FilterError) -> Self {
        ApiError::bad_request(error.to_string())
    }
}

impl From<RouteError> for ApiError {
    fn from(error: RouteError) -> Self {
        match error {
            RouteError::NoPage => ApiError::new(StatusCode::NOT_FOUND, error.to_string()),
            RouteError::Version(_) => ApiError::bad_request(error.to_string()),
        }
    }
}
