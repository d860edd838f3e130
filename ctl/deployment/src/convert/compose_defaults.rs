//! The defaults in which Compose differs from Swarm.

use super::{container_names, devices, one_shot, ports};
use compose::model::Project;
use proto::{
    model::stack::KEEP_FILES_LABEL,
    wire::{ServiceSpec, StackSpec, service_spec::Mode},
};

/// Applies them to a converted project. Ports from a range are those that the `deployed` services leave free.
pub fn apply_compose_defaults(spec: &mut StackSpec, project: &Project, deployed: &[ServiceSpec]) {
    one_shot::set_restart_policies(spec, project);
    keep_files(spec, project);
    container_names::label(spec, project);
    devices::share(spec, project);
    ports::choose_free(spec, project, deployed);
    // Compose files expect all services on a network to reach each other, and a bridge does not span nodes.
    spec.networks
        .iter_mut()
        .filter(|network| network.driver == "bridge")
        .for_each(|network| network.driver.clear());
}

/// Compose's `restart` starts the same container again, with its files.
fn keep_files(stack: &mut StackSpec, project: &Project) {
    for service in
        project.services.values().filter(|it| it.restart.as_ref().is_some_and(|policy| policy.value != "no"))
    {
        let spec = super::spec::spec_of(stack, &service.key)
            .filter(|it| matches!(it.mode, Some(Mode::Replicated(_) | Mode::Global(_))));
        spec.into_iter()
            .for_each(|spec| _ = spec.labels.insert(KEEP_FILES_LABEL.to_owned(), "true".to_owned()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::convert::testing::{loaded, shop};

    #[test]
    fn a_bridge_becomes_an_overlay() {
        let text = "services: {web: {image: x}}\nnetworks: {default: {driver: bridge}}";
        let mut spec = shop(text);
        apply_compose_defaults(&mut spec, &loaded("f.yml", &[("f.yml", text)]).0.project, &[]);
        assert_eq!(spec.networks[0].driver, "");
    }
}
