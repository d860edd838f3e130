//! The stages that release the shop behind its routes, while a client that never retries must get every response.

use super::fixture::Shop;
use anyhow::{Context, Result, anyhow, ensure};
use std::{
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};
use tests::cluster::{SOON, TestCluster};

const DEPLOY: &[&str] = &["stack", "deploy", "-c", "compose.yaml", "-c", "compose.routes.yaml"];
/// Keeps the load from starving the daemons.
const REQUEST_INTERVAL: Duration = Duration::from_millis(100);
/// Runs until the test empties the table `gate`.
const SLOW_MIGRATION: &str = "create table gate as select 1; commit; \
    do $$ begin while exists (select from gate) loop perform pg_sleep(0.1); end loop; end $$; \
    alter table products add price int;";
/// Without the health check, only the route's port shows that the task is not ready.
const NEVER_LISTENS: &str = "
services:
  web:
    command: python3 shop.py worker
    healthcheck: !reset null
    deploy: {update_config: {x-progress-deadline: 5s}}
";
const MISTYPED_TAG: &str = "
services:
  db:
    image: localhost/example-postgres:l
    deploy: {update_config: {x-progress-deadline: 5s}}
";

pub fn add_routes(shop: &Shop<'_>) -> Result<()> {
    shop.write(".env", "SHOP_TLS=off\n")?;
    shop.shoal(&[DEPLOY, &["--message", "add-routes", "shop"]].concat())?;
    shop.cluster.wait_until("the routes serve web and nginx", SOON, || {
        Ok(shop.routed("/healthz")? == "ok\n" && shop.routed("/media/deploy")? == "a picture of deploy")
    })
}

pub fn migrate_while_the_leader_dies(shop: &Shop<'_>) -> Result<()> {
    let cluster = shop.cluster;
    cluster.shoal(&["node", "promote", "w1", "w2"])?;
    let leader = leader_without_web(cluster)?;
    cluster.wait_until("web resolves names", SOON, || shop.routed("/products").map(|_| true))?;
    shop.edit("shop.py", "insert into migrations", &format!("{SLOW_MIGRATION} insert into migrations"))?;
    // The new code fails on the old schema.
    shop.edit("shop.py", "order by name", "order by price, name")?;
    shop.edit("shop.py", r#""ok\n""#, r#""v2\n""#)?;
    let await_sql = |statement: &str| {
        cluster.wait_until(statement, SOON, || {
            shop.shoal(&["exec", "shop_db", "psql", "-c", statement]).map(|_| true)
        })
    };
    under_load(shop, || {
        shop.shoal(&[DEPLOY, &["--detach", "--message", "add-prices", "shop"]].concat())?;
        await_sql("select from gate")?;
        cluster.on(cluster.node(&leader).kill())?;
        restart_as_follower(cluster, &leader)?;
        ensure!(shop.routed("/healthz")? == "ok\n", "web did not wait for the migration");
        await_sql("delete from gate")?;
        shop.expect_migration();
        cluster.wait_until("the new leader completes the release", 2 * SOON, || {
            Ok(history_row(shop, "add-prices")?.contains("succeeded"))
        })?;
        ensure!(shop.routed("/healthz")? == "v2\n", "web runs the old code");
        Ok(())
    })
}

pub fn never_listen(shop: &Shop<'_>) -> Result<()> {
    shop.write("broken.yaml", NEVER_LISTENS)?;
    under_load(shop, || fail_release(shop, "never-listens", &["-c", "broken.yaml"], "shop_web"))
}

pub fn mistype_a_tag(shop: &Shop<'_>) -> Result<()> {
    shop.write("broken.yaml", MISTYPED_TAG)?;
    under_load(shop, || {
        let before = shop.tasks()?;
        fail_release(
            shop,
            "mistyped-tag",
            &["-c", "broken.yaml", "--rollback-on-failure=false"],
            "example-postgres:l",
        )?;
        shop.shoal(&["stack", "rollback", "shop"])?;
        ensure!(shop.tasks()? == before, "the rollback replaced tasks that the release had kept");
        Ok(())
    })
}

pub fn fail_a_migration(shop: &Shop<'_>) -> Result<()> {
    shop.edit("shop.py", SLOW_MIGRATION, "alter table products add stock no_such_type;")?;
    shop.edit("shop.py", "order by price", "order by stock")?;
    under_load(shop, || fail_release(shop, "add-stock", &[], "no_such_type"))
}

pub fn roll_back_the_stack(shop: &Shop<'_>) -> Result<()> {
    let row = history_row(shop, "add-routes")?;
    let number = row.split_whitespace().next().context("an empty row")?;
    under_load(shop, || {
        shop.shoal(&["stack", "rollback", "--to", number, "shop"])?;
        ensure!(shop.routed("/healthz")? == "ok\n", "web runs the new code");
        Ok(())
    })
}

/// The command needs the service's image, variables, secret, network and volume.
pub fn run_a_command(shop: &Shop<'_>) -> Result<()> {
    let script = "import shop, sys; print(shop.sql('select 7'), open('/uploads/deploy').read()); sys.exit(3)";
    under_load(shop, || {
        let output = shop.run(&["service", "run", "shop_web", "python3", "-c", script])?;
        ensure!(output.status.code() == Some(3), "{output:?}");
        ensure!(output.stdout == b"[(7,)] a picture of deploy\n", "{output:?}");
        Ok(())
    })
}

/// Runs `action` while a client requests a page that needs the database. Fails if any request does.
pub fn under_load(shop: &Shop<'_>, action: impl FnOnce() -> Result<()>) -> Result<()> {
    thread::scope(|scope| {
        let (stop, stopped) = mpsc::channel::<()>();
        let client = scope.spawn(move || -> Result<()> {
            loop {
                let is_last = stopped.recv_timeout(REQUEST_INTERVAL) != Err(RecvTimeoutError::Timeout);
                shop.routed("/products").context("a customer's request failed")?;
                if is_last {
                    return Ok(());
                }
            }
        });
        let outcome = action();
        drop(stop);
        outcome.and(client.join().map_err(|_| anyhow!("the client panicked"))?)
    })
}

/// Deploys a release that must fail with `cause` in its output, and keep every running task.
fn fail_release(shop: &Shop<'_>, message: &str, files: &[&str], cause: &str) -> Result<()> {
    let before = shop.tasks()?;
    let output = shop.run(&[DEPLOY, files, &["--message", message, "shop"]].concat())?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.code() == Some(1) && stderr.contains(cause), "{}: {stderr}", output.status);
    let row = history_row(shop, message)?;
    ensure!(row.contains("failed") && row.contains(" eve "), "{row}");
    shop.cluster.wait_until("only the old tasks run", SOON, || Ok(shop.tasks()? == before))
}

