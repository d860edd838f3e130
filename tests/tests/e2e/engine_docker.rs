//! The container and exec endpoints of the Docker API, on a node outside a cluster.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::{
    io::{BufRead, BufReader, Read, Write},
    os::unix::net::UnixStream,
    path::PathBuf,
};
use tests::cluster::{SOON, TestCluster};

/// A minimal HTTP client, so that the tests see exact statuses and bytes.
struct Api(PathBuf);

/// A response whose head has been read.
struct Response {
    status: u16,
    body: BufReader<UnixStream>,
}

impl Api {
    /// Sends a request. It uses HTTP/1.0 unless it upgrades, so the body is never chunked.
    fn send(&self, request: &str, headers: &str, body: &Value) -> Result<Response> {
        let (method, path) = request.split_once(' ').context("METHOD PATH")?;
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let version = if headers.contains("Upgrade") { "1.1" } else { "1.0" };
        let mut stream = UnixStream::connect(&self.0)?;
        stream.set_read_timeout(Some(SOON))?;
        let head = format!(
            "{method} /v1.41{path} HTTP/{version}\r\nHost: docker\r\nContent-Type: application/json\r\nContent-Length: {}\r\n{headers}",
            body.len()
        );
        stream.write_all(format!("{head}\r\n{body}").as_bytes())?;
        let (mut body, mut head) = (BufReader::new(stream), String::new());
        while !head.ends_with("\r\n\r\n") {
            ensure!(body.read_line(&mut head)? > 0, "{request}: incomplete response: {head}");
        }
        Ok(Response { status: head.split(' ').nth(1).context("a status")?.parse()?, body })
    }

    /// Sends a request, checks the status, and returns the JSON body or null.
    fn check(&self, status: u16, request: &str, body: Value) -> Result<Value> {
        let response = self.send(request, "", &body)?;
        let (actual, text) = (response.status, response.text()?);
        ensure!(actual == status, "{request}: status {actual} instead of {status}: {text}");
        Ok(serde_json::from_str(&text).unwrap_or_default())
    }

    fn post(&self, status: u16, path: &str) -> Result<Value> {
        self.check(status, &format!("POST {path}"), Value::Null)
    }

    fn get(&self, path: &str) -> Result<Value> {
        self.check(200, &format!("GET {path}"), Value::Null)
    }

    fn hijack(&self, path: &str, body: &Value) -> Result<Response> {
        let response = self.send(&format!("POST {path}"), "Connection: Upgrade\r\nUpgrade: tcp\r\n", body)?;
        ensure!(response.status == 101, "{path}: {}", response.status);
        Ok(response)
    }

    fn create(&self, name: &str, body: Value) -> Result<String> {
        let created = self.check(201, &format!("POST /containers/create?name={name}"), body)?;
        Ok(created["Id"].as_str().context("an ID")?.to_owned())
    }
}

impl Response {
    fn text(mut self) -> Result<String> {
        let mut bytes = Vec::new();
        self.body.read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    }

    fn read_bytes(&mut self, expected: &[u8]) -> Result<()> {
        let mut actual = vec![0; expected.len()];
        self.body.read_exact(&mut actual)?;
        ensure!(actual == expected, "{} instead of {}", actual.escape_ascii(), expected.escape_ascii());
        Ok(())
    }
}

fn start() -> Result<(TestCluster, Api)> {
    let cluster = TestCluster::standalone()?;
    cluster.load_busybox()?;
    let api = Api(cluster.node("m1").docker_socket());
    Ok((cluster, api))
}

fn has(object: &Value, fields: &[(&str, Value)]) -> Result<()> {
    for (path, expected) in fields {
        ensure!(object.pointer(path) == Some(expected), "{path} is not {expected}: {object:#}");
    }
    Ok(())
}

