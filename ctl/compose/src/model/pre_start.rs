//! Expands `pre_start` into a chain of jobs that the service depends on.

use super::{
    Condition, Dependency, Deploy, Healthcheck, Mount, Placement, Project, Resources, Service,
    project::SERVICES_MAX, service::command,
};
use crate::{fields::Fields, node::Node, place::At, report::Report};
use std::mem;

/// An entry of `pre_start`. It inherits from the service what it does not set, except for the command.
#[derive(Debug, Clone, PartialEq)]
pub struct PreStart {
    at: At<()>,
    image: Option<At<String>>,
    entrypoint: Option<Vec<At<String>>>,
    command: Vec<At<String>>,
    environment: Vec<(String, At<String>)>,
    user: Option<At<String>>,
    working_dir: Option<At<String>>,
    privileged: Option<At<bool>>,
}

/// The origin of a job that was expanded from `pre_start`.
#[derive(Debug, Clone, PartialEq)]
pub struct StepOf {
    /// The key of the service that has the entry.
    pub service: String,
    /// Whether the job runs that service's image.
    pub shares_image: bool,
}

pub(super) fn read(service: &Fields, node: &Node) -> Vec<PreStart> {
    let entry = |fields: Fields| {
        if let Some(key) = fields.truth("per_replica").filter(|key| key.value) {
            let message = "true is not supported, because a step runs once for the whole service: move the command into the entrypoint";
            fields.report.error(&key.place, &key.path, message);
        }
        let step = PreStart {
            at: At { value: (), place: fields.place.clone(), path: fields.path.clone() },
            image: fields.nonempty_text("image"),
            entrypoint: fields.get("entrypoint").map(|_| command(&fields, "entrypoint")),
            command: command(&fields, "command"),
            environment: fields.pairs("environment"),
            user: fields.text_or_number("user"),
            working_dir: fields.text("working_dir"),
            privileged: fields.truth("privileged"),
        };
        fields.finish();
        step
    };
    // Each entry becomes a copy of the service.
    let entries = service.list("pre_start").into_iter();
    entries.take_while(|it| service.report.has_room(node.weight(), it.place)).map(entry).collect()
}

impl Project {
    /// Adds a job `SERVICE-pre-start-N` for each entry. The first has the service's dependencies, and the service awaits the last.
    pub(crate) fn expand_pre_start(&mut self, report: &Report) {
        let owners = self.services.values().filter(|service| !service.pre_start.is_empty());
        let owners: Vec<Service> = owners.cloned().collect();
        for mut service in owners {
            let mut depends_on = service.depends_on.clone();
            for (index, step) in mem::take(&mut service.pre_start).into_iter().enumerate() {
                let key = step.at.with(format!("{}-pre-start-{}", service.key.value, index + 1));
                if let Some(message) = self.obstacle(&service, &key) {
                    return report.error(&key.place, &key.path, message);
                }
                self.services.insert(key.value.clone(), job(&service, step, key.clone(), depends_on));
                let condition = Condition::CompletedSuccessfully;
                depends_on = vec![Dependency { service: key, condition, required: true, restart: false }];
            }
            service.depends_on.extend(depends_on);
            self.services.insert(service.key.value.clone(), service);
        }
    }

    /// Returns why a job with this key cannot stand in for a step of the service.
    fn obstacle(&self, service: &Service, key: &str) -> Option<String> {
        let is_templated = |mount: &Mount| {
            let volume = mount.source.as_ref().and_then(|source| self.volumes.get(&source.value));
            let name = volume.and_then(|volume| volume.name.as_ref()).or(mount.source.as_ref());
            name.is_some_and(|name| name.contains("{{"))
        };
        let is_per_node = |mount: &Mount| service.is_global() && mount.source.is_some() && !mount.read_only;
        Some(if self.any_service(key).is_some() {
            format!("the step's name `{key}` is that of another service: rename that service")
        } else if self.services.len() >= SERVICES_MAX {
            format!("services and steps exceed the limit of {SERVICES_MAX} per stack: split the stack")
        } else if let Some(follows) = &service.follows {
            format!(
                "a step runs once, so it cannot join the tasks of `{}`: move the command into the entrypoint",
                follows.owner.value
            )
        } else if service.deploy.schedule.is_some() || service.deploy.follow_image.is_some() {
            "a step runs in a deployment, not before a scheduled run or an automatic image update: move the command into the entrypoint".to_owned()
        } else {
            let mount = service.mounts.iter().find(|mount| is_templated(mount) || is_per_node(mount))?;
            format!(
                "a step runs once, but each task can have its own data at {}: move the command into the entrypoint",
                mount.target.value
            )
        })
    }
}

fn job(service: &Service, step: PreStart, key: At<String>, depends_on: Vec<Dependency>) -> Service {
    let mut job = Service {
        key,
        depends_on,
        step_of: Some(StepOf { service: service.key.value.clone(), shares_image: step.image.is_none() }),
        command: step.command,
        user: step.user.or_else(|| service.user.clone()),
        working_dir: step.working_dir.or_else(|| service.working_dir.clone()),
        deploy: job_deploy(&service.deploy, &step.at),
        healthcheck: Some(disabled_healthcheck(&step.at)),
        build: None,
        container_name: None,
        post_start: Vec::new(),
        pre_stop: Vec::new(),
        ports: Vec::new(),
        routes: Vec::new(),
        restart: None,
        ..service.clone()
    };
    if step.image.is_some() {
        (job.image, job.pull_policy) = (step.image, None);
    }
    if let Some(entrypoint) = step.entrypoint {
        job.clears_entrypoint = entrypoint.iter().all(|word| word.is_empty());
        job.entrypoint = if job.clears_entrypoint { Vec::new() } else { entrypoint };
    }
    job.environment.retain(|(name, _)| step.environment.iter().all(|(own, _)| own != name));
    job.environment.extend(step.environment);
    job.confinement.privileged = step.privileged.or(job.confinement.privileged.take());
    job.confinement.mac_address = None;
    for attachment in &mut job.networks {
        attachment.aliases.clear();
        attachment.ipv4_address = None;
    }
    job
}

/// Keeps the service's choice of nodes and its limits. A step runs beside the old tasks, so it reserves no CPU or memory.
fn job_deploy(service: &Deploy, at: &At<()>) -> Deploy {
    let Placement { constraints, tolerations, .. } = service.placement.clone();
    Deploy {
        mode: Some(at.with("replicated-job".to_owned())),
        endpoint_mode: service.endpoint_mode.clone(),
        placement: Placement { constraints, tolerations, ..Default::default() },
        limits: service.limits.clone(),
        reservations: Resources { cpus: None, memory: None, ..service.reservations.clone() },
        ..Default::default()
    }
}

fn disabled_healthcheck(at: &At<()>) -> Healthcheck {
    Healthcheck {
        at: at.clone(),
        test: Vec::new(),
        interval: None,
        timeout: None,
        retries: None,
        start_period: None,
        start_interval: None,
        disable: Some(at.with(true)),
    }
}
