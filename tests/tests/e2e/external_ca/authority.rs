//! A real certificate authority on a node: Debian's `cfssl serve`, which wants to see the certificates of managers.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::{
    fs::{self, File},
    net::TcpStream,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};
use tests::cluster::{SOON, TestCluster};

/// Each node has a network namespace of its own, so the port is always free.
const PORT: u16 = 8888;

/// A root certificate and its key, in files as people have them.
pub struct Root {
    dir: PathBuf,
}

impl Root {
    /// Makes one, with a key of a kind that cfssl knows.
    pub fn make(dir: PathBuf, algorithm: &str, size: u32) -> Result<Self> {
        fs::create_dir_all(&dir)?;
        let root = Self { dir };
        let subject = json!({ "CN": "Example Root", "names": [{ "O": "Example" }], "key": { "algo": algorithm, "size": size } });
        root.write("root", &generated(&["-initca"], &root.dir, &subject)?)?;
        Ok(root)
    }

    /// The file with the certificate.
    pub fn cert(&self) -> String {
        self.file("root.pem")
    }

    /// The file with the key.
    pub fn key(&self) -> String {
        self.file("root.key")
    }

    fn file(&self, name: &str) -> String {
        self.dir.join(name).display().to_string()
    }

    fn write(&self, name: &str, generated: &Value) -> Result<()> {
        for (part, ending) in [("cert", "pem"), ("key", "key")] {
            let text = generated[part].as_str().with_context(|| format!("cfssl gave no {part}"))?;
            fs::write(self.dir.join(format!("{name}.{ending}")), text)?;
        }
        Ok(())
    }
}

/// The server, ended with the test.
pub struct Authority {
    process: Child,
}

impl Authority {
    /// Starts one on the first manager that signs with a root, and takes managers that a cluster root has signed for.
    /// `signing` is its policy.
    pub fn start(cluster: &TestCluster, root: &Root, cluster_root: &str, signing: &Value) -> Result<Self> {
        let addr = cluster.node("m1").addr();
        let (cert, key) = (root.cert(), root.key());
        let host =
            json!({ "CN": "ca", "hosts": [addr.to_string()], "key": { "algo": "ecdsa", "size": 256 } });
        root.write("tls", &generated(&["-ca", &cert, "-ca-key", &key], &root.dir, &host)?)?;
        fs::write(root.dir.join("callers.pem"), fs::read_to_string(&cert)? + cluster_root)?;
        fs::write(root.dir.join("policy.json"), json!({ "signing": signing }).to_string())?;
        let (callers, policy) = (root.file("callers.pem"), root.file("policy.json"));
        let (tls_cert, tls_key, port) = (root.file("tls.pem"), root.file("tls.key"), PORT.to_string());
        let log = File::create(root.dir.join("log"))?;
        let started = cluster.node("m1").exec_in_netns(move || {
            let mut serve = Command::new("cfssl");
            serve.args(["serve", "-address", "0.0.0.0", "-port", &port, "-ca", &cert, "-ca-key", &key]);
            serve.args(["-tls-cert", &tls_cert, "-tls-key", &tls_key, "-mutual-tls-ca", &callers]);
            serve.args(["-config", &policy]).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()
        });
        let process = cluster.on(started)?.context("cfssl can't be run: install golang-cfssl")?;
        let authority = Self { process };
        cluster.wait_until("the authority answers", SOON, || {
            let connected =
                cluster.node("m1").exec_in_netns(move || TcpStream::connect((addr, PORT)).is_ok());
            cluster.on(connected)
        })?;
        Ok(authority)
    }
}

impl Drop for Authority {
    fn drop(&mut self) {
        // It may have ended by itself; then there is nothing to do.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// What a cluster is told of the authority, whether it runs or not.
pub fn option(cluster: &TestCluster) -> String {
    format!("protocol=cfssl,url=https://{}:{PORT}/api/v1/cfssl/sign", cluster.node("m1").addr())
}

/// What `cfssl gencert` makes.
fn generated(args: &[&str], dir: &Path, request: &Value) -> Result<Value> {
    let file = dir.join("request.json");
    fs::write(&file, request.to_string())?;
    let output = Command::new("cfssl").arg("gencert").args(args).arg(&file).output();
    let output = output.context("cfssl can't be run: install golang-cfssl")?;
    ensure!(output.status.success(), "cfssl gencert: {}", String::from_utf8_lossy(&output.stderr));
    Ok(serde_json::from_slice(&output.stdout)?)
}
