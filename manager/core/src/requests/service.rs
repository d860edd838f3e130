//! Creating, updating, rolling back and removing services.

use super::{
    aliases::{self, AliasError},
    autoscale, client_data,
    fixed_address::{self, FixedAddressError},
    followers::{self, FollowerError},
    needs::{self, Leaving},
    policy::{self, NotAllowed},
    ports,
    reservations::{self, BeyondLimit},
    route::{self, Claims},
    stack_sent_paths, volume_passwords,
};
use crate::{
    cron,
    networks::{self, ports::NoPortLeft},
    queries::{
        backups,
        budget::{self, Stuck},
    },
    state::{
        Change, Expect, ObjectId, State, Transaction,
        derived::claims::{describe, has_data},
        invariants::{
            ports::{Clash, PortNumber},
            route_claims::{check_cancel, check_request},
            route_error::RouteError,
        },
    },
    updater::{self, ControlError, GoBack, RollbackError},
    volumes::{self, VolumeConflict},
};
use proto::model::{
    MinAvailable, NetworkId, PayloadKind, Problems, PublishedPort, RolloutReason, Service, ServiceId,
    ServiceSpec, Timestamp, edge::EDGE_SERVICE,
};
use std::mem::discriminant;

/// Says why a service can't be made or changed as asked.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ServiceError {
    /// An allow list is invalid.
    #[error(transparent)]
    Allow(#[from] proto::model::port_access::AllowError),
    /// An older manager would ignore an allow list.
    #[error("the allow list of a port needs a final upgrade: run `shoal swarm upgrade --finalize`")]
    AllowNeedsUpgrade,
    /// An older node would ignore a port's filter or its further addresses.
    #[error(
        "node {0} cannot keep a port private or publish it at several addresses until its upgrade is final: run `shoal swarm \
         upgrade`, or remove the node"
    )]
    PortsNeedUpgrade(String),
    /// The service would start the scheduled jobs a second time.
    #[error(
        "Shoal runs the services with `swarm.cronjob.*` labels itself, so swarm-cronjob would start each job a second time: \
         remove this service"
    )]
    SwarmCronjob,
    /// Another service has the name.
    #[error("name `{0}` is already in use by another service: choose another one, or update that service")]
    NameTaken(String),
    /// The version given is not that of the present spec.
    #[error(
        "update out of sequence: service `{name}` has changed since version {given}; inspect it and try again"
    )]
    OutOfSequence {
        /// The service's name.
        name: String,
        /// The version given.
        given: u64,
    },
    /// Its name is in use by other things, such as the names of its tasks.
    #[error("service `{0}` cannot be renamed: create a new one and remove this one")]
    Rename(String),
    /// The slots of the two kinds have nothing in common.
    #[error("service mode change is not allowed: create a new service and remove `{0}`")]
    ModeChange(String),
    /// It is on its way out.
    #[error("service `{0}` is being removed: create it again")]
    BeingRemoved(String),
    /// No node will ever have the port free.
    #[error(
        "port {port} is published by global service `{holder}` on every eligible node: choose another \
         port, or constrain one of the two services to other nodes"
    )]
    PortTaken {
        /// The port wanted.
        port: PublishedPort,
        /// The service that has it.
        holder: String,
    },
    /// A port that is published on every node can't be published by anyone else.
    #[error("port {} conflicts with a port of service `{}`, and an ingress port cannot be shared: choose another port", .0.port, .0.holder)]
    IngressPortTaken(Clash),
    /// None is left to choose for a port without a number.
    #[error(transparent)]
    NoPortLeft(#[from] NoPortLeft),
    /// What every node answers for is taken from the programs that listen there.
    #[error("port {port} cannot be an ingress port because {user}: choose another port")]
    PortReserved {
        /// The port wanted.
        port: PortNumber,
        /// Whose it is.
        user: &'static str,
    },
    /// It is for the traffic of published ports only.
    #[error(
        "--network: network `{0}` is the ingress network and cannot be attached to: omit it and publish a \
         port instead"
    )]
    IngressAttached(String),
    /// There is none that the traffic of published ports could take.
    #[error(
        "--publish: the cluster has no ingress network: create one with `shoal network create --ingress \
         NAME`, or publish with mode=host"
    )]
    NoIngress,
    /// The proxies would have no network to the tasks.
    #[error(
        "--route: the cluster has no ingress network: create one with `shoal network create --ingress NAME`"
    )]
    NoIngressForRoutes,
    /// A route, port or name conflicts with the cluster's routes.
    #[error(transparent)]
    Route(#[from] RouteError),
    /// Options cannot apply to the service, such as those for routed requests if it gets none.
    #[error(transparent)]
    Options(Problems),
    /// The request would change or remove the edge service.
    #[error(
        "cannot change or remove service `{EDGE_SERVICE}`: the cluster runs it while there are routes; select its \
         nodes with `shoal swarm update --edge-constraint`, or replace its proxies with `shoal service update \
         --force {EDGE_SERVICE}`"
    )]
    EdgeService,
    /// A user's spec asks for edge proxies.
    #[error("cannot set `edge`: only the cluster creates edge proxies; add a route with --route instead")]
    EdgeTask,
    /// A name is another's.
    #[error("--network: {0}")]
    Alias(#[from] AliasError),
    /// The service and its owner or its followers are not a valid pair.
    #[error(transparent)]
    Follower(#[from] FollowerError),
    /// The service cannot have its fixed address.
    #[error("ipv4_address: {0}")]
    FixedAddress(#[from] FixedAddressError),
    /// Published ports of a node come in by the node's own network.
    #[error(
        "--publish: mode=host requires a network with a route to the node: publish the port without \
         mode=host, also attach the service to a network that is neither internal nor macvlan, or omit \
         the port"
    )]
    NoWayForPorts,
    /// Its containers could not.
    #[error(
        "--host: `host-gateway` requires a network with a route to the node: also attach the service to a \
         network that is neither internal nor macvlan, or omit the entry"
    )]
    NoWayToHost,
    /// A network was removed meanwhile.
    #[error("--network: network {0} not found")]
    NetworkGone(NetworkId),
    /// It would hold up what is to go.
    #[error("--{kind}: {0}", kind = .0.kind)]
    Leaving(#[from] Leaving),
    /// A secret or config was removed, or the content that is meant is gone.
    #[error(
        "--{kind}: {kind} `{name}` was removed, or its version {edition} no longer exists: update the \
         service with `--{kind}-add` or `--{kind}-rm` instead"
    )]
    PayloadGone {
        /// What it is.
        kind: PayloadKind,
        /// Its name.
        name: String,
        /// The version that is meant.
        edition: u64,
    },
    /// No update or drain could ever take a task down.
    #[error(
        "--min-available: {min} of {replicas} replicas leaves no task that can be stopped, so updates \
         would never finish: use --update-order and --rollback-order start-first, or a smaller number"
    )]
    NothingToSpare {
        /// What is to stay up.
        min: MinAvailable,
        /// What is asked for.
        replicas: u32,
    },
    /// The same, though the service has start-first.
    #[error(
        "--min-available: {min} of {replicas} replicas leaves no task that can be stopped, and each task \
         must stop before its replacement writes to {}, even with start-first: use a smaller number or, if \
         the application supports concurrent writers, add volume-label=shoal.shared=true to the mount; for a host \
         path, give the service that label; if an image's VOLUME holds no data, mount it with x-anywhere",
        describe(.volume)
    )]
    NothingToSpareWithData {
        /// What is to stay up.
        min: MinAvailable,
        /// What is asked for.
        replicas: u32,
        /// A volume that tasks write to.
        volume: String,
    },
    /// Its tasks could not use all that is set aside for them.
    #[error(transparent)]
    BeyondLimit(#[from] BeyondLimit),
    /// It would confine its containers less than the cluster lets services do.
    #[error(transparent)]
    NotAllowed(#[from] NotAllowed),
    /// Its tasks are to run for ever.
    #[error("{0} is not a job, so it has no runs: `shoal service update --force {0}` replaces its tasks")]
    NoJob(String),
    /// Its schedule lets nothing replace it.
    #[error(
        "the current run of {0} has not finished: wait for it, or restart it with `shoal service update \
         --force {0}`"
    )]
    UnderWay(String),
    /// Only the managers know what it stands for.
    #[error(
        "--autoscale: login=*** keeps the service's existing credentials for the same url, but there are \
         none: specify login=USER:PASSWORD or a token"
    )]
    LoginUnknown,
    /// No node would count its connections.
    #[error(
        "--autoscale: new connections are counted at a service's VIP and ingress ports, and this service \
         has neither: add --network or --publish, or scale on a query"
    )]
    NoConnections,
    /// Nothing would tell that a first task is needed, or that the last one is.
    #[error(
        "--autoscale: idle requires that nodes can detect connections while no task is running: add a \
         route, attach the service to an overlay network or publish a port without mode=host, and use no \
         macvlan network; or omit idle"
    )]
    ClientsUnseen,
    /// The number is not for people to set.
    #[error(
        "--replicas: service `{name}` is autoscaled between {min} and {max} tasks: change the range with \
         `shoal service autoscale {name} --min N --max N`, or disable autoscaling first with `shoal \
         service autoscale {name} --off`"
    )]
    ScaledByLoad {
        /// The service's name.
        name: String,
        /// The fewest.
        min: u32,
        /// The most.
        max: u32,
    },
    /// It has nothing that it could leave.
    #[error("{0} has no data on any node, so its tasks can already start anywhere")]
    NoData(String),
    /// It would lose it in passing.
    #[error(
        "{0} is running on the node that has its data: to move it, drain that node first (shoal node \
         drain), then run leave-data again"
    )]
    AtItsData(String),
    /// It would split a volume, or give it a second owner.
    #[error(transparent)]
    Volume(#[from] VolumeConflict),
    /// An operation is using one of its volumes.
    #[error(transparent)]
    VolumeBusy(#[from] backups::Busy),
    /// `leave-data` would not change where a task must run.
    #[error(
        "{task} cannot leave {data}, which is in use or available on its node: stop the other services that use it, exclude that \
         node with a constraint, or set x-anywhere on the mount"
    )]
    DataStillNeeded {
        /// The service and slot.
        task: String,
        /// The volume or host path.
        data: String,
    },
    /// Nothing to go back to.
    #[error(transparent)]
    Rollback(#[from] RollbackError),
    /// Its rollout is not in a stage for that.
    #[error(transparent)]
    Control(#[from] ControlError),
}

impl From<Clash> for ServiceError {
    fn from(clash: Clash) -> Self {
        Self::IngressPortTaken(clash)
    }
}

/// Creates a service.
pub fn create(
    state: &State,
    id: ServiceId,
    spec: ServiceSpec,
    now: Timestamp,
) -> Result<Transaction, ServiceError> {
    create_with(state, id, spec, Claims::Checked, now)
}

/// Creates a service, alone or as a part of a stack.
pub(super) fn create_with(
    state: &State,
    id: ServiceId,
    spec: ServiceSpec,
    claims: Claims,
    now: Timestamp,
) -> Result<Transaction, ServiceError> {
    if state.service_named(&spec.name).is_some() {
        return Err(ServiceError::NameTaken(spec.name.to_string()));
    }
    let spec = claims.resolved(state, spec)?;
    let mut spec = autoscale::settled(state, None, spec)?;
    super::port_access::resolve(state, None, &mut spec)?;
    super::canary_steps::check(state, &spec).map_err(ServiceError::Options)?;
    check_budget(&spec)?;
    reservations::check(None, &spec)?;
    if matches!(claims, Claims::Checked) {
        followers::check(state, &spec)?;
    }
    policy::check(state, None, &spec)?;
    check_ingress(state, &spec)?;
    needs::check(state, None, &spec)?;
    fixed_address::check(state, None, &spec)?;
    aliases::check(state, &spec.name, &spec.task.attachments)?;
    let rests_on = needs::rests_on(state, None, &spec);
    let new = cron::updated(None, updater::new_service(id, spec, now), now);
    claims.check(state, None, &new)?;
    put_checked(state, 0, ports::claim(state, None, new)?, claims).map(|it| it.resting_on(rests_on))
}

/// Updates a service. `version` is that of the service as the user last saw it: any since its spec
/// last changed will do, whatever else happened to it meanwhile.
///
/// If the number of tasks followed the load and no longer does, the present one stays, unless another is asked for.
pub fn update(
    state: &State,
    service: &Service,
    version: u64,
    spec: ServiceSpec,
    now: Timestamp,
) -> Result<Transaction, ServiceError> {
    update_to(state, service, version, autoscale::with_present_number(service, spec), Claims::Checked, now)
}

/// Updates a service on the leader's own behalf. Its labels are not translated again, because no user has authorized new routes.
pub(crate) fn update_keeping_routes(
    state: &State,
    service: &Service,
    spec: ServiceSpec,
    now: Timestamp,
) -> Result<Transaction, ServiceError> {
    let spec =
        ServiceSpec { routes: service.spec.routes.clone(), ..autoscale::with_present_number(service, spec) };
    update_to(state, service, service.version, spec, Claims::Deferred, now)
}

/// Updates a service to a spec, including its replica count.
pub(super) fn update_to(
    state: &State,
    service: &Service,
    version: u64,
    spec: ServiceSpec,
    claims: Claims,
    now: Timestamp,
) -> Result<Transaction, ServiceError> {
    let name = || service.spec.name.to_string();
    check_present(service)?;
    check_version(service, version)?;
    if service.spec.task.edge {
        return Ok(put(service.version, route::with_new_proxies(service, spec, now)?));
    }
    if spec.name != service.spec.name {
        return Err(ServiceError::Rename(name()));
    }
    if discriminant(&spec.mode) != discriminant(&service.spec.mode) {
        return Err(ServiceError::ModeChange(name()));
    }
    let spec = cron::resumed(&service.spec, claims.resolved(state, spec)?);
    let mut spec = autoscale::settled(state, Some(service), spec)?;
    volume_passwords::keep(&service.spec, &mut spec);
    super::port_access::resolve(state, Some(&service.spec), &mut spec)?;
    client_data::resolve(&service.spec, &mut spec);
    super::canary_steps::check(state, &spec).map_err(ServiceError::Options)?;
    check_budget(&spec)?;
    reservations::check(Some(&service.spec), &spec)?;
    followers::check_canary(&service.spec, &spec)?;
    // A deployment is checked as a whole.
    if matches!(claims, Claims::Checked) {
        followers::check_scale(&service.spec, &spec)?;
        followers::check(state, &spec)?;
    }
    policy::check(state, Some(service), &spec)?;
    if spec.ports != service.spec.ports {
        check_ingress(state, &spec)?;
    }
    needs::check(state, Some(&service.spec), &spec)?;
    fixed_address::check(state, Some(service), &spec)?;
    if spec.task.attachments != service.spec.task.attachments {
        aliases::check(state, &spec.name, &spec.task.attachments)?;
    }
    let rests_on = needs::rests_on(state, Some(&service.spec), &spec);
    let updated = cron::updated(Some(service), updater::begin_update(service, spec, now), now);
    let updated = autoscale::forgotten(updated);
    claims.check(state, Some(service), &updated)?;
    let updated = ports::claim(state, Some(service), updated)?;
    Ok(put_checked(state, service.version, updated, claims)?.resting_on(rests_on))
}

/// Rolls a service back to its previous spec, or to another that it had.
pub fn rollback(
    state: &State,
    service: &Service,
    back: GoBack,
    now: Timestamp,
) -> Result<Transaction, ServiceError> {
    check_present(service)?;
    check_not_edge(service)?;
    let restored = route::translated_again(state, updater::begin_rollback(service, back, now)?, now)?;
    check_request(state, Some(service), &restored)?;
    if stack_sent_paths::stay_outdated(state, &restored.spec, service) {
        return Err(RollbackError::ProjectFiles(service.spec.name.to_string()).into());
    }
    come_back(state, service, cron::updated(Some(service), restored, now))
}

/// What a person does to a rollout that has begun.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Control {
    /// Begins no further slot.
    Pause,
    /// Goes on after a pause.
    Resume,
    /// Brings the spec of the canaries to the other slots.
    Promote,
    /// Goes back to the spec before.
    Cancel,
}

