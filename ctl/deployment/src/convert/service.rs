//! Converts a Compose service to a spec.

use super::{
    autoscale, builds, container,
    converter::{Converter, unless_default},
    devices, fixed_addresses, follows, kernel_options, logging,
    networks::Networks,
    payloads, placement,
    ports::ChosenPorts,
    resources, rollout, routes, schedule,
    spec::{NAMESPACE, scoped},
};
use crate::{
    parse::{choice, entrypoint},
    spec::{image_updates, task},
};
use compose::{
    At,
    model::{Deploy, Project, Service},
};
use proto::{
    model::{
        self, MinAvailable, Preemption, Priority, field_path as field, name::SERVICE_NAME_CHARS_MAX,
        stack::PRE_START_LABEL,
    },
    wire::{
        self,
        service_spec::{Mode, Replicated},
    },
};

/// The label that has the image as the file names it.
pub const IMAGE: &str = "com.docker.stack.image";

/// Returns the spec of a service, and reports its errors.
pub fn service_spec(
    service: &Service,
    stack: &str,
    project: &Project,
    networks: &Networks,
    ports: &ChosenPorts,
    cx: &mut Converter,
) -> Option<wire::ServiceSpec> {
    let (image, deploy) = (image(service, stack, project, cx)?, &service.deploy);
    let mut task = wire::TaskSpec {
        container: Some(container::convert(service, &image, stack, project, cx)),
        restart: rollout::restart_policy(service, cx),
        log: service.logging.as_ref().and_then(|logging| logging::convert(logging, cx)),
        follows: follows::convert(service, stack, cx),
        ..Default::default()
    };
    resources::set(service, &mut task, cx);
    kernel_options::set(service, &mut task, cx);
    devices::set(service, &mut task, cx);
    placement::set(service, stack, project, &mut task, cx);
    networks.connect(service, &mut task, cx);
    fixed_addresses::set(service, networks, &mut task, cx);

    let mut labels = cx.labels(field::LABEL, &deploy.labels);
    labels.extend([(IMAGE.to_owned(), image.value), (NAMESPACE.to_owned(), stack.to_owned())]);
    labels.extend(service.step_of.iter().map(|it| (PRE_START_LABEL.to_owned(), scoped(stack, &it.service))));
    labels.extend(routes::exposed_ports_label(service));
    schedule::check_labels(deploy, &labels, cx);
    let ports = ports.publish(service, project, &mut labels, cx);
    let endpoint_mode = cx.parse(field::ENDPOINT_MODE, &deploy.endpoint_mode, choice::endpoint_mode);
    let min_available = cx.parse(field::MIN_AVAILABLE, &deploy.min_available, str::parse::<MinAvailable>);
    let mut spec = wire::ServiceSpec {
        name: scoped(stack, &service.key),
        labels,
        mode: Some(mode(deploy, cx)),
        task: Some(task),
        ports,
        update: deploy.update_config.as_ref().and_then(|config| rollout::update(config, cx)),
        rollback: deploy.rollback_config.as_ref().and_then(|config| rollout::rollback(config, cx)),
        endpoint_mode: endpoint_mode.unwrap_or_default().into(),
        job: schedule::job_limits(deploy, cx),
        schedule: deploy.schedule.as_ref().and_then(|schedule| schedule::convert(schedule, cx)),
        min_available: min_available.filter(|min| !min.is_zero()).map(Into::into),
        autoscale: deploy.autoscale.as_ref().and_then(|autoscale| autoscale::convert(autoscale, cx)),
        image_updates: cx.parse_strict(field::FOLLOW_IMAGE, &deploy.follow_image, |text| {
            image_updates::read(if text.is_empty() { image_updates::DEFAULT_INTERVAL } else { text })
        }),
        priority: priority(deploy, cx),
        stays: deploy.rebalance.as_deref() == Some(&false),
        client_data: String::new(),
        scope: None,
        // Never absent, which would keep the routes of the deployed service.
        routes: Some(routes::convert(service, stack, project, cx)),
    };
    docker_core::service::spell_constraints(
        &mut spec,
        deploy.placement.constraints.iter().map(|it| &it.value),
    );
    if spec.name.len() > SERVICE_NAME_CHARS_MAX {
        let message = format!(
            "with the stack's name, it has {} characters, and the limit is {SERVICE_NAME_CHARS_MAX}: use a shorter stack name or key",
            spec.name.len()
        );
        cx.reject(field::NAME, &service.key, message);
    }
    validate(spec.clone(), cx);
    // This moves the command, so it follows the validation of the command's entries.
    if service.clears_entrypoint {
        entrypoint::clear(spec.task.get_or_insert_default().container.get_or_insert_default());
    }

    Some(spec)
}

fn image(service: &Service, stack: &str, project: &Project, cx: &mut Converter) -> Option<At<String>> {
    let service = service.image_owner().and_then(|key| project.services.get(key)).unwrap_or(service);
    match (&service.image, &service.build) {
        (Some(image), _) => Some(image.clone()),
        // The repository is a placeholder until the image is built.
        (None, Some(build)) => {
            let input = builds::input(service, build, project, stack, None, cx.report);
            Some(service.key.with(input.options.repository))
        }
        (None, None) => {
            let message = "an image is required: add image: NAME or build: DIRECTORY";
            cx.reject(field::IMAGE, &service.key, message);
            None
        }
    }
}

fn mode(deploy: &Deploy, cx: &mut Converter) -> Mode {
    let mut mode = cx
        .parse(field::MODE, &deploy.mode, task::mode)
        .unwrap_or(Mode::Replicated(Replicated { replicas: 1 }));
    if let Some(replicas) = &deploy.replicas {
        cx.record(field::REPLICAS, replicas);
        match &mut mode {
            Mode::Replicated(replicated) => replicated.replicas = replicas.value,
            Mode::ReplicatedJob(job) => job.total = replicas.value,
            Mode::Global(_) | Mode::GlobalJob(_) => {}
        }
    }
    mode
}

fn priority(deploy: &Deploy, cx: &mut Converter) -> Option<wire::Priority> {
    let preemption =
        cx.parse(field::PRIORITY.child("never_preempts"), &deploy.preemption, str::parse::<Preemption>);
    unless_default(wire::Priority {
        value: cx.parse(field::PRIORITY, &deploy.priority, Priority::read_value).unwrap_or_default(),
        never_preempts: preemption == Some(Preemption::Never),
    })
}

/// Validates a spec as the managers do, except for the names that only they can resolve.
fn validate(mut spec: wire::ServiceSpec, cx: &Converter) {
    let task = spec.task.get_or_insert_default();
    task.attachments.clear();
    payloads::stand_in(task.container.get_or_insert_default());
    cx.report_problems(model::ServiceSpec::try_from(spec).err());
}
