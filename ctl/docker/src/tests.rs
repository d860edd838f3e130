//! Calls over HTTP against a daemon that answers as a test tells it to.

use crate::{Backend, Builds, ClusterMembership, Door, connection::answer};
use bytes::Bytes;
use docker_core::endpoints::{ENDPOINTS, Support};
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Empty, Full};
use prost::Message;
use proto::wire::{
    ClusterEvent, ClusterEvents, ListContainersResponse, ListServicesResponse, PullProgress, Service,
    ServiceSpec,
};
use serde_json::{Value, json};
use std::{convert::Infallible, sync::Arc};
use tonic::Status;

/// A daemon in this place, whose cluster gives one answer to the call of this name and nothing to others.
fn backend(place: ClusterMembership, call: &'static str, message: &impl Message) -> Backend {
    // Not compressed, and its length.
    let mut frame = vec![0];
    frame.extend((message.encoded_len() as u32).to_be_bytes());
    frame.extend(message.encode_to_vec());
    let frame = Bytes::from(frame);
    let door = tower::service_fn(move |request: Request<tonic::body::Body>| {
        let is_node_events = request.uri().path().ends_with("/WatchContainers");
        // An empty message, which ends the node's past events.
        let frame = if is_node_events { Bytes::from_static(&[0; 5]) } else { frame.clone() };
        async move {
            if !is_node_events && !request.uri().path().ends_with(&format!("/{call}")) {
                return Ok::<_, Infallible>(Status::not_found("nothing here").into_http());
            }
            let done =
                http::HeaderMap::from_iter([(Status::GRPC_STATUS, http::HeaderValue::from_static("0"))]);
            let body = Full::new(frame).with_trailers(std::future::ready(Some(Ok(done))));
            let mut response = Response::new(tonic::body::Body::new(body));
            response.headers_mut().insert("content-type", http::HeaderValue::from_static("application/grpc"));
            Ok(response)
        }
    });
    Backend {
        door: Door::new(door),
        place: Arc::new(move || place),
        pruned: Arc::new(|_, _| {}),
        execs: Arc::default(),
        builds: Builds::new(std::env::temp_dir()),
        version: "0.1.0".into(),
        kernel_version: "6.1.0".into(),
        registries: docker_core::registry_config::RegistryConfig::new(&["r.lan:5000".into()], &[]),
        log_driver: Default::default(),
        cdi_spec_dirs: Default::default(),
    }
}

fn nobody(place: ClusterMembership) -> Backend {
    backend(place, "Nothing", &())
}

/// The status and the object that a call is answered with; null if it has no body.
async fn ask(backend: &Backend, method: &str, path: &str) -> (StatusCode, Value) {
    let request = Request::builder().method(method).uri(path).body(Empty::<Bytes>::new()).unwrap();
    let response = answer(backend, request).await;
    let status = response.status();
    let body = response.into_body().collect().await.unwrap().to_bytes();
    (status, if body.is_empty() { Value::Null } else { serde_json::from_slice(&body).unwrap() })
}

#[tokio::test]
async fn endpoints_answer_501_if_and_only_if_the_table_says_that_they_are_missing() {
    let backend = nobody(ClusterMembership::Manager);
    for row in ENDPOINTS.iter().filter(|row| row.path != "/_ping") {
        let path = row.path.replace("{id}", "x").replace("{name}", "x");
        let (status, body) = ask(&backend, row.method, &path).await;
        // That there is no such container is said first.
        let is_missing = matches!(row.support, Support::No(_)) && !row.path.starts_with("/containers/{id}");
        assert_eq!(status == StatusCode::NOT_IMPLEMENTED, is_missing, "{row:?}: {status} {body}");
    }
}

#[tokio::test]
async fn a_page_of_another_origin_can_not_make_services() {
    let body = http_body_util::Full::new(Bytes::from_static(b"{}"));
    let request = Request::post("/services/create").header("content-type", "text/plain").body(body).unwrap();
    assert_eq!(answer(&nobody(ClusterMembership::Manager), request).await.status(), StatusCode::BAD_REQUEST);
}

#[tokio::test]
async fn a_page_of_another_origin_cannot_build() {
    let request =
        Request::post("/build").header("origin", "https://example.com").body(Empty::<Bytes>::new()).unwrap();
    let body =
        answer(&nobody(ClusterMembership::Manager), request).await.into_body().collect().await.unwrap();
    assert!(String::from_utf8_lossy(&body.to_bytes()).contains("Origin header"));
}

#[tokio::test]
async fn a_ping_tells_the_nodes_place_and_the_newest_version() {
    let request = || Request::builder().method("HEAD").uri("/_ping").body(Empty::<Bytes>::new()).unwrap();
    for (place, word) in
        [(ClusterMembership::Worker, "active/worker"), (ClusterMembership::Outside, "inactive")]
    {
        let response = answer(&nobody(place), request()).await;
        let header = |name: &str| response.headers()[name].to_str().unwrap().to_owned();
        assert_eq!([header("swarm"), header("api-version"), header("ostype")], [word, "1.55", "linux"]);
        assert!(response.into_body().collect().await.unwrap().to_bytes().is_empty());
    }
}

