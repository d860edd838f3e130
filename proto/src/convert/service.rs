//! Services and what users ask of them.

use super::{
    autoscale, bounds, confinement, cron_labels, follows, image_watch, job, min_available, placement_rules,
    port, priority,
    rollout::{self, Direction},
    route, schedule, task_spec,
};
use crate::{
    model::{
        EndpointMode, JobConfig, Name, NetworkAddress, PortMode, Problems, RolloutConfig, Service,
        ServiceMode, ServiceSpec, TaskNetwork, field_path as field,
    },
    wire,
};

/// The most replicas of one service.
pub const REPLICAS_MAX: u32 = 1_000_000;

impl From<&ServiceSpec> for wire::ServiceSpec {
    fn from(spec: &ServiceSpec) -> Self {
        use wire::service_spec::{Global, GlobalJob, Mode, Replicated, ReplicatedJob};
        wire::ServiceSpec {
            name: spec.name.to_string(),
            labels: spec.labels.clone().into_iter().collect(),
            mode: Some(match spec.mode {
                ServiceMode::Replicated { replicas } => Mode::Replicated(Replicated { replicas }),
                ServiceMode::Global => Mode::Global(Global {}),
                ServiceMode::ReplicatedJob { total, max_concurrent } => {
                    Mode::ReplicatedJob(ReplicatedJob { total, max_concurrent })
                }
                ServiceMode::GlobalJob => Mode::GlobalJob(GlobalJob {}),
            }),
            priority: priority::to_wire(spec.priority),
            task: Some((&spec.task).into()),
            ports: spec.ports.iter().map(wire::PublishedPort::from).collect(),
            update: Some((&spec.update).into()),
            rollback: Some((&spec.rollback).into()),
            endpoint_mode: wire::EndpointMode::from(spec.endpoint_mode).into(),
            job: spec.mode.is_job().then(|| (&spec.job).into()),
            schedule: spec.schedule.as_ref().map(wire::Schedule::from),
            min_available: spec.min_available.map(wire::MinAvailable::from),
            autoscale: spec.autoscale.as_ref().map(Into::into),
            image_updates: spec.image_updates.as_ref().map(wire::ImageUpdates::from),
            stays: spec.stays,
            client_data: spec.client_data.clone(),
            scope: (!spec.scope.is_unrestricted()).then(|| (&spec.scope).into()),
            routes: Some(wire::Routes { list: spec.routes.iter().map(wire::Route::from).collect() }),
        }
    }
}

impl From<&Service> for wire::Service {
    /// Leaves the task counts zero and out what is published: the answering manager fills them in.
    fn from(service: &Service) -> Self {
        let previous_spec = service.previous.as_ref().map(|previous| previous.spec.as_ref().into());
        wire::Service { previous_spec, ..present_service(service) }
    }
}

/// The same without the spec that the service had before, for who has just changed it: it is as large as all the rest.
pub fn present_service(service: &Service) -> wire::Service {
    wire::Service {
        id: service.id.to_string(),
        version: service.version,
        created_at: service.created_at.0,
        updated_at: service.updated_at.0,
        spec: Some(service.spec.as_ref().into()),
        task_version: service.task_version,
        previous_spec: None,
        rollout: service.rollout.as_ref().map(wire::RolloutStatus::from),
        removing: service.removing,
        running_tasks: 0,
        desired_tasks: 0,
        completed_replicas: 0,
        warnings: Vec::new(),
        vips: service
            .vips
            .iter()
            .map(|(&network, &number)| (&NetworkAddress { network, number }).into())
            .collect(),
        ports: Vec::new(),
        revision: service.revision.number,
        job: service.job.as_ref().map(wire::JobStatus::from),
        cron: service.cron.as_ref().map(wire::CronStatus::from),
        autoscaling: service
            .autoscaling
            .as_ref()
            .filter(|_| service.spec.autoscale.is_some())
            .map(Into::into),
        image_watch: service.image_watch.as_deref().map(wire::ImageWatch::from),
    }
}

