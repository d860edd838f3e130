//! What a Compose file gets without options: private databases, variables that are neither lost nor shown, and Compose's restarts.

use crate::access::user_token;
use anyhow::{Result, ensure};
use std::{
    net::{SocketAddr, TcpListener},
    process::Command,
};
use tests::cluster::{SOON, TestCluster, get, inside, program};
use tests::typed::{on_terminal, shown_until, typed};

fn cluster(workers: u8) -> Result<TestCluster> {
    let cluster = TestCluster::start(1, workers)?;
    cluster.load_busybox()?;
    Ok(cluster)
}

/// Deploys the stack `shop` with this `.env`, and returns whether that succeeded, and its output. The services have the anchor `app`.
fn deploy(
    cluster: &TestCluster,
    services: &str,
    variables: &str,
    options: &[&str],
) -> Result<(bool, String)> {
    let file = cluster.dir().join("compose.yaml");
    let app = "x-app: &app {image: 'test:1', stop_signal: SIGKILL, command: [sleep, '600']}";
    std::fs::write(&file, format!("{app}\nservices:\n{services}"))?;
    std::fs::write(cluster.dir().join(".env"), variables)?;
    let output = cluster
        .run("m1", &[&["stack", "deploy", "-c", &file.to_string_lossy()], options, &["shop"]].concat())?;
    Ok((output.status.success(), String::from_utf8([output.stdout, output.stderr].concat())?))
}

fn expect(outcome: (bool, String), succeeds: bool, fragments: &[&str]) -> Result<()> {
    ensure!(
        outcome.0 == succeeds && fragments.iter().all(|it| outcome.1.contains(it)),
        "expected {fragments:?}: {outcome:?}"
    );
    Ok(())
}

#[test]
fn a_database_port_admits_the_nodes_and_its_allow_list() -> Result<()> {
    let cluster = cluster(1)?;
    let outside = cluster.outside_addr();
    let services = format!(
        "  db:
    <<: *app
    command: [sh, -c, 'echo rows >/tmp/index.html; for p in 3306 6379 80; do httpd -h /tmp -p $$p; done; httpd -f -h /tmp -p 5432']
    deploy: {{placement: {{constraints: [node.hostname == w1]}}}}
    ports:
      - 5432:5432
      - 0.0.0.0:3306:3306
      - {{target: 6379, published: 6379, mode: host}}
      - {{target: 80, published: 8080, x-allow: [{outside}]}}
      - {{target: 80, published: 8081, mode: host, x-allow: [{outside}]}}
"
    );
    let notes = [
        "port 5432:5432/tcp of service shop_db is private",
        "port 3306:3306/tcp of service shop_db is public",
    ];
    expect(deploy(&cluster, &services, "", &[])?, true, &notes)?;
    let from_outside = |node: &str, port: u16| {
        let addr = (cluster.node(node).addr(), port).into();
        inside(&cluster.outside(), || get(addr)).map(|response| response.is_ok())
    };
    for (node, port, is_admitted) in
        [("m1", 5432, false), ("w1", 6379, false), ("m1", 3306, true), ("m1", 8080, true), ("w1", 8081, true)]
    {
        for client in ["m1", "w1"] {
            cluster
                .wait_until("a node is admitted", SOON, || Ok(cluster.http(client, node, port).is_ok()))?;
        }
        ensure!(from_outside(node, port)? == is_admitted, "port {port}");
    }
    let url = format!("http://{}:5432", cluster.node("w1").addr());
    ensure!(cluster.shoal(&["exec", "shop_db", "wget", "-qO-", &url])? == "rows\n");

    cluster.shoal(&["service", "update", "-q", "--label-add", "shoal.allow.80=192.0.2.7", "shop_db"])?;
    cluster.wait_until("the new list applies", SOON, || Ok(!from_outside("m1", 8080)?))?;
    cluster.finish()
}

