//! Devices that a service asks for by what they can do: `gpus`, and `devices` of its reservations.

use crate::{fields::Fields, node::Node, place::At};

/// Devices of one kind.
#[derive(Debug, Clone, PartialEq)]
pub struct DeviceRequest {
    /// Where it stands.
    pub at: At<()>,
    /// Whose devices they are.
    pub driver: Option<At<String>>,
    /// How many: a number, or `all`.
    pub count: Option<At<String>>,
    /// Their names, instead of a count.
    pub ids: Vec<At<String>>,
    /// What they can do.
    pub capabilities: Vec<At<String>>,
}

/// Reads the `devices` of what is set aside.
pub(super) fn reserved(fields: &Fields) -> Vec<DeviceRequest> {
    fields.list("devices").into_iter().map(request).collect()
}

/// Reads `gpus`, a list or `all`.
pub(super) fn gpus(fields: &Fields) -> Vec<DeviceRequest> {
    const KEY: &str = "gpus";
    let gpu = |at: &At<()>| at.with("gpu".to_owned());
    if fields.get(KEY).and_then(Node::as_list).is_none() {
        let Some(count) = fields.text(KEY) else { return Vec::new() };
        let at = count.with(());
        let capabilities = vec![gpu(&at)];
        return vec![DeviceRequest { at, driver: None, count: Some(count), ids: Vec::new(), capabilities }];
    }
    let mut requests: Vec<DeviceRequest> = fields.list(KEY).into_iter().map(request).collect();
    for request in &mut requests {
        request.capabilities.push(gpu(&request.at));
    }
    requests
}

fn request(fields: Fields) -> DeviceRequest {
    let request = DeviceRequest {
        at: At { value: (), place: fields.place.clone(), path: fields.path.clone() },
        driver: fields.text("driver"),
        count: fields.text_or_number("count"),
        ids: fields.texts("device_ids"),
        capabilities: fields.texts("capabilities"),
    };
    fields.rejected(&[("options", "devices are configured by the CDI spec files on the nodes")]);
    fields.finish();
    request
}
