//! Locates the errors of service and network requests in their specs.

use super::{aliases::AliasError, followers::FollowerError, network::NetworkError, service::ServiceError};
use crate::state::invariants::route_error::RouteError;
use proto::{
    model::{
        PayloadKind, Problem, Problems,
        field_path::{self as field, Field},
    },
    wire::ErrorReason,
};

/// The whole object, where no single field is at fault.
const NO_FIELD: Field = Field::key("");

impl From<ServiceError> for Problems {
    fn from(error: ServiceError) -> Self {
        let mut problem = Problem::of_error(field_of(&error), &error);
        match error {
            ServiceError::Options(problems) => return problems,
            ServiceError::FixedAddress(_) => problem.reason = ErrorReason::AddressUnavailable,
            ServiceError::Alias(
                AliasError::NameOfService { alias, .. } | AliasError::NameOfTasks { alias, .. },
            ) => {
                (problem.reason, problem.value) = (ErrorReason::AliasConflict, alias.to_string());
            }
            _ => {}
        }
        Problems(vec![problem])
    }
}

impl From<NetworkError> for Problems {
    fn from(error: NetworkError) -> Self {
        let field = match error {
            NetworkError::NameTaken(_) => field::NAME,
            NetworkError::NotEncrypted | NetworkError::NotEncryptedYet => field::OPT_ENCRYPTED,
            _ => NO_FIELD,
        };
        Problems(vec![Problem::of_error(field, error)])
    }
}

fn field_of(error: &ServiceError) -> Field {
    use ServiceError::*;
    match error {
        NameTaken(_) | Rename(_) | Route(RouteError::EdgeName) => field::NAME,
        ModeChange(_) => field::MODE,
        SwarmCronjob => field::IMAGE,
        PortTaken { .. }
        | IngressPortTaken(_)
        | NoPortLeft(_)
        | PortReserved { .. }
        | NoIngress
        | NoWayForPorts
        | Allow(_)
        | AllowNeedsUpgrade
        | PortsNeedUpgrade(_)
        | Route(RouteError::EdgePort(_)) => field::PUBLISH,
        NoIngressForRoutes | Route(_) => field::ROUTE,
        IngressAttached(_) | Alias(_) | NetworkGone(_) => field::NETWORK,
        FixedAddress(_) => field::NETWORK.child("ipv4_address").labeled("ipv4_address"),
        NoWayToHost => field::HOST,
        Follower(FollowerError::Scale(..)) => field::REPLICAS,
        Follower(_) => field::FOLLOWS,
        Leaving(leaving) => Field::of_flag(&format!("--{}", leaving.kind)).unwrap_or(NO_FIELD),
        PayloadGone { kind: PayloadKind::Secret, .. } => field::SECRET,
        PayloadGone { kind: PayloadKind::Config, .. } => field::CONFIG,
        NothingToSpare { .. } | NothingToSpareWithData { .. } => field::MIN_AVAILABLE,
        BeyondLimit(error) => error.field(),
        NotAllowed(error) => error.field().unwrap_or(NO_FIELD),
        LoginUnknown | NoConnections | ClientsUnseen => field::AUTOSCALE,
        ScaledByLoad { .. } => field::REPLICAS,
        OutOfSequence { .. }
        | BeingRemoved(_)
        | Options(_)
        | EdgeService
        | EdgeTask
        | NoJob(_)
        | UnderWay(_)
        | NoData(_)
        | AtItsData(_)
        | Volume(_)
        | VolumeBusy(_)
        | DataStillNeeded { .. }
        | Rollback(_)
        | Control(_) => NO_FIELD,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::requests::fixed_address::FixedAddressError;

    #[test]
    fn an_error_keeps_its_message_and_gains_a_path_and_a_reason() {
        let alias =
            AliasError::NameOfService { alias: "db".parse().unwrap(), network: "back".parse().unwrap() };
        let address = FixedAddressError::StartFirst;
        for (error, path, reason, value) in [
            (ServiceError::NoIngress, "ports", ErrorReason::Rejected, ""),
            (ServiceError::ModeChange("web".into()), "mode", ErrorReason::Rejected, ""),
            (ServiceError::NoJob("web".into()), "", ErrorReason::Rejected, ""),
            (alias.into(), "task.attachments", ErrorReason::AliasConflict, "db"),
            (address.into(), "task.attachments.ipv4_address", ErrorReason::AddressUnavailable, ""),
        ] {
            let problems = Problems::from(error.clone());
            assert_eq!(problems.to_string(), error.to_string());
            let problem = &problems.0[0];
            assert_eq!((&*problem.path, problem.reason, &*problem.value), (path, reason, value));
            assert!(!problem.message.starts_with("--"), "{problem:?}");
        }
    }
}
