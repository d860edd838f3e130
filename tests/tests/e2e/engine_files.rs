//! Diff, export, commit, import, copies and images through the Docker API, on a node outside a cluster.

use anyhow::{Context, Result, ensure};
use flate2::{Compression, write::GzEncoder};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    fs,
    io::{Read, Write},
    os::unix::net::UnixStream,
    path::PathBuf,
    time::{SystemTime, UNIX_EPOCH},
};
use tests::{cluster::TestCluster, images};

/// A client of a node's Docker socket.
struct Api(PathBuf);

impl Api {
    /// Sends a request and checks its status code. HTTP/1.0 keeps the response free of chunk headers.
    fn send(&self, request: &str, media_type: &str, body: &[u8], status: u16) -> Result<Vec<u8>> {
        let (method, path) = request.split_once(' ').context("a method and a path")?;
        let escape =
            |c: char| if "{}[]\" ".contains(c) { format!("%{:02X}", c as u8) } else { c.to_string() };
        let path: String = path.chars().map(escape).collect();
        let mut stream = UnixStream::connect(&self.0)?;
        let head = format!(
            "{method} /v1.44{path} HTTP/1.0\r\nHost: docker\r\nContent-Type: {media_type}\r\nContent-Length: {}\r\n\r\n",
            body.len()
        );
        stream.write_all(&[head.as_bytes(), body].concat())?;
        let mut response = Vec::new();
        stream.read_to_end(&mut response)?;
        let shown = String::from_utf8_lossy(&response[..response.len().min(2000)]).into_owned();
        ensure!(
            shown.split(' ').nth(1) == Some(status.to_string().as_str()),
            "{request}: expected {status}: {shown}"
        );
        let end =
            response.windows(4).position(|bytes| bytes == b"\r\n\r\n").context("the end of the header")?;
        Ok(response.split_off(end + 4))
    }

    /// Sends a request without a body, and returns the JSON of the response, or null.
    fn call(&self, request: &str, status: u16) -> Result<Value> {
        Ok(serde_json::from_slice(&self.send(request, "application/json", b"", status)?).unwrap_or_default())
    }

    fn create(&self, name: &str, config: Value) -> Result<()> {
        let request = format!("POST /containers/create?name={name}");
        self.send(&request, "application/json", config.to_string().as_bytes(), 201).map(drop)
    }

    fn put(&self, container: &str, query: &str, archive: &[u8], status: u16) -> Result<()> {
        self.send(
            &format!("PUT /containers/{container}/archive?{query}"),
            "application/x-tar",
            archive,
            status,
        )
        .map(drop)
    }

    fn get(&self, path: &str) -> Result<Vec<u8>> {
        self.send(&format!("GET {path}"), "text/plain", b"", 200)
    }

    /// Returns the sorted tags of the images that match.
    fn tags(&self, filters: Value) -> Result<Vec<String>> {
        let images = self.call(&format!("GET /images/json?filters={filters}"), 200)?;
        let images = images.as_array().context("a list")?;
        let tags = images.iter().flat_map(|image| image["RepoTags"].as_array().into_iter().flatten());
        let mut tags: Vec<String> = tags.filter_map(Value::as_str).map(str::to_owned).collect();
        tags.sort();
        Ok(tags)
    }
}

fn start() -> Result<(TestCluster, Api)> {
    let cluster = TestCluster::standalone()?;
    cluster.load_busybox()?;
    let api = Api(cluster.node("m1").docker_socket());
    Ok((cluster, api))
}

/// An archive of one file that belongs to 7:8.
fn archive(name: &str, content: &str) -> Result<Vec<u8>> {
    let mut header = tar::Header::new_gnu();
    header.set_mode(0o644);
    header.set_uid(7);
    header.set_gid(8);
    header.set_mtime(1);
    header.set_size(content.len() as u64);
    let mut archive = tar::Builder::new(Vec::new());
    archive.append_data(&mut header, name, content.as_bytes())?;
    Ok(archive.into_inner()?)
}

fn gzip(bytes: &[u8]) -> Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes)?;
    Ok(encoder.finish()?)
}

/// Returns the owner of each entry of an archive.
fn owners(archive: &[u8]) -> Result<BTreeMap<String, (u64, u64)>> {
    let mut owners = BTreeMap::new();
    for entry in tar::Archive::new(archive).entries()? {
        let entry = entry?;
        owners.insert(entry.path()?.display().to_string(), (entry.header().uid()?, entry.header().gid()?));
    }
    Ok(owners)
}

