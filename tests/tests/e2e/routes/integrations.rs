//! Routes that do not come from `--route`: Traefik's labels, and the built-in registry.

use super::{await_output, client::Client, create, diagnose, prepare, rejected, shoal, write};
use crate::access::user_token;
use anyhow::{Result, ensure};
use serde_json::json;
use std::fs;
use tests::{
    cluster::{SOON, TestCluster},
    images,
};

const LABELS: &str = "
    --label traefik.enable=true
    --label traefik.http.services.web.loadbalancer.server.port=8082
    --label traefik.http.routers.api.rule=Host(`shop.test`)&&PathPrefix(`/api`)
    --label traefik.http.routers.api.entrypoints=websecure
    --label traefik.http.routers.api.tls=true
    --label traefik.http.routers.api.middlewares=strip
    --label traefik.http.middlewares.strip.stripprefix.prefixes=/api
    --label traefik.http.routers.admin.rule=Host(`admin.test`)
    --label traefik.http.routers.admin.tls=true
    --label traefik.http.routers.admin.middlewares=login@file";

#[test]
fn traefik_labels_and_the_registry_are_served_on_request() -> Result<()> {
    let cluster = prepare(TestCluster::start(1, 0)?)?;
    diagnose(&cluster, || {
        let client = Client::internal(&cluster)?;
        create(&cluster, "web", LABELS)?;
        ensure!(shoal(&cluster, "route ls -q")?.is_empty(), "the labels are translated by default");
        shoal(&cluster, "swarm update --traefik-labels")?;
        client.await_status("https://shop.test/api", 200)?;
        client.expect("https://shop.test/api/orders", 200, &["port=8082", "uri=/orders"])?;
        client.expect("https://shop.test/", 404, &[])?;
        // The unknown middleware may be the login, so its router is not served.
        await_output(&cluster, "route ls", &["Traefik router admin is not served", "login"])?;
        client.expect_no_certificate("admin.test")?;

        check_image_ports(&cluster, &client)?;
        check_registry(&cluster, &client)?;

        shoal(&cluster, "swarm update --traefik-labels=false")?;
        client.await_status("http://shop.test/api", 404)?;
        shoal(&cluster, "swarm update --registry-host none")?;
        cluster.wait_until("the proxies are removed", SOON, || {
            Ok(shoal(&cluster, "service ls --format {{.Name}}")? == "web")
        })
    })?;
    cluster.finish()
}

/// Checks that a router without a port uses the `EXPOSE` of a loaded image, and of a built one.
fn check_image_ports(cluster: &TestCluster, client: &Client<'_>) -> Result<()> {
    let archive = cluster.dir().join("exposing.tar");
    images::busybox(&archive, "exposing:1", json!({"ExposedPorts": {"81/tcp": {}, "53/udp": {}}}))?;
    shoal(cluster, &format!("image load -i {}", archive.display()))?;
    fs::create_dir(cluster.dir().join("ports"))?;
    write(cluster, "ports/Dockerfile", "FROM exposing:1\nENV BUILT=1\n")?;
    let service = |name: &str, key: &str, source: &str| {
        json!({
            key: source,
            "command": "busybox httpd -f -p 81 -h /etc",
            "stop_signal": "SIGKILL",
            "labels": ["traefik.enable=true", format!("traefik.http.routers.{name}.rule=Host(`{name}.test`)")],
        })
    };
    let services =
        json!({"loaded": service("loaded", "image", "exposing:1"), "built": service("built", "build", ".")});
    write(cluster, "ports/compose.yaml", &json!({"services": services}).to_string())?;
    shoal(
        cluster,
        &format!("stack deploy --detach -c {}/ports/compose.yaml ports", cluster.dir().display()),
    )?;
    client.await_status("https://loaded.test/hostname", 200)?;
    client.await_status("https://built.test/hostname", 200)?;
    shoal(cluster, "stack rm ports").map(drop)
}

/// Checks that skopeo can push and pull through the proxy, and that every request needs a user.
fn check_registry(cluster: &TestCluster, client: &Client<'_>) -> Result<()> {
    shoal(cluster, "swarm update --registry-host registry.test")?;
    client.await_status("https://registry.test/v2/", 401)?;
    rejected(
        cluster,
        "service update -d --route-add registry.test/ui:8080 web",
        "reserved for the built-in registry",
    )?;
    let (otto, vera) =
        (user_token(cluster, "otto", "operator", &[])?, user_token(cluster, "vera", "viewer", &[])?);
    client.await_status(&format!("--user vera:{vera} https://registry.test/v2/"), 200)?;

    let dir = cluster.dir().display().to_string();
    images::busybox(&cluster.dir().join("base.tar"), "base:1", json!({}))?;
    fs::create_dir(cluster.dir().join("trusted"))?;
    write(cluster, "trusted/ca.crt", &cluster.shoal(&["cert", "ca"])?)?;
    write(cluster, "hosts", &format!("{} registry.test\n", cluster.node("m1").addr()))?;
    // The command has a mount namespace of its own.
    let copy = |arguments: String| {
        let skopeo =
            "NO_PROXY='*' skopeo --insecure-policy copy --src-cert-dir trusted --dest-cert-dir trusted";
        cluster.sh_on(
            "m1",
            "host",
            &format!("cd {dir} && mount --bind hosts /etc/hosts && {skopeo} {arguments}"),
        )
    };
    let image = "docker://registry.test/base:1";
    copy(format!("--dest-creds otto:{otto} --digestfile pushed docker-archive:base.tar {image}"))?;
    copy(format!("--src-creds vera:{vera} {image} dir:pulled"))?;
    let pulled = images::digest(&fs::read(cluster.dir().join("pulled/manifest.json"))?);
    ensure!(fs::read_to_string(cluster.dir().join("pushed"))? == format!("sha256:{pulled}"));

    client.expect("https://registry.test/v2/base/manifests/1", 401, &[])?;
    let upload = "--request POST https://registry.test/v2/base/blobs/uploads/";
    client.expect(&format!("--user vera:{vera} {upload}"), 403, &[]).map(drop)
}