/// Pauses, resumes, promotes or cancels the rollout of a service.
pub fn control(
    state: &State,
    service: &Service,
    control: Control,
    now: Timestamp,
) -> Result<Transaction, ServiceError> {
    check_present(service)?;
    check_not_edge(service)?;
    match control {
        Control::Pause => {
            let mut paused = updater::pause(service, now)?;
            if let Some(rollout) = paused.rollout.as_mut() {
                rollout.reason.get_or_insert(RolloutReason::PausedByUser);
            }
            Ok(put(service.version, paused))
        }
        Control::Resume => Ok(put(service.version, updater::resume(service, now)?)),
        Control::Promote => Ok(put(service.version, updater::promote(service, now)?)),
        Control::Cancel => {
            let restored = updater::cancel(service, now)?;
            check_cancel(state, service, &restored)?;
            come_back(state, service, restored)
        }
    }
}

/// An older spec is looked at again: networks and ports may have gone meanwhile.
fn come_back(state: &State, service: &Service, restored: Service) -> Result<Transaction, ServiceError> {
    policy::check(state, Some(service), &restored.spec)?;
    if restored.spec.ports != service.spec.ports {
        check_ingress(state, &restored.spec)?;
    }
    check_budget(&restored.spec)?;
    followers::check(state, &restored.spec)?;
    needs::check(state, Some(&service.spec), &restored.spec)?;
    fixed_address::check(state, Some(service), &restored.spec)?;
    if restored.spec.task.attachments != service.spec.task.attachments {
        aliases::check(state, &restored.spec.name, &restored.spec.task.attachments)?;
    }
    let restored = autoscale::forgotten(restored);
    let rests_on = needs::rests_on(state, Some(&service.spec), &restored.spec);
    let restored = ports::claim(state, Some(service), restored)?;
    Ok(put_checked(state, service.version, restored, Claims::Checked)?.resting_on(rests_on))
}

