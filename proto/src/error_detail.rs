//! Attaches [`ErrorDetail`]s to gRPC statuses and reads them, so that no caller depends on a message's wording.

use crate::{
    model::{Problem, Problems},
    wire::{ErrorDetail, ErrorObject, ErrorReason},
};
use prost::Message;
use tonic::{Code, Status};

const TYPE_URL: &str = "type.googleapis.com/shoal.v1.ErrorDetail";

/// The maximum encoded size of a message and its details. gRPC's C and Java clients reject trailers over 8 KiB.
const TRAILER_BYTES_MAX: usize = 7680;

/// `google.rpc.Status`, which gRPC libraries expect in the details. They require its code and message to match.
#[derive(Message)]
struct Envelope {
    #[prost(int32, tag = "1")]
    code: i32,
    #[prost(string, tag = "2")]
    message: String,
    #[prost(message, repeated, tag = "3")]
    details: Vec<Any>,
}

/// `google.protobuf.Any`.
#[derive(Message)]
struct Any {
    #[prost(string, tag = "1")]
    type_url: String,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// The typed cause of a status.
pub trait StatusExt {
    /// Sets the reason.
    fn with_reason(self, reason: ErrorReason) -> Status;

    /// Sets the reason and the object that it is about.
    fn with_object(self, reason: ErrorReason, object: ErrorObject) -> Status;

    /// Returns the reason of the first cause, also for a peer that sends no details.
    fn reason(&self) -> ErrorReason;
}

impl StatusExt for Status {
    fn with_reason(self, reason: ErrorReason) -> Status {
        attach(self, [ErrorDetail { reason: reason.into(), ..Default::default() }])
    }

    fn with_object(self, reason: ErrorReason, object: ErrorObject) -> Status {
        attach(self, [ErrorDetail { reason: reason.into(), object: Some(object), ..Default::default() }])
    }

    fn reason(&self) -> ErrorReason {
        details(self).first().map_or(ErrorReason::Unspecified, ErrorDetail::reason)
    }
}

/// Returns a status with a line and a detail for each problem.
pub fn status(code: Code, problems: Problems) -> Status {
    let status = Status::new(code, problems.to_string());
    let detail = |Problem { field, message, path, reason, object, value }| ErrorDetail {
        reason: reason.into(),
        object,
        field_path: path,
        description: message,
        label: field,
        value,
    };
    attach(status, problems.0.into_iter().map(detail))
}

impl From<Problems> for Status {
    fn from(problems: Problems) -> Self {
        status(Code::InvalidArgument, problems)
    }
}

/// Returns the problems of a rejected request: all of them, or none if the status has only a message.
pub fn problems(status: &Status) -> Problems {
    let problem = |detail: ErrorDetail| Problem {
        reason: detail.reason(),
        field: detail.label,
        message: detail.description,
        path: detail.field_path,
        object: detail.object,
        value: detail.value,
    };
    let described = details(status).into_iter().filter(|detail| !detail.description.is_empty());
    Problems(described.map(problem).collect())
}

/// Rewrites a status with a front end's names for its fields. See [`Problems::renamed`].
pub fn renamed(original: Status, name_of: impl Fn(&str) -> Option<String>) -> Status {
    let problems = problems(&original);
    if problems.0.is_empty() {
        return original;
    }
    Status::new(original.code(), problems.renamed(name_of).to_string())
}

/// Applies `edit` to a status's message, and to every string of its details that can contain a name.
pub fn edited(original: &Status, edit: impl Fn(&str) -> String) -> Status {
    let details = details(original).into_iter().map(|detail| ErrorDetail {
        description: edit(&detail.description),
        label: edit(&detail.label),
        value: edit(&detail.value),
        object: detail.object.map(|object| ErrorObject { name: edit(&object.name), ..object }),
        ..detail
    });
    attach(
        Status::with_metadata(original.code(), edit(original.message()), original.metadata().clone()),
        details,
    )
}

/// Returns the details of a status. Malformed ones, and those of other types, are skipped.
pub fn details(status: &Status) -> Vec<ErrorDetail> {
    let all = Envelope::decode(status.details()).unwrap_or_default().details;
    let own = all.iter().filter(|any| any.type_url == TYPE_URL);
    own.filter_map(|any| ErrorDetail::decode(any.value.as_slice()).ok()).collect()
}

/// Adds details, unless their size would cost the client the message.
fn attach(status: Status, details: impl IntoIterator<Item = ErrorDetail>) -> Status {
    let pack = |detail: ErrorDetail| Any { type_url: TYPE_URL.to_owned(), value: detail.encode_to_vec() };
    let (code, message) = (status.code(), status.message());
    let details = details.into_iter().map(pack).collect();
    let envelope = Envelope { code: code.into(), message: message.to_owned(), details }.encode_to_vec();
    // The message is percent-encoded, and the details are base64.
    let escaped = message.bytes().filter(|byte| !byte.is_ascii_alphanumeric()).count();
    if message.len() + 2 * escaped + envelope.len().div_ceil(3) * 4 > TRAILER_BYTES_MAX {
        return status;
    }
    Status::with_details_and_metadata(code, message, envelope.into(), status.metadata().clone())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::field_path::CONSTRAINT;

    fn rejected(count: usize) -> Problems {
        let mut found = Problems::default();
        found.take_all(CONSTRAINT, vec![Err::<(), _>("unknown key `é`"); count]);
        found.within(&ErrorObject::new("service", "web"))
    }

    #[test]
    fn problems_cross_the_wire_beside_their_message() {
        let response = status(Code::InvalidArgument, rejected(2)).into_http::<()>();
        let received = Status::from_header_map(response.headers()).unwrap();
        assert_eq!(received.message(), ["service web: --constraint: unknown key `é`"; 2].join("\n"));
        assert_eq!(problems(&received), rejected(2));
        assert_eq!(details(&received)[1].field_path, "task.constraints[1]");
    }

    #[test]
    fn details_never_push_the_trailers_past_the_limit_of_clients() {
        for count in 1..100 {
            let status = status(Code::InvalidArgument, rejected(count));
            assert_eq!(status.message().lines().count(), count);
            assert!([0, count].contains(&problems(&status).0.len()));
            let response = status.into_http::<()>();
            let sizes = response.headers().iter().map(|(name, value)| name.as_str().len() + value.len() + 32);
            assert!(sizes.sum::<usize>() < 8 << 10, "{count} problems");
        }
    }

    #[test]
    fn malformed_details_are_skipped() {
        let status = Status::with_details(Code::Internal, "failed", vec![0xff; 9].into());
        assert_eq!((status.reason(), problems(&status)), (ErrorReason::Unspecified, Problems::default()));
    }
}
