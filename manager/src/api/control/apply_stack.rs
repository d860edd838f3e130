//! The stages of `ApplyStack`.

use super::{
    ControlService, container_writers,
    image_access::requested_image,
    stack_payloads,
    stacks::{answer, came_first, check_volumes, checked, new_networks, of_refusals, wire_change},
};
use crate::{
    caller::{CallerKind, caller_of},
    clock::{Clock, RandomIds},
    consensus::store::ProposeError,
    rpc::status::{of_problems, of_propose, of_source, of_stack_denial},
    volume_backups::of_backup,
};
use manager_core::requests::{port_access, questions};
use manager_core::{
    authz::{Proof, RequestedImage, check_implicit_volumes, note_volumes, scope_warning, set_scope},
    backups::{declare_policies, removed_schedules},
    queries::contacts::Liveness,
    reconcile::dry_run::{self, DryRunTask},
    releases::{Deployment, Started, deploy},
    replication::declare_policies as declare_replication,
    requests::{stack::NewIds, ttl},
    sources::{
        self,
        renderings::{self, Repetition},
    },
    state::{
        State, Transaction,
        records::{
            releases::{Options, Origin},
            volumes::ProjectPath,
        },
    },
    volumes::{declare_external, missed_adoptions, project_paths},
};
use proto::{
    convert::stack_contents,
    error_detail::StatusExt,
    model::{
        BackupPolicy, Name, NetworkId, RegistryLogin, StackService, StackSpec, writers::COMPOSE_PROJECT_LABEL,
    },
    wire::{
        self, ApplyStackRequest, ApplyStackResponse,
        stack_change::{Action as WireAction, Kind},
    },
};
use std::{collections::BTreeMap, mem};
use tonic::{Request, Status};
use tracing::info;

/// A validated request.
struct StackRequest {
    spec: wire::StackSpec,
    /// The IDs of the networks, secrets and configs that would be created.
    networks: BTreeMap<Name, NetworkId>,
    payloads: stack_payloads::Ids,
    logins: BTreeMap<Name, RegistryLogin>,
    backup_policies: BTreeMap<String, BackupPolicy>,
    replication: BTreeMap<String, bool>,
    origin: Origin,
    options: Options,
    proof: Option<Proof>,
    /// The fields that need no conversion.
    rest: ApplyStackRequest,
}

/// A deployment as decided from one state.
struct Plan {
    before: State,
    stack: Name,
    services: Vec<Name>,
    images: Vec<RequestedImage>,
    started: Started,
    /// The declarations and policies of volumes, until they join the release's transaction.
    volumes: Transaction,
    /// The part of them that sets backup policies.
    backup_policies: Transaction,
    warnings: Vec<String>,
}

/// The warnings of the checks that ask nodes. Each runs at most once.
#[derive(Default)]
struct NodeChecks {
    backup_tools: Option<Option<String>>,
    container_writers: Option<Vec<String>>,
    has_checked_new_volumes: bool,
}

impl ControlService {
    pub(super) async fn apply_stack(
        &self,
        request: Request<ApplyStackRequest>,
    ) -> Result<ApplyStackResponse, Status> {
        let mut request = self.validate_request(request)?;
        if request.rest.dry_run && !request.rest.replaced_containers.is_empty() {
            omit_project_networks(&self.state().await?, &mut request);
        }
        if self.is_unchanged(&request).await? {
            return Ok(ApplyStackResponse { is_unchanged: true, ..Default::default() });
        }
        let unprobed = self.refresh_storage(&request).await?;
        let mut checks = NodeChecks::default();
        // The plan is made again whenever the state may have changed.
        loop {
            let mut plan = self.plan_release(self.state().await?, &request)?;
            self.add_records(&mut plan, &request)?;
            self.authorize_release(&plan)?;
            check_volumes(&plan.before, &plan.started.whole, &request.rest.external_volumes)?;
            confirm(&mut plan, &request, &unprobed)?;
            if self.check_on_nodes(&plan, &request, &mut checks).await? {
                continue;
            }
            plan.warnings.extend(checks.warnings().cloned());
            if request.rest.dry_run {
                return self.preview(plan).await;
            }
            self.admit_images(mem::take(&mut plan.images)).await?;
            if let Some(response) = self.commit_plan(plan).await? {
                return Ok(response);
            }
        }
    }

