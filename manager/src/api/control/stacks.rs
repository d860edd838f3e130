//! Lists and removes stacks, and converts their specs and changes.

use super::{ControlService, addresses, releases, services, stack_payloads, validation};
use crate::{
    clock::RandomIds,
    consensus::store::ProposeError,
    rpc::status::{of_find, of_problems, of_propose},
};
use manager_core::{
    queries::find,
    requests::{
        stack::{self, Action, Applied, StackChange, StackObject},
        tool_warnings::tool_warnings,
    },
    sources, stacks,
    state::{ObjectId, Refusal, State, Transaction},
};
use proto::{
    error_detail,
    model::{Id, IdSource, Name, NetworkId, PayloadKind, PayloadName, Problems, Stack, StackSpec},
    wire::{
        self, ApplyStackResponse, GetStackRequest, ListStacksRequest, ListStacksResponse, RemoveStackRequest,
        RemoveStackResponse,
        stack_change::{Action as WireAction, Kind},
    },
};
use std::collections::BTreeMap;
use tonic::{Code, Request, Status};
use tracing::info;

impl ControlService {
    pub(super) async fn list_stacks(
        &self,
        _: Request<ListStacksRequest>,
    ) -> Result<ListStacksResponse, Status> {
        let state = self.state().await?;
        Ok(ListStacksResponse { stacks: state.stacks().map(|stack| view(&state, stack)).collect() })
    }

    pub(super) async fn get_stack(&self, request: Request<GetStackRequest>) -> Result<wire::Stack, Status> {
        let state = self.state().await?;
        let stack = find::stack(&state, &request.into_inner().stack).map_err(of_find)?;
        Ok(view(&state, stack))
    }

    pub(super) async fn remove_stack(
        &self,
        request: Request<RemoveStackRequest>,
    ) -> Result<RemoveStackResponse, Status> {
        let RemoveStackRequest { stack: name, variables } = request.into_inner();
        loop {
            let state = self.state().await?;
            // A source's name takes precedence over the prefix of another stack's ID.
            if let Some(removal) = self.source_removal(&state, &name, variables) {
                if let Ok(name) = name.parse() {
                    sources::previews::check_removal(&state, self.person(), &name, variables)
                        .map_err(crate::rpc::status::of_source)?;
                }
                match self.store.propose(removal).await {
                    Err(ProposeError::Refused(refusal)) if came_first(&refusal) => continue,
                    outcome => return outcome.map(|_| RemoveStackResponse::default()).map_err(of_propose),
                }
            }
            let found = find::stack(&state, &name).map_err(of_find)?;
            let removed =
                stack::remove_with(&state, found, variables, self.clock.now()).map_err(of_refusals)?;
            match self.store.propose(removed.transaction).await {
                Ok(_) => {
                    info!(stack = %found.id, "stack removed");
                    let texts = |names: Vec<Name>| names.iter().map(ToString::to_string).collect();
                    let of_kind = |kind| {
                        let own = removed.payloads.iter().filter(|(its, _)| *its == kind);
                        own.map(|(_, name): &(_, PayloadName)| name.to_string()).collect()
                    };
                    return Ok(RemoveStackResponse {
                        id: found.id.to_string(),
                        services: texts(removed.services),
                        networks: texts(removed.networks),
                        secrets: of_kind(PayloadKind::Secret),
                        configs: of_kind(PayloadKind::Config),
                    });
                }
                Err(ProposeError::Refused(refusal)) if came_first(&refusal) => {}
                Err(error) => return Err(of_propose(error)),
            }
        }
    }

    /// Returns the removal of a source whose stack was never deployed.
    fn source_removal(&self, state: &State, stack: &str, variables: bool) -> Option<Transaction> {
        let name = stack
            .parse()
            .ok()
            .filter(|name| sources::is_visible(self.person(), name) && state.stack_named(name).is_none())?;
        let mut changes = vec![stack::remove_source(state, &name, variables)?];
        let objects = vec![format!("the source of stack {name}")];
        changes.extend(self.store.author().and_then(|author| author.deed(state, objects)));
        Some(Transaction::of(changes))
    }
}

/// Whether looking again will show what is in the way, if anything.
pub(super) fn came_first(refusal: &Refusal) -> bool {
    matches!(
        refusal,
        Refusal::Stale { .. }
            | Refusal::NotFound(ObjectId::Network(_) | ObjectId::Payload(_))
            | Refusal::PortTaken { .. }
            | Refusal::NetworkClash(_)
            | Refusal::NameTaken(_)
    )
}

/// Ids for networks that may have to be made.
pub(super) fn new_networks(wanted: &wire::StackSpec) -> BTreeMap<Name, NetworkId> {
    let names = wanted.networks.iter().filter_map(|network| network.name.parse().ok());
    names.map(|name| (name, Id::from_bits(RandomIds.next_bits()))).collect()
}

/// What a user asks for, with the networks, secrets and configs that are named found: those of the cluster, and those that
/// the stack makes.
pub(super) fn checked(
    state: &State,
    mut wanted: wire::StackSpec,
    new: &BTreeMap<Name, NetworkId>,
    payloads: &stack_payloads::Ids,
) -> Result<StackSpec, Status> {
    let mut problems = Problems::default();
    let to_be_made = |name: &str| {
        let name = name.parse().ok()?;
        new.get(&name).filter(|_| state.network_named(&name).is_none()).copied()
    };
    for service in wanted.services.iter_mut().filter_map(|service| service.spec.as_mut()) {
        let present = service.name.parse::<Name>().ok().and_then(|name| state.service_named(&name));
        service.resolve_routes(present.map(|present| &*present.spec));
        manager_core::requests::default_order::resolve(state, service);
        let mut found = Problems::default();
        addresses::find_networks_or(state, &to_be_made, service, &mut found);
        stack_payloads::find(state, payloads, service, &mut found);
        problems.0.extend(found.within(&wire::ErrorObject::new("service", &service.name)).0);
    }
    validation::combine(problems, StackSpec::try_from(wanted)).map_err(of_problems)
}

