//! Events as docker's API tells them, and its filters for them.

use crate::{container::names::is_prefix, filters::Filters, times::nanos, version::ApiVersion};
use proto::{
    container_id::{self, task_id},
    wire::ClusterEvent,
};
use serde::Serialize;
use std::collections::BTreeMap;

/// The keys events can be filtered by.
pub const FILTERS: &[&str] = &[
    "certificate",
    "config",
    "container",
    "daemon",
    "event",
    "image",
    "label",
    "network",
    "node",
    "plugin",
    "scope",
    "secret",
    "service",
    "type",
    "volume",
];
/// The filters that select objects of one type by name or ID.
const OBJECT_FILTERS: [&str; 10] = [
    "certificate",
    "config",
    "container",
    "daemon",
    "network",
    "node",
    "plugin",
    "secret",
    "service",
    "volume",
];
/// The first version without the legacy fields `status`, `id` and `from`.
const ONCE_SINCE: ApiVersion = ApiVersion(1, 52);

/// One event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Event {
    /// The action, as a legacy field of container and image events.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    status: Option<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    id: Option<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    from: Option<String>,
    /// The kind of object.
    #[serde(rename = "Type")]
    pub kind: String,
    /// What happened to it.
    #[serde(rename = "Action")]
    pub action: String,
    /// The object.
    #[serde(rename = "Actor")]
    pub actor: Actor,
    scope: &'static str,
    /// In seconds.
    time: i64,
    #[serde(rename = "timeNano")]
    time_nano: i64,
}

/// What an event is about.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Actor {
    /// Its id.
    #[serde(rename = "ID")]
    pub id: String,
    /// Its name, what it was and is, and of containers all labels.
    #[serde(rename = "Attributes")]
    pub attributes: BTreeMap<String, String>,
}

impl Event {
    /// An event of the cluster, as clients of a version read it.
    pub fn new(event: ClusterEvent, at_ms: i64, version: ApiVersion) -> Event {
        let scope = scope(&event);
        let ClusterEvent { r#type: kind, action, id, attributes } = event;
        let mut attributes: BTreeMap<String, String> = attributes.into_iter().collect();
        let id = if kind == "container" { container_id::long(&id) } else { id };
        if let Some(container) = attributes.get_mut("container").filter(|_| kind != "container") {
            *container = container_id::long(container);
        }
        // Clients don't know the word for an update that waits for a person.
        for (name, value) in &mut attributes {
            if name.starts_with("updatestate.") && value == "awaiting_promotion" {
                "paused".clone_into(value);
            }
        }
        let is_twice = matches!(kind.as_str(), "container" | "image") && version < ONCE_SINCE;
        let image = attributes.get("image").filter(|_| kind == "container").cloned();
        Event {
            status: is_twice.then(|| action.clone()),
            id: is_twice.then(|| id.clone()),
            from: image.filter(|_| is_twice),
            actor: Actor { id, attributes },
            ..Event::bare(kind, action, scope, at_ms)
        }
    }

    /// Stands for events that were forgotten before the client came to them.
    pub fn missed(at_ms: i64) -> Event {
        let message =
            "some events were dropped before they could be sent: inspect the objects for their current state";
        let attributes = BTreeMap::from([("message".to_owned(), message.to_owned())]);
        let bare = Event::bare("daemon".to_owned(), "events_missed".to_owned(), "swarm", at_ms);
        Event { actor: Actor { id: String::new(), attributes }, ..bare }
    }

    fn bare(kind: String, action: String, scope: &'static str, at_ms: i64) -> Event {
        let time_nano = i64::try_from(nanos(at_ms.max(0).unsigned_abs())).unwrap_or(i64::MAX);
        let actor = Actor { id: String::new(), attributes: BTreeMap::new() };
        let time = at_ms.div_euclid(1000);
        Event { status: None, id: None, from: None, kind, action, actor, scope, time, time_nano }
    }
}

fn scope(event: &ClusterEvent) -> &'static str {
    match event.r#type.as_str() {
        "container" | "image" | "volume" | "plugin" => "local",
        "network" if event.action == "prune" => "local",
        // Only a node's events of a network have its driver.
        "network" if event.attributes.contains_key("type") => "local",
        _ => "swarm",
    }
}

