//! Response body for listing containers.

use crate::{
    container::{
        names::{is_own, runs},
        parts::{Endpoint, KnownContainer, health, labels, own_ports, slashed_name, state},
    },
    filters::Filters,
    times::in_words,
    words,
};
use proto::wire::{ContainerProgram, PublishedPort, Task};
use serde::Serialize;
use std::{collections::BTreeMap, time::Duration};

/// The keys that the list can be filtered by.
pub const FILTERS: &[&str] =
    &["ancestor", "exited", "health", "id", "is-task", "label", "name", "network", "status", "volume"];

/// A container in the list.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListedContainer {
    id: String,
    names: [String; 1],
    image: String,
    #[serde(rename = "ImageID")]
    image_id: String,
    command: String,
    /// Seconds since 1970.
    created: i64,
    ports: Vec<Port>,
    labels: BTreeMap<String, String>,
    state: &'static str,
    status: String,
    host_config: HostConfig,
    network_settings: NetworkSettings,
    mounts: Vec<Mount>,
}

#[derive(Debug, Serialize)]
struct Port {
    #[serde(rename = "IP", skip_serializing_if = "String::is_empty")]
    ip: String,
    #[serde(rename = "PrivatePort")]
    private: u32,
    #[serde(rename = "PublicPort")]
    public: u32,
    #[serde(rename = "Type")]
    protocol: &'static str,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct HostConfig {
    network_mode: &'static str,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct NetworkSettings {
    networks: BTreeMap<String, Endpoint>,
}

/// A mount as containers have it.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Mount {
    r#type: &'static str,
    #[serde(skip_serializing_if = "String::is_empty")]
    name: String,
    source: String,
    destination: String,
    mode: &'static str,
    #[serde(rename = "RW")]
    is_writable: bool,
    propagation: &'static str,
}

/// Those that match, the newest first; without `all` only those that run.
pub fn listed(
    containers: Vec<KnownContainer>,
    filters: &Filters,
    all: bool,
    limit: Option<usize>,
    now_ms: i64,
) -> Vec<ListedContainer> {
    chosen(containers, filters, all, limit).iter().map(|known| ListedContainer::new(known, now_ms)).collect()
}

/// Those that are to be listed.
pub fn chosen(
    mut containers: Vec<KnownContainer>,
    filters: &Filters,
    all: bool,
    limit: Option<usize>,
) -> Vec<KnownContainer> {
    let is_any = all || limit.is_some() || !filters.values("status").is_empty();
    containers.retain(|known| (is_any || runs(&known.task())) && matches(known, filters));
    containers.sort_by_key(|known| std::cmp::Reverse(known.task().created_at));
    containers.truncate(limit.unwrap_or(usize::MAX));
    containers
}

fn matches(known: &KnownContainer, filters: &Filters) -> bool {
    let (task, labels) = (known.task(), labels(&known.task()));
    let status = task.status.clone().unwrap_or_default();
    let image = image(&task);
    let mounts = mounts(&task);
    filters.any("id", |part| task.id.starts_with(part))
        && filters.any("name", |part| slashed_name(&task).contains(part.trim_matches(['^', '$'])))
        && filters.any("status", |word| state(&task) == word)
        && filters.any("health", |word| health(&status) == word)
        && filters.any("exited", |code| status.exit_code.is_some_and(|known| known.to_string() == code))
        && filters.any("is-task", |word| matches!(word, "true" | "1") != is_own(&task))
        && filters.any("ancestor", |name| image == name || image.split([':', '@']).next() == Some(name))
        && filters.any("network", |wanted| {
            let named = |id: &String| known.network_names.get(id).is_some_and(|name| name == wanted);
            task.addresses.iter().any(|address| address.network_id == wanted || named(&address.network_id))
        })
        && filters.any("volume", |wanted| {
            mounts
                .iter()
                .any(|mount| [&mount.name, &mount.destination].into_iter().any(|name| name == wanted))
        })
        && filters.labels("label", |name| labels.get(name).map(String::as_str))
}

impl ListedContainer {
    fn new(known: &KnownContainer, now_ms: i64) -> Self {
        let task = known.task();
        ListedContainer {
            names: [slashed_name(&task)],
            image: image(&task),
            image_id: String::new(),
            command: command(known),
            created: task.created_at / 1000,
            ports: own_ports(&task).map(Port::from).collect(),
            labels: labels(&task),
            state: state(&task),
            status: status(&task, now_ms),
            host_config: HostConfig { network_mode: "default" },
            network_settings: NetworkSettings { networks: known.endpoints() },
            mounts: mounts(&task),
            id: task.id,
        }
    }
}

impl Mount {
    /// What is mounted: a volume's name or a path.
    pub fn shown(&self) -> &str {
        if self.name.is_empty() { &self.source } else { &self.name }
    }
}

/// What runs in a container: as it was started, if its node is asked and still knows; else as far as its service says.
pub fn program(known: &KnownContainer) -> ContainerProgram {
    known.container.program.clone().unwrap_or_else(|| {
        let spec = known.task().spec.and_then(|spec| spec.task?.container).unwrap_or_default();
        ContainerProgram {
            args: [&spec.entrypoint[..], &spec.args[..]].concat(),
            env: spec.env,
            workdir: spec.workdir,
            hostname: spec.hostname,
        }
    })
}