/// Removes a service, whose tasks are stopped first. Removing it twice is no error.
pub fn remove(service: &Service, now: Timestamp) -> Transaction {
    put(service.version, crate::state::derived::services::being_removed(service, now))
}

/// Rejects a user's request to change or remove the edge service.
pub fn check_not_edge(service: &Service) -> Result<(), ServiceError> {
    if service.spec.task.edge { Err(ServiceError::EdgeService) } else { Ok(()) }
}

/// Writes the whole service, and so expects that nothing of it has changed meanwhile.
pub(super) fn put(version: u64, service: Service) -> Transaction {
    let expect = vec![Expect { object: ObjectId::Service(service.id), version }];
    Transaction { expect, changes: vec![Change::PutService(Box::new(service))] }
}

/// Like [`put`], but checks the service's volumes, unless its deployment is checked as a whole.
fn put_checked(
    state: &State,
    version: u64,
    service: Service,
    claims: Claims,
) -> Result<Transaction, ServiceError> {
    let (spec, transaction) = (service.spec.clone(), put(version, service));
    if matches!(claims, Claims::Checked) && has_data(&spec) {
        let mut after = state.clone();
        // Proposing reports a transaction that the state rejects.
        if after.apply(&transaction).is_ok() {
            volumes::check_service(state, &after, &spec)?;
        }
    }
    Ok(transaction)
}