impl TryFrom<wire::ServiceSpec> for ServiceSpec {
    type Error = Problems;

    /// Checks every part and reports all that is wrong, each under docker's name for the option.
    fn try_from(wire: wire::ServiceSpec) -> Result<Self, Problems> {
        let mut problems = Problems::default();
        let wire = cron_labels::honour(wire, &mut problems);
        let name = problems.take(field::NAME, Name::of_service(&wire.name));
        let labels = bounds::labels(field::LABEL, wire.labels, &mut problems);
        let mode = mode(wire.mode, &mut problems);
        let priority = priority::priority(wire.priority, &mut problems);
        let task = task_spec::task_spec(wire.task.unwrap_or_default(), &mut problems);
        let ports = port::ports(wire.ports, &mut problems);
        let update = rollout::config(Direction::Update, wire.update, &mut problems);
        let rollback = rollout::config(Direction::Rollback, wire.rollback, &mut problems);
        let job = job::config(wire.job, &mut problems);
        let runs_at_changes = mode.is_job() && wire.schedule.is_none();
        let schedule = schedule::schedule(wire.schedule, mode, &job, &mut problems);
        if !mode.is_job() && job != JobConfig::default() {
            problems.add(
                field::MODE,
                "a deadline, backoff limit or TTL applies only to jobs: use replicated-job or global-job",
            );
        }
        if mode.is_job() && (&update, &rollback) != (&RolloutConfig::default(), &RolloutConfig::default()) {
            let config = if update == RolloutConfig::default() { field::ROLLBACK } else { field::UPDATE };
            problems.add(
                config.labeled("--update-parallelism"),
                "updating a job reruns it: remove the update and rollback options",
            );
        }
        if matches!(mode, ServiceMode::Global | ServiceMode::GlobalJob)
            && task.max_replicas_per_node.is_some()
        {
            problems.add(
                field::REPLICAS_MAX_PER_NODE,
                "a global service has one task per node: remove the option",
            );
        }
        placement_rules::check_mode(mode, &task.rules, &mut problems);
        // `follows::check` has better messages for a follower.
        let joins_network = task.follows.as_ref().is_some_and(|follows| follows.network);
        if !ports.is_empty() && task.network != TaskNetwork::Node && !joins_network {
            problems.add(field::PUBLISH, "conflicts with --network host or none: remove one of them");
        }
        if !task.attachments.is_empty() && task.network != TaskNetwork::Node && !joins_network {
            problems.add(
                field::NETWORK_MODE,
                "host and none cannot be combined with other networks: remove one of them",
            );
        }
        let autoscale = autoscale::autoscale(wire.autoscale, (mode, &task), &mut problems);
        let most =
            autoscale.as_ref().map_or(mode, |bounds| ServiceMode::Replicated { replicas: bounds.max_ever() });
        confinement::check_address(most, &task, [&update, &rollback], &mut problems);
        let min_available = min_available::min_available(wire.min_available, &mut problems);
        if mode.is_job() && min_available.is_some() {
            problems.add(field::MIN_AVAILABLE, "does not apply to jobs: remove the option");
        }
        let image = &task.container.image;
        let image_updates =
            image_watch::image_updates(wire.image_updates, image, runs_at_changes, &mut problems);
        let endpoint_mode = endpoint_mode(wire.endpoint_mode, &mut problems);
        autoscale::check_idle(autoscale.as_ref(), endpoint_mode, &mut problems);
        if endpoint_mode == EndpointMode::Dnsrr && ports.iter().any(|port| port.mode == PortMode::Ingress) {
            problems.add(
                field::ENDPOINT_MODE,
                "dnsrr does not support ingress ports: publish them with mode=host, or use vip",
            );
        }
        let routes = route::routes(wire.routes, &mut problems);
        bounds::total(field::Field::key("client_data"), wire.client_data.len(), &mut problems);
        let Some(name) = name else { return Err(problems) };
        let spec = ServiceSpec {
            name,
            labels,
            mode,
            priority,
            task,
            ports,
            update,
            rollback,
            endpoint_mode,
            job,
            schedule,
            min_available,
            autoscale,
            image_updates,
            stays: wire.stays,
            client_data: wire.client_data,
            scope: wire.scope.map(Into::into).unwrap_or_default(),
            routes,
        };
        follows::check(&spec, &mut problems);
        if !joins_network {
            route::check_service(&spec, &mut problems);
        }
        problems.finish(spec)
    }
}