/// The same as docker's list has it: what has spaces is in quotation marks.
pub fn command(known: &KnownContainer) -> String {
    let quoted =
        program(known).args.into_iter().enumerate().map(|(nth, arg)| match nth > 0 && arg.contains(' ') {
            true => format!("'{arg}'"),
            false => arg,
        });
    quoted.collect::<Vec<_>>().join(" ")
}

/// The image as its service names it.
pub fn image(task: &Task) -> String {
    let container = task.spec.as_ref().and_then(|spec| spec.task.as_ref()?.container.as_ref());
    container.map(|container| container.image.clone()).unwrap_or_default()
}

/// What its service mounts.
pub fn mounts(task: &Task) -> Vec<Mount> {
    let container = task.spec.as_ref().and_then(|spec| spec.task.as_ref()?.container.as_ref());
    let mount = |mount: &proto::wire::Mount| {
        let r#type = words::mount(mount.kind());
        let (name, source) = match r#type {
            "volume" => (mount.source.clone(), String::new()),
            _ => (String::new(), mount.source.clone()),
        };
        let (destination, is_writable) = (mount.target.clone(), !mount.read_only);
        Mount { r#type, name, source, destination, mode: "", is_writable, propagation: "" }
    };
    container.into_iter().flat_map(|container| &container.mounts).map(mount).collect()
}

/// How a container is, in docker's words: `Up 5 minutes`.
pub fn status(task: &Task, now_ms: i64) -> String {
    let status = task.status.clone().unwrap_or_default();
    let since = |at: i64| in_words(Duration::from_millis(u64::try_from(now_ms - at).unwrap_or(0)));
    match state(task) {
        "running" => {
            let up = since(status.running_at.unwrap_or(status.at));
            match health(&status) {
                "none" => format!("Up {up}"),
                word => format!("Up {up} ({word})"),
            }
        }
        "exited" => format!("Exited ({}) {} ago", status.exit_code.unwrap_or_default(), since(status.at)),
        _ => "Created".to_owned(),
    }
}

impl From<&PublishedPort> for Port {
    fn from(port: &PublishedPort) -> Self {
        let ip = if port.host_ip.is_empty() { "0.0.0.0" } else { &port.host_ip };
        let protocol = words::protocol(port.protocol());
        Port { ip: ip.to_owned(), private: port.target, public: port.published, protocol }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::{ContainerSpec, LocalContainer, TaskSpec, TaskState, TaskStatus};
    use serde_json::json;

    fn known(id: &str, state: TaskState, at: i64) -> KnownContainer {
        let exit_code = (state == TaskState::Failed).then_some(3);
        let status = TaskStatus { state: state.into(), at, exit_code, ..Default::default() };
        let spec = proto::wire::ServiceSpec { name: "web".into(), ..Default::default() };
        let (id, slot) = (id.to_owned(), "1".to_owned());
        let task =
            Task { id, slot, spec: Some(spec), created_at: at, status: Some(status), ..Default::default() };
        let program = ContainerProgram { args: vec!["sleep".into(), "5".into()], ..Default::default() };
        let container = LocalContainer { task: Some(task), program: Some(program), ..Default::default() };
        KnownContainer { container, ..Default::default() }
    }

    #[test]
    fn only_those_that_run_are_listed_unless_others_are_asked_for() {
        let all = || vec![known("a", TaskState::Failed, 1_000), known("b", TaskState::Running, 2_000)];
        let list = |filters: &[(&str, &str)], is_all, limit| {
            let filters =
                Filters::new(filters.iter().map(|(key, value)| (key.to_string(), value.to_string())));
            let listed = listed(all(), &filters, is_all, limit, 62_000);
            serde_json::to_value(listed).unwrap()
        };
        let running = list(&[], false, None);
        assert_eq!(running.as_array().unwrap().len(), 1);
        assert_eq!(
            (&running[0]["Id"], &running[0]["Names"], &running[0]["Command"], &running[0]["Status"]),
            (&json!("b"), &json!(["/web.1.b"]), &json!("sleep 5"), &json!("Up About a minute"))
        );
        assert_eq!(list(&[], true, None)[1]["Status"], "Exited (3) About a minute ago");
        assert_eq!(list(&[("status", "exited")], false, None)[0]["Id"], "a");
        assert_eq!(list(&[("exited", "0")], true, None), json!([]));
        assert_eq!(list(&[("label", "com.docker.swarm.task.id=a")], false, Some(1))[0]["Id"], "a");
    }

    #[test]
    fn a_container_from_before_the_machines_last_start_shows_what_its_service_says() {
        let mut known = known("a", TaskState::Failed, 1_000);
        known.container.program = None;
        let container = ContainerSpec { args: vec!["sleep".into(), "7".into()], ..Default::default() };
        let spec = known.container.task.as_mut().and_then(|task| task.spec.as_mut()).unwrap();
        spec.task = Some(TaskSpec { container: Some(container), ..Default::default() });
        assert_eq!(command(&known), "sleep 7");
    }
}
