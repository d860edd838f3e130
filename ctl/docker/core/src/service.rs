//! A service as docker's API describes it.

use crate::{
    fields::{Head, Version, sorted},
    route::Route,
    task_template::{Network, TaskTemplate},
    times::{self, nanos},
    words,
};
use proto::{
    model::Preemption,
    wire::{self, service_spec::Mode as WireMode},
};
use serde::{Deserialize, Serialize};
use std::{borrow::Cow, collections::BTreeMap};

pub mod as_sent;
mod autoscale;
mod read;
mod schedule;
mod spelling;

pub use read::read;
use schedule::{CronStatus, Schedule};
pub use schedule::{outcome, overlap};
pub use spelling::spell_constraints;

/// One service.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct InspectedService {
    #[serde(flatten)]
    head: Head,
    spec: Spec,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    previous_spec: Option<Spec>,
    endpoint: Endpoint,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    update_status: Option<UpdateStatus>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    job_status: Option<JobStatus>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    cron_status: Option<CronStatus>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    autoscale_status: Option<autoscale::AutoscaleStatus>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    image_watch: Option<ImageWatch>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    service_status: Option<ServiceStatus>,
}

/// What has come of following the image; not docker's.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct ImageWatch {
    #[serde(skip_serializing_if = "crate::omit::empty")]
    last_update: Option<ImageUpdate>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    rejected: Vec<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    waits: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct ImageUpdate {
    revision: u64,
    digest: String,
    at: String,
}

/// How many tasks there are; only lists that are asked for it have it.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct ServiceStatus {
    running_tasks: u32,
    desired_tasks: u32,
    completed_tasks: u32,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Spec {
    name: String,
    labels: BTreeMap<String, String>,
    task_template: TaskTemplate,
    mode: Mode,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    update_config: Option<UpdateConfig>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    rollback_config: Option<UpdateConfig>,
    endpoint_spec: EndpointSpec,
    /// Where old clients name networks.
    #[serde(skip_serializing)]
    networks: Vec<Network>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    job: Option<JobConfig>,
    /// When a job runs by itself; not docker's.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    schedule: Option<Schedule>,
    /// A number or a share; not docker's.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    min_available: Option<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    autoscale: Option<autoscale::Autoscale>,
    /// The time between two questions to the registry; not docker's.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    follow_image: Option<u64>,
    /// The range of versions in which newer tags are looked for; not docker's.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    follow_tags: String,
    /// How important it is, and `never` if nobody makes room for it; not docker's.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    priority: Option<i32>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    preemption: Option<String>,
    /// `false` if tasks are not to be moved; not docker's.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    rebalance: Option<bool>,
    /// The HTTP routes; an extension.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    routes: Vec<Route>,
}

#[derive(Debug, Serialize, Deserialize)]
enum Mode {
    Replicated {
        #[serde(rename = "Replicas", default = "one")]
        replicas: u32,
    },
    Global {},
    ReplicatedJob {
        #[serde(rename = "MaxConcurrent", default = "one")]
        max_concurrent: u32,
        /// As many as run at once, if a client does not say.
        #[serde(rename = "TotalCompletions", default)]
        total: Option<u32>,
    },
    GlobalJob {},
}

impl Default for Mode {
    fn default() -> Self {
        Mode::Replicated { replicas: one() }
    }
}

fn one() -> u32 {
    1
}

/// What bounds a job; not docker's.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct JobConfig {
    #[serde(skip_serializing_if = "crate::omit::empty")]
    deadline: Option<u64>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    backoff_limit: Option<u32>,
    #[serde(rename = "TTL", skip_serializing_if = "crate::omit::empty")]
    ttl: Option<u64>,
}

