//! Certificates from an ACME server. Hosts are under `.example`, which is reserved but does not select the internal CA.

use super::{
    authority::{Authority, DAY},
    await_events, await_nodes, await_output, await_proxies, certificate,
    client::Client,
    create, diagnose,
    gate::Mode,
    pebble::Pebble,
    prepare, rejected, shoal, write,
};
use anyhow::{Context, Result, ensure};
use std::{net::IpAddr, time::Duration};
use tests::cluster::{SOON, TestCluster};

const HOST: &str = "shop.example";
const ACCEPT_TERMS: &str = "swarm update --acme-accept-terms --acme-email admin@shop.example";

/// The points of an order at which the leader is killed. After a held response, the server knows more than the cluster.
const STEPS: [Mode; 8] = [
    Mode::HoldResponse("/sign-me-up"),
    Mode::HoldResponse("/order-plz"),
    Mode::HoldResponse("/authZ/"),
    Mode::HoldRequest("/chalZ/"),
    Mode::HoldResponse("/chalZ/"),
    Mode::HoldRequest("/finalize-order/"),
    Mode::HoldResponse("/finalize-order/"),
    Mode::HoldResponse("/certZ/"),
];

#[test]
fn one_certificate_is_issued_although_the_leader_is_killed_at_each_step_of_the_order() -> Result<()> {
    let cluster = prepare(TestCluster::start(3, 0)?)?;
    diagnose(&cluster, || {
        let pebble = Pebble::start(&cluster, DAY, 80)?;
        create(&cluster, "web", "-d --route shop.example:8080")?;
        let proxies = await_proxies(&cluster, 3)?;
        let client = Client::new(&cluster, &pebble.root_pem)?;

        pebble.gate.set(STEPS[0]);
        shoal(&cluster, ACCEPT_TERMS)?;
        for (number, step) in STEPS.into_iter().enumerate() {
            await_nodes(&cluster)?;
            cluster.wait_until(&format!("the order reaches {step:?}"), SOON, || {
                Ok(pebble.gate.held_client().is_some())
            })?;
            let is_client =
                |name: &String| pebble.gate.held_client() == Some(IpAddr::V4(cluster.node(name).addr()));
            let leader =
                cluster.names().into_iter().find(is_client).context("the client is not a manager")?;
            cluster.on(cluster.node(&leader).kill())?;
            pebble.gate.set(STEPS.get(number + 1).copied().unwrap_or(Mode::Open));
            cluster.on(cluster.node(&leader).start())?;
        }

        await_nodes(&cluster)?;
        client.await_status("https://shop.example/", 200)?;
        let issued = pebble.issued()?;
        ensure!(issued.len() == 1, "pebble has issued {issued:?}");
        client.await_serial(HOST, &issued[0])?;
        ensure!(await_proxies(&cluster, 3)? == proxies, "a proxy was replaced");
        Ok(())
    })?;
    cluster.finish()
}

const COMPOSE: &str = "
services:
  web:
    image: example:1
    x-routes:
      - shop.example:8080
      - {host: shop.test, path: /store, port: 8080, strip-path: true}
      - {host: www.shop.test, redirect: 'https://shop.example'}
";

/// Deploys a stack, and checks that the output has all the fragments, and that it fails for a missing certificate.
fn deploy(cluster: &TestCluster, compose: &str, fragments: &[&str]) -> Result<()> {
    let output =
        cluster.run("m1", &["stack", "deploy", "-c", &write(cluster, "compose.yaml", compose)?, "shop"])?;
    let text = String::from_utf8(output.stderr)?;
    let is_live = !fragments.iter().any(|it| it.contains("has no certificate"));
    let is_expected =
        output.status.success() == is_live && fragments.iter().all(|fragment| text.contains(fragment));
    ensure!(is_expected, "expected {fragments:#?}, got {}:\n{text}", output.status);
    Ok(())
}

