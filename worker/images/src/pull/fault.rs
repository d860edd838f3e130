//! Turns a failed request into an error about the image.

use super::PullError;
use super::request_error::RequestError;
use crate::rules::reference::Reference;

/// Explains a failed request of a pull or lookup.
pub(crate) fn of_pull(error: RequestError, reference: &Reference, registry: String) -> PullError {
    let reference = Box::new(reference.clone());
    match Fault::of(&error) {
        Fault::NotFound(reason) => PullError::NotFound { reference, registry, reason },
        Fault::Denied(reason) => PullError::Denied { reference, registry, reason },
        Fault::RateLimited(reason) => PullError::RateLimited { registry, reason },
        Fault::Connection(scheme) => PullError::Unreachable { registry, scheme, source: Box::new(error) },
        Fault::Setup => PullError::Tls { registry, source: Box::new(error) },
        Fault::Other => PullError::Registry { reference, registry, source: Box::new(error) },
    }
}

/// Explains a failed request of a push.
pub(crate) fn of_push(error: RequestError, reference: &Reference, registry: String) -> PullError {
    match Fault::of(&error) {
        Fault::NotFound(_) | Fault::RateLimited(_) | Fault::Other => {
            PullError::NotTaken { reference: Box::new(reference.clone()), registry, source: Box::new(error) }
        }
        Fault::Denied(_) | Fault::Connection(_) | Fault::Setup => of_pull(error, reference, registry),
    }
}

/// The meaning of a failed request. Strings are the registry's reasons.
#[derive(Debug, PartialEq, Eq)]
enum Fault {
    NotFound(String),
    Denied(String),
    RateLimited(String),
    /// No complete response arrived over this scheme.
    Connection(&'static str),
    /// This node's certificates for the registry cannot be used.
    Setup,
    Other,
}

impl Fault {
    fn of(error: &RequestError) -> Self {
        match error {
            RequestError::Status { status, code, message, .. } => Self::of_status(*status, code, message),
            RequestError::Connection { scheme, .. } => Self::Connection(scheme),
            RequestError::Certificates(_) => Self::Setup,
            RequestError::ClusterRegistry | RequestError::Invalid(_) => Self::Other,
        }
    }

    fn of_status(status: u16, code: &str, message: &str) -> Self {
        let reason = if message.is_empty() { format!("status {status}") } else { message.to_owned() };
        match (status, code) {
            (401, _) => Self::Denied("not authorized".to_owned()),
            (_, "DENIED" | "UNAUTHORIZED") => Self::Denied(reason),
            (429, _) | (_, "TOOMANYREQUESTS") => Self::RateLimited(reason),
            (404, _)
            | (
                _,
                "MANIFEST_UNKNOWN" | "NAME_UNKNOWN" | "NOT_FOUND" | "BLOB_UNKNOWN" | "MANIFEST_BLOB_UNKNOWN",
            ) => Self::NotFound(reason),
            (403, _) => Self::Denied(reason),
            _ => Self::Other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_classified_by_status_and_by_code() {
        assert_eq!(Fault::of_status(404, "", ""), Fault::NotFound("status 404".to_owned()));
        assert_eq!(Fault::of_status(403, "", "no"), Fault::Denied("no".to_owned()));
        assert_eq!(Fault::of_status(404, "DENIED", "no"), Fault::Denied("no".to_owned()));
        assert_eq!(Fault::of_status(429, "", "slow"), Fault::RateLimited("slow".to_owned()));
        assert_eq!(Fault::of_status(400, "NAME_UNKNOWN", "none"), Fault::NotFound("none".to_owned()));
        assert_eq!(Fault::of_status(500, "", ""), Fault::Other);
    }
}