/// The present run of a job: docker's fields first.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct JobStatus {
    job_iteration: Version,
    last_execution: String,
    completed_tasks: u32,
    failures: u32,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    ended_at: Option<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    failure: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct UpdateConfig {
    parallelism: u32,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    delay: u64,
    failure_action: Cow<'static, str>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    monitor: u64,
    max_failure_ratio: f32,
    order: Cow<'static, str>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    progress_deadline: Option<u64>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    canary: u32,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    canary_weight: Option<u32>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    canary_steps: Vec<u32>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    canary_interval: Option<u64>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    max_error_rise: Option<u32>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Endpoint {
    spec: EndpointSpec,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    ports: Vec<Port>,
    #[serde(rename = "VirtualIPs", skip_serializing_if = "crate::omit::empty")]
    virtual_ips: Vec<VirtualIp>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct VirtualIp {
    #[serde(rename = "NetworkID")]
    network_id: String,
    /// `ADDRESS/PREFIX`, never empty: those who read it give up on anything else.
    addr: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct EndpointSpec {
    mode: Cow<'static, str>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    ports: Vec<Port>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct Port {
    protocol: Cow<'static, str>,
    target_port: u32,
    /// In a spec, zero leaves the choice to the cluster.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    published_port: u32,
    publish_mode: Cow<'static, str>,
    #[serde(rename = "HostIP", skip_serializing_if = "crate::omit::empty")]
    host_ip: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    traffic: Option<Cow<'static, str>>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct UpdateStatus {
    state: &'static str,
    started_at: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    completed_at: Option<String>,
    message: String,
}

impl InspectedService {
    /// Describes a service, with the numbers of its tasks.
    pub fn with_status(service: wire::Service) -> Self {
        let service_status = ServiceStatus {
            running_tasks: service.running_tasks,
            desired_tasks: desired(&service),
            completed_tasks: service.job.as_ref().map_or(0, |job| job.completed_tasks),
        };
        InspectedService { service_status: Some(service_status), ..service.into() }
    }
}

/// How many tasks there are to be at once: of a job that has ended, as many as there were.
fn desired(service: &wire::Service) -> u32 {
    match service.spec.as_ref().and_then(|spec| spec.mode) {
        Some(WireMode::ReplicatedJob(job)) if service.desired_tasks == 0 => job.max_concurrent.min(job.total),
        _ => service.desired_tasks,
    }
}

impl From<wire::Service> for InspectedService {
    fn from(service: wire::Service) -> Self {
        let spec = service.spec.unwrap_or_default();
        InspectedService {
            head: Head::new(service.id, service.version, service.created_at, service.updated_at),
            endpoint: Endpoint {
                spec: endpoint_spec(&spec),
                ports: ports(&service.ports),
                virtual_ips: service.vips.into_iter().flat_map(virtual_ips).collect(),
            },
            spec: spelling::apply(spec),
            previous_spec: service.previous_spec.map(spelling::apply),
            update_status: service.rollout.map(|rollout| UpdateStatus {
                state: words::rollout(rollout.state()),
                started_at: times::rfc3339(rollout.started_at),
                completed_at: rollout.ended_at.map(times::rfc3339),
                message: rollout.message,
            }),
            job_status: service.job.map(|run| JobStatus {
                job_iteration: Version { index: run.iteration },
                last_execution: times::rfc3339(run.started_at),
                completed_tasks: run.completed_tasks,
                failures: run.failures,
                ended_at: run.ended_at.map(times::rfc3339),
                failure: run.failure,
            }),
            cron_status: service.cron.map(Into::into),
            autoscale_status: service.autoscaling.map(Into::into),
            image_watch: service.image_watch.map(|watch| ImageWatch {
                last_update: watch.last.map(|last| ImageUpdate {
                    revision: last.revision,
                    digest: last.digest,
                    at: times::rfc3339(last.at),
                }),
                rejected: watch.rejected,
                waits: watch.waits,
            }),
            service_status: None,
        }
    }
}

/// A service in words that docker's clients know: to them an update that waits for a person is paused.
fn in_known_words(mut service: wire::Service) -> wire::Service {
    // They take each job to have begun.
    if service.spec.as_ref().is_some_and(|spec| spec.schedule.is_some()) {
        service.job.get_or_insert_default();
    }
    let name = service.spec.as_ref().map_or("", |spec| &spec.name);
    if let Some(rollout) = &mut service.rollout
        && rollout.state() == wire::RolloutState::AwaitingPromotion
    {
        rollout.set_state(wire::RolloutState::Paused);
        rollout.message = format!(
            "{}: run `shoal service promote {name}` to update the remaining tasks, or `shoal service rollback {name}` to roll back",
            rollout.message
        );
    }
    service
}

/// A spec alone, as `service inspect` shows it in a service.
pub fn spec(spec: wire::ServiceSpec) -> impl Serialize {
    Spec::from(spec)
}

impl From<wire::ServiceSpec> for Spec {
    fn from(spec: wire::ServiceSpec) -> Self {
        Spec {
            labels: sorted(&spec.labels),
            endpoint_spec: endpoint_spec(&spec),
            task_template: spec.task.unwrap_or_default().into(),
            mode: match spec.mode {
                Some(WireMode::Global(_)) => Mode::Global {},
                Some(WireMode::Replicated(replicated)) => Mode::Replicated { replicas: replicated.replicas },
                Some(WireMode::ReplicatedJob(job)) => {
                    Mode::ReplicatedJob { max_concurrent: job.max_concurrent, total: Some(job.total) }
                }
                Some(WireMode::GlobalJob(_)) => Mode::GlobalJob {},
                None => Mode::default(),
            },
            // A job has no rollouts.
            update_config: spec.update.filter(|_| spec.job.is_none()).map(Into::into),
            rollback_config: spec.rollback.filter(|_| spec.job.is_none()).map(Into::into),
            job: spec.job.filter(|job| *job != wire::JobConfig::default()).map(|job| JobConfig {
                deadline: job.deadline_ms.map(nanos),
                backoff_limit: job.backoff_limit,
                ttl: job.ttl_ms.map(nanos),
            }),
            schedule: spec.schedule.map(Into::into),
            min_available: spec.min_available.and_then(words::min_available),
            autoscale: spec.autoscale.map(Into::into),
            follow_image: spec.image_updates.as_ref().map(|updates| nanos(updates.interval_ms)),
            follow_tags: spec.image_updates.map(|updates| updates.tags).unwrap_or_default(),
            priority: spec.priority.map(|priority| priority.value),
            preemption: spec
                .priority
                .filter(|priority| priority.never_preempts)
                .map(|_| Preemption::Never.to_string()),
            rebalance: spec.stays.then_some(false),
            routes: spec.routes.unwrap_or_default().list.into_iter().map(Into::into).collect(),
            networks: Vec::new(),
            name: spec.name,
        }
    }
}

impl From<wire::RolloutConfig> for UpdateConfig {
    fn from(config: wire::RolloutConfig) -> Self {
        UpdateConfig {
            parallelism: config.parallelism,
            delay: nanos(config.delay_ms),
            failure_action: words::failure_action(config.failure_action()).into(),
            monitor: nanos(config.monitor_ms),
            max_failure_ratio: config.max_failure_ratio,
            order: words::order(config.order()).into(),
            progress_deadline: config.progress_deadline_ms.map(nanos),
            canary: config.canary,
            canary_weight: config.canary_weight,
            canary_interval: config.canary_interval_ms.map(nanos),
            canary_steps: config.canary_steps,
            max_error_rise: config.max_error_rise,
        }
    }
}

fn endpoint_spec(spec: &wire::ServiceSpec) -> EndpointSpec {
    EndpointSpec { mode: words::endpoint_mode(spec.endpoint_mode()).into(), ports: ports(&spec.ports) }
}

/// Those of both families, as far as there are any.
fn virtual_ips(vip: wire::NetworkAddress) -> impl Iterator<Item = VirtualIp> {
    let network_id = vip.network_id;
    [vip.ipv4, vip.ipv6]
        .into_iter()
        .filter(|addr| !addr.is_empty())
        .map(move |addr| VirtualIp { network_id: network_id.clone(), addr })
}

/// Ports as they are told, of a service or of a task.
pub(crate) fn ports(ports: &[wire::PublishedPort]) -> Vec<Port> {
    let one = |port: &wire::PublishedPort| Port {
        protocol: words::protocol(port.protocol()).into(),
        target_port: port.target,
        published_port: port.published,
        publish_mode: words::publish_mode(port.mode()).into(),
        host_ip: port.host_ip.clone(),
        traffic: words::port_traffic(port.traffic()).map(Cow::Borrowed),
    };
    ports.iter().map(one).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_update_that_waits_for_a_person_is_paused_to_dockers_clients() {
        let mut rollout = wire::RolloutStatus { message: "1 of 3 updated".into(), ..Default::default() };
        rollout.set_state(wire::RolloutState::AwaitingPromotion);
        let spec = wire::ServiceSpec { name: "web".into(), ..Default::default() };
        let held = wire::Service { spec: Some(spec), rollout: Some(rollout), ..Default::default() };
        let told = InspectedService::from(in_known_words(held)).update_status.unwrap();
        assert_eq!(told.state, "paused");
        assert!(
            told.message.starts_with("1 of 3 updated: run `shoal service promote web`"),
            "{}",
            told.message
        );
    }

    #[test]
    fn an_address_that_is_not_there_is_left_out() {
        let vip = wire::NetworkAddress { ipv4: "10.0.1.250/24".into(), ..Default::default() };
        let addrs: Vec<String> = virtual_ips(vip).map(|vip| vip.addr).collect();
        assert_eq!(addrs, ["10.0.1.250/24"]);
    }
}
