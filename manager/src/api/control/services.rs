//! Services: what people ask for.

use super::{ControlService, addresses, image_access::requested_image, payload_uses, validation};
use crate::{
    clock::new_id,
    consensus::store::ProposeError,
    rpc::status::{of_find, of_problems, of_propose, of_service, of_stack_denial},
};
use manager_core::{
    authz::{RequestedImage, note_volumes, set_scope},
    cron,
    queries::{credentials, failover::is_lost_replica, find},
    requests::{
        data, job, registry_login, safe_rollback,
        service::{self, Control},
    },
    sources::renderings,
    state::{
        ObjectId, Refusal, State, Transaction, changed_fields, derived::claims::has_data, invariants::ports,
    },
    updater::GoBack,
};
use proto::{
    convert::{present_service, revision},
    model::{
        DesiredState, Name, Problems, RegistryLogin, Service, ServiceId, ServiceMode, ServiceSpec, TaskState,
        anonymous_volumes::UNREAD_LABEL,
    },
    wire::{
        self, ControlRolloutRequest, CreateServiceRequest, GetServiceRequest, LeaveDataRequest,
        ListServicesRequest, ListServicesResponse, RemoveServiceRequest, RemoveServiceResponse,
        RollbackServiceRequest, ServiceHistoryRequest, ServiceHistoryResponse, StartJobRequest,
        UpdateServiceRequest, control_rollout_request::Action,
    },
};
use std::{collections::BTreeMap, sync::Arc};
use tonic::{Request, Status};
use tracing::{debug, info};

impl ControlService {
    pub(super) async fn create_service(
        &self,
        request: Request<CreateServiceRequest>,
    ) -> Result<wire::Service, Status> {
        let CreateServiceRequest { spec: mut wanted, registry_login } = request.into_inner();
        let (id, mut is_admitted) = (new_id(), false);
        let mut unprobed: Option<Vec<String>> = None;
        loop {
            let state = self.state().await?;
            let mut spec = checked(&state, wanted.clone(), None)?;
            if unprobed.is_none()
                && let Some(warnings) = self.refresh_volumes(vec![&spec]).await?
            {
                unprobed = Some(warnings);
                continue;
            }
            note_volumes(&mut spec, None, self.person());
            set_scope(&state, &mut spec, self.person());
            let login = login_of(&spec, registry_login.as_ref());
            let image = requested_image(&spec, &login);
            let created = service::create(&state, id, spec.clone(), self.clock.now());
            let mut transaction = created.map_err(of_service)?;
            registry_login::give(&state, &mut transaction, &login);
            self.check_route_secrets(&state, &transaction)?;
            if !std::mem::replace(&mut is_admitted, true) {
                self.admit_images(vec![image]).await?;
                self.check_new_volumes(&state, &[&spec], &[]).await?;
                let requested = wanted.take().unwrap_or_default();
                let login = registry_login.clone().map(RegistryLogin::from);
                if *wanted.insert(self.with_kept_volumes(&requested, None, login, true).await) != requested {
                    continue;
                }
            }
            drop(state);
            match self.store.propose(transaction).await {
                Ok(_) => break,
                // Something came first at the same moment: looked at again, it is named.
                Err(ProposeError::Refused(
                    Refusal::Stale { object: ObjectId::Stack(_), .. }
                    | Refusal::NotFound(ObjectId::Network(_) | ObjectId::Payload(_))
                    | Refusal::PortTaken { .. },
                )) => {}
                Err(error) => return Err(of_propose(error)),
            }
        }
        info!(service = %id, "service created");
        Ok(wire::Service { warnings: self.placement_warnings(id, unprobed), ..self.answer(id)? })
    }

    pub(super) async fn list_services(
        &self,
        _: Request<ListServicesRequest>,
    ) -> Result<ListServicesResponse, Status> {
        let state = self.state().await?;
        Ok(ListServicesResponse { services: state.services().map(|service| view(&state, service)).collect() })
    }

    pub(super) async fn get_service(
        &self,
        request: Request<GetServiceRequest>,
    ) -> Result<wire::Service, Status> {
        let state = self.state().await?;
        let service = find::service(&state, &request.into_inner().service).map_err(of_find)?;
        Ok(view(&state, service))
    }