#[tokio::test]
async fn a_service_that_is_being_removed_is_gone_and_the_numbers_of_tasks_are_told_if_asked_for() {
    let service = |name: &str, removing| {
        let spec = ServiceSpec { name: name.into(), ..Default::default() };
        Service { spec: Some(spec), removing, running_tasks: 2, desired_tasks: 3, ..Default::default() }
    };
    let services = vec![service("web", false), service("old", true)];
    let backend = backend(ClusterMembership::Manager, "ListServices", &ListServicesResponse { services });
    let listed = async |path| {
        let (status, body) = ask(&backend, "GET", path).await;
        assert_eq!((status, body.as_array().unwrap().len()), (StatusCode::OK, 1), "{body}");
        (body[0]["Spec"]["Name"].clone(), body[0]["ServiceStatus"].clone())
    };
    let numbers = json!({"RunningTasks": 2, "DesiredTasks": 3, "CompletedTasks": 0});
    assert_eq!(listed("/v1.41/services?status=true").await, (json!("web"), numbers));
    assert_eq!(listed("/v1.40/services?status=true").await, (json!("web"), Value::Null));
    assert_eq!(listed("/services").await, (json!("web"), Value::Null));
}

#[tokio::test]
async fn refusals_have_dockers_status_and_words() {
    let manager = backend(ClusterMembership::Manager, "ListContainers", &ListContainersResponse::default());
    for (path, status, begins) in [
        ("/services/web", 404, "service web not found"),
        ("/containers/web/json", 404, "No such container: web"),
        ("/nothing", 404, "page not found"),
        ("/v1.99/info", 400, "client version 1.99 is too new"),
        ("/nodes?filters=%7B%22colour%22%3A%5B%22red%22%5D%7D", 400, "invalid filter 'colour'"),
    ] {
        let (answered, body) = ask(&manager, "GET", path).await;
        let message = body["message"].as_str().unwrap();
        assert_eq!(answered.as_u16(), status, "{path}: {message}");
        assert!(message.starts_with(begins), "{path}: {message}");
    }
    let (status, body) = ask(&nobody(ClusterMembership::Worker), "GET", "/services").await;
    assert_eq!(status, StatusCode::SERVICE_UNAVAILABLE);
    assert!(body["message"].as_str().unwrap().starts_with("This node is not a swarm manager. Worker nodes"));
}

/// The lines of JSON that a call is answered with.
async fn lines(backend: &Backend, method: &str, path: &str) -> Vec<Value> {
    let request = Request::builder().method(method).uri(path).body(Empty::<Bytes>::new()).unwrap();
    let body = answer(backend, request).await.into_body().collect().await.unwrap().to_bytes();
    let text = std::str::from_utf8(&body).unwrap();
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[tokio::test]
async fn events_are_a_line_each_and_it_is_told_that_some_are_missing() {
    let event = |kind: &str, name: &str| ClusterEvent {
        r#type: kind.into(),
        action: "create".into(),
        id: "abc".into(),
        attributes: [("name".to_owned(), name.to_owned())].into(),
    };
    let events = vec![event("service", "web"), event("network", "front")];
    let moment = ClusterEvents { at: 1000, version: 7, events, missed: true };
    let backend = backend(ClusterMembership::Manager, "WatchEvents", &moment);
    let told = async |path| {
        let lines = lines(&backend, "GET", path).await;
        lines.iter().map(|line| format!("{} {}", line["Type"], line["Action"])).collect::<Vec<_>>()
    };
    let missed = r#""daemon" "events_missed""#;
    assert_eq!(told("/events?until=9").await, [missed, r#""service" "create""#, r#""network" "create""#]);
    let networks = "/events?since=0&until=9&filters=%7B%22type%22%3A%5B%22network%22%5D%7D";
    assert_eq!(told(networks).await, [missed, r#""network" "create""#]);
    let (status, refused) = ask(&backend, "GET", "/events?until=tomorrow").await;
    assert_eq!(status, StatusCode::BAD_REQUEST, "{refused}");
}

#[tokio::test]
async fn a_pull_ends_with_the_digest_of_what_came() {
    let last = PullProgress { image_id: "sha256:a".into(), digest: "sha256:b".into(), ..Default::default() };
    let backend = backend(ClusterMembership::Outside, "PullImage", &last);
    let told = lines(&backend, "POST", "/images/create?fromImage=nginx&tag=1").await;
    assert_eq!(told[0]["status"], "Pulling from library/nginx");
    assert_eq!(told[0]["id"], "1");
    assert_eq!(told[1]["status"], "Digest: sha256:b");
    assert_eq!(told[2]["status"], "Status: Downloaded newer image for nginx:1");
    let (status, refused) =
        ask(&backend, "POST", "/images/create?fromImage=nginx&platform=plan9/amd64").await;
    assert_eq!(status, StatusCode::BAD_REQUEST, "{refused}");
}