/// Returns the row of `stack history` that has a message, in lowercase.
fn history_row(shop: &Shop<'_>, message: &str) -> Result<String> {
    let history = shop.shoal(&["stack", "history", "shop"])?;
    let row = history.lines().find(|row| row.contains(message));
    row.map(str::to_lowercase).with_context(|| format!("no release {message} in\n{history}"))
}

/// Returns the leader, after moving the leadership off the node of web: web resolves `db` for each request, and its node's
/// daemon is the DNS server.
pub fn leader_without_web(cluster: &TestCluster) -> Result<String> {
    await_three_managers(cluster)?;
    let leader = leader_via(cluster, "m1")?;
    if cluster.running("shop_web")?.iter().all(|(_, node, _)| *node != leader) {
        return Ok(leader);
    }
    cluster.on(cluster.node(&leader).stop())?;
    restart_as_follower(cluster, &leader)?;
    leader_via(cluster, "m1")
}

/// Starts the daemon of a former leader once another manager leads.
pub fn restart_as_follower(cluster: &TestCluster, node: &str) -> Result<()> {
    let other = if node == "m1" { "w1" } else { "m1" };
    cluster.wait_until("another manager leads", SOON, || Ok(leader_via(cluster, other)? != node))?;
    cluster.on(cluster.node(node).start())?;
    await_three_managers(cluster)
}

fn await_three_managers(cluster: &TestCluster) -> Result<()> {
    cluster.wait_until("three managers are reachable", SOON, || {
        Ok(cluster.shoal(&["node", "ls", "--format", "{{.ManagerStatus}}"])?.matches("Reachable").count()
            == 2)
    })
}

fn leader_via(cluster: &TestCluster, manager: &str) -> Result<String> {
    let nodes = cluster.shoal_on(manager, &["node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}"])?;
    Ok(nodes.lines().find_map(|line| line.strip_suffix(" Leader")).context("no leader")?.to_owned())
}
