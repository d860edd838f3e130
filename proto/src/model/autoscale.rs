//! Autoscaling: between which numbers of tasks a service may go by itself, by what, and what was decided last.

use super::{CronExpression, ScalingPace, Service, ServiceMode, ServiceSpec, TaskSpec, Timestamp, ZoneName};
use serde::{Deserialize, Serialize};
use std::{fmt, time::Duration};

/// How far off its target a figure may be before anything is done, in percent.
pub const TOLERANCE_PERCENT: u32 = 10;

/// What a person asks for: the terms and usual values are those of Kubernetes' `HorizontalPodAutoscaler`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Autoscale {
    /// The fewest tasks, at least one; of a service that may be idle, the fewest while it is not.
    pub min: u32,
    /// The most tasks.
    pub max: u32,
    /// The share of the processors reserved for a task, or else of its limit, that tasks are to use on average, in percent.
    pub cpu: Option<u32>,
    /// The same of memory.
    pub memory: Option<u32>,
    /// A value that is to be the same for each task.
    pub query: Option<MetricQuery>,
    /// So many percent off the target nothing is done.
    pub tolerance: u32,
    /// How the number grows.
    pub up: ScalingPace,
    /// How it falls.
    pub down: ScalingPace,
    /// So many new connections a second that each task is to have, more than zero.
    #[serde(default)]
    pub connections: Option<f64>,
    /// When the bounds are higher.
    #[serde(default)]
    pub schedules: Vec<ScheduledBounds>,
    /// After so long without a connection or work there are no tasks until somebody connects, there is work, or a schedule asks for
    /// some; `None` if there always are.
    #[serde(default)]
    pub idle: Option<Duration>,
    /// The target of routed requests per second for each task, above zero.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requests: Option<f64>,
    /// The target of routed requests in flight for each task, above zero.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub concurrency: Option<f64>,
}

/// Bounds that are higher for a while from each time of a cron expression on. Of several that hold, the highest count.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduledBounds {
    /// From which times on.
    pub expression: CronExpression,
    /// Whose clocks show these times.
    pub zone: ZoneName,
    /// For how long.
    pub lasts: Duration,
    /// The fewest tasks meanwhile; with zero as at other times.
    pub min: u32,
    /// The most tasks meanwhile; with zero as at other times.
    pub max: u32,
}

/// A value that Prometheus is asked for.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MetricQuery {
    /// The server's URL, without the path of its API.
    pub url: String,
    /// In PromQL.
    pub query: String,
    /// How much of it each task is to have, more than zero.
    pub target: f64,
    /// How the managers log in there.
    #[serde(default)]
    pub login: Option<MetricLogin>,
}

/// `USER:PASSWORD`, or a token. Nobody is shown it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetricLogin(pub String);

impl MetricLogin {
    /// What people are told in its place. Who gives that back means the login that there is.
    pub const SHOWN: &str = "***";
}

impl fmt::Debug for MetricLogin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Self::SHOWN)
    }
}

/// What the managers decided last, beside the spec that people wrote.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Autoscaling {
    /// How many tasks there are to be.
    pub replicas: u32,
    /// When that was decided.
    pub at: Timestamp,
    /// Why, for people.
    pub reason: String,
}

impl ScheduledBounds {
    /// Whether they hold at a time.
    pub fn hold(&self, at: Timestamp) -> bool {
        self.expression.last_in(&self.zone, at).is_some_and(|begun| at < begun + self.lasts)
    }
}

impl Autoscale {
    /// These bounds with nothing to follow yet, and all else as usual.
    pub fn between(min: u32, max: u32) -> Self {
        Self {
            min,
            max,
            cpu: None,
            memory: None,
            query: None,
            tolerance: TOLERANCE_PERCENT,
            up: ScalingPace::UP,
            down: ScalingPace::DOWN,
            connections: None,
            schedules: Vec::new(),
            idle: None,
            requests: None,
            concurrency: None,
        }
    }

    /// The number nearest to this one that is allowed, but for schedules.
    #[must_use]
    pub fn bounded(&self, replicas: u32) -> u32 {
        replicas.min(self.max).max(self.min)
    }

    /// Whether there are as many tasks as people say, or none while nobody connects.
    pub fn is_all_or_none(&self) -> bool {
        let follows_load = self.cpu.is_some()
            || self.memory.is_some()
            || self.query.is_some()
            || self.connections.is_some()
            || self.follows_requests();
        self.idle.is_some() && self.min == self.max && !follows_load && self.schedules.is_empty()
    }

    /// Returns whether it has a target for routed requests.
    pub fn follows_requests(&self) -> bool {
        self.requests.is_some() || self.concurrency.is_some()
    }

    /// The most tasks that there ever may be.
    pub fn max_ever(&self) -> u32 {
        self.schedules.iter().map(|schedule| schedule.max).fold(self.max, u32::max)
    }

    /// The number nearest to this one that is allowed at some time: more by schedules, and none while nobody connects.
    #[must_use]
    pub fn bounded_ever(&self, replicas: u32) -> u32 {
        if replicas == 0 && self.idle.is_some() { 0 } else { replicas.min(self.max_ever()).max(self.min) }
    }
}

impl TaskSpec {
    /// What a task's use of processors is a share of, in billionths of one: what is reserved for it, or else its limit.
    pub fn cpu_base(&self) -> Option<u64> {
        Some(self.reservations.nano_cpus).filter(|&base| base > 0).or(self.limits.nano_cpus)
    }

    /// The same of memory, in bytes.
    pub fn memory_base(&self) -> Option<u64> {
        Some(self.reservations.memory_bytes).filter(|&base| base > 0).or(self.limits.memory_bytes)
    }
}

impl ServiceSpec {
    /// The fewest tasks that a replicated service may come to have; `None` for others.
    pub fn replicas_min(&self) -> Option<u32> {
        let ServiceMode::Replicated { replicas } = self.mode else { return None };
        Some(self.autoscale.as_ref().map_or(replicas, |bounds| bounds.min))
    }

    /// After how long without a connection it has no tasks; `None` if it always has some.
    pub fn idle(&self) -> Option<Duration> {
        self.autoscale.as_ref()?.idle
    }
}

impl Service {
    /// How many tasks a replicated service is to have now, by its spec or by what it has to do; `None` for others.
    pub fn replicas(&self) -> Option<u32> {
        let ServiceMode::Replicated { replicas } = self.spec.mode else { return None };
        let Some(bounds) = &self.spec.autoscale else { return Some(replicas) };
        // Before the first decision it goes on with the number that it had.
        let present = self.autoscaling.as_ref().map_or(replicas, |last| last.replicas);
        // When schedules hold is for the leader to say: it has a clock.
        Some(bounds.bounded_ever(present))
    }
}
