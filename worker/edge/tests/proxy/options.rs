//! The options of a route.

use crate::harness::*;
use proto::model::{BasicAuth, Route, RouteAction, RouteLimits};

/// The user `admin` with the password `secret`.
const USER: &str = "admin:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=";
const ADMIN_SECRET: &str = "Basic YWRtaW46c2VjcmV0";

async fn limited(limits: RouteLimits, task: &Task) -> Proxy {
    Proxy::serving(vec![Route { limits, ..plain("/", task) }], &[task]).await
}

fn for_users(users: &[&str], task: &Task) -> Route {
    let users = users.iter().map(ToString::to_string).collect();
    Route { basic_auth: Some(BasicAuth { users, secret: None }), ..plain("/", task) }
}

#[tokio::test]
async fn a_redirect_keeps_the_path_and_needs_no_task() {
    let task = Task::start();
    let action = RouteAction::Redirect { to: "https://new.test".to_owned(), status: 302 };
    let proxy = Proxy::serving(vec![Route { action, ..plain("/", &task) }], &[]).await;
    let response = proxy.fetch(get("/a?b", &[])).await;
    assert_eq!((response.status().as_u16(), header(&response, "location")), (302, "https://new.test/a?b"));
}

#[tokio::test]
async fn basic_authentication_admits_only_current_users() {
    let task = Task::start();
    let mut proxy = Proxy::serving(vec![for_users(&[USER], &task)], &[&task]).await;
    assert!(header(&proxy.fetch(get("/", &[])).await, "www-authenticate").starts_with("Basic realm="));
    let (admin_wrong, other_secret) = ("Basic YWRtaW46d3Jvbmc=", "Basic b3RoZXI6c2VjcmV0");
    for (credentials, status) in
        [(ADMIN_SECRET, 200), (ADMIN_SECRET, 200), (admin_wrong, 401), (other_secret, 401)]
    {
        assert_eq!(proxy.status(get("/", &[("authorization", credentials)])).await, status, "{credentials}");
    }
    proxy.daemon.configure(update(&[site(vec![for_users(&[], &task)])])).await;
    assert_eq!(proxy.status(get("/", &[("authorization", ADMIN_SECRET)])).await, 401);
}

#[tokio::test]
async fn headers_are_set_and_removed_in_both_directions() {
    let task = Task::start();
    let edit = |name: &str, value: &str| (name.to_owned(), value.to_owned());
    let route = Route {
        request_headers: [edit("x-set", "route"), edit("x-gone", "")].into(),
        response_headers: [edit("x-frame-options", "DENY"), edit("task", "")].into(),
        ..plain("/", &task)
    };
    let proxy = Proxy::serving(vec![route], &[&task]).await;
    let response = proxy.fetch(get("/", &[("x-set", "client"), ("x-gone", "client")])).await;
    let found = ["seen-x-set", "seen-x-gone", "x-frame-options", "task"].map(|name| header(&response, name));
    assert_eq!(found, ["route", "", "DENY", ""]);
}

#[tokio::test]
async fn a_client_cannot_restore_an_edited_header_with_underscores() {
    let task = Task::start();
    let request_headers = [("X-Remote-User".to_owned(), String::new())].into();
    let proxy = Proxy::serving(vec![Route { request_headers, ..plain("/", &task) }], &[&task]).await;
    let response = proxy.fetch(get("/", &[("x_remote-user", "admin"), ("x_other", "1")])).await;
    assert_eq!(["seen-x_remote-user", "seen-x_other"].map(|name| header(&response, name)), ["", "1"]);
}

#[tokio::test]
async fn a_sticky_cookie_pins_a_client_until_its_task_leaves() {
    let [mut one, mut two] = tasks();
    one.listen();
    two.listen();
    let route = Route { sticky_cookie: Some("pin".to_owned()), ..plain("/", &one) };
    let mut proxy = Proxy::serving(vec![route], &[&one]).await;
    let first = proxy.fetch(get("/", &[])).await;
    let cookie = [("cookie", header(&first, "set-cookie").split(';').next().unwrap())];

    proxy.daemon.list(vec![one.backend(), two.backend()]).await;
    for _ in 0..20 {
        let response = proxy.fetch(get("/", &cookie)).await;
        assert_eq!((header(&response, "task"), header(&response, "set-cookie")), ("1", ""));
    }
    proxy.daemon.list(vec![two.backend()]).await;
    let moved = proxy.fetch(get("/", &cookie)).await;
    assert_eq!(header(&moved, "task"), "2");
    assert!(header(&moved, "set-cookie").starts_with("pin="));
}

#[tokio::test]
async fn a_body_over_the_limit_gets_413_with_or_without_a_length() {
    let task = Task::start();
    let proxy =
        limited(RouteLimits { max_body: Some(4.try_into().unwrap()), ..Default::default() }, &task).await;
    assert_eq!(proxy.fetch(post("/", text("1234"))).await.body(), "1234");
    assert_eq!(proxy.status(post("/", text("12345"))).await, 413);
    let (feed, body) = streamed();
    feed.send("123");
    feed.send("45");
    assert_eq!(proxy.status(post("/", body)).await, 413);
}

#[tokio::test]
async fn a_task_that_does_not_respond_in_time_causes_504() {
    let task = Task::start();
    let proxy = limited(RouteLimits { timeout: Some(SHORT), ..Default::default() }, &task).await;
    assert_eq!(proxy.status(get("/manual", &[])).await, 504);
    assert_eq!(proxy.status(post("/manual", text("body"))).await, 504);
}

#[tokio::test]
async fn a_client_over_the_rate_gets_429() {
    let task = Task::start();
    let proxy = limited(RouteLimits { rate: Some(1.try_into().unwrap()), ..Default::default() }, &task).await;
    assert_eq!(proxy.status(get("/", &[])).await, 200);
    within(async { while proxy.status(get("/", &[])).await != 429 {} }).await;
}

#[tokio::test]
async fn the_limit_on_concurrent_requests_survives_an_update() {
    let mut task = Task::start();
    let limits = RouteLimits { max_requests: Some(1.try_into().unwrap()), ..Default::default() };
    let mut proxy = limited(limits, &task).await;
    let mut connection = proxy.connect().await;
    let first = connection.start(get("/manual", &[])).await;
    let call = task.call().await;
    proxy.daemon.configure(update(&[site(vec![Route { limits, ..plain("/", &task) }])])).await;
    assert_eq!(proxy.status(get("/", &[])).await, 429);
    call.finish();
    assert_eq!(first.status().await, 200);
    assert_eq!(connection.fetch(get("/", &[])).await.status(), 200);
}
