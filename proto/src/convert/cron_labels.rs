//! The labels `swarm.cronjob.*`, by which swarm-cronjob runs services of docker's clusters at given times: a service that has them
//! becomes a job with a schedule, and needs no other program.
//!
//! | Label | Here |
//! | --- | --- |
//! | `swarm.cronjob.enable` | a schedule, suspended if it is false and the service has no tasks |
//! | `swarm.cronjob.schedule` | `--schedule` |
//! | `swarm.cronjob.skip-running` | `--overlap skip`, otherwise replace, which is what becomes of an update there |
//! | `swarm.cronjob.replicas` | `--replicas`, usually 1 |
//! | `swarm.cronjob.query-registry` | `--follow-image`: the registry is asked at each run, and in between |
//! | `swarm.cronjob.capabilities` | `--cap-add` |
//! | `swarm.cronjob.registry-auth` | nothing: nodes get the login that the service was given, or the cluster's |

use super::image_reference::names_tag;
use crate::{
    model::{CronExpression, Problems, field_path as field},
    wire::{
        Schedule, ServiceSpec,
        schedule::Overlap,
        service_spec::{GlobalJob, Mode, Replicated, ReplicatedJob},
    },
};
use std::str::FromStr;

/// The label without which the others mean nothing.
pub const ENABLE: &str = "swarm.cronjob.enable";
/// The label that has the times.
pub const SCHEDULE: &str = "swarm.cronjob.schedule";
/// The label that says what becomes of a run that is under way.
pub const SKIP_RUNNING: &str = "swarm.cronjob.skip-running";
/// The label that says whether the registry is asked for the image anew.
pub const QUERY_REGISTRY: &str = "swarm.cronjob.query-registry";
const REPLICAS: &str = "swarm.cronjob.replicas";
const CAPABILITIES: &str = "swarm.cronjob.capabilities";

/// Whether a label such as [`ENABLE`] enables something, if a service has it and it can be read.
pub fn is_enabled(label: Option<&String>) -> Option<bool> {
    label?.parse::<Go>().ok().map(|go| go.0)
}

/// Makes of a service that is to be run by these labels the job that they mean. It stays the same if it is one already.
pub(super) fn honour(mut spec: ServiceSpec, problems: &mut Problems) -> ServiceSpec {
    let Some(is_enabled) = value::<Go>(&spec, ENABLE, problems) else { return spec };
    let Some(cron) = spec.labels.get(SCHEDULE).cloned() else {
        if is_enabled.0 {
            problems.add(
                field::LABEL,
                format!("{ENABLE} requires a schedule: add {SCHEDULE}, such as `0 3 * * *`"),
            );
        }
        return spec;
    };
    let is_idle = matches!(&spec.mode, Some(Mode::Replicated(Replicated { replicas: 0 })));
    let is_job = matches!(&spec.mode, Some(Mode::ReplicatedJob(_) | Mode::GlobalJob(_)));
    if !is_enabled.0 && !is_idle && !is_job {
        return spec;
    }
    honour_of_container(&mut spec, problems);
    let mut before = spec.schedule.clone().unwrap_or_default();
    if names_zone(&cron) || names_zone(&before.cron) {
        before.time_zone.clear();
    }
    let skips = value::<Go>(&spec, SKIP_RUNNING, problems).is_some_and(|skips| skips.0);
    let total = value::<u32>(&spec, REPLICAS, problems).unwrap_or(1);
    let overlap = if skips { Overlap::Skip } else { Overlap::Replace };
    let schedule = Schedule {
        cron,
        overlap: overlap.into(),
        suspended: !is_enabled.0 || before.suspended,
        // What the labels have no word for may be said otherwise.
        ..before
    };
    let mode = match spec.mode {
        Some(Mode::Global(_) | Mode::GlobalJob(_)) => Mode::GlobalJob(GlobalJob {}),
        _ => Mode::ReplicatedJob(ReplicatedJob { total, max_concurrent: total }),
    };
    // What is about tasks that go on running has no meaning any more.
    let (update, rollback, min_available) = (None, None, None);
    ServiceSpec { mode: Some(mode), schedule: Some(schedule), update, rollback, min_available, ..spec }
}

/// Does what the labels say of the job's image, and of what its program may do.
fn honour_of_container(spec: &mut ServiceSpec, problems: &mut Problems) {
    let queries = value::<Go>(spec, QUERY_REGISTRY, problems).map(|queries| queries.0);
    let Some(container) = spec.task.as_mut().and_then(|task| task.container.as_mut()) else { return };
    let added = spec.labels.get(CAPABILITIES).map(String::as_str).unwrap_or_default();
    let names = added.split(',').map(str::trim).filter(|name| !name.is_empty());
    container.cap_add.extend(names.map(str::to_owned));
    match queries {
        // One that is named by its digest stays what it is.
        Some(true) if names_tag(&container.image) => {
            spec.image_updates.get_or_insert_default();
        }
        Some(false) => spec.image_updates = None,
        Some(true) | None => {}
    }
}

/// Whether the label of a schedule says whose clocks show its times.
pub fn names_zone(cron: &str) -> bool {
    cron.parse::<CronExpression>().is_ok_and(|expression| expression.zone().is_some())
}

fn value<T: FromStr>(spec: &ServiceSpec, label: &str, problems: &mut Problems) -> Option<T> {
    let text = spec.labels.get(label)?;
    let read = text.parse().map_err(|_| match label {
        REPLICAS => format!("{label}: `{text}` is not a count: expected an integer"),
        _ => format!("{label}: `{text}` is neither true nor false"),
    });
    problems.take(field::LABEL, read)
}