    /// Returns whether a run repeats the last one. It then only restarts the stack's TTL.
    async fn is_unchanged(&self, request: &StackRequest) -> Result<bool, Status> {
        let Some(sent) = request.rest.rendering.as_ref().filter(|_| !request.rest.dry_run) else {
            return Ok(false);
        };
        loop {
            let state = self.state().await?;
            let Some(Repetition { stack: name, mut transaction, outcome }) =
                renderings::repetition(&state, request.proof, sent)
            else {
                return Ok(false);
            };
            let Some(stack) = state.stack_named(&name).filter(|it| !it.removing) else { return Ok(false) };
            if let Some(present) = &stack.ttl {
                let ttl_ms = sources::previews::ttl_ms(&state, &name).unwrap_or(present.duration_ms);
                ttl::renew(
                    &state,
                    stack,
                    &mut transaction,
                    Some(ttl_ms),
                    &request.rest.external_volumes,
                    self.clock.now(),
                )
                .map_err(|error| Status::failed_precondition(error.to_string()))?;
            }
            if !transaction.changes.is_empty() {
                match self.store.propose(transaction).await {
                    Err(ProposeError::Refused(refusal)) if came_first(&refusal) => continue,
                    proposed => drop(proposed.map_err(of_propose)?),
                }
            }
            return outcome.map(|()| true).map_err(of_source);
        }
    }

    fn validate_request(&self, request: Request<ApplyStackRequest>) -> Result<StackRequest, Status> {
        let proof = match caller_of(&request)?.kind {
            CallerKind::Person(proof) => Some(proof),
            CallerKind::Local | CallerKind::Node { .. } | CallerKind::Stranger => None,
        };
        let mut rest = request.into_inner();
        let is_ordered = rest.release.is_some();
        let wire::ReleaseOptions { message, commit, rollback_on_failure, cancel_running, snapshot } =
            rest.release.take().unwrap_or_default();
        let origin = Origin { snapshot: self.snapshot_id(snapshot)?, ..self.origin(commit, message)? };
        let spec = rest.spec.take().ok_or_else(|| Status::invalid_argument("the request has no stack"))?;
        let logins =
            rest.registry_logins.drain().filter_map(|(name, login)| Some((name.parse().ok()?, login.into())));
        let policies =
            rest.volume_backups.drain().map(|(volume, policy)| match BackupPolicy::try_from(policy) {
                Ok(policy) => Ok((volume, policy)),
                Err(error) => Err(Status::invalid_argument(format!("x-backup of volume {volume}: {error}"))),
            });
        Ok(StackRequest {
            networks: new_networks(&spec),
            payloads: stack_payloads::new_ids(&spec),
            spec,
            logins: logins.collect(),
            backup_policies: policies.collect::<Result<_, _>>()?,
            replication: rest.replication.drain().collect(),
            origin,
            options: Options { is_ordered, prune: rest.prune, rollback_on_failure, cancel_running },
            proof,
            rest,
        })
    }

    /// Returns the requested spec as the caller may have it.
    fn scoped_spec(&self, state: &State, request: &StackRequest) -> Result<StackSpec, Status> {
        let mut spec = checked(state, request.spec.clone(), &request.networks, &request.payloads)?;
        for StackService { spec, .. } in &mut spec.services {
            let present = state.service_named(&spec.name).map(|service| service.spec.clone());
            note_volumes(spec, present.as_deref(), self.person());
            set_scope(state, spec, self.person());
        }
        port_access::close(state, &mut spec);
        if !state.has_private_defaults() {
            spec.variables = Default::default();
        }
        // Even a request that changes nothing reveals the stack in its response.
        if self.store.author().is_some_and(|author| !author.has_stack(&spec.name)) {
            return Err(Status::permission_denied(format!("stack {} is outside your stacks", spec.name)));
        }
        Ok(spec)
    }

    /// Asks the nodes for their volumes, and whether they can replicate. Returns questions about those that did not respond.
    async fn refresh_storage(&self, request: &StackRequest) -> Result<Vec<String>, Status> {
        let spec = self.scoped_spec(&self.state().await?, request)?;
        let unprobed =
            self.refresh_volumes(spec.services.iter().map(|service| &service.spec).collect()).await?;
        if request.replication.values().any(|enabled| *enabled) {
            self.replication.probe_nodes().await;
        }
        Ok(unprobed.unwrap_or_default())
    }