/// Whether an event passes the filters. As in Docker, objects match by a prefix of their name or ID.
pub fn matches(event: &ClusterEvent, filters: &Filters) -> bool {
    let attribute = |name: &str| event.attributes.get(name).map(String::as_str);
    let is_named = |kind: &str| {
        let names = [Some(event.id.as_str()), attribute("name")];
        filters.any(kind, |prefix| {
            event.r#type == kind && names.iter().flatten().any(|name| name.starts_with(task_id(prefix)))
        })
    };
    // `health_status` stands for both of its kinds.
    let is_action = |word: &str| {
        event.action == word || event.action.split_once(':').is_some_and(|(action, _)| action == word)
    };
    let is_image = |wanted: &str| {
        let names = match event.r#type.as_str() {
            "image" => [Some(event.id.as_str()), attribute("name")],
            _ => [attribute("image"), None],
        };
        names.into_iter().flatten().any(|name| name == wanted || repository(name) == wanted)
    };
    OBJECT_FILTERS.into_iter().all(is_named)
        && filters.any("type", |kind| event.r#type == kind)
        && filters.any("event", is_action)
        && filters.any("scope", |word| scope(event) == word)
        && filters.any("image", is_image)
        && filters.labels("label", attribute)
}

/// Whether each object filter has the whole name of the event's object, or a prefix of its ID.
pub fn matches_whole_names(event: &ClusterEvent, filters: &Filters) -> bool {
    let name = event.attributes.get("name").map(String::as_str);
    let is_named = |wanted: &str| event.id.starts_with(task_id(wanted)) || name == Some(wanted);
    OBJECT_FILTERS.into_iter().all(|kind| filters.any(kind, is_named))
}

/// Returns an image reference without its tag and digest.
fn repository(reference: &str) -> &str {
    let name = reference.split_once('@').map_or(reference, |(name, _)| name);
    name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(name, |(repository, _)| repository)
}

/// Whether an event is about what a person names: a service, `SERVICE.SLOT`, a task or container; or what its id begins with.
pub fn is_about(event: &ClusterEvent, target: &str) -> bool {
    let attribute = |name: &str| event.attributes.get(name).map(String::as_str);
    let is_id = |id: &str| id == task_id(target) || is_prefix(target) && id.starts_with(target);
    let (names, service_id) = match event.r#type.as_str() {
        // One of its tasks may be meant.
        "service" => ([attribute("name"), attribute("task"), None], None),
        "container" => {
            let task = attribute("com.docker.swarm.task.name");
            let slot = task.and_then(|task| task.rsplit_once('.')).map(|(slot, _)| slot);
            let service = attribute("com.docker.swarm.service.name");
            ([attribute("name"), service, slot], attribute("com.docker.swarm.service.id"))
        }
        _ => return false,
    };
    names.contains(&Some(target)) || is_id(&event.id) || service_id.is_some_and(is_id)
}

