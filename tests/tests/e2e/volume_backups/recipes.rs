//! Runs the text of the guide "Care for a database" on PostgreSQL. Debian has one major version, so the upgrade is to another tag.

use crate::routes::shoal;
use anyhow::{Context, Result, ensure};
use std::{fs, path::Path};
use tests::{
    cluster::{TestCluster, program},
    images,
};

const GUIDE: &str = include_str!("../../../../docs/reference/databases.md");
/// The step runs in each release, as it does when an edit of the Compose file changes the application's image.
const COMPOSE: &str = r#"
x-client: &client
  image: example-postgres:1
  environment: {PGHOST: db, PGDATABASE: shop, PGUSER: $DB_USER, PGPASSWORD: $DB_PASSWORD, RELEASE: $RELEASE}
  stop_signal: SIGKILL
  deploy: {update_config: {monitor: 100ms}}
services:
  db:
    image: example-postgres:1
    volumes: ["data:/data"]
    healthcheck: {test: "pg_isready -h 127.0.0.1", interval: 1s, start_period: 2m}
    deploy: {update_config: {monitor: 100ms}}
  migrate:
    <<: *client
    command: [sh, -c, "[ $RELEASE = first ] || psql -c 'CREATE TABLE IF NOT EXISTS orders (id int PRIMARY KEY)'"]
    depends_on: {db: {condition: service_healthy}}
  web:
    <<: *client
    command: [busybox, sleep, inf]
    depends_on: {migrate: {condition: service_completed_successfully}}
volumes: {data: {}}
"#;

#[test]
fn the_recipes_for_a_database_lose_no_row() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.tolerate_slow_restarts()?;
    cluster.load(&images::database("postgres")?)?;
    shoal(&cluster, "image tag example-postgres:1 example-postgres:2")?;
    let project = cluster.shared_dir("shop")?;
    fs::write(project.join("compose.yaml"), COMPOSE)?;
    fs::write(project.join(".env"), "DB_USER=app\nDB_PASSWORD=first\n")?;
    let sql = |text: &str| {
        Ok::<_, anyhow::Error>(cluster.shoal(&["exec", "shop_web", "psql", "-Atc", text])?.trim().to_owned())
    };
    let setup = r#"shoal stack deploy shop
        shoal exec shop_db psql -U postgres -c "CREATE ROLE app LOGIN PASSWORD 'first'" -c 'CREATE DATABASE shop OWNER app'"#;
    run(&cluster, &project, setup, &[("RELEASE", "first")])?;
    sql("CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders SELECT generate_series(1, 500)")?;
    let snapshot = shoal(&cluster, "volume snapshot create shop_data")?;
    sql("DELETE FROM orders WHERE id > 100; INSERT INTO orders VALUES (501)")?;

    for (title, count) in
        [("Recover deleted rows", 501), ("Rotate a database password", 502), ("Upgrade a database", 503)]
    {
        let section = GUIDE.split("\n## ").find(|it| it.starts_with(title)).context(title)?;
        let before = cluster.container("shop_db")?.pid;
        for block in section.split("```").skip(1).step_by(2) {
            match block.split_once('\n').context("the block is empty")? {
                ("yaml", text) => fs::write(project.join("compose.override.yaml"), text)?,
                (_, script) => run(
                    &cluster,
                    &project,
                    script,
                    &[("SNAPSHOT", snapshot.trim()), ("RELEASE", &count.to_string())],
                )?,
            }
        }
        ensure!(sql("SELECT count(*) FROM orders")? == count.to_string(), "{title} lost rows");
        ensure!((cluster.container("shop_db")?.pid == before) != title.starts_with("Upgrade"), "{title}");
        sql(&format!("INSERT INTO orders VALUES ({count} + 1)"))?;
    }
    let old_login =
        cluster.refused(&["exec", "shop_web", "psql", "user=app password=first", "-c", "SELECT"])?;
    ensure!(old_login.contains("not permitted to log in"), "{old_login}");
    ensure!(!shoal(&cluster, "volume snapshot ls -q shop_data_2")?.is_empty());
    cluster.finish()
}

fn run(cluster: &TestCluster, project: &Path, script: &str, environment: &[(&str, &str)]) -> Result<()> {
    let program = program()?;
    let binaries = program.parent().context("the binary has no directory")?;
    let output = std::process::Command::new("sh")
        .args(["-exc", script])
        .current_dir(project)
        .env("PATH", format!("{}:/usr/bin:/bin", binaries.display()))
        .env("SHOAL_HOST", format!("unix://{}", cluster.node("m1").socket().display()))
        .envs([
            ("IMAGE", "example-postgres:1"),
            ("NEW_IMAGE", "example-postgres:2"),
            ("DATA", "/data"),
            ("NODE", "m1"),
        ])
        .envs(environment.iter().copied())
        .output()?;
    ensure!(output.status.success(), "{}{}", String::from_utf8_lossy(&output.stderr), cluster.logs());
    Ok(())
}
