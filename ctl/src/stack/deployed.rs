//! Adjusts a stack's spec to the objects that are already deployed, so that deploying unchanged files changes nothing.

use super::spec::{name_of, scoped};
use compose::{Report, model::Project};
use proto::wire::{ContainerSpec, NetworkSpec, ServiceSpec, StackSpec, mount::BindOptions};

/// The node-local network driver.
pub const BRIDGE: &str = "bridge";

/// Turns `driver: bridge` networks into overlays, because Compose files expect all services on a network to reach each
/// other. A network that already exists as a bridge is kept.
pub fn convert_bridges(spec: &mut StackSpec, project: &Project, deployed: &[NetworkSpec], report: &Report) {
    for network in project.networks.values() {
        let name = name_of(&spec.name, &network.key, network.name.as_ref(), network.external);
        let wanted = spec.networks.iter_mut().find(|wanted| wanted.name == name && wanted.driver == BRIDGE);
        let (Some(wanted), Some(driver)) = (wanted, &network.driver) else { continue };
        let existing = deployed.iter().find(|existing| existing.name == name);
        if existing.is_some_and(|existing| existing.driver == BRIDGE) {
            let message = format!(
                "network {name} already exists as a bridge, so tasks on different nodes cannot reach each other: \
                 remove the stack and deploy it again to get an overlay network"
            );
            report.warn(&driver.place, &driver.path, message);
            continue;
        }
        wanted.driver.clear();
        if existing.is_none() {
            let message =
                format!("network {name} is created as an overlay, because a bridge does not span nodes");
            report.warn(&driver.place, &driver.path, message);
        }
    }
}

/// Keeps short-syntax binds that were deployed without `bind-create-src` as they are, because adding the option would
/// replace healthy tasks. It is added with the next image change, which replaces them anyway. Images must be pinned first.
pub fn keep_binds(spec: &mut StackSpec, project: &Project, deployed: &[ServiceSpec]) {
    for service in project.services.values() {
        let name = scoped(&spec.name, &service.key);
        let Some((wanted, existing)) = with_same_image(spec, deployed, &name) else { continue };
        // The spec has one mount for each mount of the service, in the same order.
        for (mount, _) in wanted.mounts.iter_mut().zip(&service.mounts).filter(|(_, it)| it.is_short_syntax())
        {
            let Some(bind) = &mut mount.bind else { continue };
            let target = mount.target.trim_end_matches('/');
            let same = existing
                .mounts
                .iter()
                .find(|it| it.source == mount.source && it.target.trim_end_matches('/') == target);
            if let Some(same) = same {
                bind.create_source = same.bind.as_ref().is_some_and(|bind| bind.create_source);
                mount.bind.take_if(|bind| *bind == BindOptions::default());
            }
        }
    }
}

/// Returns the wanted and the deployed container of a service, if they have the same image.
pub(super) fn with_same_image<'a>(
    spec: &'a mut StackSpec,
    deployed: &'a [ServiceSpec],
    name: &str,
) -> Option<(&'a mut ContainerSpec, &'a ContainerSpec)> {
    let mut specs = spec.services.iter_mut().filter_map(|service| service.spec.as_mut());
    let wanted = specs.find(|it| it.name == name)?.task.as_mut()?.container.as_mut()?;
    let existing = deployed.iter().find(|it| it.name == name)?.task.as_ref()?.container.as_ref()?;
    (wanted.image == existing.image).then_some((wanted, existing))
}
