//! The notice for a service whose tasks are replaced stop-first although it asks for start-first.

use docker_core::words;
use proto::{
    model::{
        Mount, MountKind, Template, TemplateField, mount_options::SHARED_LABEL, project_files::PATH_LABEL,
    },
    wire::{self, Service, ServiceSpec, published_port::Mode, rollout_config::Order},
};

/// Returns the notice if a volume or a host-mode port prevents start-first updates.
pub fn notice(service: &Service) -> Option<String> {
    let spec = service.spec.as_ref().filter(|_| service.job.is_none())?;
    spec.update.as_ref().filter(|update| update.order() == Order::StartFirst)?;
    let cause = volume_cause(spec).or_else(|| port_cause(spec))?;
    Some(format!("shoal: note: service {}: {cause}", spec.name))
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
    let template: Template = name.parse().ok()?;
    let of_task = |task: &str| {
        template.fill(|field| match field {
            TemplateField::TaskId | TemplateField::TaskName => task.to_owned(),
            _ => String::new(),
        })
    };
    (of_task("old") == of_task("new")).then(|| name.to_owned())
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
        let text = notice(Order::StartFirst, fixed).unwrap();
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
}