#[test]
fn the_changes_of_a_container_are_listed_exported_and_committed() -> Result<()> {
    let (cluster, api) = start()?;
    api.create("new", json!({ "Image": "test:1", "Cmd": ["true"] }))?;
    let changes = api.call("GET /containers/new/changes", 200)?;
    ensure!(changes == json!([]), "{changes}");
    ensure!(owners(&api.get("/containers/new/export")?)?.contains_key("bin/busybox"));

    let script = "echo 12345 >/tmp/a; busybox ln /tmp/a /tmp/b; busybox chown 5:6 /tmp/a; busybox rm /bin/nc";
    cluster.shoal(&["run", "--name", "done", "-e", "A=1", "test:1", "sh", "-c", script])?;
    let change = |path: &str, kind: u8| json!({ "Path": path, "Kind": kind });
    let expected = [
        change("/bin", 0),
        change("/bin/nc", 2),
        change("/tmp", 0),
        change("/tmp/a", 1),
        change("/tmp/b", 1),
    ];
    let changes = api.call("GET /containers/done/changes", 200)?;
    ensure!(changes == json!(expected), "{changes}");
    let inspected = api.call("GET /containers/done/json?size=1", 200)?;
    ensure!(inspected["SizeRw"] == 6 && inspected["SizeRootFs"].as_u64() > Some(6), "{inspected}");

    api.call("POST /commit?container=done&changes=RUN true", 400)?;
    api.call("POST /commit?container=missing", 404)?;
    api.call("POST /commit?container=done&repo=app&tag=1&author=me&comment=first&changes=ENV B=2$A", 201)?;
    let image = api.call("GET /images/app:1/json", 200)?;
    ensure!(
        image["Author"] == "me" && image["Comment"] == "first" && image["Config"]["Cmd"][2] == script,
        "{image}"
    );
    let history = api.call("GET /images/app:1/history", 200)?;
    ensure!(history[0]["Comment"] == "first", "{history}");
    let check = "echo $B; busybox stat -c '%u:%g %h' /tmp/b; [ -L /bin/nc ] || echo gone";
    let output = cluster.shoal(&["run", "--rm", "app:1", "sh", "-c", check])?;
    ensure!(output == "21\n5:6 2\ngone\n", "{output}");

    // A running container is paused only for the commit, and its mounts are not exported.
    cluster.shoal(&["run", "-d", "--name", "live", "-v", "/data", "app:1", "sleep", "1000"])?;
    cluster.shoal(&["exec", "live", "touch", "/data/mounted", "/tmp/live"])?;
    api.call("POST /commit?container=live&repo=app:2", 201)?;
    cluster.shoal(&["exec", "live", "true"])?;
    let exported = api.get("/containers/live/export")?;
    let files = owners(&exported)?;
    ensure!(files.contains_key("tmp/live") && files.get("tmp/a") == Some(&(5, 6)), "{files:?}");
    ensure!(!files.contains_key("data/mounted") && !files.contains_key("bin/nc"), "{files:?}");

    let import = r#"POST /images/create?fromSrc=-&repo=flat&changes=CMD ["cat", "/tmp/b"]"#;
    api.send(import, "application/x-tar", &gzip(&exported)?, 200)?;
    let output = cluster.shoal(&["run", "--rm", "flat"])?;
    ensure!(output == "12345\n", "{output}");
    api.send("POST /images/create?fromSrc=-", "application/x-tar", &[b'x'; 2048], 400)?;
    api.call("POST /images/create?fromSrc=file:///missing", 500)?;

    for name in ["new", "done", "live"] {
        api.call(&format!("DELETE /containers/{name}?force=1&v=1"), 204)?;
    }
    cluster.finish()
}

