//! What Docker returns of a service, and `shoal service inspect` does not: it stores specs as they were sent.
//!
//! Two entries of the spec's `client_data` record the difference. Like a [spelling](super::spelling), each applies only while it
//! agrees with the stored service.

use super::{InspectedService, Mode, Spec, in_known_words, spelling};
use proto::{
    model::{RolloutConfig, log::LogConfig},
    wire,
};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The key in `client_data`. It is no JSON pointer, so older versions ignore it.
pub(super) const KEY: &str = "sent";

const UPDATE: &str = "/UpdateConfig";
const ROLLBACK: &str = "/RollbackConfig";
const LOG: &str = "/TaskTemplate/LogDriver";

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Sent {
    /// The blocks that the request left to their defaults.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    omitted: Vec<String>,
    /// The revision and the mode before the request. If it changed at most the scale, the revision is still the current one.
    #[serde(skip_serializing_if = "Option::is_none")]
    before: Option<(u64, Mode)>,
}

impl Sent {
    fn of(spec: Option<&wire::ServiceSpec>) -> Self {
        let entry = spec.and_then(|spec| entries(spec).remove(KEY));
        entry.and_then(|entry| serde_json::from_value(entry).ok()).unwrap_or_default()
    }
}

fn entries(spec: &wire::ServiceSpec) -> Map<String, Value> {
    serde_json::from_str(&spec.client_data).unwrap_or_default()
}

/// Records a request in the spec that was read from it. `present` is the service that it updates.
pub fn record(request: &Value, present: Option<&wire::Service>, spec: &mut wire::ServiceSpec) {
    let is_omitted = |pointer: &&str| request.pointer(pointer).is_none_or(Value::is_null);
    let sent = Sent {
        omitted: [UPDATE, ROLLBACK, LOG].into_iter().filter(is_omitted).map(str::to_owned).collect(),
        before: present.and_then(|it| Some((it.revision, Spec::from(it.spec.clone()?).mode))),
    };
    let mut entries = entries(spec);
    entries.extend(serde_json::to_value(sent).map(|sent| (KEY.to_owned(), sent)));
    spec.client_data = Value::Object(entries).to_string();
}

/// Returns the spec before the last update, if that changed at most the scale. Such an update creates no revision.
pub fn spec_before_scaling(service: &wire::Service) -> Option<wire::ServiceSpec> {
    let (_, mode) =
        Sent::of(service.spec.as_ref()).before.filter(|(revision, _)| *revision == service.revision)?;
    Some(wire::ServiceSpec { mode: Some(mode.into()), ..service.spec.clone()? })
}

impl InspectedService {
    /// Describes a service for the Docker API.
    pub fn for_docker(service: wire::Service, with_status: bool, with_defaults: bool) -> Self {
        let previous = spec_before_scaling(&service).or_else(|| service.previous_spec.clone());
        let spec = docker_spec(service.spec.clone().unwrap_or_default(), with_defaults);
        let service = in_known_words(service);
        let described = if with_status { Self::with_status(service) } else { service.into() };
        Self { spec, previous_spec: previous.map(|spec| docker_spec(spec, with_defaults)), ..described }
    }
}

fn docker_spec(stored: wire::ServiceSpec, with_defaults: bool) -> Spec {
    let omitted = Sent::of((!with_defaults).then_some(&stored)).omitted;
    let is_omitted = |pointer: &str| omitted.iter().any(|it| it == pointer);
    let default_log = wire::LogConfig::from(&LogConfig::default());
    let log = stored.task.as_ref().and_then(|task| task.log.as_ref());
    let omits_log = is_omitted(LOG) && log == Some(&default_log);
    let omits_update = is_omitted(UPDATE) && stored.update.clone().is_some_and(is_default);
    let omits_rollback = is_omitted(ROLLBACK) && stored.rollback.clone().is_some_and(is_default);
    let mut spec = spelling::apply(stored);
    spec.task_template.adapt_to_docker(omits_log);
    spec.update_config.take_if(|_| omits_update);
    spec.rollback_config.take_if(|_| omits_rollback);
    spec
}

fn is_default(config: wire::RolloutConfig) -> bool {
    let default = wire::RolloutConfig::from(&RolloutConfig::default());
    let order = if config.order_is_default { default.order } else { config.order };
    wire::RolloutConfig { order, order_is_default: default.order_is_default, ..config } == default
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{service::read, version::ApiVersion};
    use proto::model;
    use serde_json::json;

    /// Returns the service after a request, as a manager stores it.
    fn stored(request: &Value, present: Option<&wire::Service>, revision: u64) -> wire::Service {
        let mut spec =
            read(request.clone(), present.and_then(|it| it.spec.clone()), ApiVersion::NEWEST).unwrap();
        record(request, present, &mut spec);
        let spec = Some((&model::ServiceSpec::try_from(spec).unwrap()).into());
        wire::Service { spec, revision, ..Default::default() }
    }

    fn shown(service: &wire::Service, with_defaults: bool) -> Value {
        serde_json::to_value(InspectedService::for_docker(service.clone(), false, with_defaults)).unwrap()
    }

    fn request(replicas: u32) -> Value {
        json!({"Name": "web", "TaskTemplate": {"ContainerSpec": {"Image": "app"}}, "Mode": {"Replicated": {"Replicas": replicas}}})
    }

    #[test]
    fn omitted_blocks_are_returned_only_on_request_or_once_they_have_changed() {
        let blocks =
            |json: Value| [UPDATE, ROLLBACK, LOG].map(|pointer| json["Spec"].pointer(pointer).is_some());
        let mut service = stored(&request(1), None, 1);
        assert_eq!(blocks(shown(&service, false)), [false; 3]);
        assert_eq!(blocks(shown(&service, true)), [true; 3]);
        assert_eq!(shown(&service, false)["Spec"]["TaskTemplate"]["ContainerSpec"]["Isolation"], "default");

        service.spec.as_mut().unwrap().update.as_mut().unwrap().parallelism = 2;
        assert_eq!(blocks(shown(&service, false)), [true, false, false]);
    }

    #[test]
    fn an_update_without_a_revision_has_a_previous_spec_in_the_docker_api_only() {
        let created = stored(&request(1), None, 1);
        assert_eq!(shown(&created, false)["PreviousSpec"], Value::Null);

        let scaled = stored(&request(3), Some(&created), 1);
        assert_eq!(shown(&scaled, false)["PreviousSpec"], shown(&created, false)["Spec"]);
        assert_eq!(
            serde_json::to_value(InspectedService::from(scaled.clone())).unwrap()["PreviousSpec"],
            Value::Null
        );
        assert_eq!(spec_before_scaling(&wire::Service { revision: 2, ..scaled }), None);
    }
}
