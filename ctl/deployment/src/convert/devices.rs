//! Converts `devices`, `gpus`, and the devices and generic resources that a service reserves.

use super::{
    converter::{Converter, unique},
    spec::spec_of,
};
use crate::spec::placement::generic_count;
use compose::{
    At,
    model::{DeviceRequest, Project, Service},
};
use proto::{
    model::{
        ALL_DEVICES, check_generic_name,
        confinement::DeviceMapping,
        device_kind,
        field_path::{DEVICE, GENERIC_RESOURCE, NAMED_DEVICE},
        is_device_name, parse_device_choices,
    },
    wire::{StackSpec, TaskSpec},
};

use std::collections::BTreeSet;
/// Sets the task's generic resources and CDI devices, and the container's device mappings.
pub fn set(service: &Service, task: &mut TaskSpec, cx: &mut Converter) {
    let reservations = &service.deploy.reservations;
    for (kind, count) in &reservations.generic {
        if cx.take(GENERIC_RESOURCE, kind, check_generic_name(kind)).is_some() {
            reserve(kind, count, task, cx);
        }
    }
    let requested = reservations.devices.iter().flat_map(|request| resolve(request, task, cx));
    let (names, paths): (Vec<_>, Vec<_>) =
        requested.chain(service.confinement.devices.iter().cloned()).partition(|text| is_device_name(text));
    let names =
        cx.entries(NAMED_DEVICE, &names, |name| parse_device_choices([name]).map(|_| name.to_owned()));
    task.devices = cx.list(NAMED_DEVICE, unique(names, PartialEq::eq));
    let mappings = cx.entries(DEVICE, &paths, str::parse::<DeviceMapping>);
    if !mappings.is_empty() {
        let confinement = task.container.get_or_insert_default().confinement.get_or_insert_default();
        confinement.devices = cx.strings(DEVICE, &unique(mappings, |old, new| old.target == new.target));
    }
}

/// Marks the requested devices as shared, as they are in Compose. `generic_resources` stay exclusive, as in Swarm.
pub fn share(stack: &mut StackSpec, project: &Project) {
    for service in project.services.values() {
        let Some(task) = spec_of(stack, &service.key).and_then(|spec| spec.task.as_mut()) else { continue };
        let named = task.devices.iter().filter_map(|name| Some(name.split_once('=')?.0));
        let mut kinds: BTreeSet<&str> = named.chain(task.generic.keys().map(String::as_str)).collect();
        service.deploy.reservations.generic.iter().for_each(|(kind, _)| _ = kinds.remove(kind.as_str()));
        task.shared_devices = kinds.into_iter().map(str::to_owned).collect();
    }
}

fn reserve(kind: &str, count: &At<String>, task: &mut TaskSpec, cx: &mut Converter) {
    if let Some(number) = cx.take(GENERIC_RESOURCE, count, generic_count(kind, count)) {
        cx.record_key(GENERIC_RESOURCE, kind, count);
        task.generic.insert(kind.to_owned(), number);
    }
}

/// Returns the devices that a request names. A request for a number of devices reserves a generic resource instead.
fn resolve(request: &DeviceRequest, task: &mut TaskSpec, cx: &mut Converter) -> Vec<At<String>> {
    let DeviceRequest { at, driver, count, ids, capabilities } = request;
    let driver = driver.as_ref().map_or("", |driver| driver.value.as_str());
    if driver == "cdi" {
        return ids.clone();
    }
    let capabilities: Vec<String> = capabilities.iter().map(|capability| capability.value.clone()).collect();
    let Some(kind) = cx.take(NAMED_DEVICE, at, device_kind(driver, &capabilities)) else { return Vec::new() };
    let cdi_name = |name: &str| format!("{kind}={name}");
    match count {
        Some(_) if !ids.is_empty() => {
            cx.reject(NAMED_DEVICE, at, "count conflicts with device_ids: remove one of them")
        }
        Some(count) if ![ALL_DEVICES, "-1"].contains(&count.as_str()) => reserve(&kind, count, task, cx),
        None if !ids.is_empty() => return ids.iter().map(|id| id.with(cdi_name(id))).collect(),
        _ => return vec![at.with(cdi_name(ALL_DEVICES))],
    }
    Vec::new()
}

#[cfg(test)]
mod tests {
    use crate::convert::testing::shop_of;

    fn asked(service: &str) -> Result<String, String> {
        let file = format!("services: {{web: {{image: x, {service}}}}}");
        let (spec, errors, warnings) = shop_of("f.yml", &[("f.yml", &file)]);
        if !errors.is_empty() {
            return Err(errors.join("\n"));
        }
        assert_eq!(warnings, [""; 0]);
        let task = spec.services[0].spec.clone().unwrap().task.unwrap();
        let numbers = task.generic.iter().map(|(kind, count)| format!("{count} of {kind}"));
        Ok(numbers.chain(task.devices).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn devices_are_those_that_vendors_describe() {
        let reserved =
            |device: &str| format!("deploy: {{resources: {{reservations: {{devices: [{{{device}}}]}}}}}}");
        for (service, expected) in [
            (reserved("driver: nvidia, count: 2, capabilities: [gpu]"), "2 of nvidia.com/gpu"),
            (reserved("driver: nvidia, count: all, capabilities: [gpu]"), "nvidia.com/gpu=all"),
            (reserved("capabilities: [gpu]"), "nvidia.com/gpu=all"),
            (reserved("device_ids: ['0', '3'], capabilities: [gpu]"), "nvidia.com/gpu=0 nvidia.com/gpu=3"),
            (reserved("driver: cdi, device_ids: [a.example/x=1]"), "a.example/x=1"),
            (reserved("driver: a.example/x, count: 1"), "1 of a.example/x"),
            ("gpus: all".to_owned(), "nvidia.com/gpu=all"),
            ("gpus: [{driver: amd, count: 1}]".to_owned(), "1 of amd.com/gpu"),
            ("devices: [a.example/x=all, /dev/fuse]".to_owned(), "a.example/x=all"),
            ("devices: [{source: a.example/x=0}]".to_owned(), "a.example/x=0"),
        ] {
            assert_eq!(asked(&service).as_deref(), Ok(expected), "{service}");
        }
        for (device, says) in [
            ("capabilities: [tpu]", "no known driver for device capability `tpu`"),
            ("count: 1, device_ids: ['0'], capabilities: [gpu]", "remove one of them"),
            (
                "count: many, capabilities: [gpu]",
                "devices[0].count: invalid generic resource `nvidia.com/gpu=many`",
            ),
        ] {
            let refused = asked(&reserved(device)).unwrap_err();
            assert!(refused.contains(says), "{refused}");
        }
    }
}
