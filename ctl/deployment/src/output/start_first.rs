//! The notice for a service whose start-first updates fall back to stop-first, or overlap on a host directory.

use crate::frontend::Notice;
use docker_core::words;
use proto::{
    model::{
        Mount, MountKind, Template, TemplateField,
        mount_options::{ANYWHERE_LABEL, SHARED_LABEL},
        project_files::PATH_LABEL,
        writers::{is_shared, is_system_path},
    },
    wire::{self, Service, ServiceSpec, published_port::Mode, rollout_config::Order, service_spec},
};
use std::path::Path;

/// Returns the notice if a volume or a host-mode port prevents start-first updates, or if they run two writers.
pub fn notice(service: &Service) -> Option<Notice> {
    let spec = service.spec.as_ref().filter(|_| service.job.is_none())?;
    spec.update.as_ref().filter(|update| update.order() == Order::StartFirst)?;
    match volume_cause(spec).or_else(|| device_cause(spec)).or_else(|| port_cause(spec)) {
        Some(cause) => Some(Notice::Note(format!("service {}: {cause}", spec.name))),
        None => overlap_warning(spec).map(Notice::Warning),
    }
}

fn volume_cause(spec: &ServiceSpec) -> Option<String> {
    // The anonymous volumes of a service that did not ask for start-first have their own notice.
    let is_default = spec.update.is_some_and(|update| update.order_is_default);
    let mounts = spec.task.as_ref()?.container.as_ref()?.mounts.iter();
    let (mount, volume) = mounts
        .filter(|it| !is_default || it.anonymous_origin().is_none())
        .find_map(|mount| Some((mount, exclusive_volume(mount)?)))?;
    let exception =
        if spec.min_available.is_some() { ", unless --min-available covers all replicas" } else { "" };
    if let Some(path) = mount.volume.as_ref().and_then(|options| options.labels.get(PATH_LABEL)) {
        return Some(format!(
            "a task that writes to {path} is replaced stop-first instead of start-first: mount it with :ro, and keep \
             what tasks write in a named volume with the label {SHARED_LABEL}=true"
        ));
    }
    Some(format!(
        "a task that writes to volume {volume} is replaced stop-first instead of start-first{exception}: if two tasks \
         can write to it at once, give the volume the label {SHARED_LABEL}=true"
    ))
}

/// Returns the name of a node-local volume that a task must release before its replacement starts.
fn exclusive_volume(mount: &wire::Mount) -> Option<String> {
    let mount = Mount::try_from(mount.clone()).ok()?;
    let MountKind::Volume { options, .. } = &mount.kind else { return None };
    let name = mount.exclusive_volume().filter(|_| !options.is_elsewhere())?;
    common_to_tasks(name)
}

/// Returns a name or path, unless its template gives each task its own.
fn common_to_tasks(name: &str) -> Option<String> {
    let template: Template = name.parse().ok()?;
    let of_task = |task: &str| {
        template.fill(|field| match field {
            TemplateField::TaskId | TemplateField::TaskName => task.to_owned(),
            _ => String::new(),
        })
    };
    (of_task("old") == of_task("new")).then(|| name.to_owned())
}

fn checked_mounts(spec: &ServiceSpec) -> Vec<Mount> {
    let container = spec.task.as_ref().and_then(|task| task.container.as_ref());
    container
        .into_iter()
        .flat_map(|it| &it.mounts)
        .filter_map(|it| Mount::try_from(it.clone()).ok())
        .collect()
}

/// Returns the cause for a volume that binds a host directory, and holds its slot.
fn device_cause(spec: &ServiceSpec) -> Option<String> {
    let is_replicated = matches!(spec.mode, None | Some(service_spec::Mode::Replicated(_)));
    let volume = checked_mounts(spec).iter().find_map(|mount| {
        let MountKind::Volume { options, .. } = &mount.kind else { return None };
        options.host_directory().filter(|_| is_replicated && !options.says(ANYWHERE_LABEL))?;
        common_to_tasks(mount.exclusive_volume()?)
    })?;
    Some(format!(
        "a task that writes to volume {volume} is replaced stop-first instead of start-first if that is on a local disk: \
         if two tasks can write to it at once, give the volume the label {SHARED_LABEL}=true"
    ))
}