    pub(super) async fn update_service(
        &self,
        request: Request<UpdateServiceRequest>,
    ) -> Result<wire::Service, Status> {
        let UpdateServiceRequest { service: name, version, mut spec, registry_login, rollback_on_failure } =
            request.into_inner();
        let unprobed = self.refresh_for_update(&name, spec.as_ref()).await?;
        let image =
            spec.as_ref().and_then(|spec| Some(spec.task.as_ref()?.container.as_ref()?.image.clone()));
        let login = registry_login.clone().map(RegistryLogin::from);
        let image = image.map(|image| RequestedImage { service: name.clone(), image, login: login.clone() });
        self.admit_images(image.into_iter().collect()).await?;
        if let Some(spec) = &mut spec {
            self.complete_update(&name, spec, login).await?;
        }
        let id = self
            .change_service(&name, |state, found| {
                let mut spec = checked(state, spec.clone(), Some(&*found.spec))?;
                note_volumes(&mut spec, Some(&found.spec), self.person());
                set_scope(state, &mut spec, self.person());
                let login = login_of(&spec, registry_login.as_ref());
                let updated = service::update(state, found, version, spec, self.clock.now());
                let mut transaction = updated.map_err(of_service)?;
                registry_login::give(state, &mut transaction, &login);
                if rollback_on_failure {
                    safe_rollback::arm(state, found, &mut transaction);
                }
                self.check_route_secrets(state, &transaction)?;
                Ok(transaction)
            })
            .await?;
        // Programs may do so thousands of times a second, and the record of who did what has it.
        debug!(service = %id, "service updated");
        Ok(wire::Service { warnings: self.placement_warnings(id, unprobed), ..self.answer(id)? })
    }

    /// Adds the anonymous volumes to an update, and checks its new named ones. The update itself reports an invalid request.
    async fn complete_update(
        &self,
        name: &str,
        spec: &mut wire::ServiceSpec,
        login: Option<RegistryLogin>,
    ) -> Result<(), Status> {
        let state = self.recent_state().await?;
        let Ok(service) = find::service(&state, name) else { return Ok(()) };
        let present = &*service.spec;
        let is_unread = present.labels.contains_key(UNREAD_LABEL);
        if has_data(present) || is_unread {
            *spec = self.with_kept_volumes(spec, Some(present), None, false).await;
        }
        let Ok(mut new) = checked(&state, Some(spec.clone()), Some(present)) else { return Ok(()) };
        note_volumes(&mut new, Some(present), self.person());
        // Scaling does not wait for a registry.
        if new.needs_new_tasks(present) || (is_unread && new.mode == present.mode) {
            self.check_new_volumes(&state, &[&new], &[]).await?;
            let stored = credentials::login_of(&state, Some(service), &new.task.container.image);
            let login = login.or_else(|| stored.cloned());
            *spec = self.with_kept_volumes(spec, Some(present), login, true).await;
        }
        Ok(())
    }

    pub(super) async fn rollback_service(
        &self,
        request: Request<RollbackServiceRequest>,
    ) -> Result<wire::Service, Status> {
        let RollbackServiceRequest {
            service: name,
            revision,
            with_replicas,
            version,
            force,
            includes_restarts,
            dry_run,
        } = request.into_inner();
        self.refresh_unwritten(None).await?;
        let roll_back = |state: &State, found: &Service| {
            if version > 0 {
                service::check_version(found, version).map_err(of_service)?;
            }
            let to = match revision {
                0 if includes_restarts => None,
                0 => safe_rollback::before_restarts(found),
                revision => Some(revision),
            };
            let back = GoBack { to, with_replicas };
            let mut transaction =
                service::rollback(state, found, back, self.clock.now()).map_err(of_service)?;
            transaction.changes.extend(renderings::rejection(state, found, &transaction));
            if !force {
                safe_rollback::check_volumes(state, &transaction)
                    .map_err(|error| Status::failed_precondition(error.to_string()))?;
            }
            self.check_route_secrets(state, &transaction).map(|()| transaction)
        };
        if dry_run {
            return self.preview_change(&name, roll_back).await;
        }
        let id = self.change_service(&name, roll_back).await?;
        info!(service = %id, "service rolled back");
        self.answer(id)
    }