#[test]
fn stack_deploy_ends_with_the_url_or_the_reason_and_a_failing_ca_leaves_certificates_alone() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_example("1")?;
    diagnose(&cluster, || {
        let pebble = Pebble::start(&cluster, DAY, 80)?;
        let client = Client::new(&cluster, &pebble.root_pem)?;
        let without_terms = [
            "shop_web is available at https://shop.test/store",
            "https://www.shop.test redirects to https://shop.example",
            "shoal cert ca",
            "https://shop.example has no certificate yet: the terms of service",
            "shoal swarm update --acme-accept-terms",
        ];
        deploy(&cluster, COMPOSE, &without_terms)?;
        Client::internal(&cluster)?.await_status("https://shop.test/store", 200)?;
        // Only the placeholder certificate is served.
        client.expect("--insecure https://shop.example/", 200, &[])?;
        ensure!(client.serial("m1", HOST).is_err());
        ensure!(certificate(&cluster, HOST, "State")? == "needs-terms");
        ensure!(pebble.gate.connections() == 0, "the CA was contacted before its terms were accepted");

        shoal(&cluster, ACCEPT_TERMS)?;
        deploy(&cluster, COMPOSE, &["shop_web is available at https://shop.example\n"])?;
        client.await_status("https://shop.example/", 200)?;
        ensure!(certificate(&cluster, HOST, "Source")? == "acme");

        check_outage(&cluster, &pebble, &client)?;
        check_rate_limit(&cluster, &pebble)?;

        // The certificate outlives its stack, so that a new deployment does not count against the CA's limits.
        let serial = client.serial("m1", HOST)?;
        rejected(&cluster, "cert rm shop.example", "it is in use")?;
        shoal(&cluster, "stack rm shop")?;
        cluster
            .wait_until("the stack is removed", SOON, || Ok(shoal(&cluster, "service ls -q")?.is_empty()))?;
        deploy(&cluster, COMPOSE, &["shop_web is available at https://shop.example\n"])?;
        client.await_serial(HOST, &serial)
    })?;
    cluster.finish()
}

/// Checks that a renewal fails visibly while the CA is down, and succeeds by itself afterwards.
fn check_outage(cluster: &TestCluster, pebble: &Pebble, client: &Client<'_>) -> Result<()> {
    let serial = client.serial("m1", HOST)?;
    client.under_load(HOST, "outage of the CA", || {
        pebble.gate.set(Mode::Down);
        rejected(cluster, "cert renew shop.example", "cannot renew the certificate of shop.example")?;
        await_events(cluster, HOST, &["issue", "fail"])?;
        await_output(cluster, "status", &[HOST])?;
        ensure!(certificate(cluster, HOST, "State")? == "valid");
        ensure!(client.serial("m1", HOST)? == serial);

        pebble.gate.set(Mode::Open);
        await_events(cluster, HOST, &["renew"])?;
        let issued = pebble.issued()?;
        ensure!(issued.len() == 2, "pebble has issued {issued:?}");
        client.await_serial(HOST, &issued[1])
    })
}

/// Checks that a rate limit is shown, and that its `Retry-After` of two hours is honored.
fn check_rate_limit(cluster: &TestCluster, pebble: &Pebble) -> Result<()> {
    pebble.gate.set(Mode::RateLimit("/order-plz"));
    let earliest = jiff::Timestamp::now().as_second() + 7200;
    let compose = format!("{COMPOSE}      - blog.example:8080\n");
    deploy(cluster, &compose, &["https://blog.example has no certificate yet: ", "too many new orders"])?;
    let retry_at: jiff::Timestamp = certificate(cluster, "blog.example", "RetryAt")?.parse()?;
    ensure!(retry_at.as_second() >= earliest, "the next attempt is at {retry_at}");
    Ok(())
}

#[test]
fn a_short_lived_certificate_is_renewed_in_time_and_an_expiry_is_reported() -> Result<()> {
    let cluster = prepare(TestCluster::start(1, 0)?)?;
    diagnose(&cluster, || {
        // Nothing listens on port 81, so HTTP-01 fails and the certificates come from TLS-ALPN-01.
        let pebble = Pebble::start(&cluster, Duration::from_secs(36), 81)?;
        let client = Client::new(&cluster, &pebble.root_pem)?;
        let expiring = Authority::new()?.issue("old.example", 1, Duration::from_secs(25))?;
        shoal(&cluster, &format!("secret create old {}", write(&cluster, "old.pem", &expiring.bundle())?))?;
        create(&cluster, "web", "-d --route shop.example:8080 --route old.example:8080,tls-secret=old")?;
        await_proxies(&cluster, 1)?;
        shoal(&cluster, ACCEPT_TERMS)?;
        client.await_status("https://shop.example/", 200)?;
        ensure!(pebble.log()?.contains("http://shop.example:81/"), "HTTP-01 was not tried first");

        // Every new connection verifies the certificate, so an expired one fails requests.
        let first = client.serial("m1", HOST)?;
        client.under_load(HOST, "renewal", || {
            cluster
                .wait_until("another certificate is served", SOON, || Ok(client.serial("m1", HOST)? != first))
        })?;
        await_events(&cluster, HOST, &["issue", "renew"])?;

        await_events(&cluster, "old.example", &["expire"])?;
        ensure!(certificate(&cluster, "old.example", "State")? == "expired");
        await_output(&cluster, "status", &["old.example", "expired"]).map(drop)
    })?;
    cluster.finish()
}