/// A truth value as programs in Go read it.
struct Go(bool);

impl FromStr for Go {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        match text {
            "1" | "t" | "T" | "true" | "TRUE" | "True" => Ok(Self(true)),
            "0" | "f" | "F" | "false" | "FALSE" | "False" => Ok(Self(false)),
            _ => Err(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        model::{self, FOLLOW_INTERVAL, ImageUpdates, Overlap, ServiceMode},
        wire::{ContainerSpec, RolloutConfig, TaskSpec},
    };

    fn read(replicas: u32, labels: &[(&str, &str)]) -> Result<model::ServiceSpec, Problems> {
        model::ServiceSpec::try_from(unread(replicas, labels))
    }

    fn unread(replicas: u32, labels: &[(&str, &str)]) -> ServiceSpec {
        let container = ContainerSpec { image: "busybox".into(), ..Default::default() };
        ServiceSpec {
            name: "date".into(),
            labels: labels.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect(),
            mode: Some(Mode::Replicated(Replicated { replicas })),
            task: Some(TaskSpec { container: Some(container), ..Default::default() }),
            update: Some(RolloutConfig { parallelism: 2, ..Default::default() }),
            ..Default::default()
        }
    }

    #[test]
    fn a_service_with_the_labels_is_a_job_on_a_schedule_and_stays_it() {
        let labels = [(ENABLE, "true"), (SCHEDULE, "*/5 * * * *"), (SKIP_RUNNING, "true"), (REPLICAS, "3")];
        let spec = read(0, &labels).unwrap();
        assert_eq!(spec.mode, ServiceMode::ReplicatedJob { total: 3, max_concurrent: 3 });
        let schedule = spec.schedule.clone().unwrap();
        assert_eq!(
            (schedule.expression.to_string().as_str(), schedule.overlap),
            ("*/5 * * * *", Overlap::Skip)
        );
        assert_eq!(model::ServiceSpec::try_from(ServiceSpec::from(&spec)), Ok(spec));
        assert_eq!(read(0, &labels[..2]).unwrap().schedule.unwrap().overlap, Overlap::Replace);
    }

    #[test]
    fn times_are_what_they_are_for_that_program() {
        let with = |before: Option<&model::ServiceSpec>, cron: &str| {
            let mut spec = before.map_or_else(|| unread(0, &[(ENABLE, "true")]), ServiceSpec::from);
            spec.labels.insert(SCHEDULE.into(), cron.into());
            model::ServiceSpec::try_from(spec).unwrap()
        };
        let zone = |spec: &model::ServiceSpec| spec.schedule.as_ref().unwrap().zone.to_string();
        let berlin = with(None, "CRON_TZ=Europe/Berlin 0 3 * * *");
        assert_eq!(zone(&berlin), "Europe/Berlin");
        let tokyo = with(Some(&berlin), "TZ=Asia/Tokyo 0 3 * * *");
        let utc = with(Some(&tokyo), "@every 1h30m");
        assert_eq!([zone(&tokyo), zone(&utc)], ["Asia/Tokyo", "UTC"]);
    }

    #[test]
    fn the_job_has_the_newest_image_and_the_capabilities_that_are_asked_for() {
        let daily = [(ENABLE, "true"), (SCHEDULE, "@daily")];
        let read = |more: &[(&str, &str)]| read(0, &[&daily[..], more].concat());
        let spec = read(&[(QUERY_REGISTRY, "true"), (CAPABILITIES, "net_admin, SYS_TIME")]).unwrap();
        assert_eq!(spec.image_updates, Some(ImageUpdates { interval: FOLLOW_INTERVAL, tags: None }));
        assert_eq!(spec.task.container.cap_add, ["NET_ADMIN", "SYS_TIME"]);
        assert_eq!(model::ServiceSpec::try_from(ServiceSpec::from(&spec)), Ok(spec.clone()));
        let mut unasked = ServiceSpec::from(&spec);
        unasked.labels.insert(QUERY_REGISTRY.into(), "false".into());
        assert_eq!(model::ServiceSpec::try_from(unasked).unwrap().image_updates, None);
        let refused = read(&[(QUERY_REGISTRY, "often"), (CAPABILITIES, "FLY")]).unwrap_err().to_string();
        assert!(
            refused.contains("`often` is neither") && refused.contains("`FLY` is not a cap"),
            "{refused}"
        );
    }

    #[test]
    fn one_that_is_not_enabled_is_left_alone_or_suspended() {
        let labels = [(ENABLE, "false"), (SCHEDULE, "@daily")];
        assert_eq!(read(2, &labels).unwrap().mode, ServiceMode::Replicated { replicas: 2 });
        assert!(read(0, &labels).unwrap().schedule.unwrap().suspended);
        assert_eq!(read(2, &labels[1..]).unwrap().schedule, None);
    }

    #[test]
    fn labels_that_mean_nothing_are_refused() {
        for (labels, says) in [
            (vec![(ENABLE, "yes")], "`yes` is neither true nor false"),
            (vec![(ENABLE, "true")], "add swarm.cronjob.schedule"),
            (vec![(ENABLE, "true"), (SCHEDULE, "often")], "is not a cron expression"),
            (vec![(ENABLE, "true"), (SCHEDULE, "@daily"), (REPLICAS, "-1")], "is not a count"),
        ] {
            let refused = read(0, &labels).unwrap_err().to_string();
            assert!(refused.contains(says), "{refused}");
        }
    }
}
