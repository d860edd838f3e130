//! Devices that a Compose file asks for by what they can do, as those that vendors describe on the nodes.

use super::options::Options;
use compose::{At, Report, model::DeviceRequest};
use proto::model::{ALL_DEVICES, device_kind};

/// Gives them as options.
pub fn set(requests: &[DeviceRequest], options: &mut Options, report: &Report) {
    for request in requests {
        if let Err(message) = set_one(request, options) {
            report.error(&request.at.place, &request.at.path, message);
        }
    }
}

fn set_one(request: &DeviceRequest, options: &mut Options) -> Result<(), String> {
    let DeviceRequest { at, driver, count, ids, capabilities } = request;
    let driver = driver.as_ref().map_or("", |driver| driver.value.as_str());
    if driver == "cdi" {
        options.set_each("--device", ids);
        return Ok(());
    }
    let capabilities: Vec<String> = capabilities.iter().map(|capability| capability.value.clone()).collect();
    let kind = device_kind(driver, &capabilities).map_err(|error| error.to_string())?;
    let by_name = |name: &str| format!("{kind}={name}");
    match count {
        Some(_) if !ids.is_empty() => {
            return Err("count conflicts with device_ids: remove one of them".to_owned());
        }
        Some(count) if count.value != ALL_DEVICES => {
            options.set("--generic-resource", by_name(&count.value), count);
        }
        None if !ids.is_empty() => {
            let set = |id: &At<String>| options.set("--device", by_name(&id.value), id);
            ids.iter().for_each(set);
        }
        _ => options.set("--device", by_name(ALL_DEVICES), at),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::stack::tests::shop_of;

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
