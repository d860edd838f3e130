//! Compose keys for containers on one engine, in a stack.

use anyhow::{Context, Result, ensure};
use std::fs;
use tests::cluster::{SOON, TestCluster};

const SHOP: &str = r#"
services:
  db:
    image: test:1
    pull_policy: never
    container_name: shop-database
    stop_signal: SIGKILL
    command: [sh, -c, "echo hello > /www/index.html; exec httpd -f -h /www"]
    volumes: [/www, "./conf:/conf:z"]
    networks: {back: {ipv4_address: 10.77.0.2}}
  web:
    image: test:1
    pull_policy: missing
    stop_signal: SIGKILL
    command: [sleep, "1000"]
    links: ["db:sql"]
    volumes_from: ["db:ro"]
    networks: [back]
networks:
  back: {ipam: {config: [{subnet: 10.77.0.0/24, ip_range: 10.77.0.128/25}]}}
"#;

#[test]
fn a_stack_has_container_names_links_fixed_addresses_and_shared_volumes() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let file = cluster.dir().join("compose.yaml");
    let deploy = |text: &str, option: &str| -> Result<(bool, String)> {
        fs::write(&file, text)?;
        let output =
            cluster.run("m1", &["stack", "deploy", option, "-c", &file.display().to_string(), "shop"])?;
        Ok((output.status.success(), String::from_utf8(output.stderr)?))
    };
    for (from, to, expected) in [
        ("10.77.0.2}", "10.78.0.2}", "10.78.0.2 is not a host address of network `shop_back`"),
        ("pull_policy: never", "scale: 2", "multiple tasks would have the same address"),
        ("test:1", "shoal.internal/absent:1", "is not in the cluster: load or build it"),
    ] {
        let (is_accepted, stderr) = deploy(&SHOP.replace(from, to), "--dry-run")?;
        ensure!(!is_accepted && stderr.contains(expected), "{to}: {stderr}");
    }
    let (is_deployed, stderr) = deploy(SHOP, "-q")?;
    ensure!(is_deployed && !stderr.contains("ignored"), "{stderr}");

    let web = cluster.container("shop_web")?;
    let is_served = || -> Result<bool> { Ok(web.http("http://10.77.0.2/")?.contains("hello")) };
    cluster.wait_until("db serves at its fixed address", SOON, is_served)?;
    for name in ["db", "shop-database", "sql"] {
        cluster.wait_until(&format!("{name} resolves"), SOON, || Ok(web.resolve(name)? == ["10.77.0.2"]))?;
    }
    let script = "busybox cat /www/index.html; busybox touch /conf/new 2>/dev/null || echo read-only";
    assert_eq!(cluster.shoal(&["exec", "shop_web.1", "sh", "-c", script])?.trim(), "hello\nread-only");

    let pid = cluster.container("shop_db")?.pid;
    let (is_deployed, stderr) = deploy(SHOP, "-q")?;
    ensure!(is_deployed, "{stderr}");
    assert_eq!(cluster.container("shop_db")?.pid, pid, "a redeploy replaces no task");

    cluster.shoal(&["service", "update", "-q", "--force", "shop_db"])?;
    assert_ne!(cluster.container("shop_db")?.pid, pid);
    cluster.wait_until("the new task has the same address", SOON, is_served)?;
    cluster.refused(&["service", "scale", "shop_db=2"])?;

    let logs = cluster.shared_dir("logs")?;
    let create = format!(
        "service create -d --name logger --replicas 0 --update-order start-first --mount type=bind,src={},dst=/logs test:1",
        logs.display()
    );
    let stderr = String::from_utf8(cluster.run("m1", &Vec::from_iter(create.split(' ')))?.stderr)?;
    ensure!(stderr.contains("is replaced stop-first"), "{stderr}");
    cluster.shoal(&["service", "rm", "logger"])?;

    cluster.shoal(&["stack", "rm", "shop"])?;
    cluster.finish()
}

const GIT: &str = r#"
services:
  db:
    image: test:1
    pull_policy: never
    stop_signal: SIGKILL
    command: [sh, -c, "echo task >> /data/index.html; exec httpd -f -h /data"]
    ports: ["8080:80"]
    volumes: ["data:/data", /anonymous]
    networks: [default, back]
volumes: {data: {}}
networks: {back: {}}
"#;

#[test]
fn a_stack_never_writes_beside_its_compose_project() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let file = cluster.dir().join("compose.yaml").display().to_string();
    let shoal = |line: &str| cluster.shoal(&line.split(' ').collect::<Vec<_>>());
    let project = "--label com.docker.compose.project=git";
    let run = "run -d --stop-signal SIGKILL -v git_data:/data";
    let network = r#"{"Name": "git_default", "Labels": {"com.docker.compose.project": "git"}}"#;
    cluster.ask_docker("m1", "POST /networks/create", network)?;
    shoal(&format!(
        "{run} --name git-db-1 {project} --label com.docker.compose.service=db --restart always \
         --network git_default -p 8080:80 -v /anonymous test:1 httpd -f -h /data"
    ))?;
    cluster.shoal(&[
        "exec",
        "git-db-1",
        "sh",
        "-c",
        "echo compose | busybox tee /data/index.html /anonymous/file",
    ])?;

    fs::write(&file, GIT)?;
    let error = cluster.refused(&["stack", "deploy", "-c", &file, "git"])?;
    ensure!(error.contains("container git-db-1") && error.contains("volume git_data"), "{error}");

    // On a manager, docker-compose 1.x creates cluster networks.
    shoal(&format!("network create -d overlay --attachable {project} git_back"))?;
    shoal("network connect git_back git-db-1")?;
    ensure!(cluster.refused(&["stack", "deploy", "-c", &file, "git"])?.contains("--replace-containers"));

    let replace = ["stack", "deploy", "--replace-containers", "-c", &file, "git"];
    let looping = GIT.replace("stop_signal: SIGKILL", "deploy: {restart_policy: {delay: 100ms}}");
    fs::write(&file, looping.replace("echo task", "exit 1; echo task"))?;
    let error = cluster.refused(&replace)?;
    ensure!(error.contains(" times") && error.contains("Restored the containers"), "{error}");
    let state = shoal("inspect --format {{.State.Status}},{{.HostConfig.RestartPolicy.Name}} git-db-1")?;
    assert_eq!(state.trim(), "running,always");
    ensure!(shoal("inspect git-db-1")?.contains("git_back"));

    fs::write(&file, GIT)?;
    let error = cluster.refused(&replace)?;
    let remedy = error.split('`').find(|part| part.starts_with("shoal volume rm"));
    shoal(remedy.context(error.clone())?.trim_start_matches("shoal "))?;
    cluster.shoal(&replace)?;
    assert_eq!(shoal("exec git_db.1 busybox cat /anonymous/file")?.trim(), "compose");
    ensure!(!shoal("ps -a")?.contains("git-db-1"));
    assert_eq!(shoal("exec git_db.1 busybox cat /data/index.html")?.trim(), "compose\ntask");

    let error = cluster
        .refused(&Vec::from_iter(format!("{run} {project} --name git-db-2 test:1 sleep 1000").split(' ')))?;
    ensure!(error.contains("service git_db has replaced this Compose project"), "{error}");
    shoal("rm -f git-db-2")?;

    // Only a service's first start is checked.
    shoal(&format!("{run} --name backup test:1 sleep 1000"))?;
    cluster.shoal(&["stack", "deploy", "-c", &file, "git"])?;
    shoal("service update -q --force git_db")?;
    shoal("rm -f backup")?;
    shoal("stack rm git")?;
    cluster.finish()
}