impl From<EndpointMode> for wire::EndpointMode {
    fn from(mode: EndpointMode) -> Self {
        match mode {
            EndpointMode::Vip => wire::EndpointMode::Vip,
            EndpointMode::Dnsrr => wire::EndpointMode::Dnsrr,
        }
    }
}

fn endpoint_mode(number: i32, problems: &mut Problems) -> EndpointMode {
    match wire::EndpointMode::try_from(number) {
        Ok(wire::EndpointMode::Unspecified | wire::EndpointMode::Vip) => EndpointMode::Vip,
        Ok(wire::EndpointMode::Dnsrr) => EndpointMode::Dnsrr,
        Err(_) => {
            problems.add(field::ENDPOINT_MODE, format!("unknown mode {number}: use vip or dnsrr"));
            EndpointMode::default()
        }
    }
}

fn mode(wire: Option<wire::service_spec::Mode>, problems: &mut Problems) -> ServiceMode {
    use wire::service_spec::Mode;
    let wanted = match wire {
        Some(Mode::Global(_)) => return ServiceMode::Global,
        Some(Mode::GlobalJob(_)) => return ServiceMode::GlobalJob,
        Some(Mode::ReplicatedJob(job)) => {
            let total = replicas(job.total, problems);
            let max_concurrent = if job.max_concurrent == 0 { total } else { job.max_concurrent };
            return ServiceMode::ReplicatedJob { total, max_concurrent: max_concurrent.max(1) };
        }
        Some(Mode::Replicated(replicated)) => replicated.replicas,
        None => 1,
    };
    ServiceMode::Replicated { replicas: replicas(wanted, problems) }
}