#[test]
fn a_container_goes_through_its_lifecycle_with_dockers_statuses() -> Result<()> {
    let (cluster, api) = start()?;
    api.check(404, "POST /containers/create", json!({ "Image": "missing" }))?;
    api.check(404, "POST /containers/create?platform=linux/s390x", json!({ "Image": "test:1" }))?;
    api.check(501, "POST /containers/create", json!({ "Image": "test:1", "HostConfig": { "CpuCount": 2 } }))?;
    let body = json!({
        "image": "test:1", "Cmd": ["busybox", "sleep", "600"], "Env": null, "Labels": { "a": "b" }, "StopTimeout": -1,
        "ExposedPorts": { "90/tcp": {} }, "Healthcheck": { "Test": ["CMD", "true"], "Interval": 100_000_000 },
        "HostConfig": { "PortBindings": { "80/tcp": [{ "HostPort": "18000" }] }, "Binds": ["data:/data:ro"] }
    });
    let id = api.create("/web", body.clone())?;
    let conflict = api.check(409, "POST /containers/create?name=web", body)?.to_string();
    ensure!(conflict.contains("is already in use by container") && conflict.contains(&id), "{conflict}");
    api.post(304, "/containers/web/stop")?;
    api.post(409, "/containers/web/kill")?;
    api.post(204, &format!("/containers/{}/start", &id[..2]))?;
    api.post(304, "/containers/web/start")?;
    cluster.wait_until("it is healthy", SOON, || {
        Ok(api.get("/containers/web/json")?["State"]["Health"]["Status"] == "healthy")
    })?;
    let inspected = api.get("/containers/web/json?size=1")?;
    let ports = json!({ "80/tcp": [{ "HostIp": "0.0.0.0", "HostPort": "18000" }], "90/tcp": null });
    has(
        &inspected,
        &[
            ("/Image", api.get("/images/test:1/json")?["Id"].clone()),
            ("/Config/Hostname", json!(&id[..12])),
            ("/Config/StopTimeout", json!(-1)),
            ("/HostConfig/Binds", json!(["data:/data:ro"])),
            ("/Mounts/0/Name", json!("data")),
            ("/NetworkSettings/Ports", ports),
            ("/State/Health/Log/0/ExitCode", json!(0)),
        ],
    )?;
    ensure!(
        inspected["NetworkSettings"]["IPAddress"] != "" && inspected["SizeRootFs"].is_u64(),
        "{inspected:#}"
    );
    if std::path::Path::new("/usr/bin/ps").exists() {
        let top = api.get("/containers/web/top?ps_args=aux")?;
        has(&top, &[("/Titles/0", json!("USER"))])?;
        ensure!(top["Processes"].to_string().contains("sleep 600"), "{top}");
    } else {
        test_skip::missing_tool("/usr/bin/ps");
    }

    api.post(204, "/containers/web/pause")?;
    api.post(409, "/containers/web/pause")?;
    api.check(409, "POST /containers/web/exec", json!({ "Cmd": ["true"] }))?;
    api.check(409, "DELETE /containers/web", Value::Null)?;
    let listed = api.get("/containers/json")?;
    ensure!(listed[0]["Status"].as_str().is_some_and(|status| status.ends_with("(Paused)")), "{listed:#}");
    api.post(204, "/containers/web/unpause")?;

    api.post(204, "/containers/web/rename?name=app")?;
    api.check(
        200,
        "POST /containers/app/update",
        json!({ "CpuShares": 512, "RestartPolicy": { "Name": "always" } }),
    )?;
    api.post(204, "/containers/app/restart?t=0")?;
    api.post(204, "/containers/app/stop?signal=KILL")?;
    has(
        &api.get("/containers/app/json")?,
        &[
            ("/State/Status", json!("exited")),
            ("/State/ExitCode", json!(137)),
            ("/HostConfig/CpuShares", json!(512)),
            ("/HostConfig/RestartPolicy/Name", json!("always")),
            ("/NetworkSettings/Ports", json!({})),
        ],
    )?;
    has(&api.get("/containers/app/stats?stream=0")?, &[("/pids_stats/current", json!(0))])?;
    // {"label!":["a"]}
    let kept = api.post(200, "/containers/prune?filters=%7B%22label!%22:%5B%22a%22%5D%7D")?;
    has(&kept, &[("/ContainersDeleted", Value::Null)])?;
    has(&api.post(200, "/containers/prune")?, &[("/ContainersDeleted", json!([id]))])?;
    api.check(404, "DELETE /containers/app", Value::Null)?;
    api.check(204, "DELETE /volumes/data", Value::Null)?;
    cluster.finish()
}

