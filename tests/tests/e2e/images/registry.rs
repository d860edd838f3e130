//! A real registry on a node, which nobody outside of its cluster can reach.

use super::damage_largest;
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::{
    fs::{self, File},
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};
use tests::{
    cluster::{SOON, TestCluster},
    images,
};

/// Each node has a network namespace of its own, so the port is always free.
pub const ADDR: &str = "127.0.0.1:5000";
/// Where a second one listens, which may have copies.
pub const MIRROR: &str = "127.0.0.1:5002";

/// The type of an image's manifest, and a plugin's, in docker's own format.
const MANIFEST: &str = "application/vnd.docker.distribution.manifest.v2+json";

/// Debian's docker-registry, ended with the test.
pub struct Registry {
    process: Child,
    root: PathBuf,
    addr: &'static str,
}

impl Registry {
    /// Starts a registry in the network namespace of the first manager and waits until it answers.
    pub fn start(cluster: &TestCluster) -> Result<Self> {
        Self::start_with(cluster, ADDR, "")
    }

    /// Starts another one beside it, with nothing in it.
    pub fn mirror(cluster: &TestCluster) -> Result<Self> {
        Self::start_with(cluster, MIRROR, "")
    }

    /// The same, with what an open one before it had, for `eve` with password `hunter2` only.
    pub fn private(cluster: &TestCluster) -> Result<Self> {
        Self::for_eve(cluster, "$2b$04$9ePdI2o/BUByJ.CkLsIY9uC/uC.9LhggsorJgZsAct04WwXIdoib6")
    }

    /// The same when her password has become `sesame`.
    pub fn with_another_password(cluster: &TestCluster) -> Result<Self> {
        Self::for_eve(cluster, "$2b$04$9ePdI2o/BUByJ.CkLsIY9u9ObyGujbS/0vjKNomnIFBOB8MV2fL0.")
    }

    fn for_eve(cluster: &TestCluster, hash: &str) -> Result<Self> {
        let users = cluster.dir().join("users");
        fs::write(&users, format!("eve:{hash}\n"))?;
        Self::start_with(
            cluster,
            ADDR,
            &format!("auth:\n  htpasswd:\n    realm: t\n    path: {}\n", users.display()),
        )
    }

    fn start_with(cluster: &TestCluster, addr: &'static str, further: &str) -> Result<Self> {
        let root = cluster.dir().join(if addr == ADDR { "registry" } else { "mirror" });
        fs::create_dir_all(&root)?;
        let config = root.join("config.yml");
        let (storage, port) = (root.display(), addr.parse::<SocketAddr>()?.port());
        fs::write(
            &config,
            format!(
                "version: 0.1\nlog:\n  level: error\nhttp:\n  addr: 0.0.0.0:{port}\n\
                 storage:\n  filesystem:\n    rootdirectory: {storage}\n{further}"
            ),
        )?;
        let log = File::create(root.join("log"))?;
        let started = cluster.node("m1").exec_in_netns(move || {
            let mut registry = Command::new("docker-registry");
            registry.arg("serve").arg(config).env("OTEL_TRACES_EXPORTER", "none").stdin(Stdio::null());
            registry.stdout(log.try_clone()?).stderr(log).spawn()
        });
        let process = cluster.on(started)?.context("docker-registry can't be run: install it")?;
        let registry = Self { process, root, addr };
        let addr: SocketAddr = addr.parse()?;
        cluster.wait_until("the registry answers", SOON, || {
            let connected = cluster.node("m1").exec_in_netns(move || TcpStream::connect(addr).is_ok());
            cluster.on(connected)
        })?;
        Ok(registry)
    }

    /// Pushes a docker-archive under a name such as `app:1`; returns what it is pulled by.
    pub fn push(&self, cluster: &TestCluster, archive: &Path, name: &str) -> Result<String> {
        self.copy(cluster, format!("docker-archive:{}", archive.display()), name)
    }

    /// The same with a version of the example's image.
    pub fn push_example(&self, cluster: &TestCluster, version: &str, name: &str) -> Result<String> {
        self.copy(cluster, format!("oci-archive:{}", images::example(version)?.display()), name)
    }

    fn copy(&self, cluster: &TestCluster, from: String, name: &str) -> Result<String> {
        let reference = format!("{}/{name}", self.addr);
        let to = format!("docker://{reference}");
        cluster.on(cluster.node("m1").exec_in_netns(move || images::skopeo_copy(&from, &to)))??;
        Ok(reference)
    }

