//! Texts of a service in which its tasks differ, filled in for one task on one node.

use crate::own_task::is_own;
use proto::{
    model::{
        ContainerSpec, MountKind, NodeDescription, Problems, ServiceSpec, Task, Template,
        template::TemplateError,
    },
    wire,
};

/// Why a task's texts can't be filled in.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FillError {
    /// It is no template after all.
    #[error("cannot expand template `{text}`")]
    Template {
        /// The text.
        text: String,
        /// Why.
        #[source]
        source: TemplateError,
    },
    /// What it became is not allowed there.
    #[error("invalid service options after template expansion: {0}")]
    Filled(Problems),
}

/// Expands the templates in a task's variables, host name and mounts, adds variables for its generic resources, and validates
/// the result; `None` if nothing changes. In a standalone container, text that is not a valid template stays as it is.
pub fn fill(task: &Task, node: &NodeDescription) -> Result<Option<ServiceSpec>, FillError> {
    let mut spec = ServiceSpec::clone(&task.spec);
    let container = &mut spec.task.container;
    let mut is_changed = false;
    for text in texts(container) {
        if Template::is_in(text) {
            let read = text.parse::<Template>();
            if read.is_err() && is_own(task) {
                continue;
            }
            let template = read.map_err(|source| FillError::Template { text: text.clone(), source })?;
            *text = template.fill(|field| field.value(task, node));
            is_changed = true;
        }
    }
    if !is_changed && task.generic.is_empty() {
        return Ok(None);
    }
    // As docker names them; shells could not read a name with the slash of a device's kind.
    let variable = |kind: &str| match kind.contains('/') {
        true => kind.to_uppercase().replace(|c: char| !c.is_ascii_alphanumeric(), "_"),
        false => kind.to_uppercase(),
    };
    let own = task.generic.iter().map(|(kind, of)| format!("DOCKER_RESOURCE_{}={of}", variable(kind)));
    container.env.extend(own);
    if !is_own(task) {
        return validated(spec).map(Some);
    }
    // A standalone container may have what is invalid for a service. Its host name is checked with its OCI spec.
    let mut problems = Problems::default();
    let mounts = std::mem::take(&mut container.mounts).into_iter();
    container.mounts = mounts.filter_map(|mount| problems.take("--mount", mount.check())).collect();
    problems.finish(Some(spec)).map_err(FillError::Filled)
}

/// Validates an expanded spec. Its braces are literal, so they are escaped for the validation, which expects templates.
fn validated(mut spec: ServiceSpec) -> Result<ServiceSpec, FillError> {
    texts(&mut spec.task.container).for_each(|text| *text = Template::escape(text));
    let mut spec = ServiceSpec::try_from(wire::ServiceSpec::from(&spec)).map_err(FillError::Filled)?;
    for text in texts(&mut spec.task.container) {
        *text =
            Template::sample(text).map_err(|source| FillError::Template { text: text.clone(), source })?;
    }
    Ok(spec)
}

