//! The dashboard that managers host behind the edge proxies.

use super::{await_output, client::Client, diagnose, rejected, shoal};
use crate::access::{people::done, user_token};
use anyhow::{Context, Result, ensure};
use tests::cluster::{Response, SOON, TestCluster};

#[test]
fn users_reach_the_dashboard_through_the_proxy_of_a_worker() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    diagnose(&cluster, || {
        let client = Client::internal(&cluster)?;
        let token = user_token(&cluster, "vera", "viewer", &[])?;
        shoal(&cluster, "swarm update --dashboard ui.test --edge-constraint node.role==worker")?;
        await_output(&cluster, "route ls", &["https://ui.test", "(dashboard)"])?;
        client.await_status("https://ui.test/login", 200)?;
        let page =
            |cookie: &str, path: &str| client.curl("w1", &format!("--cookie {cookie} https://ui.test{path}"));

        let cookie = log_in(&client, &format!("token={token}"))?.context("the token was rejected")?;
        let nodes = page(&cookie, "/nodes")?;
        ensure!(nodes.status == 200 && nodes.body.contains("w1"), "{nodes:?}");
        ensure!(nodes.header("strict-transport-security") == Some("max-age=31536000"), "{nodes:?}");
        let login = page(&cookie, "/login?next=nodes")?;
        ensure!(login.header("location") == Some("/nodes"), "{login:?}");
        let users = page(&cookie, "/users")?;
        ensure!(users.status == 403, "{users:?}");

        rejected(&cluster, "dashboard --link", "root cannot log in")?;
        done(&cluster, &format!("context create --host {} --token {token} vera", cluster.node("m1").addr()))?;
        let link = done(&cluster, "-c vera dashboard --link")?;
        let code = link.trim().strip_prefix("https://ui.test/login?").with_context(|| link.clone())?;
        let cookie = log_in(&client, code)?.context("the link was rejected")?;
        ensure!(log_in(&client, code)?.is_none(), "the link worked twice");

        let mut live = client.connect("w1", "ui.test")?;
        live.send("/live/nodes", &[&format!("Cookie: {cookie}")])?;
        let head = Response::read_head(&mut live.stream)?;
        ensure!(head.status == 200 && Response::read_chunk(&mut live.stream)?.is_some(), "{head:?}");
        drop(live);

        shoal(&cluster, "user rm vera")?;
        let nodes = page(&cookie, "/nodes")?;
        ensure!(nodes.header("location").is_some_and(|to| to.starts_with("/login")), "{nodes:?}");
        let login = page(&cookie, "/login?next=nodes")?;
        ensure!(login.status == 200, "{login:?}");

        shoal(&cluster, "swarm update --dashboard none")?;
        cluster
            .wait_until("the proxies are removed", SOON, || Ok(shoal(&cluster, "service ls -q")?.is_empty()))
    })?;
    cluster.finish()
}

/// Submits the login form, and returns the cookie if it is accepted.
fn log_in(client: &Client<'_>, form: &str) -> Result<Option<String>> {
    let response =
        client.curl("w1", &format!("--header Origin:https://ui.test --data {form} https://ui.test/login"))?;
    ensure!(response.status < 500, "{response:?}");
    Ok(response.header("set-cookie").and_then(|cookie| cookie.split(';').next()).map(str::to_owned))
}
