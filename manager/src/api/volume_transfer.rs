//! Authorization of volume exports and imports, and recording of imports.

use super::volume_access::{check_access, check_stack};
use crate::{
    dispatcher::{Outputs, VolumeRefresh},
    rpc::status::of_find,
};
use futures::StreamExt;
use manager_core::{
    queries::find,
    state::{State, records::volumes::Owner},
};
use proto::{
    model::{Mount, MountKind, NodeId, TaskId, User, UserRole, VolumeOptions},
    wire::{
        ContainerOutput, ContainerRequest, VolumeTransfer, container_output::Kind, container_request::Action,
    },
};
use std::collections::BTreeSet;
use tonic::Status;
use tracing::warn;

/// The longest name of a directory, in bytes. It bounds the audit event.
const NAME_BYTES_MAX: usize = 255;

/// An authorized transfer.
pub(super) struct Authorized {
    pub node: NodeId,
    /// The request for the node.
    pub request: ContainerRequest,
    /// For the audit log and for errors, such as `export volume db on node w1`.
    pub description: String,
}

/// Checks the request of an operator or admin; `None` is root. Users can transfer the volumes that their services could mount.
pub(super) fn authorize(
    user: Option<&User>,
    state: &State,
    request: ContainerRequest,
) -> Result<Authorized, Status> {
    let Some(Action::Volume(transfer)) = request.action else {
        return Err(Status::invalid_argument("the request must have the action `volume`"));
    };
    let (name, verb) = (&transfer.name, if transfer.is_import { "import" } else { "export" });
    check_name(name)?;
    check_access(user, state, name)?;
    let stack = if transfer.is_import { owner_of_import(user, state, &transfer)? } else { String::new() };
    if transfer.node.is_empty() {
        return Err(Status::invalid_argument(format!(
            "cannot {verb} volume {name}: each node has its own volumes, so select one with --node"
        )));
    }
    let node = find::node(state, &transfer.node).map_err(of_find)?;
    let host = node.description.as_ref().map_or_else(|| node.id.to_string(), |it| it.hostname.clone());
    let description = format!("{verb} volume {name} on node {host}");
    let unprivileged = transfer.unprivileged || user.is_some_and(|user| user.level < UserRole::Admin);
    let request = ContainerRequest {
        // The node parses the ID before it reads the action.
        task: TaskId::from_bits(0).to_string(),
        action: Some(Action::Volume(VolumeTransfer { unprivileged, stack, ..transfer })),
    };
    Ok(Authorized { node: node.id, request, description })
}

/// Returns the requested stack, or else the owner of the other copies, or else the user's stack that the name starts with.
fn owner_of_import(user: Option<&User>, state: &State, transfer: &VolumeTransfer) -> Result<String, Status> {
    let name = &transfer.name;
    let recorded = state.volumes_named(name).find_map(|copy| match &copy.owner {
        Owner::Stack(stack) => Some(stack.clone()),
        Owner::None | Owner::Ambiguous => None,
    });
    match (check_stack(user, &transfer.stack)?, recorded) {
        (Some(requested), Some(owner)) if requested != owner => Err(Status::failed_precondition(format!(
            "volume {name} belongs to stack {owner}: import it without --stack, then change its owner with \
             `shoal volume adopt --stack`"
        ))),
        (Some(stack), _) | (None, Some(stack)) => Ok(stack),
        (None, None) => {
            let stacks = user.into_iter().flat_map(|user| &user.stacks).map(ToString::to_string);
            // Of the names that match a pattern, the shortest is the likeliest stack.
            let mut prefixes = name.match_indices('_').map(|(end, _)| name[..end].to_owned());
            Ok(stacks
                .chain(prefixes.find(|prefix| user.is_some_and(|user| user.has_stack(prefix))))
                .max_by_key(|stack| (name.starts_with(&format!("{stack}_")), stack.len()))
                .unwrap_or_default())
        }
    }
}

/// Delays the confirmation of an import until it is recorded, so that the client's next request finds it.
pub(super) fn record_import(outputs: Outputs, volumes: VolumeRefresh, node: NodeId) -> Outputs {
    Box::pin(outputs.then(move |output| {
        let volumes = volumes.clone();
        async move {
            if matches!(output, Ok(ContainerOutput { kind: Some(Kind::Ended(_)) }))
                && let Err(error) = volumes.nodes(vec![node], &BTreeSet::new()).await
            {
                warn!(%node, %error, "imported volume is not recorded until the next refresh");
            }
            output
        }
    }))
}

fn check_name(name: &str) -> Result<(), Status> {
    if name.len() > NAME_BYTES_MAX {
        return Err(Status::invalid_argument(format!("a volume name has at most {NAME_BYTES_MAX} bytes")));
    }
    let kind = MountKind::Volume { name: Some(name.to_owned()), options: VolumeOptions::default() };
    let checked = Mount { target: "/volume".to_owned(), read_only: false, kind }.check();
    checked.map(drop).map_err(|error| Status::invalid_argument(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::{TestHarness, node};
    use proto::model::{PersonId, Timestamp, TokenDigest};
    use tonic::Code;

    #[test]
    fn users_transfer_only_volumes_of_their_stacks_and_only_admins_are_privileged() {
        let mut harness = TestHarness::new();
        let node = harness.add(node(1));
        let is_privileged = |level: UserRole, stack: Option<&str>, name: &str| -> Result<bool, Code> {
            let user = User {
                id: PersonId::from_bits(1),
                name: "eve".parse().unwrap(),
                level,
                stacks: stack.iter().map(|stack| stack.parse().unwrap()).collect(),
                stack_prefixes: Default::default(),
                token: TokenDigest([7; 32]),
                expiry: None,
                created_at: Timestamp(0),
            };
            let transfer = VolumeTransfer { name: name.into(), node: node.to_string(), ..Default::default() };
            let request = ContainerRequest { task: String::new(), action: Some(Action::Volume(transfer)) };
            let sent =
                authorize(Some(&user), &harness.state, request).map_err(|status| status.code())?.request;
            assert!(sent.task.parse::<TaskId>().is_ok(), "older nodes parse it");
            Ok(matches!(sent.action, Some(Action::Volume(transfer)) if !transfer.unprivileged))
        };
        assert_eq!(is_privileged(UserRole::Admin, None, "db"), Ok(true));
        assert_eq!(is_privileged(UserRole::Operator, None, "db"), Ok(false));
        assert_eq!(is_privileged(UserRole::Operator, Some("shop"), "shop_db"), Ok(false));
        assert_eq!(is_privileged(UserRole::Operator, Some("shop"), "db"), Err(Code::PermissionDenied));
        assert_eq!(
            is_privileged(UserRole::Operator, Some("shop"), "shop_/../db"),
            Err(Code::InvalidArgument)
        );
    }
}
