//! Decides which opaque client data a service stores.

use proto::model::ServiceSpec;

/// Keeps the current data if the request has none.
pub(crate) fn resolve(current: &ServiceSpec, spec: &mut ServiceSpec) {
    if spec.client_data.is_empty() {
        spec.client_data.clone_from(&current.client_data);
    }
}

/// Replaces the data of `spec`, even if the request has none.
pub(super) fn replace(spec: &mut ServiceSpec, requested: &ServiceSpec) {
    // `resolve` would restore empty data.
    let is_cleared = requested.client_data.is_empty() && !spec.client_data.is_empty();
    spec.client_data = if is_cleared { "{}".to_owned() } else { requested.client_data.clone() };
}

#[cfg(test)]
mod tests {
    use crate::testing::{TestHarness, service, stack};

    #[test]
    fn a_deployment_applies_client_data_only_with_another_change() {
        let mut harness = TestHarness::new();
        let stored = [("app:1", "a"), ("app:1", "b"), ("app:2", "c"), ("app:3", "")].map(|(image, data)| {
            let shop = stack("shop").service(service("web").image(image)).client_data(data);
            harness.deploy(shop, false).unwrap();
            let recorded = &harness.state.stack_named(&"shop".parse().unwrap()).unwrap().spec;
            assert_eq!(recorded.services[0].spec.client_data, "");
            harness.state.service_named(&"web".parse().unwrap()).unwrap().spec.client_data.clone()
        });
        assert_eq!(stored, ["a", "a", "c", "{}"]);
    }

    #[test]
    fn client_data_replaces_no_task_and_survives_other_clients() {
        let mut harness = TestHarness::new();
        let web = harness.create(service("web"));
        let task_version = harness.service(web).task_version;
        harness.update(web, |spec| spec.client_data = "data".into());
        harness.update(web, |spec| spec.client_data.clear());
        let stored = harness.service(web);
        assert_eq!((stored.spec.client_data.as_str(), stored.task_version), ("data", task_version));
        assert!(stored.previous.is_none());
    }
}
