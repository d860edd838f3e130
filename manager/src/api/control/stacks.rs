//! Stacks: everything of one asked for, and answered, at once.

use super::{
    ControlService, addresses, container_writers, image_access::requested_image, releases, services,
    stack_payloads, validation,
};
use crate::{
    caller::{CallerKind, caller_of},
    clock::{Clock, RandomIds},
    consensus::store::ProposeError,
    rpc::status::{of_find, of_problems, of_propose, of_source, of_stack_denial},
    volume_backups::of_backup,
};
use manager_core::{
    authz::{check_implicit_volumes, note_volumes, scope_warning, set_scope},
    backups::declare_policies,
    queries::{contacts::Liveness, find},
    reconcile::dry_run::{self, DryRunTask},
    releases::{Deployment, Started, deploy},
    replication::declare_policies as declare_replication,
    requests::{
        stack::{self, Action, Applied, NewIds, StackChange, StackObject},
        tool_warnings::tool_warnings,
        ttl,
    },
    sources, stacks,
    state::{
        ObjectId, Refusal, State, Transaction,
        records::{
            releases::{Options, Origin},
            volumes::ProjectPath,
        },
    },
    volumes::{declare_external, project_paths},
};
use proto::{
    convert::stack_contents,
    error_detail,
    model::{
        BackupPolicy, Id, IdSource, Name, NetworkId, PayloadKind, PayloadName, Problems, RegistryLogin,
        Stack, StackService, StackSpec,
    },
    wire::{
        self, ApplyStackRequest, ApplyStackResponse, GetStackRequest, ListStacksRequest, ListStacksResponse,
        RemoveStackRequest, RemoveStackResponse,
        stack_change::{Action as WireAction, Kind},
    },
};
use std::collections::BTreeMap;
use tonic::{Code, Request, Status};
use tracing::info;