#[test]
fn a_port_is_published_at_each_of_its_host_addresses() -> Result<()> {
    let cluster = cluster(1)?;
    let (m1, w1) = (cluster.node("m1"), cluster.node("w1"));
    let web = format!(
        "  web: {{<<: *app, command: [sh, -c, 'echo page >/tmp/index.html; httpd -f -h /tmp'], \
         ports: ['127.0.0.1:8080:80', '[::1]:8080:80', '{}:8080:80']}}",
        m1.addr()
    );
    expect(deploy(&cluster, &web, "", &[])?, true, &["is private to each node"])?;
    let answers = |from: &_, addr: SocketAddr| inside(from, || get(addr)).map(|response| response.is_ok());
    for addr in ["127.0.0.1:8080".parse()?, "[::1]:8080".parse()?, (m1.addr(), 8080).into()] {
        cluster.wait_until(&format!("{addr} answers"), SOON, || answers(&w1.namespace(), addr))?;
    }
    ensure!(!answers(&cluster.outside(), (w1.addr(), 8080).into())?);
    cluster.shoal(&["service", "update", "-q", "--publish-add", "127.0.0.1:8080:80", "shop_web"])?;
    ensure!(cluster.shoal(&["service", "ls", "--format", "{{.Ports}}"])? == "127.0.0.1:8080->80/tcp\n");
    cluster.finish()
}

#[test]
fn a_skipped_router_fails_the_deployment_also_if_it_is_repeated() -> Result<()> {
    let cluster = cluster(0)?;
    cluster.shoal(&["swarm", "update", "--traefik-labels"])?;
    let web =
        "  web: {<<: *app, labels: ['traefik.enable=true', 'traefik.tcp.routers.db.rule=HostSNI(`*`)']}";
    expect(deploy(&cluster, web, "", &[])?, false, &["nothing is rolled back", "is not served"])?;
    expect(deploy(&cluster, web, "", &[])?, false, &["is not served"])?;
    cluster.finish()
}

#[test]
fn a_terminal_is_asked_about_an_unset_variable() -> Result<()> {
    let cluster = cluster(0)?;
    expect(
        deploy(&cluster, "  db: {<<: *app, environment: {KEY: $PASSWORD}}", "", &[])?,
        false,
        &["PASSWORD"],
    )?;
    let line =
        format!("{} stack deploy -c {}/compose.yaml shop", program()?.display(), cluster.dir().display());
    for (answer, code) in [("n\n", 3), ("y\n", 0)] {
        let mut child = on_terminal(&line, &cluster.node("m1").socket())?;
        shown_until(&mut child, "become empty: PASSWORD. Continue? [y/N] ")?;
        typed(&mut child, answer)?;
        let _input = child.stdin.take();
        ensure!(child.wait_with_output()?.status.code() == Some(code), "{answer}");
    }
    cluster.finish()
}

#[test]
fn a_route_closes_an_unnumbered_port_after_one_confirmation() -> Result<()> {
    let cluster = cluster(0)?;
    let web =
        |routes| format!("  web: {{<<: *app, command: [httpd, -f], ports: [80], x-routes: [{routes}]}}");
    expect(deploy(&cluster, &web(""), "", &[])?, true, &["is public"])?;
    expect(
        deploy(&cluster, &web("'shop.test:80'"), "", &[])?,
        false,
        &["port 80 of service shop_web is public", "--yes"],
    )?;
    expect(deploy(&cluster, &web("'shop.test:80'"), "", &["--yes"])?, true, &["is private"])?;
    expect(deploy(&cluster, &web("'shop.test:80'"), "", &[])?, true, &[])?;
    cluster.finish()
}

#[test]
fn an_occupied_port_fails_the_deployment_and_rolls_nothing_back() -> Result<()> {
    let cluster = cluster(1)?;
    let _program = inside(&cluster.node("w1").namespace(), || TcpListener::bind("0.0.0.0:8080"))??;
    let web = "  web: {<<: *app, command: [httpd, -f], ports: ['8080:80']}";
    expect(deploy(&cluster, web, "", &[])?, false, &["node w1 holds port 8080/tcp"])?;
    ensure!(cluster.running("shop_web")?.len() == 1);
    cluster.shoal(&["stack", "rm", "shop"])?;
    cluster.shoal(&[
        "service",
        "create",
        "-q",
        "--name",
        "api",
        "--stop-signal",
        "KILL",
        "test:1",
        "httpd",
        "-f",
    ])?;
    let error = cluster.refused(&["service", "update", "-q", "--publish-add", "8080:80", "api"])?;
    ensure!(error.contains("node w1 holds port 8080/tcp"), "{error}");
    cluster.finish()
}

