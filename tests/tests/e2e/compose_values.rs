//! Names, entrypoints and mounts that Compose accepts.

use anyhow::{Result, ensure};
use serde_json::json;
use std::{fs, time::Duration};
use tests::{cluster::TestCluster, images};

const SHOP: &str = r#"
name: my.shop
services:
  shop.api:
    image: test:1
    entrypoint: []
    hostname: my_host
    domainname: example.org
    cpuset: "0"
    stop_signal: SIGKILL
    tmpfs: ["/run:exec,uid=1000,gid=1001,nr_inodes=1k,noatime"]
    volumes: ["./new/data:/data"]
    networks: [back.net]
    ports: ["8000-8002:80"]
  _client_:
    image: test:1
    entrypoint: ""
    stop_signal: SIGKILL
    networks: [back.net]
    ports: ["8000-8002:80"]
networks:
  back.net: {driver: bridge}
"#;

#[test]
fn a_file_for_docker_compose_runs_with_the_same_meaning() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let shoal = |line: &str| -> Result<String> {
        Ok(cluster.shoal(&line.split(' ').collect::<Vec<_>>())?.trim().to_owned())
    };
    let project = cluster.shared_dir("project")?;
    let (archive, file) = (cluster.dir().join("image.tar"), project.join("compose.yaml"));
    images::busybox(&archive, "test:1", json!({ "Entrypoint": ["/missing"], "Cmd": ["sleep", "1000"] }))?;
    cluster.load(&archive)?;
    fs::write(&file, SHOP)?;
    // A service that takes the first port of the range.
    shoal("service create -d --no-resolve-image --name other --replicas 0 -p 8000:80 test:1")?;

    let deploy = || -> Result<()> {
        let file = file.display().to_string();
        let output =
            cluster.run("m1", &["stack", "deploy", "-q", "--resolve-image", "never", "-c", &file])?;
        let warnings = String::from_utf8(output.stderr)?;
        ensure!(output.status.success(), "{warnings}");
        Ok(())
    };
    deploy()?;
    assert_eq!(shoal("network inspect -f {{.Driver}} my.shop_back.net")?, "overlay");
    ensure!(project.join("new/data").is_dir(), "the source of the short bind was not created");
    let ports = shoal("service inspect my.shop__client_ my.shop_shop.api")?;
    ensure!(
        ports.contains(r#""PublishedPort": 8001"#) && ports.contains(r#""PublishedPort": 8002"#),
        "{ports}"
    );

    let script = "busybox cp /bin/busybox /run/true && /run/true && busybox hostname && busybox stat -c %u:%g /run && \
                  busybox grep ' /run ' /proc/mounts";
    let inside = cluster.shoal(&["exec", "my.shop_shop.api.1", "sh", "-c", script])?;
    ensure!(inside.starts_with("my_host\n1000:1001\n"), "{inside}");
    ensure!(inside.contains("nosuid,nodev,noatime") && inside.contains("nr_inodes=1024"), "{inside}");

    let script = "cat /proc/sys/kernel/domainname /etc/hosts /proc/self/status";
    let inside = cluster.shoal(&["exec", "my.shop_shop.api.1", "sh", "-c", script])?;
    ensure!(inside.starts_with("example.org\n") && inside.contains("my_host.example.org"), "{inside}");
    ensure!(inside.contains("Cpus_allowed_list:\t0\n"), "{inside}");

    let (api, client) = (cluster.container("my.shop_shop.api")?, cluster.container("my.shop__client_")?);
    cluster.wait_until("shop.api resolves", Duration::from_secs(30), || {
        Ok(!client.resolve("shop.api")?.is_empty())
    })?;
    assert_eq!(client.resolve("my.shop_shop.api")?, client.resolve("shop.api")?);

    deploy()?;
    assert_eq!(cluster.container("my.shop_shop.api")?.pid, api.pid, "a redeploy replaces no task");

    shoal("run -d --name one.off --entrypoint sleep test:1 1000")?;
    assert_eq!(shoal("exec one.off sh -c true")?, "");
    shoal("rm -f one.off")?;
    shoal("service rm other")?;
    shoal("stack rm my.shop")?;
    cluster.finish()
}