    /// Decides the release, and the policies of its volumes.
    fn plan_release(&self, state: State, request: &StackRequest) -> Result<Plan, Status> {
        let (spec, rest) = (self.scoped_spec(&state, request)?, &request.rest);
        let declared = declare_external(&state, &spec, &rest.external_volumes, &rest.implicit_volumes);
        check_implicit_volumes(&state, &spec, &rest.implicit_volumes)
            .map_err(|collision| Status::failed_precondition(collision.to_string()))?;
        let (backup_policies, mut warnings) =
            declare_policies(&state, self.person(), &spec, &request.backup_policies, Clock::wall())
                .map_err(of_backup)?;
        let reports = self.replication.reports(&state);
        let (replicated, replication_warnings) =
            declare_replication(&state, &reports, self.person(), &spec, &request.replication)
                .map_err(of_backup)?;
        warnings.extend(replication_warnings);
        warnings.extend(spec.services.iter().filter_map(|one| scope_warning(&one.spec)));

        let contents = stack_contents(&spec, rest.contents.clone()).map_err(of_problems)?;
        let (networks, payloads) = (request.networks.clone(), request.payloads.clone());
        let ids = NewIds { networks, payloads, ..NewIds::draw(&spec, &mut RandomIds) };
        let (stack, services) =
            (spec.name.clone(), spec.services.iter().map(|one| one.spec.name.clone()).collect());
        let images = spec.services.iter().map(|one| requested_image(&one.spec, &request.logins)).collect();
        let (logins, origin) = (request.logins.clone(), request.origin.clone());
        let replaced = rest.replaced_services.iter().filter_map(|name| name.parse().ok()).collect();
        let snapshot =
            manager_core::backups::before_release(&state, stack.as_str(), Clock::wall(), &mut RandomIds);
        let mut options = request.options;
        // An explicit pause that the cluster cannot store yet applies to the whole release.
        let mut updates = request.spec.services.iter().filter_map(|one| one.spec.as_ref()?.update.as_ref());
        options.rollback_on_failure &=
            state.has_default_rollbacks() || !updates.any(|it| it.pause_is_explicit);
        let mut deployment = Deployment { spec, contents, logins, origin, options, replaced, snapshot };
        let started = loop {
            let started = deploy(&state, deployment.clone(), &ids, self.clock.now()).map_err(of_refusals)?;
            let known = deployment.replaced.len();
            deployment
                .replaced
                .extend(manager_core::releases::restarted_dependents(&request.spec, &started.whole.changes));
            if deployment.replaced.len() == known {
                break started;
            }
        };
        if started.needs_snapshot {
            warnings.extend(manager_core::backups::release_omissions(&state, stack.as_str()));
        }
        let mut volumes = declared;
        volumes.changes.extend(backup_policies.changes.iter().cloned().chain(replicated.changes));
        volumes.expect = replicated.expect;
        Ok(Plan { before: state, stack, services, images, started, volumes, backup_policies, warnings })
    }

    /// Adds the stack's source, its TTL, its project paths and its volumes' policies to the transaction.
    fn add_records(&self, plan: &mut Plan, request: &StackRequest) -> Result<(), Status> {
        let (state, stack, rest) = (&plan.before, &plan.stack, &request.rest);
        let source = sources::deployed(state, request.proof, stack, &plan.started, rest, Clock::wall())
            .map_err(of_source)?;
        let Started { whole, transaction, .. } = &mut plan.started;
        if source.is_some() && transaction.changes.is_empty() {
            let objects = vec![format!("the source of stack {stack}")];
            transaction.changes.extend(self.store.author().and_then(|author| author.deed(state, objects)));
        }
        transaction.changes.extend(source);
        if let Some(stack) = whole.state.stack(whole.stack) {
            let ttl_ms = sources::previews::ttl_ms(state, &stack.spec.name).or(rest.ttl_ms);
            ttl::renew(state, stack, transaction, ttl_ms, &rest.external_volumes, self.clock.now())
                .map_err(|error| Status::failed_precondition(error.to_string()))?;
        }
        let paths = rest
            .project_paths
            .iter()
            .map(|(path, it)| (path.clone(), ProjectPath { source: it.source.clone(), is_file: it.is_file }));
        let recorded = project_paths::record(&whole.state, stack, paths.collect());
        transaction.changes.extend(recorded.map_err(|error| Status::invalid_argument(error.to_string()))?);
        transaction.expect.append(&mut plan.volumes.expect);
        transaction.changes.append(&mut plan.volumes.changes);
        Ok(())
    }

    /// Authorizes all batches of the release. Proposing checks only the first, and a step must not run for a release that is denied.
    fn authorize_release(&self, plan: &Plan) -> Result<(), Status> {
        let whole = &plan.started.whole.transaction;
        self.check_route_secrets(&plan.before, whole)?;
        if let Some(author) = self.store.author() {
            author.sign(&plan.before, vec![whole.clone()]).map_err(of_stack_denial)?;
        }
        Ok(())
    }