#[test]
fn a_value_is_neither_lost_nor_shown_to_a_viewer() -> Result<()> {
    let cluster = cluster(0)?;
    let db = "  db: {<<: *app, command: [sh, -c, 'sleep 600', '$PASSWORD'], environment: [PASSWORD], labels: {login: '$PASSWORD', tier: data}, \
              healthcheck: {test: [CMD, sh, -c, 'test ! -e /sick', '$PASSWORD'], interval: 200ms, retries: 1}}";
    expect(deploy(&cluster, db, "", &[])?, false, &["become empty: PASSWORD"])?;
    expect(deploy(&cluster, db, "PASSWORD=hunter2", &[])?, true, &[])?;
    for variables in ["", "PASSWORD="] {
        expect(deploy(&cluster, db, variables, &[])?, false, &["this deployment lacks: PASSWORD"])?;
    }
    let (_, diff) = deploy(&cluster, db, "PASSWORD=hunter3", &["--dry-run"])?;
    ensure!(diff.contains("Env.PASSWORD") && !diff.contains("hunter"), "{diff}");
    expect(
        deploy(&cluster, db, "PASSWORD=hunter3", &["--dry-run", "--show-values"])?,
        true,
        &[r#""hunter2" -> "hunter3""#],
    )?;

    let (token, manager) =
        (user_token(&cluster, "eve", "viewer", &[])?, cluster.node("m1").addr().to_string());
    cluster.shoal(&["exec", "shop_db", "touch", "/sick"])?;
    let tasks = || cluster.shoal(&["service", "ps", "--no-trunc", "shop_db"]);
    cluster.wait_until("the task is unhealthy", SOON, || Ok(tasks()?.contains("health probe failed")))?;
    ensure!(!tasks()?.contains("hunter"));
    for line in ["service inspect shop_db", "events --since 10m --until 0s"] {
        let mut command = Command::new(program()?);
        command
            .args(line.split(' '))
            .env("SHOAL_HOST", &manager)
            .env("SHOAL_TOKEN", &token)
            .env("XDG_CONFIG_HOME", cluster.dir());
        let seen = String::from_utf8(inside(&cluster.outside(), || command.output())??.stdout)?;
        ensure!(
            seen.contains("login") && seen.contains("data") && !seen.contains("hunter"),
            "{line}: {seen}"
        );
    }

    expect(deploy(&cluster, db, "", &["--yes"])?, true, &[])?;
    expect(deploy(&cluster, db, "", &[])?, true, &[])?;
    cluster.finish()
}

#[test]
fn restarts_have_composes_meanings() -> Result<()> {
    let cluster = cluster(0)?;
    let services = |version: u8, replicas: &str| {
        format!(
            "  db: {{<<: *app, restart: always, command: [sh, -c, 'sleep 600; exit 1'], environment: {{VERSION: {version}}}}}
  web: {{<<: *app, depends_on: {{db: {{condition: service_started, restart: true}}}}}}
  seed: {{<<: *app, command: ['true']}}
  worker: {{<<: *app, {replicas}}}
"
        )
    };
    expect(deploy(&cluster, &services(1, "scale: 0"), "", &[])?, true, &[])?;
    let (db, web) = (cluster.running("shop_db")?, cluster.running("shop_web")?);
    // The kill can end the exec too.
    cluster.run("m1", &["exec", "shop_db", "sh", "-c", "echo note >/file; kill $(pidof sleep)"])?;
    cluster.wait_until("it restarts", SOON, || {
        Ok(cluster.running("shop_db")?.iter().any(|it| !db.contains(it)))
    })?;
    ensure!(cluster.shoal(&["exec", "shop_db", "cat", "/file"])? == "note\n");
    ensure!(cluster.running("shop_web")? == web);

    expect(deploy(&cluster, &services(2, ""), "", &[])?, true, &["Updating service shop_web"])?;
    cluster.refused(&["exec", "shop_db", "cat", "/file"])?;
    ensure!(cluster.running("shop_web")? != web && cluster.running("shop_worker")?.len() == 1);
    ensure!(cluster.shoal(&["service", "ps", "-q", "shop_seed"])?.lines().count() == 1);
    cluster.finish()
}
