//! Networks, volumes, events, disk usage and `info` through the Docker API, with and without a cluster.

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use std::{
    io::{BufRead, BufReader, Write},
    os::unix::net::UnixStream,
};
use tests::cluster::{SOON, TestCluster};

/// The Docker API of one node, at version 1.41.
struct Api<'a> {
    cluster: &'a TestCluster,
    node: &'a str,
}

impl Api<'_> {
    /// Sends `METHOD /PATH`, checks the status and returns the body.
    fn expect(&self, status: u16, request: &str, body: Value) -> Result<Value> {
        let sent = if body.is_null() { String::new() } else { body.to_string() };
        let response = self.cluster.ask_docker(self.node, &request.replacen(" /", " /v1.41/", 1), &sent)?;
        ensure!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{request} {sent}: {response}");
        let (_, body) = response.split_once("\r\n\r\n").context("the response has no end of headers")?;
        Ok(serde_json::from_str(body).unwrap_or_default())
    }

    fn status(&self, status: u16, request: &str) -> Result<Value> {
        self.expect(status, request, Value::Null)
    }

    fn get(&self, path: &str) -> Result<Value> {
        self.status(200, &format!("GET {path}"))
    }

    fn volume_names(&self) -> Result<Vec<String>> {
        Ok(names(&self.get("/volumes")?["Volumes"]))
    }

    /// Subscribes to events, and returns once the daemon has responded.
    fn events(&self) -> Result<Events> {
        let mut socket = UnixStream::connect(self.cluster.node(self.node).docker_socket())?;
        socket.set_read_timeout(Some(SOON))?;
        socket.write_all(b"GET /v1.41/events HTTP/1.1\r\nHost: d\r\n\r\n")?;
        let (mut reader, mut status) = (BufReader::new(socket), String::new());
        reader.read_line(&mut status)?;
        ensure!(status.starts_with("HTTP/1.1 200 "), "{status}");
        Ok(Events(reader))
    }
}

struct Events(BufReader<UnixStream>);

impl Events {
    /// Reads up to an event, given as `SCOPE TYPE ACTION`.
    fn skip_to(&mut self, wanted: &str) -> Result<()> {
        let mut seen = Vec::new();
        for line in (&mut self.0).lines().map_while(Result::ok) {
            // The other lines are headers and chunk sizes.
            let Ok(event @ Value::Object(_)) = serde_json::from_str::<Value>(&line) else { continue };
            let summary =
                ["scope", "Type", "Action"].map(|field| event[field].as_str().unwrap_or("?")).join(" ");
            if summary == wanted {
                return Ok(());
            }
            seen.push(summary);
        }
        bail!("no event `{wanted}` among {seen:?}")
    }
}

fn names(objects: &Value) -> Vec<String> {
    let objects = objects.as_array().into_iter().flatten();
    objects.map(|object| object["Name"].as_str().unwrap_or_default().to_owned()).collect()
}

fn filters(filters: Value) -> String {
    filters.to_string().bytes().map(|byte| format!("%{byte:02x}")).collect::<Vec<_>>().concat()
}

fn same(actual: &Value, expected: Value) -> Result<()> {
    ensure!(*actual == expected, "expected {expected}, got {actual}");
    Ok(())
}