    /// Runs the checks that the plan needs and that have not run, and returns whether there were any. It must follow the
    /// authorization, because the result reveals which host paths containers mount.
    async fn check_on_nodes(
        &self,
        plan: &Plan,
        request: &StackRequest,
        checks: &mut NodeChecks,
    ) -> Result<bool, Status> {
        let after = &plan.started.whole.state;
        let needs_tools = checks.backup_tools.is_none() && !plan.backup_policies.changes.is_empty();
        if needs_tools {
            checks.backup_tools =
                Some(self.volume_backups.admit_policies(after, &plan.backup_policies).await?);
        }
        let queries = container_writers::queries(&plan.before, after, &plan.stack, &plan.services);
        let needs_writers = checks.container_writers.is_none() && !queries.is_empty();
        if needs_writers {
            let ignored: &[String] =
                if request.rest.dry_run { &request.rest.replaced_containers } else { &[] };
            checks.container_writers =
                Some(self.check_container_writers(&plan.before, &plan.stack, queries, ignored).await?);
        }
        if !mem::replace(&mut checks.has_checked_new_volumes, true) {
            let specs = plan.services.iter().filter_map(|name| after.service_named(name)).map(|it| &*it.spec);
            self.check_new_volumes(&plan.before, &Vec::from_iter(specs), &request.rest.external_volumes)
                .await?;
        }
        Ok(needs_tools || needs_writers)
    }

    async fn preview(&self, plan: Plan) -> Result<ApplyStackResponse, Status> {
        let Plan { started: Started { whole, .. }, services, mut warnings, .. } = plan;
        // After a real deployment, the client lists them with the routes.
        warnings.extend(manager_core::routes::warnings(&whole.state, &services));
        let changes =
            self.with_task_plan(&whole.state, whole.changes.iter().map(wire_change).collect()).await?;
        answer(self, &whole.state, &whole, None, &services, changes, warnings)
    }

    /// Returns `None` if a concurrent change made the plan stale.
    async fn commit_plan(&self, plan: Plan) -> Result<Option<ApplyStackResponse>, Status> {
        let Plan { started: Started { whole, transaction, release, .. }, services, warnings, .. } = plan;
        if !transaction.changes.is_empty() {
            match self.store.propose(transaction).await {
                Ok(_) => info!(stack = %whole.stack, "stack changed"),
                Err(ProposeError::Refused(refusal)) if came_first(&refusal) => return Ok(None),
                Err(error) => return Err(of_propose(error)),
            }
        }
        let changes = whole.changes.iter().map(wire_change).collect();
        answer(self, &self.store.snapshot(), &whole, release, &services, changes, warnings).map(Some)
    }

    /// Adds the tasks that would be started and replaced to the change of each service.
    async fn with_task_plan(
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
}

/// Fails if the deployment has effects that the request does not confirm. A dry run that confirms them shows them.
fn confirm(plan: &mut Plan, request: &StackRequest, unprobed: &[String]) -> Result<(), Status> {
    let (whole, rest) = (&plan.started.whole, &request.rest);
    let Some(stack) = whole.state.stack(whole.stack) else { return Ok(()) };
    // The stack has no record of its variables until the upgrade is final.
    let variables = request.spec.variables.clone().unwrap_or_default().into();
    let spec = StackSpec { variables, ..StackSpec::clone(&stack.spec) };
    let mut questions = questions::of(&plan.before, &spec, rest.text.as_ref(), &whole.changes);
    questions.extend(removed_schedules(&plan.before, &plan.backup_policies));
    // Only new mounts raise the question of their data, so that it is asked once.
    let mounts = |state: &State, name| {
        state.service_named(name).map(|it| it.spec.task.container.mounts.clone()).unwrap_or_default()
    };
    let remounted = Vec::from_iter(
        plan.services.iter().filter(|name| mounts(&plan.before, name) != mounts(&whole.state, name)).cloned(),
    );
    if remounted.is_empty() { &mut plan.warnings } else { &mut questions }.extend_from_slice(unprobed);
    // The response has these as warnings anyway.
    let adoptions = missed_adoptions(&whole.state, &remounted);
    if !(rest.is_confirmed || questions.is_empty() && adoptions.is_empty()) {
        return Err(Status::failed_precondition([questions, adoptions].concat().join("; "))
            .with_reason(wire::ErrorReason::ConfirmationRequired));
    }
    plan.warnings.extend(questions.into_iter().filter(|_| rest.dry_run));
    Ok(())
}

/// Lets the dry run of a takeover use the cluster networks of the Compose project, which its client removes before it deploys.
fn omit_project_networks(state: &State, request: &mut StackRequest) {
    let wire::StackSpec { name: stack, networks, .. } = &mut request.spec;
    let is_of_project = |name: &Name| {
        state.network_named(name).is_some_and(|it| it.spec.labels.get(COMPOSE_PROJECT_LABEL) == Some(stack))
    };
    networks.retain(|network| !network.name.parse().is_ok_and(|name| is_of_project(&name)));
    request.networks.retain(|name, _| !is_of_project(name));
}

impl NodeChecks {
    fn warnings(&self) -> impl Iterator<Item = &String> {
        self.backup_tools.iter().flatten().chain(self.container_writers.iter().flatten())
    }
}
