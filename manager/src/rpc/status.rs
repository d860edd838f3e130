//! Maps errors to gRPC statuses, with messages that name the next step.

use crate::consensus::{author::Author, store::ProposeError};
use manager_core::{
    certificates::CertificateError,
    cluster::{membership::MembershipError, root_rotation::RootRotationError, signers::SignersError},
    queries::find::FindError,
    requests::{
        attachment::AttachmentError, cluster::SettingsError, connection::ConnectionError,
        container::ContainerError, grant::GrantError, network::NetworkError, node::NodeError,
        payload::PayloadError, person::PersonError, registry_login::SharedLoginError, service::ServiceError,
    },
    sources::SourceError,
    state::{Refusal, invariants::route_error::RouteError},
};
use pki::{authority::AuthorityError, external::ExternalError, signer::SignError};
use proto::{
    error_detail::{self, StatusExt},
    model::Problems,
    wire::{ErrorObject, ErrorReason},
};
use std::sync::Arc;
use tonic::{Code, Request, Status};

/// The status for a change that was not made.
pub fn of_propose(error: ProposeError) -> Status {
    let text = error.to_string();
    match error {
        ProposeError::Refused(Refusal::Stale { .. }) => Status::aborted(
            "update out of sequence: the object was modified concurrently; inspect it and try again",
        ),
        ProposeError::Refused(Refusal::NameTaken(_) | Refusal::Exists(_)) => Status::already_exists(text),
        ProposeError::Refused(Refusal::NotFound(_)) => Status::not_found(text),
        ProposeError::Refused(
            Refusal::InUse(_) | Refusal::PortTaken { .. } | Refusal::Catalog(_) | Refusal::Route(_),
        ) => Status::failed_precondition(text),
        ProposeError::Refused(
            Refusal::NetworkClash(_)
            | Refusal::NumberTaken { .. }
            | Refusal::NoSuchNumber { .. }
            | Refusal::BlockTaken { .. }
            | Refusal::NoLease { .. },
        ) => Status::aborted(format!("{text}: check the networks and try again")),
        ProposeError::Denied(_) => Status::permission_denied(text),
        ProposeError::NotLeader => leader_changing(),
        ProposeError::Unconfirmed => Status::deadline_exceeded(format!(
            "{text}. Make sure that more than half of the managers are running and can reach each other"
        )),
        ProposeError::TooLarge { .. } => Status::invalid_argument(text),
        ProposeError::Storage(_) => Status::internal(text),
    }
}

/// Like [`of_propose`], but with the denied fields as details, which the client maps to positions in its Compose files.
pub fn of_stack_denial(error: ProposeError) -> Status {
    if let ProposeError::Denied(denied) = &error
        && let Some(problems) = denied.problems()
    {
        return error_detail::status(Code::PermissionDenied, problems);
    }
    of_propose(error)
}

/// Returns the status for an RPC that reached a former leader.
pub fn leader_changing() -> Status {
    Status::unavailable("the cluster's leader is changing; try again")
        .with_reason(ErrorReason::LeaderChanging)
}

/// The status for a request with problems: all of them, a line each.
pub fn of_problems(problems: Problems) -> Status {
    problems.into()
}

/// The status for a name that leads nowhere, or to several.
pub fn of_find(error: FindError) -> Status {
    match &error {
        FindError::NotFound { kind, name } => Status::not_found(error.to_string())
            .with_object(ErrorReason::NotFound, ErrorObject::new(kind, name)),
        FindError::Ambiguous { .. } | FindError::OfEachNode(_) => Status::invalid_argument(error.to_string()),
    }
}

/// The status for a container with which something can't be done.
pub fn of_container(error: ContainerError) -> Status {
    match error {
        ContainerError::Find(error) => of_find(error),
        ContainerError::NoneRuns { .. } | ContainerError::NotRunning { .. } => {
            Status::failed_precondition(error.to_string())
        }
        // Not as if the managers could not be asked: clients then turn to the container's own node.
        ContainerError::NotAllowed(_) => Status::permission_denied(error.to_string()),
    }
}

/// The status for a service that can't be made or changed as asked.
pub fn of_service(error: ServiceError) -> Status {
    let code = match error {
        ServiceError::NameTaken(_) => Code::AlreadyExists,
        ServiceError::OutOfSequence { .. } => Code::Aborted,
        ServiceError::BeyondLimit(_)
        | ServiceError::EdgeTask
        | ServiceError::Options(_)
        | ServiceError::Route(RouteError::SecretNotFound(_))
        | ServiceError::IngressAttached(_)
        | ServiceError::NetworkGone(_)
        | ServiceError::PayloadGone { .. } => Code::InvalidArgument,
        _ => Code::FailedPrecondition,
    };
    error_detail::status(code, error.into())
}

/// Returns the status for settings of the cluster that cannot be applied.
pub fn of_settings(error: SettingsError) -> Status {
    match error {
        SettingsError::Refused(refusal) => of_propose(refusal.into()),
        _ => Status::failed_precondition(error.to_string()),
    }
}

/// Returns the status for a certificate that cannot be renewed or removed.
pub fn of_certificate(error: CertificateError) -> Status {
    match error {
        CertificateError::NotFound(_) => Status::not_found(error.to_string()),
        _ => Status::failed_precondition(error.to_string()),
    }
}

/// The status for a network that can't be made or removed as asked.
pub fn of_network(error: NetworkError) -> Status {
    let code = match error {
        NetworkError::NameTaken(_) => Code::AlreadyExists,
        // It will do in a moment.
        NetworkError::HeldByServices { .. } | NetworkError::HeldByTasks { .. } => Code::Aborted,
        _ => Code::FailedPrecondition,
    };
    error_detail::status(code, error.into())
}