impl ControlService {
    pub(super) async fn apply_stack(
        &self,
        request: Request<ApplyStackRequest>,
    ) -> Result<ApplyStackResponse, Status> {
        let proof = match caller_of(&request)?.kind {
            CallerKind::Person(proof) => Some(proof),
            CallerKind::Local | CallerKind::Node { .. } | CallerKind::Stranger => None,
        };
        let ApplyStackRequest {
            spec,
            prune,
            dry_run,
            ttl_ms,
            replaced_containers,
            contents,
            implicit_volumes,
            external_volumes,
            volume_backups,
            replication,
            registry_logins,
            project_paths,
            release,
            text,
        } = request.into_inner();
        let is_ordered = release.is_some();
        let wire::ReleaseOptions { message, commit, rollback_on_failure, cancel_running, snapshot } =
            release.unwrap_or_default();
        let origin = Origin { snapshot: self.snapshot_id(snapshot)?, ..self.origin(commit, message)? };
        let options = Options { is_ordered, prune, rollback_on_failure, cancel_running };
        let logins =
            registry_logins.into_iter().filter_map(|(name, login)| Some((name.parse().ok()?, login.into())));
        let logins: BTreeMap<Name, RegistryLogin> = logins.collect();
        let wanted = spec.ok_or_else(|| Status::invalid_argument("the request has no stack"))?;
        let (networks, payloads) = (new_networks(&wanted), stack_payloads::new_ids(&wanted));
        let mut policies = BTreeMap::new();
        for (volume, policy) in volume_backups {
            let policy = BackupPolicy::try_from(policy)
                .map_err(|error| Status::invalid_argument(format!("x-backup of volume {volume}: {error}")))?;
            policies.insert(volume, policy);
        }
        let replication = BTreeMap::from_iter(replication);
        let mut needs_probe = replication.values().any(|enabled| *enabled);
        let (mut unprobed, mut admission, mut writers) = (None, None, None);
        loop {
            let state = self.state().await?;
            let mut spec = checked(&state, wanted.clone(), &networks, &payloads)?;
            for StackService { spec, .. } in &mut spec.services {
                let present = state.service_named(&spec.name).map(|service| service.spec.clone());
                note_volumes(spec, present.as_deref(), self.person());
                set_scope(&state, spec, self.person());
            }
            // Also what comes to no change is answered with what there is.
            if self.store.author().is_some_and(|author| !author.has_stack(&spec.name)) {
                return Err(Status::permission_denied(format!("stack {} is outside your stacks", spec.name)));
            }
            let specs = spec.services.iter().map(|service| &service.spec).collect();
            if unprobed.is_none()
                && let Some(warnings) = self.refresh_volumes(specs).await?
            {
                unprobed = Some(warnings);
                continue;
            }
            if std::mem::take(&mut needs_probe) {
                self.replication.probe_nodes().await;
                continue;
            }
            let declared = declare_external(&state, &spec, &external_volumes, &implicit_volumes);
            check_implicit_volumes(&state, &spec, &implicit_volumes)
                .map_err(|collision| Status::failed_precondition(collision.to_string()))?;
            let (backups, mut warnings) =
                declare_policies(&state, self.person(), &spec, &policies, Clock::wall())
                    .map_err(of_backup)?;
            let reports = self.replication.reports(&state);
            let (replicated, replication_warnings) =
                declare_replication(&state, &reports, self.person(), &spec, &replication)
                    .map_err(of_backup)?;
            warnings.extend(replication_warnings);
            warnings.extend(unprobed.clone().unwrap_or_default());
            warnings.extend(spec.services.iter().filter_map(|one| scope_warning(&one.spec)));
            let contents = stack_contents(&spec, contents.clone()).map_err(of_problems)?;
            let (networks, payloads) = (networks.clone(), payloads.clone());
            let ids = NewIds { networks, payloads, ..NewIds::draw(&spec, &mut RandomIds) };
            let names: Vec<Name> = spec.services.iter().map(|one| one.spec.name.clone()).collect();
            let images = spec.services.iter().map(|one| requested_image(&one.spec, &logins)).collect();
            let name = spec.name.clone();
            let deployment =
                Deployment { spec, contents, logins: logins.clone(), origin: origin.clone(), options };
            let started = deploy(&state, deployment, &ids, self.clock.now()).map_err(of_refusals)?;
            let source = sources::deployed(&state, proof, &name, &started, text.as_ref(), Clock::wall())
                .map_err(of_source)?;
            let Started { whole: applied, mut transaction, release } = started;
            if source.is_some() && transaction.changes.is_empty() {
                let objects = vec![format!("the source of stack {name}")];
                transaction
                    .changes
                    .extend(self.store.author().and_then(|author| author.deed(&state, objects)));
            }
            transaction.changes.extend(source);
            if admission.is_none() && !backups.changes.is_empty() {
                admission = Some(self.volume_backups.admit_policies(&applied.state, &backups).await?);
                continue;
            }
            warnings.extend(admission.clone().flatten());
            if let Some(stack) = applied.state.stack(applied.stack) {
                let (deployment, now) = (&mut transaction, self.clock.now());
                ttl::renew(&state, stack, deployment, ttl_ms, &external_volumes, now)
                    .map_err(|error| Status::failed_precondition(error.to_string()))?;
            }
            let paths = project_paths.iter().map(|(path, it)| {
                (path.clone(), ProjectPath { source: it.source.clone(), is_file: it.is_file })
            });
            let recorded = project_paths::record(&applied.state, &name, paths.collect());
            transaction
                .changes
                .extend(recorded.map_err(|error| Status::invalid_argument(error.to_string()))?);
            transaction.changes.extend(declared.changes);
            transaction.changes.extend(backups.changes);
            transaction.expect.extend(replicated.expect);
            transaction.changes.extend(replicated.changes);
            self.check_route_secrets(&state, &applied.transaction)?;
            let changes = applied.changes.iter().map(wire_change).collect();
            // Proposing authorizes only the first batch, and a step must not run for a release that is denied later.
            if let Some(author) = self.store.author() {
                author.sign(&state, vec![applied.transaction.clone()]).map_err(of_stack_denial)?;
            }
            // This follows the authorization, because the result reveals which host paths containers mount.
            let queries = container_writers::queries(&state, &applied.state, &name, &names);
            if writers.is_none() && !queries.is_empty() {
                let ignored: &[String] = if dry_run { &replaced_containers } else { &[] };
                writers = Some(self.check_container_writers(&state, &name, queries, ignored).await?);
                continue;
            }
            warnings.extend(writers.clone().unwrap_or_default());
            if dry_run {
                // After a real deployment, the client lists them with the routes.
                warnings.extend(manager_core::routes::warnings(&applied.state, &names));
                let changes = self.foreseen(&applied.state, changes).await?;
                return answer(self, &applied.state, &applied, None, &names, changes, warnings);
            }
            self.admit_images(images).await?;
            if !transaction.changes.is_empty() {
                match self.store.propose(transaction).await {
                    Ok(_) => info!(stack = %applied.stack, "stack changed"),
                    // Something came first at the same moment: looked at again, it is named.
                    Err(ProposeError::Refused(refusal)) if came_first(&refusal) => continue,
                    Err(error) => return Err(of_propose(error)),
                }
            }
            return answer(self, &self.store.snapshot(), &applied, release, &names, changes, warnings);
        }
    }