    /// Pushes a plugin of one layer under a name such as `array:1`, as only docker does; returns what it is pulled by.
    pub fn push_plugin(
        &self,
        cluster: &TestCluster,
        name: &str,
        config: &Value,
        layer: Vec<u8>,
    ) -> Result<String> {
        let blob =
            |kind: &str, blob| self.push_blob(cluster, name, &format!("application/vnd.docker.{kind}"), blob);
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": MANIFEST,
            "config": blob("plugin.v1+json", config.to_string().into_bytes())?,
            "layers": [blob("image.rootfs.diff.tar.gzip", layer)?],
        });
        self.push_manifest(cluster, name, &manifest)?;
        Ok(format!("{}/{name}", self.addr))
    }

    /// Pushes a layer or a config to the repository of a name; returns its descriptor.
    pub fn push_blob(
        &self,
        cluster: &TestCluster,
        name: &str,
        media_type: &str,
        blob: Vec<u8>,
    ) -> Result<Value> {
        let (repository, _) = name.split_once(':').context("the name has no tag")?;
        let (addr, path) = (self.addr, format!("/v2/{repository}/blobs/uploads/"));
        let described = descriptor(media_type, &blob);
        cluster.on(cluster.node("m1").exec_in_netns(move || {
            let place = send(addr, "POST", &path, "", b"")?;
            let whole = format!("{place}&digest=sha256:{}", images::digest(&blob));
            send(addr, "PUT", &whole, "application/octet-stream", &blob)
        }))??;
        Ok(described)
    }

    /// Has a name stand for a manifest or an index, which says its own type; returns its descriptor.
    pub fn push_manifest(&self, cluster: &TestCluster, name: &str, manifest: &Value) -> Result<Value> {
        let (repository, tag) = name.split_once(':').context("the name has no tag")?;
        let (addr, path) = (self.addr, format!("/v2/{repository}/manifests/{tag}"));
        let media_type = manifest["mediaType"].as_str().context("the manifest has no type")?.to_owned();
        let manifest = manifest.to_string().into_bytes();
        let described = descriptor(&media_type, &manifest);
        cluster.on(cluster
            .node("m1")
            .exec_in_netns(move || send(addr, "PUT", &path, &media_type, &manifest)))??;
        Ok(described)
    }

    /// Returns the digest of each successful request for a blob of a repository, from the access log.
    pub fn blob_downloads(&self, repository: &str) -> Result<Vec<String>> {
        let request = format!("\"GET /v2/{repository}/blobs/");
        let log = fs::read_to_string(self.root.join("log"))?;
        let digests = log.lines().filter_map(|line| {
            let (digest, rest) = line.split_once(&request)?.1.split_once(" HTTP/1.1\" ")?;
            rest.starts_with("20").then(|| digest.to_owned())
        });
        Ok(digests.collect())
    }

    /// Damages the largest blob that the registry keeps, without its noticing.
    pub fn damage_largest_blob(&self) -> Result<()> {
        let mut files = Vec::new();
        for prefix in fs::read_dir(self.root.join("docker/registry/v2/blobs/sha256"))? {
            for blob in fs::read_dir(prefix?.path())? {
                files.push(blob?.path().join("data"));
            }
        }
        damage_largest(files).map(drop)
    }
}

fn descriptor(media_type: &str, bytes: &[u8]) -> Value {
    json!({ "mediaType": media_type, "size": bytes.len(), "digest": format!("sha256:{}", images::digest(bytes)) })
}

/// Sends something to a registry; the path that it answers with.
fn send(addr: &str, method: &str, path: &str, media_type: &str, body: &[u8]) -> Result<String> {
    let mut stream = TcpStream::connect(addr)?;
    let length = body.len();
    write!(
        stream,
        "{method} {path} HTTP/1.1\r\nHost: {addr}\r\nConnection: close\r\nContent-Type: {media_type}\r\n\
         Content-Length: {length}\r\n\r\n"
    )?;
    stream.write_all(body)?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    ensure!(answer.starts_with("HTTP/1.1 20"), "{method} {path}: {answer}");
    let place = answer.lines().find_map(|line| line.strip_prefix("Location: ")).unwrap_or_default();
    Ok(place.trim_start_matches("http://").trim_start_matches(addr).to_owned())
}

impl Drop for Registry {
    fn drop(&mut self) {
        // It may have ended by itself; then there is nothing to do.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