/// The status for a secret or config that can't be made, changed or removed as asked.
pub fn of_payload(error: PayloadError) -> Status {
    match error {
        PayloadError::NameTaken { .. } => Status::already_exists(error.to_string()),
        PayloadError::OutOfSequence { .. } => Status::aborted(error.to_string()),
        PayloadError::InUse { .. }
        | PayloadError::InSettings { .. }
        | PayloadError::Fixed { .. }
        | PayloadError::NoCluster => Status::failed_precondition(error.to_string()),
    }
}

/// The status for a task that can't be connected or disconnected as asked.
pub fn of_connection(error: ConnectionError) -> Status {
    Status::failed_precondition(error.to_string())
}

/// The status for a container that can't be in a network as asked.
pub fn of_attachment(error: AttachmentError) -> Status {
    match error {
        AttachmentError::OfOtherNode(_) | AttachmentError::OfService(_) => {
            Status::permission_denied(error.to_string())
        }
        _ => Status::failed_precondition(error.to_string()),
    }
}

/// The status for a person who can't be added or removed as asked.
pub fn of_person(error: PersonError) -> Status {
    match error {
        PersonError::NameTaken(_) => Status::already_exists(error.to_string()),
        PersonError::NotFound(_) => Status::not_found(error.to_string()),
        PersonError::TooMany | PersonError::NoCluster => Status::failed_precondition(error.to_string()),
    }
}

/// The status for a join token that can't be made or revoked as asked.
pub fn of_grant(error: GrantError) -> Status {
    match error {
        GrantError::NotFound(_) => Status::not_found(error.to_string()),
        GrantError::TooMany | GrantError::NoCluster => Status::failed_precondition(error.to_string()),
    }
}

/// The status for a login of all services that can't be kept or forgotten as asked.
pub fn of_shared_login(error: SharedLoginError) -> Status {
    match error {
        SharedLoginError::NotFound(_) => Status::not_found(error.to_string()),
        SharedLoginError::Registry(_) | SharedLoginError::Internal | SharedLoginError::Empty => {
            Status::invalid_argument(error.to_string())
        }
        SharedLoginError::TooMany | SharedLoginError::NoCluster => {
            Status::failed_precondition(error.to_string())
        }
    }
}

/// The status for a root certificate that can't be rotated.
pub fn of_root_rotation(error: RootRotationError) -> Status {
    Status::failed_precondition(error.to_string())
}

/// The status for a change after which certificates can't be signed.
pub fn of_signers(error: SignersError) -> Status {
    Status::failed_precondition(error.to_string())
}

/// The status for a certificate that nobody has signed.
pub fn of_sign(error: SignError) -> Status {
    let text = error.to_string();
    match error {
        SignError::Own(AuthorityError::Request(_)) | SignError::External(ExternalError::Request(_)) => {
            Status::invalid_argument(text)
        }
        SignError::Own(_) => Status::internal(text),
        SignError::External(ExternalError::All(_) | ExternalError::Root(_)) | SignError::Nobody => {
            Status::failed_precondition(text)
        }
    }
}

/// The status for a node that can't be changed as asked.
pub fn of_node(error: NodeError) -> Status {
    match error {
        NodeError::OutOfSequence { .. } => Status::aborted(error.to_string()),
        NodeError::Hidden { .. } | NodeError::HasSnapshots { .. } | NodeError::HasVolumes { .. } => {
            Status::failed_precondition(error.to_string())
        }
        NodeError::Membership(error) => of_membership(error),
    }
}

/// The status for a change of a node's membership that is not allowed.
pub fn of_membership(error: MembershipError) -> Status {
    Status::failed_precondition(error.to_string())
}

/// In whose name a call is made.
pub fn author_of<T>(request: &Request<T>) -> Result<Arc<Author>, Status> {
    let author = request.extensions().get::<Arc<Author>>().cloned();
    author.ok_or_else(|| Status::internal("the call has no caller identity"))
}

/// Returns the status for a rejected request about a stack's source.
pub fn of_source(error: SourceError) -> Status {
    let code = match error {
        SourceError::OutOfScope(_)
        | SourceError::PreviewsOutOfScope(_)
        | SourceError::UserNeedsAdmin
        | SourceError::ChangeNeedsAdmin(..) => Code::PermissionDenied,
        SourceError::Url(_)
        | SourceError::Variables(_)
        | SourceError::Invalid(_)
        | SourceError::NoImageStack(_)
        | SourceError::UnfitUser(..)
        | SourceError::TextTooLarge
        | SourceError::NoServices(_) => Code::InvalidArgument,
        SourceError::NoVariable(..) => Code::NotFound,
        SourceError::Revoked => Code::Unauthenticated,
        SourceError::TooMany
        | SourceError::UntrustedVariables(..)
        | SourceError::NotFollowing(_)
        | SourceError::Following(_)
        | SourceError::Removing(_)
        | SourceError::Changed(_)
        | SourceError::StaleQuestion(..)
        | SourceError::Unnamed(_)
        | SourceError::Standby
        | SourceError::ReleaseFailed(..)
        | SourceError::Rejected(_)
        | SourceError::IsPreview(_)
        | SourceError::DropsPreviews(_)
        | SourceError::HasPreviews(_)
        | SourceError::IsTemplate(..)
        | SourceError::TemplateTaken(_)
        | SourceError::FirstPrune(..) => Code::FailedPrecondition,
    };
    Status::new(code, error.to_string())
}
