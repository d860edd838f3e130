//! `autoscale` or `x-autoscale`, an extension of Compose.

use crate::{fields::Fields, place::At};

/// The autoscaling settings of a service.
#[derive(Debug, Clone, PartialEq)]
pub struct Autoscale {
    /// The section's location.
    pub at: At<()>,
    /// Whether any key other than `schedules` is set.
    pub has_settings: bool,
    /// The minimum number of replicas.
    pub min: Option<At<String>>,
    /// The maximum number of replicas.
    pub max: Option<At<String>>,
    /// The target CPU utilization.
    pub cpu: Option<At<String>>,
    /// The target memory utilization.
    pub memory: Option<At<String>>,
    /// The target rate of new connections.
    pub connections: Option<At<String>>,
    /// The target rate of requests.
    pub requests: Option<At<String>>,
    /// The target number of concurrent requests.
    pub concurrency: Option<At<String>>,
    /// A PromQL query.
    pub query: Option<At<String>>,
    /// The query's server.
    pub url: Option<At<String>>,
    /// The secret with the server's credentials.
    pub login: Option<At<String>>,
    /// The query's target value.
    pub target: Option<At<String>>,
    /// The tolerated deviation from a target.
    pub tolerance: Option<At<String>>,
    /// The stabilization window for scaling up.
    pub up_window: Option<At<String>>,
    /// The stabilization window for scaling down.
    pub down_window: Option<At<String>>,
    /// The limit on scaling up.
    pub up_step: Option<At<String>>,
    /// The limit on scaling down.
    pub down_step: Option<At<String>>,
    /// The idle time before scaling to zero.
    pub idle: Option<At<String>>,
    /// The periods with other bounds.
    pub schedules: Vec<ScheduledBounds>,
}

/// An entry of `schedules`.
#[derive(Debug, Clone, PartialEq)]
pub struct ScheduledBounds {
    /// The entry's location.
    pub at: At<()>,
    /// The start times.
    pub cron: Option<At<String>>,
    /// The duration, from `for`.
    pub duration: Option<At<String>>,
    /// The minimum number of replicas.
    pub min: Option<At<String>>,
    /// The maximum number of replicas.
    pub max: Option<At<String>>,
    /// The time zone of `cron`.
    pub time_zone: Option<At<String>>,
}

impl Autoscale {
    pub(super) fn read(fields: Fields) -> Self {
        let mut has_settings = false;
        let mut setting = |key| fields.text_or_number(key).inspect(|_| has_settings = true);
        let autoscale = Self {
            at: location(&fields),
            schedules: fields.list("schedules").into_iter().map(schedule).collect(),
            min: setting("min"),
            max: setting("max"),
            cpu: setting("cpu"),
            memory: setting("memory"),
            connections: setting("connections"),
            requests: setting("requests"),
            concurrency: setting("concurrency"),
            query: setting("query"),
            url: setting("url"),
            login: setting("login"),
            target: setting("target"),
            tolerance: setting("tolerance"),
            up_window: setting("up_window"),
            down_window: setting("down_window"),
            up_step: setting("up_step"),
            down_step: setting("down_step"),
            idle: setting("idle"),
            has_settings,
        };
        fields.finish();
        autoscale
    }
}

fn schedule(fields: Fields) -> ScheduledBounds {
    let bounds = ScheduledBounds {
        at: location(&fields),
        cron: fields.text("cron"),
        duration: fields.text_or_number("for"),
        min: fields.text_or_number("min"),
        max: fields.text_or_number("max"),
        time_zone: fields.text_or_number("time_zone"),
    };
    fields.finish();
    bounds
}

fn location(fields: &Fields) -> At<()> {
    At { value: (), place: fields.place.clone(), path: fields.path.clone() }
}
