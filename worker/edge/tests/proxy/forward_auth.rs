//! The route option `forward-auth`. One fake task is both the auth service, at `/manual`, and the application.

use crate::harness::*;
use edge::Limits;
use http::Response;
use proto::model::{EdgeSite, ForwardAuth, Route};

fn guarded(task: &Task) -> EdgeSite {
    let route = plain("/", task);
    let auth = ForwardAuth {
        stack: None,
        service: "auth".into(),
        port: route.port().unwrap(),
        path: "/manual".into(),
        headers: ["x-user".to_owned(), "x-role".to_owned()].into(),
    };
    site(vec![Route { forward_auth: Some(Box::new(auth)), ..route }])
}

#[tokio::test]
async fn an_admitted_request_has_only_the_identity_that_the_auth_service_sets() {
    let mut task = Task::start();
    let proxy = Proxy::with(Limits::default(), update(&[guarded(&task)]), &[&task]).await;
    let mut forged =
        request("/a/../b?c").method("POST").header("cookie", "session=1").header("connection", "x-user");
    forged = forged.header("proxy-authorization", "Basic YTpi");
    for name in ["x-user", "x_role", "x-role", "x-forwarded-uri", "x-original-url"] {
        forged = forged.header(name, "forged");
    }
    let pending = proxy.connect().await.start(forged.body(text("form")).unwrap()).await;
    let call = task.call().await;
    let asked = call.request.headers();
    assert_eq!(asked["proxy-authorization"], "Basic YTpi");
    let described =
        ["cookie", "x-forwarded-method", "x-forwarded-host", "x-forwarded-uri"].map(|name| &asked[name]);
    assert_eq!(described, ["session=1", "POST", HOST, "/b?c"]);
    assert!(call.request.method() == "GET" && asked.values().all(|value| value != "forged"), "{asked:?}");
    call.respond(
        Response::builder().status(202).header("x-user", "ann").header("x-other", "1").body(empty()).unwrap(),
    );
    let response = pending.response().await;
    assert_eq!(header(&response, "seen-proxy-authorization"), "");
    let seen = ["seen-x-user", "seen-x-role", "seen-x_role", "seen-x-other", "target", "content-length"];
    assert_eq!(seen.map(|name| header(&response, name)), ["ann", "", "", "", "/b?c", "4"]);
}

#[tokio::test]
async fn renewed_cookies_reach_the_client_before_those_of_the_task() {
    let mut task = Task::start();
    let proxy = Proxy::with(Limits::default(), update(&[guarded(&task)]), &[&task]).await;
    let pending = proxy.connect().await.start(get("/manual", &[])).await;
    let renewal = Response::builder().status(202).header("set-cookie", "a=1").header("set-cookie", "b=2");
    task.call().await.respond(renewal.body(empty()).unwrap());
    task.call().await.respond(Response::builder().header("set-cookie", "c=3").body(empty()).unwrap());
    let response = pending.response().await;
    assert_eq!(Vec::from_iter(response.headers().get_all("set-cookie")), ["a=1", "b=2", "c=3"]);
    assert_eq!(header(&response, "cache-control"), "private");
}

#[tokio::test]
async fn any_other_response_of_the_auth_service_goes_to_the_client() {
    let mut task = Task::start();
    let proxy = Proxy::with(Limits::default(), update(&[guarded(&task)]), &[&task]).await;
    let pending = proxy.connect().await.start(get("/", &[])).await;
    task.call()
        .await
        .respond(Response::builder().status(302).header("location", "/login").body(text("log in")).unwrap());
    let mut response = pending.response().await;
    assert_eq!((response.status().as_u16(), header(&response, "location")), (302, "/login"));
    assert_eq!(next_chunk(response.body_mut()).await, "log in");
}

#[tokio::test]
async fn a_silent_or_missing_auth_service_admits_nothing() {
    let task = Task::start();
    let mut missing = guarded(&task);
    missing.routes[0].auth = None;
    for site in [guarded(&task), missing] {
        let proxy = Proxy::with(Limits { auth: SHORT, ..Limits::default() }, update(&[site]), &[&task]).await;
        assert_eq!(proxy.status(get("/", &[])).await, 503);
    }
}
