//! What the number of a service's tasks follows; docker has nothing of the kind.

use crate::times::{self, millis, nanos};
use proto::wire;
use serde::{Deserialize, Serialize};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Autoscale {
    min: u32,
    max: u32,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    cpu_percent: Option<u32>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    memory_percent: Option<u32>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    prometheus: Option<Prometheus>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    tolerance_percent: Option<u32>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    up: Option<Pace>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    down: Option<Pace>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    connections_per_task: Option<f64>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    requests_per_task: Option<f64>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    concurrency_per_task: Option<f64>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    schedules: Vec<ScheduledBounds>,
    /// In nanoseconds.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    idle: Option<u64>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct ScheduledBounds {
    cron: String,
    time_zone: String,
    /// In nanoseconds.
    duration: u64,
    min: u32,
    max: u32,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Prometheus {
    address: String,
    query: String,
    value_per_task: f64,
    /// What stands for it, in what is read.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    login: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Pace {
    /// In nanoseconds, as all of docker's spans.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    window: Option<u64>,
    steps: Vec<Step>,
    counts: Counts,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Step {
    tasks: u32,
    percent: u32,
    /// In nanoseconds.
    period: u64,
}

/// Which of several steps counts.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Counts {
    #[default]
    Largest,
    Smallest,
    None,
}

/// What was decided last.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct AutoscaleStatus {
    replicas: u32,
    decided_at: String,
    message: String,
}

impl From<wire::Autoscale> for Autoscale {
    fn from(autoscale: wire::Autoscale) -> Self {
        let given = |percent| Some(percent).filter(|&percent| percent > 0);
        Self {
            min: autoscale.min,
            max: autoscale.max,
            cpu_percent: given(autoscale.cpu_percent),
            memory_percent: given(autoscale.memory_percent),
            prometheus: autoscale.query.map(|asked| Prometheus {
                address: asked.url,
                query: asked.query,
                value_per_task: asked.target,
                login: asked.login,
            }),
            tolerance_percent: autoscale.tolerance_percent,
            up: autoscale.up.map(Into::into),
            down: autoscale.down.map(Into::into),
            connections_per_task: Some(autoscale.connections).filter(|&connections| connections != 0.0),
            requests_per_task: Some(autoscale.requests).filter(|&requests| requests != 0.0),
            concurrency_per_task: Some(autoscale.concurrency).filter(|&concurrency| concurrency != 0.0),
            schedules: autoscale.schedules.into_iter().map(Into::into).collect(),
            idle: Some(nanos(autoscale.idle_ms)).filter(|&idle| idle > 0),
        }
    }
}

impl From<Autoscale> for wire::Autoscale {
    fn from(autoscale: Autoscale) -> Self {
        Self {
            min: autoscale.min,
            max: autoscale.max,
            cpu_percent: autoscale.cpu_percent.unwrap_or(0),
            memory_percent: autoscale.memory_percent.unwrap_or(0),
            query: autoscale.prometheus.map(|asked| wire::MetricQuery {
                url: asked.address,
                query: asked.query,
                target: asked.value_per_task,
                login: asked.login,
            }),
            tolerance_percent: autoscale.tolerance_percent,
            up: autoscale.up.map(Into::into),
            down: autoscale.down.map(Into::into),
            connections: autoscale.connections_per_task.unwrap_or(0.0),
            requests: autoscale.requests_per_task.unwrap_or(0.0),
            concurrency: autoscale.concurrency_per_task.unwrap_or(0.0),
            schedules: autoscale.schedules.into_iter().map(Into::into).collect(),
            idle_ms: autoscale.idle.map_or(0, millis),
        }
    }
}

impl From<wire::ScheduledBounds> for ScheduledBounds {
    fn from(schedule: wire::ScheduledBounds) -> Self {
        let wire::ScheduledBounds { cron, time_zone, duration_ms, min, max } = schedule;
        Self { cron, time_zone, duration: nanos(duration_ms), min, max }
    }
}

impl From<ScheduledBounds> for wire::ScheduledBounds {
    fn from(schedule: ScheduledBounds) -> Self {
        let ScheduledBounds { cron, time_zone, duration, min, max } = schedule;
        Self { cron, time_zone, duration_ms: millis(duration), min, max }
    }
}

impl From<wire::ScalingPace> for Pace {
    fn from(pace: wire::ScalingPace) -> Self {
        let counts = match pace.counts() {
            wire::StepChoice::Largest => Counts::Largest,
            wire::StepChoice::Smallest => Counts::Smallest,
            wire::StepChoice::None => Counts::None,
        };
        let step = |step: wire::ScalingStep| Step {
            tasks: step.tasks,
            percent: step.percent,
            period: nanos(step.period_ms),
        };
        Self { window: pace.window_ms.map(nanos), steps: pace.steps.into_iter().map(step).collect(), counts }
    }
}

impl From<Pace> for wire::ScalingPace {
    fn from(pace: Pace) -> Self {
        let counts = match pace.counts {
            Counts::Largest => wire::StepChoice::Largest,
            Counts::Smallest => wire::StepChoice::Smallest,
            Counts::None => wire::StepChoice::None,
        };
        let step = |step: Step| wire::ScalingStep {
            tasks: step.tasks,
            percent: step.percent,
            period_ms: millis(step.period),
        };
        let steps = pace.steps.into_iter().map(step).collect();
        Self { window_ms: pace.window.map(millis), steps, counts: counts.into() }
    }
}

impl From<wire::Autoscaling> for AutoscaleStatus {
    fn from(last: wire::Autoscaling) -> Self {
        Self { replicas: last.replicas, decided_at: times::rfc3339(last.decided_at), message: last.reason }
    }
}