fn replicas(replicas: u32, problems: &mut Problems) -> u32 {
    if replicas > REPLICAS_MAX {
        problems.add(field::REPLICAS, format!("{replicas} is too many: must be at most {REPLICAS_MAX}"));
    }
    replicas
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing;
    use proptest::prelude::*;
    use wire::service_spec::{Global, Mode, Replicated};

    fn nginx() -> wire::ServiceSpec {
        let container = wire::ContainerSpec { image: "nginx".into(), ..Default::default() };
        wire::ServiceSpec {
            name: "web".into(),
            task: Some(wire::TaskSpec { container: Some(container), ..Default::default() }),
            ..Default::default()
        }
    }

    fn problems_of(wire: wire::ServiceSpec) -> String {
        ServiceSpec::try_from(wire).unwrap_err().to_string()
    }

    proptest! {
        #[test]
        fn a_spec_comes_back_from_the_wire_unchanged(spec in testing::service_spec()) {
            prop_assert_eq!(ServiceSpec::try_from(wire::ServiceSpec::from(&spec)), Ok(spec));
        }
    }

    #[test]
    fn what_is_not_given_takes_dockers_defaults() {
        let spec = ServiceSpec::try_from(nginx()).unwrap();
        let mut expected = ServiceSpec {
            name: "web".parse().unwrap(),
            labels: Default::default(),
            mode: ServiceMode::Replicated { replicas: 1 },
            priority: Default::default(),
            task: Default::default(),
            ports: Vec::new(),
            update: Default::default(),
            rollback: Default::default(),
            endpoint_mode: EndpointMode::Vip,
            job: JobConfig::default(),
            schedule: None,
            min_available: None,
            autoscale: None,
            image_updates: None,
            stays: false,
            client_data: String::new(),
            scope: Default::default(),
            routes: Vec::new(),
        };
        expected.task.container.image = "nginx".into();
        assert_eq!(spec, expected);
    }

    #[test]
    fn everything_that_is_wrong_is_told_at_once() {
        let mut spec = wire::ServiceSpec {
            name: "-web".into(),
            update: Some(wire::RolloutConfig { max_failure_ratio: 2.0, ..Default::default() }),
            ports: vec![wire::PublishedPort {
                target: 80,
                mode: wire::published_port::Mode::Host.into(),
                ..Default::default()
            }],
            ..nginx()
        };
        let task = spec.task.as_mut().unwrap();
        task.limits = Some(wire::Resources { memory_bytes: 1024, ..Default::default() });
        task.constraints = vec!["node.role=manager".into()];
        task.container.as_mut().unwrap().env = vec!["NAME".into()];
        let options: Vec<String> =
            ServiceSpec::try_from(spec).unwrap_err().0.into_iter().map(|problem| problem.field).collect();
        assert_eq!(
            options,
            ["--name", "--env", "--limit-memory", "--constraint", "--publish", "--update-max-failure-ratio"]
        );
    }

    #[test]
    fn a_spec_without_an_image_says_that_one_is_needed() {
        let problems = problems_of(wire::ServiceSpec { task: None, ..nginx() });
        assert!(problems.starts_with("IMAGE: an image is required"), "{problems}");
    }

    #[test]
    fn more_than_a_million_replicas_are_refused() {
        let spec =
            |replicas| wire::ServiceSpec { mode: Some(Mode::Replicated(Replicated { replicas })), ..nginx() };
        assert!(ServiceSpec::try_from(spec(REPLICAS_MAX)).is_ok());
        assert_eq!(
            problems_of(spec(REPLICAS_MAX + 1)),
            "--replicas: 1000001 is too many: must be at most 1000000"
        );
    }

    #[test]
    fn a_job_runs_all_its_tasks_at_once_unless_fewer_are_asked_for_and_has_no_rollouts() {
        use wire::service_spec::{GlobalJob, ReplicatedJob};
        let job = |max_concurrent| {
            let mode = Some(Mode::ReplicatedJob(ReplicatedJob { total: 5, max_concurrent }));
            ServiceSpec::try_from(wire::ServiceSpec { mode, ..nginx() }).unwrap().mode
        };
        assert_eq!(job(0), ServiceMode::ReplicatedJob { total: 5, max_concurrent: 5 });
        assert_eq!(job(2), ServiceMode::ReplicatedJob { total: 5, max_concurrent: 2 });
        let deadline = Some(wire::JobConfig { deadline_ms: Some(0), ..Default::default() });
        let update = Some(wire::RolloutConfig { parallelism: 7, ..Default::default() });
        let mode = Some(Mode::GlobalJob(GlobalJob {}));
        let problems = problems_of(wire::ServiceSpec { mode, job: deadline, update, ..nginx() });
        assert!(problems.contains("--job-deadline: must be greater than 0s"), "{problems}");
        assert!(problems.contains("updating a job reruns it"), "{problems}");
        let bounded = Some(wire::JobConfig { backoff_limit: Some(1), ..Default::default() });
        let problems = problems_of(wire::ServiceSpec { job: bounded, ..nginx() });
        assert!(problems.contains("applies only to jobs: use replicated-job or global-job"), "{problems}");
    }

    #[test]
    fn options_that_contradict_each_other_are_refused() {
        let mut global = wire::ServiceSpec { mode: Some(Mode::Global(Global {})), ..nginx() };
        global.task.as_mut().unwrap().max_replicas_per_node = 1;
        assert!(problems_of(global).starts_with("--replicas-max-per-node: "));

        let port = wire::PublishedPort {
            published: 80,
            target: 80,
            mode: wire::published_port::Mode::Host.into(),
            ..Default::default()
        };
        let mut unconnected = wire::ServiceSpec { ports: vec![port], ..nginx() };
        unconnected.task.as_mut().unwrap().network = wire::TaskNetwork::None.into();
        assert!(problems_of(unconnected).starts_with("--publish: conflicts with --network host or none"));
    }
}