/// Whether the Docker API leaves an event of the cluster to the node of its container. Only a preemption is unknown there.
pub fn is_reported_by_nodes(event: &ClusterEvent, own_node: &str) -> bool {
    let is_own = event.attributes.get("com.docker.swarm.node.id").is_some_and(|node| node == own_node);
    event.r#type == "container" && !(is_own && event.action == "preempt")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn event(kind: &str, action: &str, attributes: &[(&str, &str)]) -> ClusterEvent {
        let attributes =
            attributes.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        ClusterEvent { r#type: kind.into(), action: action.into(), id: "abc123".into(), attributes }
    }

    #[test]
    fn an_event_is_told_as_docker_tells_it() {
        let held = event("service", "update", &[("name", "web"), ("updatestate.new", "awaiting_promotion")]);
        let told = serde_json::to_value(Event::new(held, 1_700_000_000_120, ApiVersion(1, 41))).unwrap();
        let expected = json!({
            "Type": "service", "Action": "update",
            "Actor": {"ID": "abc123", "Attributes": {"name": "web", "updatestate.new": "paused"}},
            "scope": "swarm", "time": 1_700_000_000, "timeNano": 1_700_000_000_120_000_000_i64,
        });
        assert_eq!(told, expected);
        let died = || event("container", "die", &[("image", "nginx:1")]);
        let told = |minor| serde_json::to_value(Event::new(died(), 0, ApiVersion(1, minor))).unwrap();
        let of_old =
            |told: serde_json::Value| [told["status"].clone(), told["id"].clone(), told["from"].clone()];
        assert_eq!(of_old(told(51)), [json!("die"), json!("abc123"), json!("nginx:1")]);
        assert_eq!(of_old(told(52)), [json!(null), json!(null), json!(null)]);
    }

    #[test]
    fn a_prefix_of_a_name_is_not_a_whole_name() {
        let filters = Filters::new([("service".to_owned(), "web".to_owned())]);
        let [web, worker] = ["web", "web-worker"].map(|name| event("service", "update", &[("name", name)]));
        assert!(matches(&worker, &filters) && !matches_whole_names(&worker, &filters));
        assert!(matches_whole_names(&web, &filters));
    }

    #[test]
    fn events_of_images_volumes_and_local_networks_are_local() {
        let passes = |event: &ClusterEvent, key: &str, value: &str| {
            matches(event, &Filters::new([(key.to_owned(), value.to_owned())]))
        };
        let tagged = event("image", "tag", &[("name", "r.lan:5000/web:1")]);
        let created = event("volume", "create", &[("driver", "local")]);
        let connected = event("network", "connect", &[("name", "front"), ("type", "bridge")]);
        assert!([&tagged, &created, &connected].into_iter().all(|event| passes(event, "scope", "local")));
        assert!(passes(&event("network", "create", &[("name", "front")]), "scope", "swarm"));
        assert!(passes(&tagged, "image", "r.lan:5000/web") && !passes(&tagged, "image", "r.lan"));
        assert!(passes(&created, "volume", "abc123") && !passes(&connected, "volume", "abc123"));
        let sent = serde_json::to_value(Event::new(tagged, 0, ApiVersion(1, 41))).unwrap();
        assert_eq!((&sent["status"], &sent["id"], sent.get("from")), (&json!("tag"), &json!("abc123"), None));
    }

    #[test]
    fn an_event_is_about_a_service_its_slot_and_its_task() {
        let died = event(
            "container",
            "die",
            &[
                ("name", "web.1.abc123"),
                ("com.docker.swarm.service.id", "def456"),
                ("com.docker.swarm.service.name", "web"),
                ("com.docker.swarm.task.name", "web.1.abc123"),
            ],
        );
        for target in ["web", "web.1", "web.1.abc123", "abc123", "abc1", "def456"] {
            assert!(is_about(&died, target), "{target}");
        }
        for target in ["", "we", "web.2", "web.1.abc", "abc", "abc1234", "die"] {
            assert!(!is_about(&died, target), "{target}");
        }
        let moved = event("service", "move", &[("name", "web"), ("task", "web.1")]);
        assert!(is_about(&moved, "web") && is_about(&moved, "web.1") && !is_about(&moved, "web.2"));
        assert!(!is_about(&event("network", "create", &[("name", "web")]), "web"));
    }

    #[test]
    fn events_are_filtered_by_kind_action_object_image_and_label() {
        let healthy = event(
            "container",
            "health_status: healthy",
            &[("name", "web.1.abc123"), ("image", "nginx:1@sha256:00"), ("tier", "front")],
        );
        let passes =
            |key: &str, value: &str| matches(&healthy, &Filters::new([(key.to_owned(), value.to_owned())]));
        for (key, value) in [
            ("type", "container"),
            ("event", "health_status"),
            ("event", "health_status: healthy"),
            ("container", "abc"),
            ("container", "web.1.abc123"),
            ("image", "nginx"),
            ("label", "tier=front"),
            ("scope", "local"),
        ] {
            assert!(passes(key, value), "{key}={value}");
        }
        for (key, value) in
            [("type", "service"), ("event", "die"), ("service", "abc"), ("label", "tier=back")]
        {
            assert!(!passes(key, value), "{key}={value}");
        }
    }

    #[test]
    fn certificate_events_are_filtered_by_type_and_host() {
        let issued = event("certificate", "issue", &[("name", "shop.test")]);
        let passes =
            |key: &str, value: &str| matches(&issued, &Filters::new([(key.to_owned(), value.to_owned())]));
        assert!(
            passes("type", "certificate") && passes("certificate", "shop.test") && passes("scope", "swarm")
        );
        assert!(!passes("certificate", "blog.test") && !passes("service", "shop"));
    }
}