#[test]
fn a_node_outside_a_cluster_serves_networks_volumes_and_events() -> Result<()> {
    let cluster = TestCluster::standalone()?;
    cluster.load_busybox()?;
    let api = Api { cluster: &cluster, node: "m1" };
    let mut events = api.events()?;
    local_networks(&api)?;
    anonymous_volumes(&api)?;
    for event in ["network create", "network destroy", "volume create", "volume mount", "volume destroy"] {
        events.skip_to(&format!("local {event}"))?;
    }
    events.skip_to("local volume prune")?;

    api.expect(201, "POST /networks/create", json!({"Name": "shared"}))?;
    cluster.init("m1")?;
    api.expect(409, "POST /networks/create", json!({"Name": "shared", "Driver": "overlay"}))?;
    api.expect(409, "POST /networks/create", json!({"Name": "ingress"}))?;
    // As Docker's client does it for `service create --network shared`.
    let id = api.get("/networks/shared?scope=swarm")?["Id"].clone();
    let task = json!({"ContainerSpec": {"Image": "test:1"}, "Networks": [{"Target": id}]});
    api.expect(201, "POST /services/create", json!({"Name": "web", "TaskTemplate": task}))?;
    same(&api.get("/networks/shared")?["Attachable"], json!(true))?;
    events.skip_to("swarm service create")?;
    cluster.wait_until("the service runs", SOON, || Ok(cluster.running("web")?.len() == 1))?;

    cluster.shoal(&["swarm", "leave", "--force"])?;
    api.expect(201, "POST /volumes/create", json!({"Name": "after"}))?;
    events.skip_to("local volume create")?;
    api.status(204, "DELETE /volumes/after")?;
    drop(events);
    cluster.finish()
}

fn local_networks(api: &Api<'_>) -> Result<()> {
    let pool = json!({"subnet": "172.29.7.0/24", "auxiliaryaddresses": {"Router": "172.29.7.2"}});
    let body = json!({"name": "front", "driver": null, "labels": {"tier": "a"}, "ipam": {"config": [pool]}});
    api.expect(201, "POST /networks/create", body.clone())?;
    api.expect(409, "POST /networks/create", body)?;
    api.status(404, "GET /networks/front?scope=global")?;
    api.expect(403, "POST /networks/create", json!({"Name": "host"}))?;
    api.expect(404, "POST /networks/create", json!({"Name": "other", "Driver": "nonsense"}))?;
    api.expect(503, "POST /networks/create", json!({"Name": "other", "Driver": "overlay"}))?;
    let listed = api.get(&format!("/networks?filters={}", filters(json!({"label": ["tier=a"]}))))?;
    ensure!(names(&listed) == ["front"], "{listed}");
    api.status(400, &format!("GET /networks?filters={}", filters(json!({"type": ["other"]}))))?;

    let created =
        api.expect(201, "POST /containers/create?name=db", json!({"image": "test:1", "env": null}))?;
    let id = created["Id"].as_str().context("the container has no ID")?;
    let fixed = json!({"Container": "db", "EndpointConfig": {"IPAMConfig": {"IPv4Address": "172.29.7.9"}}});
    api.expect(200, "POST /networks/front/connect", fixed)?;
    api.expect(404, "POST /networks/front/connect", json!({"Container": "nothing"}))?;
    api.status(204, "POST /containers/db/start")?;
    let front = api.get("/networks/front")?;
    same(&front["Containers"][id]["IPv4Address"], json!("172.29.7.9/24"))?;
    same(&front["IPAM"]["Config"][0]["AuxiliaryAddresses"], json!({"Router": "172.29.7.2"}))?;
    api.status(403, "DELETE /networks/front")?;
    same(&api.status(200, "POST /networks/prune")?["NetworksDeleted"], json!([]))?;

    api.status(204, "POST /containers/db/pause")?;
    let info = api.get("/info")?;
    same(&info["CDISpecDirs"], json!(["/etc/cdi", "/var/run/cdi"]))?;
    ensure!(info["ID"] != "" && info["ContainersPaused"] == 1 && info["ContainersRunning"] == 0, "{info}");
    api.status(204, "DELETE /containers/db?force=1")?;
    let old = format!("POST /networks/prune?filters={}", filters(json!({"until": ["1h"]})));
    same(&api.status(200, &old)?["NetworksDeleted"], json!([]))?;
    api.cluster.wait_until("the network is pruned", SOON, || {
        Ok(api.status(200, "POST /networks/prune")?["NetworksDeleted"] == json!(["front"]))
    })?;
    api.status(404, "GET /networks/front").map(drop)
}