    /// Authorizes a change, and returns the service as it would be.
    async fn preview_change(
        &self,
        name: &str,
        change: impl Fn(&State, &Service) -> Result<Transaction, Status>,
    ) -> Result<wire::Service, Status> {
        let mut state = self.state().await?;
        let found = find::service(&state, name).map_err(of_find)?;
        let (id, transaction) = (found.id, change(&state, found)?);
        if let Some(author) = self.store.author() {
            author.sign(&state, vec![transaction.clone()]).map_err(of_stack_denial)?;
        }
        state.apply(&transaction).map_err(|refusal| of_propose(ProposeError::Refused(refusal)))?;
        let service = state.service(id).ok_or_else(|| Status::not_found("the change removes the service"))?;
        Ok(counted(&state, service, present_service(service)))
    }

    pub(super) async fn control_rollout(
        &self,
        request: Request<ControlRolloutRequest>,
    ) -> Result<wire::Service, Status> {
        let request = request.into_inner();
        let control = match request.action() {
            Action::Pause => Control::Pause,
            Action::Resume => Control::Resume,
            Action::Promote => Control::Promote,
            Action::Cancel => Control::Cancel,
            Action::Unspecified => {
                return Err(Status::invalid_argument("the request has no rollout action"));
            }
        };
        let change = |state: &State, found: &Service| {
            let mut transaction =
                service::control(state, found, control, self.clock.now()).map_err(of_service)?;
            if control == Control::Cancel {
                transaction.changes.extend(renderings::rejection(state, found, &transaction));
            }
            Ok(transaction)
        };
        let id = self.change_service(&request.service, change).await?;
        info!(service = %id, ?control, "rollout changed");
        self.answer(id)
    }

    pub(super) async fn start_job(&self, request: Request<StartJobRequest>) -> Result<wire::Service, Status> {
        let start = |_: &State, found: &Service| job::start(found, self.clock.now()).map_err(of_service);
        let id = self.change_service(&request.into_inner().service, start).await?;
        info!(service = %id, "job started");
        self.answer(id)
    }

    pub(super) async fn leave_data(
        &self,
        request: Request<LeaveDataRequest>,
    ) -> Result<wire::Service, Status> {
        let LeaveDataRequest { service: name, slot } = request.into_inner();
        let spec = find::service(&self.state().await?, &name).map_err(of_find)?.spec.clone();
        self.refresh_volumes(vec![&*spec]).await?;
        let leave = |state: &State, found: &Service| data::leave(state, found, slot).map_err(of_service);
        let id = self.change_service(&name, leave).await?;
        info!(service = %id, ?slot, "volume binding released");
        self.answer(id)
    }

    pub(super) async fn service_history(
        &self,
        request: Request<ServiceHistoryRequest>,
    ) -> Result<ServiceHistoryResponse, Status> {
        let state = self.state().await?;
        let service = find::service(&state, &request.into_inner().service).map_err(of_find)?;
        Ok(ServiceHistoryResponse { revisions: revisions(service) })
    }

    pub(super) async fn remove_service(
        &self,
        request: Request<RemoveServiceRequest>,
    ) -> Result<RemoveServiceResponse, Status> {
        let name = request.into_inner().service;
        let remove = |_: &State, found: &Service| {
            service::check_not_edge(found)
                .map(|()| service::remove(found, self.clock.now()))
                .map_err(of_service)
        };
        let id = self.change_service(&name, remove).await?;
        info!(service = %id, "service removed");
        Ok(RemoveServiceResponse { id: id.to_string() })
    }

    /// Changes a service. If a loop has touched it at the same moment, the change is made anew, which
    /// checks the request again.
    async fn change_service(
        &self,
        name: &str,
        change: impl Fn(&State, &Service) -> Result<Transaction, Status>,
    ) -> Result<ServiceId, Status> {
        // What it rests on the change expects, so a state that others may have changed by now will do to make it, and saves
        // asking the other managers. To refuse it takes one that is up to date.
        let mut state = self.recent_state().await?;
        let mut is_current = false;
        loop {
            let found = find::service(&state, name).map_err(of_find);
            let made = found.and_then(|service| Ok((service.id, change(&state, service)?)));
            let (id, transaction) = match made {
                Err(refused) if is_current => return Err(refused),
                Err(_) => {
                    (state, is_current) = (self.state().await?, true);
                    continue;
                }
                Ok(made) => made,
            };
            match self.store.propose(transaction).await {
                Ok(_) => return Ok(id),
                Err(ProposeError::Refused(
                    Refusal::Stale { .. }
                    | Refusal::NotFound(ObjectId::Network(_) | ObjectId::Payload(_))
                    | Refusal::PortTaken { .. },
                )) => {}
                // Their rights may have changed too.
                Err(ProposeError::Denied(_)) if !is_current => {}
                Err(error) => return Err(of_propose(error)),
            }
            (state, is_current) = (self.state().await?, true);
        }
    }

