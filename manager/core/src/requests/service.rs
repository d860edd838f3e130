//! Creating, updating, rolling back and removing services.

use super::{
    aliases::{self, AliasError},
    autoscale,
    needs::{self, Leaving},
    policy::{self, NotAllowed},
    ports,
    reservations::{self, BeyondLimit},
    volume_passwords,
};
use crate::{
    cron,
    networks::{
        self,
        ports::{Clash, NoPortLeft, PortNumber},
    },
    orchestrator::budget::{self, Stuck},
    state::{Change, Expect, ObjectId, State, Transaction},
    updater::{self, ControlError, GoBack, RollbackError},
};
use proto::model::{
    MinAvailable, NetworkId, PayloadKind, PublishedPort, Service, ServiceId, ServiceSpec, Timestamp,
};
use std::mem::discriminant;

/// Says why a service can't be made or changed as asked.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ServiceError {
    /// Another service has the name.
    #[error("name `{0}` is already in use by another service: choose another one, or update that service")]
    NameTaken(String),
    /// The version given is not that of the present spec.
    #[error(
        "update out of sequence: service `{name}` has changed since version {given}; look at it again and repeat"
    )]
    OutOfSequence {
        /// The service's name.
        name: String,
        /// The version given.
        given: u64,
    },
    /// Its name is in use by other things, such as the names of its tasks.
    #[error("service `{0}` can't be renamed: create a new one and remove this one")]
    Rename(String),
    /// The slots of the two kinds have nothing in common.
    #[error("service mode change is not allowed: create a new service and remove `{0}`")]
    ModeChange(String),
    /// It is on its way out.
    #[error("service `{0}` is being removed: create it anew")]
    BeingRemoved(String),
    /// No node will ever have the port free.
    #[error(
        "port {port} is published on every node by global service `{holder}`, or on all that fit: choose another port, or constrain one of the two to other nodes"
    )]
    PortTaken {
        /// The port wanted.
        port: PublishedPort,
        /// The service that has it.
        holder: String,
    },
    /// A port that is published on every node can't be published by anyone else.
    #[error("port {} of every node is taken by service `{}`, or would be taken from it: choose another port", .0.port, .0.holder)]
    IngressPortTaken(Clash),
    /// None is left to choose for a port without a number.
    #[error(transparent)]
    NoPortLeft(#[from] NoPortLeft),
    /// What every node answers for is taken from the programs that listen there.
    #[error("port {port} can't be published on every node, {user}: choose another port")]
    PortReserved {
        /// The port wanted.
        port: PortNumber,
        /// Whose it is.
        user: &'static str,
    },
    /// It is for the traffic of published ports only.
    #[error(
        "--network: network `{0}` carries the published ports and can't be attached to: leave it out, and publish a port"
    )]
    IngressAttached(String),
    /// There is none that the traffic of published ports could take.
    #[error(
        "--publish: no network carries published ports: make one with `shoal network create --ingress NAME`, or publish \
         with mode=host"
    )]
    NoIngress,
    /// A name is another's.
    #[error("--network: {0}")]
    Alias(#[from] AliasError),
    /// Published ports of a node come in by the node's own network.
    #[error(
        "--publish: with mode=host a port leads to a task by its node, and none of the tasks' networks leads there: publish \
         it without mode=host, attach the service to a network that is neither internal nor macvlan too, or leave the port \
         out"
    )]
    NoWayForPorts,
    /// Its containers could not.
    #[error(
        "--host: the tasks are to reach their nodes by `host-gateway`, and none of their networks leads there: attach the service to a network that is neither internal nor macvlan too, or leave the name out"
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
        "--{kind}: {kind} `{name}` was removed, or has no content of version {edition} any more: update the service with `--{kind}-add` or `--{kind}-rm` instead"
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
        "--min-available: {min} of {replicas} replicas leaves no task that could be taken down, so no update would ever get \
         through: use --update-order and --rollback-order start-first, or a smaller number"
    )]
    NothingToSpare {
        /// What is to stay up.
        min: MinAvailable,
        /// What is asked for.
        replicas: u32,
    },
    /// The same, though the service has start-first.
    #[error(
        "--min-available: {min} of {replicas} replicas leaves no task that could be taken down, and each has to be before the next \
         one may write to volume {volume}, also with start-first: use a smaller number; or add volume-label=shoal.shared=true to \
         the mount, if the program bears two at once"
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
        "the present run of {0} has not ended: wait for it, or run `shoal service update --force {0}` to begin anew"
    )]
    UnderWay(String),
    /// Only the managers know what it stands for.
    #[error(
        "--autoscale: login=*** stands for the login that a service has already for the same url, and this one has none: give \
         login=USER:PASSWORD, or a token"
    )]
    LoginUnknown,
    /// No node would count its connections.
    #[error(
        "--autoscale: new connections are counted at a service's virtual address in a network and at ports that every node publishes, \
         and this one has neither: give --network or --publish too, or follow a query"
    )]
    NoConnections,
    /// Nothing would tell that a first task is needed, or that the last one is.
    #[error(
        "--autoscale: with idle nodes have to see who connects, also while there is no task: attach the service to an overlay \
         network or publish a port without mode=host, and leave macvlan networks out; or leave idle out"
    )]
    ClientsUnseen,
    /// The number is not for people to set.
    #[error(
        "--replicas: service `{name}` has between {min} and {max} tasks, by what they have to do: change that with `shoal service \
         autoscale {name} --min N --max N`, or end it first with `shoal service autoscale {name} --off`"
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
    #[error("{0} has no data on any node, so nothing keeps its tasks from starting anywhere")]
    NoData(String),
    /// It would lose it in passing.
    #[error(
        "{0} runs on the node that has its data: to move it, drain that node first (shoal node drain), then leave the data"
    )]
    AtItsData(String),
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
    if state.service_named(&spec.name).is_some() {
        return Err(ServiceError::NameTaken(spec.name.to_string()));
    }
    let spec = autoscale::settled(state, None, spec)?;
    check_budget(&spec)?;
    reservations::check(None, &spec)?;
    policy::check(state, None, &spec)?;
    check_ingress(state, &spec)?;
    needs::check(state, None, &spec)?;
    aliases::check(state, &spec.name, &spec.task.attachments)?;
    let rests_on = needs::rests_on(state, None, &spec);
    let new = cron::updated(None, updater::new_service(id, spec, now), now);
    Ok(put(0, ports::claim(state, None, new)?).resting_on(rests_on))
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
    update_to(state, service, version, autoscale::with_present_number(service, spec), now)
}