    /// Adds to each service which of its tasks would be started and replaced.
    async fn foreseen(
        &self,
        state: &State,
        mut changes: Vec<wire::StackChange>,
    ) -> Result<Vec<wire::StackChange>, Status> {
        let liveness = Liveness { contacts: self.hub.contacts(), ..Liveness::default() };
        let named = |change: &wire::StackChange| {
            state.service_named(&change.name.parse().ok()?).map(|service| service.id)
        };
        let changed = |change: &&wire::StackChange| {
            change.kind() == Kind::Service
                && matches!(change.action(), WireAction::Create | WireAction::Update)
        };
        let services = changes.iter().filter(changed).filter_map(named).collect();
        let (now, seen) = (self.clock.now(), state.clone());
        // Each step is a decision on the whole cluster, and there are many.
        let foreseen = tokio::task::spawn_blocking(move || {
            dry_run::foresee(&seen, &services, now, &liveness, &mut RandomIds)
        });
        let foreseen = foreseen.await.map_err(|_| Status::internal("cannot compute the plan"))?;
        for change in &mut changes {
            let Some(service) = change.name.parse().ok().and_then(|name| state.service_named(&name)) else {
                continue;
            };
            let own =
                foreseen.iter().filter(|one| change.kind() == Kind::Service && one.service == service.id);
            let planned = |one: &DryRunTask| wire::PlannedTask {
                name: format!("{}.{}", change.name, one.slot),
                replaces: one.replaces.map(|task| task.to_string()).unwrap_or_default(),
                node_id: one.node.map(|node| node.to_string()).unwrap_or_default(),
                message: one.message.clone(),
            };
            change.tasks = own.map(planned).collect();
        }
        Ok(changes)
    }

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
        let name = request.into_inner().stack;
        loop {
            let state = self.state().await?;
            // A source's name takes precedence over the prefix of another stack's ID.
            if let Some(removal) = self.source_removal(&state, &name) {
                match self.store.propose(removal).await {
                    Err(ProposeError::Refused(refusal)) if came_first(&refusal) => continue,
                    outcome => return outcome.map(|_| RemoveStackResponse::default()).map_err(of_propose),
                }
            }
            let found = find::stack(&state, &name).map_err(of_find)?;
            let removed = stack::remove(&state, found, self.clock.now()).map_err(of_refusals)?;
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
    fn source_removal(&self, state: &State, stack: &str) -> Option<Transaction> {
        let name = stack
            .parse()
            .ok()
            .filter(|name| sources::is_visible(self.person(), name) && state.stack_named(name).is_none())?;
        let mut changes = vec![stack::remove_source(state, &name)?];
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
fn new_networks(wanted: &wire::StackSpec) -> BTreeMap<Name, NetworkId> {
    let names = wanted.networks.iter().filter_map(|network| network.name.parse().ok());
    names.map(|name| (name, Id::from_bits(RandomIds.next_bits()))).collect()
}

/// What a user asks for, with the networks, secrets and configs that are named found: those of the cluster, and those that
/// the stack makes.
fn checked(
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
        manager_core::requests::default_order::resolve(present.map(|it| &*it.spec), service);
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