/// Refuses a version from before the spec last changed.
pub fn check_version(service: &Service, version: u64) -> Result<(), ServiceError> {
    match (service.spec_version..=service.version).contains(&version) {
        true => Ok(()),
        false => Err(ServiceError::OutOfSequence { name: service.spec.name.to_string(), given: version }),
    }
}

fn check_present(service: &Service) -> Result<(), ServiceError> {
    match service.removing {
        true => Err(ServiceError::BeingRemoved(service.spec.name.to_string())),
        false => Ok(()),
    }
}

/// Refuses a disruption budget that leaves nothing to take down where tasks are stopped first.
fn check_budget(spec: &ServiceSpec) -> Result<(), ServiceError> {
    let (Some(min), Some(replicas)) = (spec.min_available, spec.replicas_min()) else { return Ok(()) };
    match budget::stuck(spec) {
        None => Ok(()),
        Some(Stuck::Order) => Err(ServiceError::NothingToSpare { min, replicas }),
        Some(Stuck::Volume(volume)) => {
            Err(ServiceError::NothingToSpareWithData { min, replicas, volume: volume.to_owned() })
        }
    }
}

/// Refuses ports that no network would carry.
fn check_ingress(state: &State, spec: &ServiceSpec) -> Result<(), ServiceError> {
    match spec.has_port_in_ingress() && networks::ingress(state).is_none() {
        true => Err(ServiceError::NoIngress),
        false => Ok(()),
    }
}

#[cfg(test)]
#[path = "service_tests.rs"]
mod tests;
