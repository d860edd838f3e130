//! The way back: a service's spec as clients send it.

use super::{EndpointSpec, JobConfig, Mode, Port, Spec, UpdateConfig, spelling};
use crate::{merge, times::millis, unsupported, version::ApiVersion, words};
use proto::{
    model::{Preemption, Problems, RolloutConfig},
    wire::{
        self,
        service_spec::{Global, GlobalJob, Mode as WireMode, Replicated, ReplicatedJob},
    },
};
use serde_json::{Value, json};

/// Takes over from the present object each field that a client did not change, by comparing what it sent with what the API
/// reported: Docker's JSON cannot represent every field.
macro_rules! keep {
    ($sent:expr, $reported:expr, $present:expr; $($field:ident)*) => {
        $(if $sent.$field == $reported.$field {
            $sent.$field = $present.$field;
        })*
    };
}

/// Reads the spec of a service from a normalized body: a new one, or `present` with the changes of a client of this version.
pub fn read(
    mut sent: Value,
    present: Option<wire::ServiceSpec>,
    client: ApiVersion,
) -> Result<wire::ServiceSpec, Problems> {
    // Programs in Go that say nothing of it write this.
    if sent["Mode"] == json!({}) {
        sent["Mode"] = Value::Null;
    }
    let had_spellings = present.as_ref().is_some_and(|present| !present.client_data.is_empty());
    let mut spec = match present {
        None => from_json(sent.clone())?,
        Some(present) => {
            let shown = shown(present.clone())?;
            merge::restore(&mut sent, &shown, client);
            kept(from_json(sent.clone())?, from_json(shown)?, present)
        }
    };
    let spellings = spelling::record(&merge::without_nulls(sent), &spec);
    // Empty data would keep the current spellings.
    if had_spellings || !spellings.is_empty() {
        spec.client_data = Value::Object(spellings).to_string();
    }
    Ok(spec)
}

/// The spec as it arrives at a client.
fn shown(present: wire::ServiceSpec) -> Result<Value, Problems> {
    to_json(&spelling::apply(present))
}

pub(super) fn to_json(spec: &Spec) -> Result<Value, Problems> {
    // Through text, because `to_value` widens an f32 and adds digits.
    let value = serde_json::to_string(spec).and_then(|text| serde_json::from_str(&text));
    value.map(merge::without_nulls).map_err(malformed)
}

fn malformed(error: serde_json::Error) -> Problems {
    let mut problems = Problems::default();
    problems.add("service", error);
    problems
}

pub(super) fn from_json(value: Value) -> Result<wire::ServiceSpec, Problems> {
    let value = merge::without_nulls(value);
    let mut problems = Problems::default();
    unsupported::check(&value, &mut problems);
    let spec: Spec = serde_json::from_value(value).map_err(malformed)?;
    let spec = spec.into_wire(&mut problems);
    problems.finish(spec)
}

fn kept(
    mut sent: wire::ServiceSpec,
    reported: wire::ServiceSpec,
    present: wire::ServiceSpec,
) -> wire::ServiceSpec {
    // Docker's JSON cannot mark a pause as explicit.
    if let (Some(sent), Some(present)) = (&mut sent.update, &present.update)
        && reported.update.as_ref() != Some(sent)
    {
        sent.pause_is_explicit = present.pause_is_explicit && sent.failure_action == present.failure_action;
    }
    keep!(sent, reported, present; mode ports update rollback endpoint_mode job schedule min_available autoscale image_updates priority stays routes);
    let (mut task, reported, present) =
        (sent.task.unwrap_or_default(), reported.task.unwrap_or_default(), present.task.unwrap_or_default());
    keep!(task, reported, present;
        limits reservations restart constraints preferences max_replicas_per_node network log attachments generic
        platforms edge);
    let (mut container, reported, present) = (
        task.container.unwrap_or_default(),
        reported.container.unwrap_or_default(),
        present.container.unwrap_or_default(),
    );
    keep!(container, reported, present;
        mounts cap_add cap_drop stop_grace_period_ms hosts dns ulimits sysctls health startup readiness secrets configs
        confinement);
    task.container = Some(container);
    sent.task = Some(task);
    sent
}