/// Returns the texts that can be templates.
fn texts(container: &mut ContainerSpec) -> impl Iterator<Item = &mut String> {
    let paths = container.mounts.iter_mut().flat_map(|mount| {
        let texts = match &mut mount.kind {
            MountKind::Bind { source, .. } => vec![source],
            MountKind::Volume { name, options } => {
                let device = options.device.iter_mut();
                let device = device.flat_map(|device| [&mut device.source, &mut device.options]);
                let plugin = options.plugin.iter_mut().flat_map(|plugin| plugin.options.values_mut());
                name.iter_mut().chain(&mut options.subpath).chain(device).chain(plugin).collect()
            }
            MountKind::Tmpfs { .. } => Vec::new(),
        };
        texts.into_iter().chain([&mut mount.target])
    });
    container.env.iter_mut().chain(&mut container.hostname).chain(paths)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{
        model::{Mount, NodeId, ServiceId, SlotKey, TaskId, VolumeOptions, parse_generic_resources},
        testing::{sample, task},
    };
    use std::sync::Arc;

    fn node() -> NodeDescription {
        NodeDescription {
            hostname: "host-7".into(),
            os: "linux".into(),
            arch: "arm64".into(),
            ..Default::default()
        }
    }

    fn with(change: impl FnOnce(&mut ServiceSpec)) -> Task {
        let mut task = sample(task());
        let mut spec = ServiceSpec::clone(&task.spec);
        spec.name = "web".parse().unwrap();
        spec.labels = [("tier".to_owned(), "front".to_owned())].into();
        (spec.task.container.env, spec.task.container.hostname, spec.task.container.mounts) =
            Default::default();
        change(&mut spec);
        task.spec = Arc::new(spec);
        task.slot = SlotKey::Replica(3);
        (task.id, task.service) = (TaskId::from_bits(5), ServiceId::from_bits(6));
        task.node = Some(NodeId::from_bits(7));
        task.unusual.generic.clear();
        task
    }

    #[test]
    fn escaped_braces_reach_the_container() {
        let task = with(|spec| spec.task.container.env = vec![Template::escape("A={{a}}")]);
        assert_eq!(fill(&task, &node()).unwrap().unwrap().task.container.env, ["A={{a}}"]);
    }

    #[test]
    fn every_text_in_which_tasks_may_differ_is_filled_in() {
        let task = with(|spec| {
            let container = &mut spec.task.container;
            let all = "{{.Service.ID}} {{.Service.Name}} {{.Service.Labels.tier}} {{.Service.Labels.none}} {{.Node.ID}} \
                {{.Node.Hostname}} {{.Node.Platform.OS}} {{.Node.Platform.Architecture}} {{.Task.ID}} {{.Task.Name}}";
            container.env = vec!["PLAIN=1".into(), format!("ALL={all}")];
            container.hostname = Some("{{.Node.Hostname}}-{{.Task.Slot}}".into());
            container.confinement = Default::default();
            let volume = MountKind::Volume {
                name: Some("data-{{.Task.Slot}}".into()),
                options: VolumeOptions { subpath: Some("of/{{.Task.Slot}}".into()), ..Default::default() },
            };
            container.mounts =
                vec![Mount { target: "/{{.Service.Name}}".into(), read_only: false, kind: volume }];
        });
        let filled = fill(&task, &node()).unwrap().unwrap().task.container;
        let (service, node, id) = (task.service, NodeId::from_bits(7), task.id);
        let all = format!("ALL={service} web front  {node} host-7 linux arm64 {id} web.3.{id}");
        assert_eq!(filled.env, ["PLAIN=1", &all]);
        assert_eq!(filled.hostname.as_deref(), Some("host-7-3"));
        assert_eq!(filled.mounts[0].target, "/web");
        let options = VolumeOptions { subpath: Some("of/3".into()), ..Default::default() };
        assert_eq!(filled.mounts[0].kind, MountKind::Volume { name: Some("data-3".into()), options });
    }

    #[test]
    fn a_task_is_told_which_generic_resources_are_its_own() {
        let mut task = with(|_| {});
        task.unusual.generic =
            parse_generic_resources(["a.example/card=x", "gpu=b", "gpu=a", "ssd=2"]).unwrap().into();
        let filled = fill(&task, &node()).unwrap().unwrap().task.container;
        let expected =
            ["DOCKER_RESOURCE_A_EXAMPLE_CARD=x", "DOCKER_RESOURCE_GPU=a,b", "DOCKER_RESOURCE_SSD=2"];
        assert_eq!(filled.env, expected);
    }

    #[test]
    fn a_service_without_templates_is_left_as_it_is() {
        let task = with(|spec| spec.task.container.env = vec!["A=}} b".into()]);
        assert_eq!(fill(&task, &node()), Ok(None));
    }

    #[test]
    fn a_standalone_container_keeps_text_that_is_no_template() {
        let env = vec!["FORMAT={{range .}}".to_owned(), "NODE={{.Node.Hostname}}".to_owned()];
        let mut task = with(|spec| spec.task.container.env = env);
        assert!(fill(&task, &node()).is_err());
        task.service = ServiceId::from_bits(task.id.bits());
        let filled = fill(&task, &node()).unwrap().unwrap().task.container;
        assert_eq!(filled.env, ["FORMAT={{range .}}", "NODE=host-7"]);
    }

    #[test]
    fn what_a_value_makes_of_a_text_is_checked_again() {
        let task = with(|spec| {
            spec.labels = [("up".to_owned(), "../../etc".to_owned())].into();
            let source = "/data/{{.Service.Labels.up}}".to_owned();
            let kind = MountKind::Bind { source, options: Default::default() };
            spec.task.container.mounts = vec![Mount { target: "/data".into(), read_only: false, kind }];
        });
        let refused = fill(&task, &node()).unwrap_err().to_string();
        assert!(refused.contains("bind mount source `/data/../../etc`"), "{refused}");
    }
}
