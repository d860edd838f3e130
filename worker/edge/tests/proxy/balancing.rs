//! The choice of a task: load, retries, drains, lost tasks, canaries and idle services.

use crate::harness::*;
use edge::Limits;
use http::Response;
use http_body_util::BodyExt;
use proto::{
    model::{Route, RouteProtocol},
    wire,
};
use std::collections::BTreeSet;

fn pair() -> [Task; 2] {
    let mut pair = tasks::<2>();
    for task in &mut pair {
        task.listen();
    }
    pair
}

fn with_service(service: wire::EdgeService, task: &Task) -> wire::EdgeUpdate {
    wire::EdgeUpdate { put_services: vec![service], ..update(&[site(vec![plain("/", task)])]) }
}

/// Returns the distinct values of a response header in 64 requests on one connection.
async fn distinct(proxy: &Proxy, name: &str, headers: &[(&'static str, &str)]) -> Vec<String> {
    let mut connection = proxy.connect().await;
    let mut values = BTreeSet::new();
    for _ in 0..64 {
        let response = connection.fetch(get("/", headers)).await;
        assert_eq!(response.status(), 200);
        values.insert(header(&response, name).to_owned());
    }
    values.into_iter().collect()
}

#[tokio::test]
async fn the_requests_of_one_connection_are_spread_and_avoid_a_busy_task() {
    let [mut one, two] = pair();
    let mut proxy = Proxy::serving(vec![plain("/", &one)], &[&one, &two]).await;
    assert_eq!(distinct(&proxy, "task", &[]).await, ["1", "2"]);

    proxy.daemon.list(vec![one.backend()]).await;
    let mut connection = proxy.connect().await;
    let _pending = connection.start(get("/manual", &[])).await;
    let _call = one.call().await;
    proxy.daemon.list(vec![one.backend(), two.backend()]).await;
    assert_eq!(distinct(&proxy, "task", &[]).await, ["2"]);
}

#[tokio::test]
async fn connections_to_tasks_are_reused() {
    let task = Task::start();
    for protocol in [RouteProtocol::Http, RouteProtocol::H2c] {
        let proxy = Proxy::serving(vec![Route { protocol, ..plain("/", &task) }], &[&task]).await;
        assert!(distinct(&proxy, "peer-port", &[]).await.len() <= 2, "{protocol:?}");
    }
}

#[tokio::test]
async fn an_idle_connection_to_a_task_serves_the_clients_of_all_threads() {
    let task = Task::start();
    let proxy = Proxy::serving(vec![plain("/", &task)], &[&task]).await;
    let mut first = proxy.connect().await;
    let port = header(&first.fetch(get("/", &[])).await, "peer-port").to_owned();
    // The proxy answers this itself, after its thread has released the connection.
    first.fetch(get("/.well-known/shoal/ready", &[])).await;
    assert!(distinct(&proxy, "peer-port", &[]).await.contains(&port));
}

#[tokio::test]
async fn any_request_goes_to_another_task_if_one_refuses_connections() {
    let [dead, mut live] = tasks();
    live.listen();
    let limits = Limits { ejection: std::time::Duration::ZERO, ..Limits::default() };
    let mut proxy = Proxy::with(limits, with_service(service(), &live), &[&dead, &live]).await;
    for _ in 0..20 {
        assert_eq!(proxy.fetch(post("/", text("order"))).await.body(), "order");
    }
    proxy.daemon.list(vec![dead.backend()]).await;
    assert_eq!(proxy.status(get("/", &[])).await, 502);
}

#[tokio::test]
async fn a_get_without_a_response_is_retried_elsewhere_and_its_task_is_ejected() {
    let [mut one, mut two] = pair();
    let limits = Limits { ejection: LONG, ..Limits::default() };
    let mut proxy = Proxy::with(limits, with_service(service(), &one), &[&one]).await;
    let mut connection = proxy.connect().await;
    let pending = connection.start(get("/manual", &[])).await;
    let failing = one.call().await;
    proxy.daemon.list(vec![one.backend(), two.backend()]).await;
    drop(failing);
    two.call().await.finish();
    assert_eq!(pending.status().await, 200);
    assert_eq!(distinct(&proxy, "task", &[]).await, ["2"]);
}

#[tokio::test]
async fn a_post_that_reached_a_task_is_not_sent_again() {
    let [mut one, two] = pair();
    let mut proxy = Proxy::serving(vec![plain("/", &one)], &[&one]).await;
    let mut connection = proxy.connect().await;
    let pending = connection.start(post("/manual", empty())).await;
    let failing = one.call().await;
    proxy.daemon.list(vec![one.backend(), two.backend()]).await;
    drop(failing);
    assert_eq!(pending.status().await, 502);
}

#[tokio::test]
async fn a_draining_task_finishes_its_requests_and_keeps_no_connection() {
    for protocol in [RouteProtocol::Http, RouteProtocol::H2c] {
        let [mut one, two] = pair();
        let mut proxy = Proxy::serving(vec![Route { protocol, ..plain("/", &one) }], &[&one]).await;
        let mut connection = proxy.connect().await;
        let pending = connection.start(get("/manual", &[])).await;
        let call = one.call().await;
        assert_eq!(proxy.status(get("/", &[])).await, 200);

        proxy.daemon.list(vec![wire::EdgeBackend { draining: true, ..one.backend() }, two.backend()]).await;
        assert_eq!(distinct(&proxy, "task", &[]).await, ["2"]);
        call.finish();
        assert_eq!(pending.status().await, 200);
        one.disconnected().await;
    }
}

#[tokio::test]
async fn the_requests_of_a_lost_task_are_aborted() {
    let mut task = Task::start();
    let limits = Limits { lost_task: SHORT, ..Limits::default() };
    let mut proxy = Proxy::with(limits, with_service(service(), &task), &[&task]).await;
    let (mut first, mut second) = (proxy.connect().await, proxy.connect().await);
    let waiting = first.start(post("/manual", empty())).await;
    let _call = task.call().await;
    let streaming = second.start(get("/manual", &[])).await;
    let (_feed, body) = streamed();
    task.call().await.respond(Response::new(body));
    let body = streaming.response().await.into_body();

    proxy.daemon.list(Vec::new()).await;
    assert_eq!(waiting.status().await, 502);
    assert!(within(body.collect()).await.is_err());
}

#[tokio::test]
async fn canaries_get_their_weight_unless_a_side_is_forced_or_empty() {
    let [stable, canary] = pair();
    for (weight_percent, weighted, alone) in [(0, "1", &canary), (100, "2", &stable)] {
        let spec = wire::EdgeService {
            canary: Some(wire::EdgeCanary { task_version: 2, weight_percent }),
            ..service()
        };
        let mut proxy =
            Proxy::with(Limits::default(), with_service(spec, &stable), &[&stable, &canary]).await;
        assert_eq!(distinct(&proxy, "task", &[]).await, [weighted]);
        assert_eq!(distinct(&proxy, "task", &[("x-shoal-canary", "never")]).await, ["1"]);
        assert_eq!(distinct(&proxy, "task", &[("x-shoal-canary", "always")]).await, ["2"]);
        proxy.daemon.list(vec![alone.backend()]).await;
        assert_eq!(proxy.status(get("/", &[])).await, 200);
    }
}

#[tokio::test]
async fn a_request_wakes_an_idle_service_and_waits_until_its_task_listens() {
    let [mut task] = tasks();
    let update = with_service(wire::EdgeService { wakes: true, ..service() }, &task);
    let mut proxy = Proxy::with(Limits { held_requests: 1, ..Limits::default() }, update, &[]).await;
    let mut connection = proxy.connect().await;
    let pending = connection.start(post("/", text("order"))).await;
    proxy.daemon.wait(|reports| reports.waiting == [SERVICE.to_string()]).await;
    assert_eq!(proxy.status(get("/", &[])).await, 503);

    proxy.daemon.list(vec![task.backend()]).await;
    proxy
        .daemon
        .wait(|reports| reports.waiting.is_empty() && reports.has(HOST, 1, |series| series.active == 1))
        .await;
    task.listen();
    assert_eq!(pending.status().await, 200);
    task.disconnected().await;
}

#[tokio::test]
async fn a_held_request_gets_503_if_no_task_starts() {
    let task = Task::start();
    let update = with_service(wire::EdgeService { wakes: true, ..service() }, &task);
    let proxy = Proxy::with(Limits { hold: SHORT, ..Limits::default() }, update, &[]).await;
    assert_eq!(proxy.status(get("/", &[])).await, 503);
}

#[tokio::test]
async fn a_request_waits_for_the_new_task_of_an_update_for_a_limited_time() {
    let task = Task::start();
    let update = || with_service(wire::EdgeService { is_updating: true, ..service() }, &task);
    let proxy = Proxy::with(Limits { update_hold: SHORT, ..Limits::default() }, update(), &[]).await;
    assert_eq!(proxy.status(get("/", &[])).await, 503);

    let mut proxy = Proxy::with(Limits::default(), update(), &[]).await;
    let mut connection = proxy.connect().await;
    let pending = connection.start(post("/", text("order"))).await;
    proxy.daemon.wait(|reports| reports.has(HOST, 0, |series| series.active == 1)).await;
    proxy.daemon.list(vec![task.backend()]).await;
    assert_eq!(pending.status().await, 200);
}

#[tokio::test]
async fn requests_wait_for_a_limited_time_after_a_service_has_lost_its_last_task() {
    let task = Task::start();
    let update = |expects_tasks| with_service(wire::EdgeService { expects_tasks, ..service() }, &task);
    for (update_hold, expects_tasks) in [(SHORT, true), (LONG, false)] {
        let mut proxy =
            Proxy::with(Limits { update_hold, ..Limits::default() }, update(expects_tasks), &[&task]).await;
        proxy.daemon.list(Vec::new()).await;
        assert_eq!(proxy.status(get("/", &[])).await, 503);
    }

    let mut proxy =
        Proxy::with(Limits { update_hold: LONG, ..Limits::default() }, update(true), &[&task]).await;
    proxy.daemon.list(Vec::new()).await;
    let mut connection = proxy.connect().await;
    let pending = connection.start(post("/", text("order"))).await;
    proxy.daemon.wait(|reports| reports.has(HOST, 0, |series| series.active == 1)).await;
    proxy.daemon.list(vec![task.backend()]).await;
    assert_eq!(pending.status().await, 200);
}

#[tokio::test]
async fn a_page_pins_its_visitor_to_its_version_while_versions_are_mixed() {
    let [old, new] = pair();
    let mut proxy = Proxy::with(Limits::default(), with_service(service(), &old), &[&old, &new]).await;
    let page = proxy.fetch(get("/page", &[])).await;
    let cookie = header(&page, "set-cookie").split(';').next().unwrap();
    assert_eq!(header(&page, "cache-control"), "private");
    assert_eq!(distinct(&proxy, "task", &[("cookie", cookie)]).await, [header(&page, "task")]);
    assert_eq!(distinct(&proxy, "task", &[]).await, ["1", "2"]);
    for request in [get("/", &[]), get("/page", &[("cookie", cookie)])] {
        assert!(!proxy.fetch(request).await.headers().contains_key("set-cookie"));
    }
    proxy.daemon.list(vec![new.backend()]).await;
    assert_eq!(distinct(&proxy, "task", &[("cookie", cookie)]).await, ["2"]);
    assert!(!proxy.fetch(get("/page", &[])).await.headers().contains_key("set-cookie"));
}

#[tokio::test]
async fn a_file_that_one_version_lacks_comes_from_the_other_unless_that_is_hidden_or_gone() {
    let [mut new, mut old, gone] = tasks();
    new.listen();
    old.listen();
    let update = |canary| with_service(wire::EdgeService { is_updating: true, canary, ..service() }, &new);
    let draining = |task: &Task| vec![new.backend(), wire::EdgeBackend { draining: true, ..task.backend() }];
    let mut proxy = Proxy::with(Limits::default(), update(None), &[]).await;
    proxy.daemon.list(draining(&old)).await;
    assert_eq!(proxy.status(get("/only-2/app.js", &[])).await, 200);
    for request in [get("/only-2/orders/5", &[]), post("/only-2/app.js", empty()), get("/only-3/app.js", &[])]
    {
        assert_eq!(proxy.status(request).await, 404);
    }
    proxy.daemon.list(draining(&gone)).await;
    assert_eq!(proxy.status(get("/only-3/app.js", &[])).await, 404);

    let hidden = Some(wire::EdgeCanary { task_version: 2, weight_percent: 0 });
    let proxy = Proxy::with(Limits::default(), update(hidden), &[&new, &old]).await;
    assert_eq!(proxy.status(get("/only-2/app.js", &[])).await, 404);
}

#[tokio::test]
async fn a_missing_file_is_found_although_tasks_of_earlier_updates_still_drain_or_have_stopped() {
    let mut tasks: [Task; 4] = tasks();
    tasks[..3].iter_mut().for_each(Task::listen);
    let [new, others @ ..] = &tasks;
    let update = with_service(wire::EdgeService { is_updating: true, ..service() }, new);
    let mut proxy = Proxy::with(Limits::default(), update, &[]).await;
    let draining = others.iter().map(|task| wire::EdgeBackend { draining: true, ..task.backend() });
    proxy.daemon.list(draining.chain([new.backend()]).collect()).await;
    for (path, status) in [("/only-2/app.js", 200), ("/only-3/app.js", 200), ("/only-4/app.js", 404)] {
        assert_eq!(proxy.status(get(path, &[])).await, status, "{path}");
    }
}