impl Spec {
    fn into_wire(self, problems: &mut Problems) -> wire::ServiceSpec {
        let mut task = self.task_template.into_wire(problems);
        if task.attachments.is_empty() {
            task.attachments = self.networks.into_iter().map(Into::into).collect();
        }
        let EndpointSpec { mode, ports } = self.endpoint_spec;
        let endpoint_mode = words::read(&words::ENDPOINT_MODES, words::endpoint_mode, &mode);
        let preemption = self.preemption.map_or(Ok(Preemption::Lower), |word| word.parse());
        let preemption = problems.take("Preemption", preemption).unwrap_or_default();
        let priority = wire::Priority {
            value: self.priority.unwrap_or_default(),
            never_preempts: preemption == Preemption::Never,
        };
        wire::ServiceSpec {
            priority: Some(priority).filter(|priority| *priority != wire::Priority::default()),
            name: self.name,
            labels: self.labels.into_iter().collect(),
            mode: Some(self.mode.into()),
            task: Some(task),
            endpoint_mode: problems.take("EndpointSpec.Mode", endpoint_mode).unwrap_or_default().into(),
            ports: ports.into_iter().map(|port| port.into_wire(problems)).collect(),
            update: self.update_config.map(|config| config.into_wire("UpdateConfig", problems)),
            rollback: self.rollback_config.map(|config| config.into_wire("RollbackConfig", problems)),
            job: self.job.map(Into::into),
            schedule: self.schedule.map(|schedule| schedule.into_wire(problems)),
            client_data: String::new(),
            scope: None,
            stays: self.rebalance == Some(false),
            min_available: self.min_available.and_then(|text| {
                let read = text.parse::<proto::model::MinAvailable>();
                problems.take("MinAvailable", read).map(Into::into)
            }),
            autoscale: self.autoscale.map(Into::into),
            // An absent list would mean "unchanged".
            routes: Some(wire::Routes {
                list: self.routes.into_iter().map(|route| route.into_wire(problems)).collect(),
            }),
            image_updates: self
                .follow_image
                .map(|interval| wire::ImageUpdates { interval_ms: millis(interval), tags: self.follow_tags }),
        }
    }
}

impl From<Mode> for WireMode {
    fn from(mode: Mode) -> Self {
        match mode {
            Mode::Replicated { replicas } => WireMode::Replicated(Replicated { replicas }),
            Mode::Global {} => WireMode::Global(Global {}),
            Mode::ReplicatedJob { max_concurrent, total } => {
                let total = total.unwrap_or(max_concurrent);
                WireMode::ReplicatedJob(ReplicatedJob { total, max_concurrent })
            }
            Mode::GlobalJob {} => WireMode::GlobalJob(GlobalJob {}),
        }
    }
}

impl From<JobConfig> for wire::JobConfig {
    fn from(job: JobConfig) -> Self {
        wire::JobConfig {
            deadline_ms: job.deadline.map(millis),
            backoff_limit: job.backoff_limit,
            ttl_ms: job.ttl.map(millis),
        }
    }
}

impl UpdateConfig {
    fn into_wire(self, field: &str, problems: &mut Problems) -> wire::RolloutConfig {
        let usual = wire::RolloutConfig::from(&RolloutConfig::default());
        let action = words::read(&words::FAILURE_ACTIONS, words::failure_action, &self.failure_action);
        let order = words::read(&words::ORDERS, words::order, &self.order);
        wire::RolloutConfig {
            parallelism: self.parallelism,
            delay_ms: millis(self.delay),
            failure_action: problems
                .take(format!("{field}.FailureAction"), action)
                .unwrap_or_default()
                .into(),
            // Clients in Go leave a zero out, so it can't mean "don't watch".
            monitor_ms: if self.monitor == 0 { usual.monitor_ms } else { millis(self.monitor) },
            max_failure_ratio: self.max_failure_ratio,
            order: problems.take(format!("{field}.Order"), order).unwrap_or_default().into(),
            progress_deadline_ms: self.progress_deadline.map(millis),
            canary: self.canary,
            canary_weight: self.canary_weight,
            canary_steps: self.canary_steps,
            canary_interval_ms: self.canary_interval.map(millis),
            max_error_rise: self.max_error_rise,
            order_is_default: false,
            pause_is_explicit: false,
        }
    }
}

impl Port {
    fn into_wire(self, problems: &mut Problems) -> wire::PublishedPort {
        let protocol = words::read(&words::PROTOCOLS, words::protocol, &self.protocol);
        let mode = words::read(&words::PUBLISH_MODES, words::publish_mode, &self.publish_mode);
        let traffic = self.traffic.map(|word| {
            words::read(&words::TRAFFICS, |traffic| words::port_traffic(traffic).unwrap_or("cluster"), &word)
        });
        wire::PublishedPort {
            is_filtered: false,
            protocol: problems.take("EndpointSpec.Ports.Protocol", protocol).unwrap_or_default().into(),
            published: self.published_port,
            target: self.target_port,
            mode: problems.take("EndpointSpec.Ports.PublishMode", mode).unwrap_or_default().into(),
            host_ip: self.host_ip,
            traffic: traffic
                .and_then(|read| problems.take("EndpointSpec.Ports.Traffic", read))
                .unwrap_or_default()
                .into(),
        }
    }
}

#[cfg(test)]
mod tests;