#[test]
fn files_are_copied_before_the_start_and_after_the_exit() -> Result<()> {
    let (cluster, api) = start()?;
    let bind = cluster.dir().join("bind");
    fs::create_dir(&bind)?;
    let binds = [format!("{}:/bind", bind.display()), format!("{}:/ro:ro", bind.display())];
    let script = "busybox stat -c %u:%g /run/secrets/a /data/b /bind/c; cat /run/secrets/a /data/b";
    let config = json!({
        "Image": "test:1", "User": "web", "Cmd": ["sh", "-c", script], "Volumes": { "/data": {} },
        "HostConfig": { "Binds": binds },
    });
    api.create("app", config)?;
    api.put("app", "path=/", &archive("run/secrets/a", "secret\n")?, 200)?;
    api.put("app", "path=/data&copyUIDGID=1", &gzip(&archive("b", "first\n")?)?, 200)?;
    api.put("app", "path=/bind", &archive("c", "bound")?, 200)?;
    ensure!(fs::read_to_string(bind.join("c"))? == "bound");
    let file = archive("tmp", "")?;
    for (query, status) in [
        ("path=/ro", 403),
        ("path=/missing", 404),
        ("path=/etc/passwd", 400),
        ("path=/&noOverwriteDirNonDir=1", 500),
    ] {
        api.put("app", query, &file, status)?;
    }
    let run = || -> Result<String> {
        api.call("POST /containers/app/start", 204)?;
        api.call("POST /containers/app/wait", 200)?;
        Ok(String::from_utf8_lossy(&api.get("/containers/app/logs?stdout=1&stderr=1")?).into_owned())
    };
    let logs = run()?;
    ensure!(["7:8\n", "101:102\n", "secret\n", "first\n"].iter().all(|line| logs.contains(line)), "{logs:?}");

    api.put("app", "path=/data", &archive("b", "second\n")?, 200)?;
    let copied = owners(&api.get("/containers/app/archive?path=/data/b")?)?;
    ensure!(copied.get("b") == Some(&(7, 8)), "{copied:?}");
    api.put("app", "path=/", &file, 200)?;
    api.put("app", "path=/tmp", &file, 400)?;
    let logs = run()?;
    ensure!(logs.contains("second\n"), "{logs:?}");

    // An absolute symlink is resolved in the container.
    cluster.shoal(&[
        "run",
        "--name",
        "link",
        "test:1",
        "busybox",
        "ln",
        "-s",
        &bind.to_string_lossy(),
        "/out",
    ])?;
    api.put("link", "path=/", &archive("out/planted", "")?, 500)?;
    ensure!(!bind.join("planted").exists());
    api.create(
        "locked",
        json!({ "Image": "test:1", "Cmd": ["true"], "HostConfig": { "ReadonlyRootfs": true } }),
    )?;
    api.put("locked", "path=/tmp", &file, 403)?;

    for name in ["app", "link", "locked"] {
        api.call(&format!("DELETE /containers/{name}?force=1&v=1"), 204)?;
    }
    cluster.finish()
}

#[test]
fn images_are_filtered_pruned_and_protected_by_their_containers() -> Result<()> {
    let (cluster, api) = start()?;
    let layer = images::busybox_layer()?.into_inner()?;
    for name in ["old", "new"] {
        let request = format!("POST /images/create?fromSrc=-&repo={name}&tag=1&changes=LABEL age={name}");
        api.send(&request, "application/x-tar", &layer, 200)?;
    }
    for (filters, expected) in [
        (json!({ "label": ["age"] }), "new:1 old:1"),
        (json!({ "label": ["age=old"] }), "old:1"),
        (json!({ "reference": ["n*"] }), "new:1"),
        (json!({ "since": ["old:1"] }), "new:1"),
        (json!({ "before": ["new:1"], "label": ["age"] }), "old:1"),
        (json!({ "until": ["1h"], "label": ["age"] }), ""),
        (json!({ "dangling": ["true"] }), ""),
    ] {
        let tags = api.tags(filters.clone())?.join(" ");
        ensure!(tags == expected, "{filters}: {tags}");
    }
    api.call(r#"GET /images/json?filters={"before":["missing"]}"#, 404)?;
    api.call(r#"GET /images/json?filters={"dangling":["maybe"]}"#, 400)?;

    api.create("app", json!({ "Image": "old:1", "Cmd": ["sleep", "1000"] }))?;
    let old = api.call(r#"GET /images/json?filters={"reference":["old"]}"#, 200)?[0].clone();
    ensure!(
        old["Containers"] == 1 && old["Labels"]["age"] == "old" && old["SharedSize"] == old["Size"],
        "{old}"
    );
    let remove = format!("DELETE /images/{}?force=1", old["Id"].as_str().context("an ID")?);
    api.call("DELETE /images/old:1", 409)?;
    api.call("POST /containers/app/start", 204)?;
    api.call(&remove, 409)?;
    api.call("POST /containers/app/kill", 204)?;
    api.call(&remove, 200)?;
    api.call(&remove, 404)?;
    // The container keeps what it needs of the image.
    api.call("POST /containers/app/start", 204)?;
    api.call("POST /commit?container=app", 409)?;
    api.call("DELETE /containers/app?force=1", 204)?;

    api.get("/images/new:1/get")?;
    for (filter, expected) in [
        (r#""until":["1h"],"label":["age"]"#, "new:1 test:1"),
        (r#""label!":["age"]"#, "new:1"),
        (r#""label":["age"]"#, ""),
    ] {
        api.call(&format!(r#"POST /images/prune?filters={{"dangling":["false"],{filter}}}"#), 200)?;
        let tags = api.tags(json!({}))?.join(" ");
        ensure!(tags == expected, "{filter}: {tags}");
    }
    let until = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs() + 1;
    let events = api.get(&format!(r#"/events?since=1&until={until}&filters={{"type":["image"]}}"#))?;
    let events = String::from_utf8(events)?;
    for action in ["load", "import", "tag", "save", "untag", "delete", "prune"] {
        ensure!(events.contains(&format!(r#""Action":"{action}""#)), "no {action} in {events}");
    }
    cluster.finish()
}
