//! The access log.

use crate::harness::*;
use proto::model::{Route, access_log::Record};

/// Stops the proxy, which flushes its log, and returns the log.
async fn final_log(proxy: Proxy) -> String {
    proxy.stop.cancel();
    within(proxy.running).await.unwrap().unwrap();
    std::fs::read_to_string(proxy.directory.path().join(ACCESS_LOG)).unwrap()
}

#[tokio::test]
async fn a_request_is_logged_without_its_query_and_credentials() {
    let task = Task::start();
    let proxy = Proxy::serving(vec![plain("/", &task)], &[&task]).await;
    let headers = [
        ("authorization", "Bearer hunter2"),
        ("cookie", "id=hunter2"),
        ("referer", "https://shop.test/?hunter2"),
        ("user-agent", "a \"browser\""),
        ("x-request-id", "r1"),
    ];
    let response = proxy.fetch(get("/cart?key=hunter2", &headers)).await;
    let log = final_log(proxy).await;
    assert!(!log.contains("hunter2"), "{log}");
    let record = Record::parse(log.as_bytes()).unwrap();
    let expected = Record {
        client: "127.0.0.1".parse().ok(),
        host: HOST.into(),
        method: "GET".into(),
        path: "/cart".into(),
        status: 200,
        bytes: response.body().len() as u64,
        user_agent: "a \"browser\"".into(),
        request_id: "r1".into(),
        stack: "shop".into(),
        service: "web".into(),
        task: task.backend().task_id.parse().ok(),
        ..record.clone()
    };
    assert_eq!(record, expected);
}

#[tokio::test]
async fn the_proxys_own_responses_are_logged_unless_the_route_opts_out() {
    let task = Task::start();
    let routes = vec![plain("/api", &task), Route { no_access_log: true, ..plain("/quiet", &task) }];
    let proxy = Proxy::serving(routes, &[]).await;
    let mut bodies = Vec::new();
    for path in ["/api", &"/long".repeat(1000), "/quiet"] {
        bodies.push(proxy.fetch(get(path, &[])).await.into_body());
    }
    let log = final_log(proxy).await;
    let records: Vec<_> = log.lines().map(|line| Record::parse(line.as_bytes()).unwrap()).collect();
    let found: Vec<_> = records.iter().map(|it| (it.status, it.path.len(), &*it.stack, it.task)).collect();
    assert_eq!(found, [(503, 4, "shop", None), (404, 2048, "", None)]);
    assert_eq!(bodies[0], format!("503 Service Unavailable: {}\n", records[0].error));
    assert_eq!(records[0].bytes, bodies[0].len() as u64);
}
