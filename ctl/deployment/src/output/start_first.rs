//! The notice for a service whose start-first updates fall back to stop-first.

use crate::frontend::Notice;
use docker_core::words;
use proto::{
    model::{
        Mount, Template, TemplateField,
        host_path::is_host_path,
        mount_options::SHARED_LABEL,
        writers::{describe, is_shared, single_writer_source},
    },
    wire::{Service, ServiceSpec, published_port::Mode, rollout_config::Order},
};

/// Returns the notice if a volume or a host-mode port prevents start-first updates.
pub fn notice(service: &Service) -> Option<Notice> {
    let spec = service.spec.as_ref().filter(|_| service.job.is_none())?;
    spec.update.as_ref().filter(|update| update.order() == Order::StartFirst)?;
    let cause = volume_cause(spec).or_else(|| port_cause(spec))?;
    Some(Notice::Note(format!("service {}: {cause}", spec.name)))
}

fn volume_cause(spec: &ServiceSpec) -> Option<String> {
    // The anonymous volumes of a service that did not ask for start-first have their own notice.
    let is_default = spec.update.as_ref().is_some_and(|update| update.order_is_default);
    let container = spec.task.as_ref()?.container.as_ref()?;
    let shares_paths =
        [&spec.labels, &container.labels].iter().any(|it| is_shared(&(*it).clone().into_iter().collect()));
    let mounts = container.mounts.iter().filter(|it| !is_default || it.anonymous_origin().is_none());
    let (mount, source) = mounts.filter_map(|it| Mount::try_from(it.clone()).ok()).find_map(|mount| {
        let source = common_to_tasks(single_writer_source(&mount, shares_paths)?)?;
        Some((mount, source))
    })?;
    if let Some(path) = mount.project_path() {
        return Some(format!(
            "a task that writes to {path} is replaced stop-first instead of start-first: mount it with :ro, and keep \
             what tasks write in a named volume with the label {SHARED_LABEL}=true"
        ));
    }
    let holder = if is_host_path(&source) { "service" } else { "volume" };
    Some(format!(
        "a task that writes to {} is replaced stop-first instead of start-first: if two tasks can write to it at once, give the \
         {holder} the label {SHARED_LABEL}=true",
        describe(&source)
    ))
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
    fn only_data_with_a_single_writer_prevents_start_first() {
        let cause = |options: &str| {
            let mut spec = ServiceSpec::default();
            let container = spec.task.get_or_insert_default().container.get_or_insert_default();
            container.mounts.push(mount::parse(&format!("dst=/a,{options}")).unwrap());
            volume_cause(&spec)
        };
        assert!(cause("src=data,volume-label=shoal.anywhere").unwrap().contains("writes to volume data"));
        assert!(cause("type=bind,src=/srv/db").unwrap().contains("give the service the label"));
        for options in [
            "src=data,ro",
            "src=data,volume-label=shoal.shared",
            "src=data-{{.Task.ID}}",
            "type=bind,src=/run/a",
        ] {
            assert_eq!(cause(options), None, "{options}");
        }
    }
}