/// Warns of two writers of a host directory. Stopping first would add downtime to existing services that only log there.
fn overlap_warning(spec: &ServiceSpec) -> Option<String> {
    let container = spec.task.as_ref()?.container.as_ref()?;
    if is_shared(&spec.labels.clone().into_iter().collect())
        || is_shared(&container.labels.clone().into_iter().collect())
    {
        return None;
    }
    let path = checked_mounts(spec).iter().find_map(|mount| {
        let path = match &mount.kind {
            MountKind::Bind { source, .. } if !mount.read_only => source.as_str(),
            MountKind::Volume { options, .. } => mount.exclusive_volume().and(options.host_directory())?,
            MountKind::Bind { .. } | MountKind::Tmpfs { .. } => return None,
        };
        common_to_tasks(path).filter(|_| !is_system_path(Path::new(path)))
    })?;
    Some(format!(
        "service {}: with start-first, the old and the new task both write to host path {path}, which \
         corrupts a database: use stop-first; if both may write, give the service the label {SHARED_LABEL}=true",
        spec.name
    ))
}

fn port_cause(spec: &ServiceSpec) -> Option<String> {
    let port = spec.ports.iter().find(|port| port.mode() == Mode::Host && port.published > 0)?;
    Some(format!(
        "a node can bind host port {}/{} only once, so a task is replaced stop-first instead of start-first unless \
         another node can take it",
        port.published,
        words::protocol(port.protocol())
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse::{mount, publish};
    use proto::wire::RolloutConfig;

    #[test]
    fn start_first_with_a_fixed_host_port_gets_a_notice() {
        let notice = |order: Order, port| {
            let update = Some(RolloutConfig { order: order.into(), ..RolloutConfig::default() });
            let ports = publish::parse(port).unwrap();
            let spec = Some(ServiceSpec { name: "proxy".into(), update, ports, ..ServiceSpec::default() });
            notice(&Service { spec, ..Service::default() })
        };
        let fixed = "mode=host,published=8081,target=80";
        let text = notice(Order::StartFirst, fixed).unwrap().to_string();
        assert!(text.contains("service proxy: a node can bind host port 8081/tcp only once"), "{text}");
        assert_eq!(notice(Order::StopFirst, fixed), None);
        assert_eq!(notice(Order::StartFirst, "mode=host,target=80"), None);
        assert_eq!(notice(Order::StartFirst, "8081:80"), None);
    }

    #[test]
    fn only_a_volume_with_a_single_writer_prevents_start_first() {
        let volume = |options: &str| exclusive_volume(&mount::parse(&format!("dst=/a,{options}")).unwrap());
        assert_eq!(volume("src=data").as_deref(), Some("data"));
        assert_eq!(volume("src=data,volume-label=shoal.anywhere").as_deref(), Some("data"));
        for options in ["src=data,ro", "src=data,volume-label=shoal.shared", "src=data-{{.Task.ID}}"] {
            assert_eq!(volume(options), None, "{options}");
        }
    }

    #[test]
    fn two_writers_of_a_host_directory_get_a_warning_unless_they_share_it() {
        let with_mount = |options: &str| {
            let mut spec = ServiceSpec::default();
            let container = spec.task.get_or_insert_default().container.get_or_insert_default();
            container.mounts.push(mount::parse(&format!("dst=/a,{options}")).unwrap());
            spec
        };
        let mut spec = with_mount("type=bind,src=/srv/db");
        assert!(overlap_warning(&spec).unwrap().contains("host path /srv/db"));
        spec.labels.insert(SHARED_LABEL.to_owned(), "true".to_owned());
        assert_eq!(overlap_warning(&spec), None);
        for source in ["/srv/db,ro", "/var/run/docker.sock"] {
            assert_eq!(overlap_warning(&with_mount(&format!("type=bind,src={source}"))), None, "{source}");
        }
        let device = with_mount("src=db,volume-opt=type=none,volume-opt=o=bind,volume-opt=device=/srv/db");
        assert!(device_cause(&device).unwrap().contains("volume db"));
    }
}