fn anonymous_volumes(api: &Api<'_>) -> Result<()> {
    let write = ["sh", "-c", "dd if=/dev/zero of=/data/file bs=1k count=64"];
    let body = json!({"Image": "test:1", "Cmd": write, "Volumes": {"/data": null}});
    api.expect(201, "POST /containers/create?name=owner", body)?;
    let volumes = api.volume_names()?;
    let [name] = &volumes[..] else { bail!("expected one volume, got {volumes:?}") };
    ensure!(name.len() == 64, "{name}");
    api.status(409, &format!("DELETE /volumes/{name}?force=1"))?;
    api.status(204, "POST /containers/owner/start")?;
    api.cluster.shoal(&["wait", "owner"])?;

    let body = json!({"Image": "test:1", "HostConfig": {"VolumesFrom": ["owner"]}});
    api.expect(201, "POST /containers/create?name=guest", body)?;
    let usage = api.get("/system/df")?;
    let volume = &usage["Volumes"][0]["UsageData"];
    ensure!(volume["RefCount"] == 2 && volume["Size"].as_i64() >= Some(64 << 10), "{usage}");
    ensure!(usage["Containers"].as_array().map(Vec::len) == Some(2), "{usage}");
    same(&api.get("/system/df?type=image")?["Volumes"], Value::Null)?;

    api.status(204, "DELETE /containers/owner?v=1")?;
    ensure!(api.volume_names()? == volumes, "a volume that another container uses must stay");
    api.status(204, "DELETE /containers/guest?v=1")?;
    ensure!(api.volume_names()?.is_empty(), "{:?}", api.volume_names());

    api.status(404, "DELETE /volumes/nothing")?;
    api.status(204, "DELETE /volumes/nothing?force=1")?;
    api.expect(201, "POST /volumes/create", json!({"name": "old"}))?;
    api.expect(201, "POST /volumes/create", json!({"name": "kept", "labels": {"keep": null}}))?;
    let prune = format!("POST /volumes/prune?filters={}", filters(json!({"label!": ["keep"]})));
    same(&api.status(200, &prune)?["VolumesDeleted"], json!(["old"]))?;
    api.status(204, "DELETE /volumes/kept").map(drop)
}

#[test]
fn local_objects_are_served_without_quorum() -> Result<()> {
    let cluster = TestCluster::start(2, 0)?;
    cluster.on(cluster.node("m2").kill())?;
    let api = Api { cluster: &cluster, node: "m1" };
    api.expect(201, "POST /networks/create", json!({"Name": "front"}))?;
    let listed = api.get("/networks")?;
    ensure!(names(&listed).iter().any(|name| name == "front"), "{listed}");
    api.status(204, "DELETE /networks/front")?;
    api.expect(201, "POST /volumes/create", json!({"Name": "db"}))?;
    same(&api.status(200, "POST /volumes/prune")?["VolumesDeleted"], json!(["db"]))?;
    same(&api.get("/info")?["Swarm"]["LocalNodeState"], json!("active"))?;
    api.get("/system/df")?;
    cluster.on(cluster.node("m2").start())?;
    cluster.finish()
}

#[test]
fn a_prune_removes_the_layers_of_ended_tasks_and_keeps_their_logs() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let fill = "head -c 3000000 /dev/zero >/cache; echo filled; exec sleep 1000000";
    cluster.shoal(&["service", "create", "-q", "--name", "web", "test:1", "sh", "-c", fill])?;
    crate::routes::await_output(&cluster, "service logs --raw web", &["filled"])?;
    crate::routes::shoal(&cluster, "service update -q --force web")?;
    crate::routes::await_output(&cluster, "service logs --raw web", &["filled\nfilled"])?;
    let pruned = crate::routes::shoal(&cluster, "system prune -f")?;
    ensure!(pruned.contains("Total reclaimed space: 3."), "{pruned}");
    crate::routes::await_output(&cluster, "service logs --raw web", &["filled\nfilled"])?;
    crate::routes::shoal(&cluster, "exec web ls /cache")?;
    crate::routes::shoal(&cluster, "service rm web")?;
    cluster.finish()
}