    pub(super) fn answer(&self, id: ServiceId) -> Result<wire::Service, Status> {
        let state = self.store.latest();
        let service = state
            .service(id)
            .ok_or_else(|| Status::not_found("the service was removed during the request"))?;
        Ok(counted(&state, service, present_service(service)))
    }
}

/// The login that came with one service.
fn login_of(spec: &ServiceSpec, login: Option<&wire::RegistryLogin>) -> BTreeMap<Name, RegistryLogin> {
    login.map(|login| (spec.name.clone(), login.clone().into())).into_iter().collect()
}

/// Validates a user's spec, and resolves its networks, secrets and configs. Absent routes are those of the `present` spec.
pub(super) fn checked(
    state: &State,
    spec: Option<wire::ServiceSpec>,
    present: Option<&ServiceSpec>,
) -> Result<ServiceSpec, Status> {
    let mut spec = spec.ok_or_else(|| Status::invalid_argument("the request has no service"))?;
    spec.resolve_routes(present);
    manager_core::requests::default_order::resolve(state, &mut spec);
    let mut problems = Problems::default();
    addresses::find_networks(state, &mut spec, &mut problems);
    payload_uses::find(state, &mut spec, &mut problems);
    validation::combine(problems, ServiceSpec::try_from(spec)).map_err(of_problems)
}

/// The specs that a service has and had, the newest first, each with what it has changed.
fn revisions(service: &Service) -> Vec<wire::ServiceRevision> {
    let present = (&service.revision, &service.spec, service.rollout.as_ref());
    let before = service.revisions.iter().rev();
    let before = before.map(|known| (&known.mark, &known.spec, known.rollout.as_ref()));
    let all: Vec<_> = [present].into_iter().chain(before).collect();
    let told = all.iter().enumerate().map(|(nth, (mark, spec, rollout))| {
        let known = all.get(nth + 1);
        let changed = known.map_or_else(Vec::new, |(_, known, _)| changed_fields(known, spec));
        wire::ServiceRevision { changed, ..revision(mark, spec, *rollout) }
    });
    told.collect()
}

/// A service with its counts, as people see it.
pub(super) fn view(state: &State, service: &Arc<Service>) -> wire::Service {
    counted(state, service, service.as_ref().into())
}

/// Fills in what is not written down of a service.
fn counted(state: &State, service: &Service, converted: wire::Service) -> wire::Service {
    let (mut running, mut wanted, mut completed) = (0, 0, 0);
    let mut completed_replicas = 0;
    for task in state.tasks_of(service.id).filter(|task| !is_lost_replica(state, task)) {
        completed_replicas += u32::from(service.is_completed_by(task));
        let is_of_run = task.task_version == service.task_version;
        completed += u32::from(is_of_run && task.status.state == TaskState::Complete);
        running += u32::from(task.is_runnable() && task.status.state == TaskState::Running);
        wanted += u32::from(task.is_runnable() && task.desired == DesiredState::Running);
    }
    let wanted = match service.spec.mode {
        ServiceMode::Replicated { .. } => {
            state.owner_of(&service.spec).map_or(service, Arc::as_ref).replicas().unwrap_or(0)
        }
        // As many as there are nodes that fit, which is as many as the orchestrator has made.
        ServiceMode::Global | ServiceMode::GlobalJob => wanted,
        ServiceMode::ReplicatedJob { .. } if service.job.as_ref().is_none_or(|run| run.end.is_some()) => 0,
        ServiceMode::ReplicatedJob { total, max_concurrent } => {
            max_concurrent.min(total.saturating_sub(completed))
        }
    };
    let total = match service.spec.mode {
        ServiceMode::ReplicatedJob { total, .. } => total,
        _ => completed + wanted,
    };
    let vips = addresses::of_service(state, service);
    let ports = ports::published(service).map(|port| (&port).into()).collect();
    let next_at = cron::next_run(service).map(|at| at.0);
    let cron = converted.cron.map(|cron| wire::CronStatus { next_at, ..cron });
    let job =
        converted.job.map(|run| wire::JobStatus { completed_tasks: completed, total_tasks: total, ..run });
    wire::Service {
        running_tasks: running,
        desired_tasks: wanted,
        completed_replicas,
        vips,
        ports,
        job,
        cron,
        ..converted
    }
}
