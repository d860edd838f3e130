//! `deploy`: how many tasks, where, with what, and how they change.

use super::{Autoscale, DeviceRequest, Schedule, device_requests};
use crate::{fields::Fields, node::Value, place::At};

/// How a service runs in a cluster.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Deploy {
    /// `replicated` or `global`.
    pub mode: Option<At<String>>,
    /// How many tasks; not given, the present number stays.
    pub replicas: Option<At<u32>>,
    /// Labels of the service.
    pub labels: Vec<(String, At<String>)>,
    /// `vip` or `dnsrr`.
    pub endpoint_mode: Option<At<String>>,
    /// Where tasks may run.
    pub placement: Placement,
    /// What a task may use at most.
    pub limits: Resources,
    /// What is set aside for a task.
    pub reservations: Resources,
    /// What happens when a task ends.
    pub restart_policy: Option<RestartPolicy>,
    /// When it runs by itself, by `x-schedule`.
    pub schedule: Option<Schedule>,
    /// The time after which a job's run fails, from `x-job-deadline`.
    pub job_deadline: Option<At<String>>,
    /// The number of failed tasks that a job's run tolerates, from `x-job-backoff-limit`.
    pub job_backoff_limit: Option<At<u32>>,
    /// How many tasks stay up, by `x-min-available`: Compose has no key for it.
    pub min_available: Option<At<String>>,
    /// What the number of tasks follows, by `autoscale` or `x-autoscale`.
    pub autoscale: Option<Autoscale>,
    /// Which newer images it gets, and how often the registry is asked for them, by `x-follow-image`: Compose has no key for it.
    /// Empty is what its tag stands for, as often as usual.
    pub follow_image: Option<At<String>>,
    /// How important the service is, by `x-priority`.
    pub priority: Option<At<String>>,
    /// Whether less important tasks make room for its own, by `x-preemption`.
    pub preemption: Option<At<String>>,
    /// Whether tasks may be moved to nodes that have fewer, by `x-rebalance`.
    pub rebalance: Option<At<bool>>,
    /// How updates go.
    pub update_config: Option<UpdateConfig>,
    /// How rollbacks go.
    pub rollback_config: Option<UpdateConfig>,
}

/// Another word for how an update or rollback goes.
pub type Rollout = UpdateConfig;

/// Where tasks may run.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Placement {
    /// What must hold of a node.
    pub constraints: Vec<At<String>>,
    /// What tasks are spread over.
    pub preferences: Vec<At<String>>,
    /// Tasks on one node at most.
    pub max_replicas_per_node: Option<At<u32>>,
    /// What tasks are to be near, by `x-affinity`. Compose has no key for this one and those that follow.
    pub affinities: Vec<At<String>>,
    /// What tasks are to be far from, by `x-anti-affinity`.
    pub anti_affinities: Vec<At<String>>,
    /// Tasks at most on nodes with the same value of a label, by `x-max-replicas-per`.
    pub max_replicas_per: Vec<(String, At<String>)>,
    /// Taints that do not matter, by `x-tolerations`.
    pub tolerations: Vec<At<String>>,
    /// How a node is chosen, by `x-strategy`.
    pub strategy: Option<At<String>>,
}

/// What a task uses.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Resources {
    /// Processors.
    pub cpus: Option<At<String>>,
    /// Memory.
    pub memory: Option<At<String>>,
    /// Processes.
    pub pids: Option<At<i128>>,
    /// Generic resources as kind and count.
    pub generic: Vec<(At<String>, At<String>)>,
    /// Devices by what they can do.
    pub devices: Vec<DeviceRequest>,
}

/// What happens when a task ends.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RestartPolicy {
    /// `none`, `on-failure` or `any`.
    pub condition: Option<At<String>>,
    /// Wait before a replacement.
    pub delay: Option<At<String>>,
    /// Replacements at most.
    pub max_attempts: Option<At<u32>>,
    /// Time over which they are counted.
    pub window: Option<At<String>>,
}

/// How an update or a rollback goes.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct UpdateConfig {
    /// Tasks at the same time.
    pub parallelism: Option<At<u32>>,
    /// Wait after each.
    pub delay: Option<At<String>>,
    /// What happens when too many fail.
    pub failure_action: Option<At<String>>,
    /// How long a new task is watched.
    pub monitor: Option<At<String>>,
    /// Share of failed tasks that is tolerated.
    pub max_failure_ratio: Option<At<f64>>,
    /// `stop-first` or `start-first`.
    pub order: Option<At<String>>,
    /// Tasks that are updated first, by `x-canary`.
    pub canary: Option<At<u32>>,
    /// The percentage of routed requests that the canaries get, from `x-canary-weight`.
    pub canary_weight: Option<At<String>>,
    /// The percentages of a gradual update, from `x-canary-steps`.
    pub canary_steps: Vec<At<String>>,
    /// The length of each step, from `x-canary-interval`.
    pub canary_interval: Option<At<String>>,
    /// The tolerated rise in the share of 5xx responses in percentage points, from `x-max-error-rise`.
    pub max_error_rise: Option<At<String>>,
    /// Time a new task has until it runs, by `x-progress-deadline`.
    pub progress_deadline: Option<At<String>>,
}