/// The same, with the number of tasks that the spec has in any case.
pub(super) fn update_to(
    state: &State,
    service: &Service,
    version: u64,
    spec: ServiceSpec,
    now: Timestamp,
) -> Result<Transaction, ServiceError> {
    let name = || service.spec.name.to_string();
    check_present(service)?;
    check_version(service, version)?;
    if spec.name != service.spec.name {
        return Err(ServiceError::Rename(name()));
    }
    if discriminant(&spec.mode) != discriminant(&service.spec.mode) {
        return Err(ServiceError::ModeChange(name()));
    }
    let spec = cron::resumed(&service.spec, spec);
    let mut spec = autoscale::settled(state, Some(service), spec)?;
    volume_passwords::keep(&service.spec, &mut spec);
    check_budget(&spec)?;
    reservations::check(Some(&service.spec), &spec)?;
    policy::check(state, Some(service), &spec)?;
    if spec.ports != service.spec.ports {
        check_ingress(state, &spec)?;
    }
    needs::check(state, Some(&service.spec), &spec)?;
    if spec.task.attachments != service.spec.task.attachments {
        aliases::check(state, &spec.name, &spec.task.attachments)?;
    }
    let rests_on = needs::rests_on(state, Some(&service.spec), &spec);
    let updated = cron::updated(Some(service), updater::begin_update(service, spec, now), now);
    let updated = autoscale::forgotten(updated);
    Ok(put(service.version, ports::claim(state, Some(service), updated)?).resting_on(rests_on))
}

/// Rolls a service back to its previous spec, or to another that it had.
pub fn rollback(
    state: &State,
    service: &Service,
    back: GoBack,
    now: Timestamp,
) -> Result<Transaction, ServiceError> {
    check_present(service)?;
    let restored = updater::begin_rollback(service, back, now)?;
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
    match control {
        Control::Pause => Ok(put(service.version, updater::pause(service, now)?)),
        Control::Resume => Ok(put(service.version, updater::resume(service, now)?)),
        Control::Promote => Ok(put(service.version, updater::promote(service)?)),
        Control::Cancel => come_back(state, service, updater::cancel(service, now)?),
    }
}

/// An older spec is looked at again: networks and ports may have gone meanwhile.
fn come_back(state: &State, service: &Service, restored: Service) -> Result<Transaction, ServiceError> {
    policy::check(state, Some(service), &restored.spec)?;
    if restored.spec.ports != service.spec.ports {
        check_ingress(state, &restored.spec)?;
    }
    check_budget(&restored.spec)?;
    needs::check(state, Some(&service.spec), &restored.spec)?;
    if restored.spec.task.attachments != service.spec.task.attachments {
        aliases::check(state, &restored.spec.name, &restored.spec.task.attachments)?;
    }
    let restored = autoscale::forgotten(restored);
    let rests_on = needs::rests_on(state, Some(&service.spec), &restored.spec);
    Ok(put(service.version, ports::claim(state, Some(service), restored)?).resting_on(rests_on))
}

/// Removes a service, whose tasks are stopped first. Removing it twice is no error.
pub fn remove(service: &Service, now: Timestamp) -> Transaction {
    put(service.version, Service { removing: true, rollout: None, updated_at: now, ..service.clone() })
}

/// What is written is the whole service, so nothing at all may have changed meanwhile.
fn put(version: u64, service: Service) -> Transaction {
    let expect = vec![Expect { object: ObjectId::Service(service.id), version }];
    Transaction { expect, changes: vec![Change::PutService(Box::new(service))] }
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
    match spec.publishes_ingress() && networks::ingress(state).is_none() {
        true => Err(ServiceError::NoIngress),
        false => Ok(()),
    }
}

#[cfg(test)]
#[path = "service_tests.rs"]
mod tests;