/// Returns the status for conflicts with the cluster's state.
pub(super) fn of_refusals(problems: Problems) -> Status {
    error_detail::status(Code::FailedPrecondition, problems)
}

pub(super) fn wire_change(change: &StackChange) -> wire::StackChange {
    let action = match change.action {
        Action::None => WireAction::None,
        Action::Create => WireAction::Create,
        Action::Update => WireAction::Update,
        Action::Remove => WireAction::Remove,
    };
    let mut differs = (false, false);
    let (kind, before, after) = match &change.object {
        StackObject::Network => (Kind::Network, None, None),
        StackObject::Payload { kind, content_differs, labels_differ } => {
            differs = (*content_differs, *labels_differ);
            let kind = match kind {
                PayloadKind::Secret => Kind::Secret,
                PayloadKind::Config => Kind::Config,
            };
            (kind, None, None)
        }
        StackObject::Service { before, after } => (
            Kind::Service,
            before.as_deref().map(wire::ServiceSpec::from),
            after.as_deref().map(wire::ServiceSpec::from),
        ),
    };
    wire::StackChange {
        kind: kind.into(),
        name: change.name.clone(),
        action: action.into(),
        before,
        after,
        tasks: Vec::new(),
        content_differs: differs.0,
        labels_differ: differs.1,
    }
}

pub(super) fn answer(
    control: &ControlService,
    state: &State,
    whole: &Applied,
    release: Option<u64>,
    names: &[Name],
    changes: Vec<wire::StackChange>,
    unprobed: Vec<String>,
) -> Result<ApplyStackResponse, Status> {
    let stack = state
        .stack(whole.stack)
        .ok_or_else(|| Status::not_found("the stack was removed during the request"))?;
    let found = names.iter().filter_map(|name| state.service_named(name));
    let release = state.releases(stack.id).iter().find(|it| Some(it.number) == release);
    let deployed = names.iter().filter_map(|name| whole.state.service_named(name));
    let tools = deployed.flat_map(|service| tool_warnings(&whole.state, &service.spec));
    Ok(ApplyStackResponse {
        release: release.map(|release| releases::view(state, release)),
        stack: Some(view(state, stack)),
        warnings: control.redacted(
            &whole.state,
            [unprobed, manager_core::volumes::warnings(&whole.state, names), tools.collect()].concat(),
        ),
        changes,
        is_unchanged: false,
        services: found.map(|service| services::view(state, service)).collect(),
    })
}

/// A stack with what belongs to it.
fn view(state: &State, stack: &Stack) -> wire::Stack {
    let of_kind = |kind| {
        let own = stacks::payloads_of(state, stack).filter(|payload| payload.spec.kind == kind);
        own.map(|payload| payload.id.to_string()).collect()
    };
    wire::Stack {
        service_ids: stacks::services_of(state, stack).map(|service| service.id.to_string()).collect(),
        network_ids: stacks::networks_of(state, stack).map(|id| id.to_string()).collect(),
        secret_ids: of_kind(PayloadKind::Secret),
        config_ids: of_kind(PayloadKind::Config),
        ..wire::Stack::from(stack)
    }
}

/// Rejects a release that would split a volume or give it a second owner. Call it after the authorization, because the error names
/// other services.
pub(super) fn check_volumes(before: &State, whole: &Applied, external: &[String]) -> Result<(), Status> {
    let mut problems = Problems::default();
    if let Some(stack) = whole.state.stack(whole.stack) {
        for (service, conflict) in
            manager_core::volumes::check_stack(before, &whole.state, &stack.spec, external)
        {
            problems.add(&wire::ErrorObject::new("service", &service), conflict);
        }
    }
    problems.finish(()).map_err(of_refusals)
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::{TestHarness, network_spec, service, stack as a_stack};

    #[test]
    fn services_find_the_stacks_new_networks_and_those_of_the_cluster() {
        let mut harness = TestHarness::new();
        let back = harness.add_network(network_spec("back"));
        let spec = a_stack("shop").network("shop_front").service(service("shop_web")).build();
        let mut wanted = wire::StackSpec::from(&spec);
        let attach = |wanted: &mut wire::StackSpec, names: &[&str]| {
            let attachment =
                |name: &&str| wire::NetworkAttachment { network: name.to_string(), ..Default::default() };
            let task = wanted.services[0].spec.as_mut().unwrap().task.as_mut().unwrap();
            task.attachments = names.iter().map(attachment).collect();
        };
        attach(&mut wanted, &["shop_front", "back"]);
        let new = new_networks(&wanted);
        let found = checked(&harness.state, wanted.clone(), &new, &Default::default()).unwrap();
        let networks: Vec<NetworkId> =
            found.services[0].spec.task.attachments.iter().map(|attachment| attachment.network).collect();
        assert_eq!(networks, [new[&"shop_front".parse().unwrap()], back], "in the order of the file");
        attach(&mut wanted, &["gone", "host"]);
        let refused = checked(&harness.state, wanted, &new, &Default::default()).unwrap_err();
        assert_eq!(
            refused.message(),
            "service shop_web: --network: network gone not found\nservice shop_web: --network: host is a node-local network and cannot be combined with other networks"
        );
    }
}