impl Deploy {
    pub(super) fn read(fields: &Fields) -> Deploy {
        let resources = fields.fields("resources");
        let limits = resources.as_ref().and_then(|all| all.fields("limits"));
        let reservations = resources.as_ref().and_then(|all| all.fields("reservations"));
        let deploy = Deploy {
            mode: fields.text("mode"),
            replicas: fields.count("replicas"),
            labels: fields.pairs("labels"),
            endpoint_mode: fields.text("endpoint_mode"),
            placement: fields.fields("placement").map(placement).unwrap_or_default(),
            limits: limits.map(limits_of).unwrap_or_default(),
            reservations: reservations.map(reservations_of).unwrap_or_default(),
            restart_policy: fields.fields("restart_policy").map(restart_policy),
            schedule: Schedule::read(fields, "x-schedule"),
            job_deadline: fields.text("x-job-deadline"),
            job_backoff_limit: fields.count("x-job-backoff-limit"),
            min_available: fields.text_or_number("x-min-available"),
            autoscale: autoscale(fields),
            follow_image: follow_image(fields),
            priority: fields.text_or_number("x-priority"),
            preemption: fields.text("x-preemption"),
            rebalance: fields.truth("x-rebalance"),
            update_config: fields.fields("update_config").map(update_config),
            rollback_config: fields.fields("rollback_config").map(update_config),
        };
        if let Some(resources) = resources {
            resources.finish();
        }
        deploy
    }
}

/// Reads `autoscale`, or `x-autoscale`, which other readers of Compose files pass over.
fn autoscale(fields: &Fields) -> Option<Autoscale> {
    let [own, extension] = ["autoscale", "x-autoscale"];
    if let (Some(_), Some(second)) = (fields.get(own), fields.get(extension)) {
        fields.twice(extension, second, own);
    }
    fields.fields(own).or_else(|| fields.fields(extension)).map(Autoscale::read)
}

/// Reads `true`, `false`, a range of versions or an interval.
fn follow_image(fields: &Fields) -> Option<At<String>> {
    const KEY: &str = "x-follow-image";
    match &fields.get(KEY)?.value {
        Value::Bool(_) => {
            let follows = fields.truth(KEY)?;
            follows.value.then(|| follows.with(String::new()))
        }
        _ => fields.text(KEY),
    }
}

fn placement(fields: Fields) -> Placement {
    let preference = |one: Fields| {
        let spread = one.text("spread");
        one.finish();
        spread
    };
    let placement = Placement {
        constraints: fields.texts("constraints"),
        preferences: fields.list("preferences").into_iter().filter_map(preference).collect(),
        max_replicas_per_node: fields.count("max_replicas_per_node"),
        affinities: fields.texts("x-affinity"),
        anti_affinities: fields.texts("x-anti-affinity"),
        max_replicas_per: fields.pairs("x-max-replicas-per"),
        tolerations: fields.texts("x-tolerations"),
        strategy: fields.text("x-strategy"),
    };
    fields.finish();
    placement
}

fn limits_of(fields: Fields) -> Resources {
    let limits = Resources {
        cpus: fields.text_or_number("cpus"),
        memory: fields.text_or_number("memory"),
        pids: fields.number("pids"),
        generic: Vec::new(),
        devices: Vec::new(),
    };
    fields.finish();
    limits
}

fn reservations_of(fields: Fields) -> Resources {
    let reservations = Resources {
        cpus: fields.text_or_number("cpus"),
        memory: fields.text_or_number("memory"),
        pids: None,
        generic: generic(&fields),
        devices: device_requests::reserved(&fields),
    };
    fields.finish();
    reservations
}

fn generic(fields: &Fields) -> Vec<(At<String>, At<String>)> {
    let one = |entry: Fields| {
        let spec = entry.fields("discrete_resource_spec");
        entry.finish();
        let spec = spec?;
        let (kind, value) = (spec.text("kind"), spec.text_or_number("value"));
        spec.finish();
        kind.zip(value)
    };
    fields.list("generic_resources").into_iter().filter_map(one).collect()
}

fn restart_policy(fields: Fields) -> RestartPolicy {
    let policy = RestartPolicy {
        condition: fields.text("condition"),
        delay: fields.text("delay"),
        max_attempts: fields.count("max_attempts"),
        window: fields.text("window"),
    };
    fields.finish();
    policy
}

fn update_config(fields: Fields) -> UpdateConfig {
    let config = UpdateConfig {
        parallelism: fields.count("parallelism"),
        delay: fields.text("delay"),
        failure_action: fields.text("failure_action"),
        monitor: fields.text("monitor"),
        max_failure_ratio: fields.float("max_failure_ratio"),
        order: fields.text("order"),
        canary: fields.count("x-canary"),
        canary_weight: fields.text_or_number("x-canary-weight"),
        canary_steps: fields.texts("x-canary-steps"),
        canary_interval: fields.text("x-canary-interval"),
        max_error_rise: fields.text_or_number("x-max-error-rise"),
        progress_deadline: fields.text("x-progress-deadline"),
    };
    fields.finish();
    config
}