#[test]
fn streams_lose_no_output_and_waits_miss_no_exit() -> Result<()> {
    let (cluster, api) = start()?;
    api.create("quick", json!({ "Image": "test:1", "Cmd": ["sh", "-c", "echo run; exit 3"] }))?;
    for _ in 0..2 {
        let attached = api.hijack("/containers/quick/attach?stream=1&stdout=1", &Value::Null)?;
        let waiting = api.send("POST /containers/quick/wait?condition=next-exit", "", &Value::Null)?;
        api.post(204, "/containers/quick/start")?;
        let (output, exit) = (attached.text()?, waiting.text()?);
        ensure!(
            output == "\x01\0\0\0\0\0\0\x04run\n" && exit.contains("\"StatusCode\":3"),
            "{output:?} {exit}"
        );
    }
    let log = api.send("GET /containers/quick/logs?stdout=1&follow=1", "", &Value::Null)?.text()?;
    ensure!(log.matches("run\n").count() == 2, "{log:?}");
    api.check(204, "DELETE /containers/quick", Value::Null)?;

    let script = "echo past; while read line; do echo \"got $line\"; done";
    api.create("echo", json!({ "Image": "test:1", "OpenStdin": true, "Cmd": ["sh", "-c", script] }))?;
    api.post(204, "/containers/echo/start")?;
    cluster.wait_until("its first line is logged", SOON, || {
        Ok(api.send("GET /containers/echo/logs?stdout=1", "", &Value::Null)?.text()?.contains("past"))
    })?;
    let mut attached =
        api.hijack("/containers/echo/attach?stream=1&logs=1&stdin=1&stdout=1", &Value::Null)?;
    attached.read_bytes(b"\x01\0\0\0\0\0\0\x05past\n")?;
    attached.body.get_mut().write_all(b"a\n")?;
    attached.read_bytes(b"\x01\0\0\0\0\0\0\x06got a\n")?;

    let handshake =
        "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n";
    let request = "GET /containers/echo/attach/ws?stream=1";
    let foreign = api.send(request, &format!("{handshake}Origin: https://example.com\r\n"), &Value::Null)?;
    ensure!(foreign.status == 403, "{}", foreign.status);
    let mut socket = api.send(request, handshake, &Value::Null)?;
    ensure!(socket.status == 101, "{}", socket.status);
    socket.body.get_mut().write_all(b"\x82\x82\0\0\0\0b\n")?;
    socket.read_bytes(b"\x82\x06got b\n")?;

    // The start request decides the framing of a terminal's output.
    for (is_raw, expected) in [(true, "0123456789"), (false, "\x01\0\0\0\0\0\0\n0123456789")] {
        let config =
            json!({ "Tty": true, "AttachStdout": true, "Cmd": ["busybox", "echo", "-n", "0123456789"] });
        let created = api.check(201, "POST /containers/echo/exec", config)?;
        has(&api.get("/containers/echo/json")?, &[("/ExecIDs/0", created["Id"].clone())])?;
        let exec = created["Id"].as_str().context("an exec ID")?;
        let output = api.hijack(&format!("/exec/{exec}/start"), &json!({ "Tty": is_raw }))?.text()?;
        ensure!(output == expected, "{output:?}");
    }
    api.check(204, "DELETE /containers/echo?force=1", Value::Null)?;
    cluster.finish()
}
