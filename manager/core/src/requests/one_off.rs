//! Derives the one-off job of `service run` from a service.
//!
//! The leader does this, because clients see neither registry credentials, nor volume passwords, nor volume bindings.

use crate::{
    queries::failover::is_lost_replica,
    state::{State, derived::claims::claims},
};
use proto::{
    model::{
        ContainerSpec, JobConfig, Mount, MountKind, Name, NodeId, Probe, ProbeKind, RestartCondition,
        Service, ServiceId, ServiceMode, ServiceSpec, SlotKey, TaskSpec, TaskState, Template, TemplateField,
        job::ONE_OFF_LABEL, name::NAME_CHARS_MAX, sent_paths::SENT_LABEL, stack::STACK_LABEL,
    },
    wire::RunServiceRequest,
};
use std::time::Duration;

/// How long an ended job stays, so that its client can read why it failed.
const TTL: Duration = Duration::from_secs(10);

/// Returns the spec of the job `id`. The values from the request are not validated.
pub fn spec(state: &State, source: &Service, id: ServiceId, request: &RunServiceRequest) -> ServiceSpec {
    let mut task = source.spec.task.clone();
    remove_serving_options(&mut task);
    // As with `docker compose run`, the job has its own anonymous volumes.
    task.container.mounts = task.container.mounts.into_iter().map(Mount::per_task).collect();
    let (slot, node) = data_location(state, source);
    fill_templates(&mut task.container, source, slot);
    if let Some(node) = node {
        task.constraints = vec![format!("node.id=={node}").parse().expect("an ID is a valid value")];
    }
    apply_overrides(&mut task.container, request);
    // Other labels could give the job a schedule, or the traffic of an external proxy.
    let mut labels = source.spec.labels.clone();
    labels.retain(|key, _| {
        [STACK_LABEL, SENT_LABEL, proto::hidden_values::SUBSTITUTED_LABEL].contains(&key.as_str())
    });
    labels.insert(ONE_OFF_LABEL.to_owned(), source.spec.name.to_string());
    ServiceSpec {
        name: job_name(&source.spec.name, id),
        labels,
        mode: ServiceMode::ReplicatedJob { total: 1, max_concurrent: 1 },
        priority: Default::default(),
        task,
        ports: Vec::new(),
        update: Default::default(),
        rollback: Default::default(),
        job: JobConfig { ttl: Some(TTL), ..Default::default() },
        schedule: None,
        min_available: None,
        autoscale: None,
        image_updates: None,
        stays: false,
        client_data: String::new(),
        routes: Vec::new(),
        ..ServiceSpec::clone(&source.spec)
    }
}

/// Removes restarts, probes, the service's network identity, and the rules that would keep a task away from its replicas.
fn remove_serving_options(task: &mut TaskSpec) {
    task.restart.condition = RestartCondition::None;
    task.container.health = Probe { kind: ProbeKind::Disabled, ..Default::default() };
    (task.container.startup, task.container.readiness) = (None, None);
    task.container.confinement.mac_address = None;
    for attachment in &mut task.attachments {
        attachment.aliases.clear();
        attachment.ipv4_address = None;
    }
    task.reservations = Default::default();
    task.rules.anti_affinities.clear();
}

/// Returns the slot whose data the job gets, which is the first that runs, and the node with that data.
fn data_location(state: &State, source: &Service) -> (SlotKey, Option<NodeId>) {
    let spec = &*source.spec;
    let placed = state
        .tasks_of(source.id)
        .filter(|task| task.is_runnable() && task.node.is_some() && !is_lost_replica(state, task));
    let first = placed.min_by_key(|task| (task.status.state != TaskState::Running, task.slot));
    let slot = first.map_or(SlotKey::Replica(u32::from(!spec.mode.is_job())), |task| task.slot);
    let bound = state.homes_of(spec, slot).next().map(|(_, node)| node);
    let assigned = first.and_then(|task| task.node).filter(|_| claims(spec).next().is_some());
    (slot, bound.or(assigned))
}

/// Expands the service and slot fields in variables and mount sources, which would otherwise refer to the job.
fn fill_templates(container: &mut ContainerSpec, source: &Service, slot: SlotKey) {
    let value = |field: &TemplateField| match field {
        TemplateField::ServiceId => source.id.to_string(),
        TemplateField::ServiceName => source.spec.name.to_string(),
        TemplateField::ServiceLabel(key) => {
            source.spec.labels.get(key).map(|it| Template::escape(it)).unwrap_or_default()
        }
        TemplateField::TaskSlot => slot.to_string(),
        other => format!("{{{{{other}}}}}"),
    };
    let mounts = container.mounts.iter_mut().filter_map(|mount| match &mut mount.kind {
        MountKind::Bind { source, .. } => Some(source),
        MountKind::Volume { name, .. } => name.as_mut(),
        MountKind::Tmpfs { .. } => None,
    });
    for text in mounts.chain(&mut container.env) {
        // Escaped braces would not survive a second expansion on the node.
        if !Template::has_escape(text)
            && let Ok(template) = text.parse::<Template>()
        {
            *text = template.fill(value);
        }
    }
}

fn apply_overrides(container: &mut ContainerSpec, request: &RunServiceRequest) {
    if !request.entrypoint.is_empty() {
        container.entrypoint.clone_from(&request.entrypoint);
        container.args.clear();
    }
    if !request.args.is_empty() {
        container.args.clone_from(&request.args);
    }
    for variable in &request.env {
        container.env.retain(|old| old.split('=').next() != variable.split('=').next());
        container.env.push(Template::escape(variable));
    }
    for (field, value) in [(&mut container.user, &request.user), (&mut container.workdir, &request.workdir)] {
        if !value.is_empty() {
            *field = Some(value.clone());
        }
    }
    (container.stdin_open, container.tty) = (request.stdin, request.tty);
}

fn job_name(service: &Name, id: ServiceId) -> Name {
    let id = id.to_string();
    let suffix = format!("-run-{}", &id[id.len() - 6..]);
    let prefix: String = service.as_str().chars().take(NAME_CHARS_MAX - suffix.len()).collect();
    format!("{prefix}{suffix}").parse().expect("the suffix completes any prefix of a name")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        requests::service::create,
        testing::{TestHarness, node, service},
    };

    fn run(harness: &mut TestHarness, source: ServiceId) -> ServiceId {
        let id = ServiceId::from_bits(987_654_321);
        let spec = spec(&harness.state, &harness.service(source), id, &Default::default());
        let transaction = create(&harness.state, id, spec, harness.now).unwrap();
        harness.apply(&transaction);
        id
    }

    #[test]
    fn the_job_gets_the_first_slots_volume_on_its_node_and_leaves_no_binding() {
        let mut harness = TestHarness::new();
        let home = harness.add(node(1));
        let db = service("db").volume("{{.Service.Name}}-{{.Task.Slot}}");
        let db = harness.create(db.host_port(5432).anti_affinity("service==db"));
        harness.settle();
        harness.add(node(2));
        let job = run(&mut harness, db);
        harness.run_for(Duration::from_secs(5));
        let task = harness.live(job).remove(0);
        assert_eq!(task.node, Some(home));
        assert_eq!(claims(&task.spec).map(|claim| claim.source).collect::<Vec<_>>(), ["db-1"]);
        assert!(harness.state.slots_with_data(&task.spec.name).is_empty());
    }

    #[test]
    fn a_job_that_no_node_can_run_is_removed() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let web = harness.create(service("web").constraint("node.labels.missing==1"));
        let job = run(&mut harness, web);
        harness.run_for(Duration::from_secs(120));
        assert!(harness.state.service(job).is_none());
    }
}
