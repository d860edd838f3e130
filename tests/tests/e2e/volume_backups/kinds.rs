//! A stack whose one service writes to every kind of storage, deployed on the server and through a context.

use super::succeeded;
use crate::access::user_token;
use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};
use tests::{
    cluster::{SOON, TestCluster, inside},
    images,
};

/// The stacks, named after the place that they are deployed from.
pub const STACKS: [&str; 2] = ["server", "laptop"];
/// The mount targets. The image declares `/anonymous`.
pub const KINDS: [&str; 5] = ["named", "anonymous", "project", "host", "device"];
const COMPOSE: &str = r#"
services:
  app:
    image: kinds:1
    environment: [RELEASE]
    volumes: ["named:/named", "./project:/project", "$DISK/host:/host", "device:/device", "./conf:/conf:ro"]
    deploy:
      restart_policy: {delay: 100ms}
      update_config: {monitor: 1ms}
      rollback_config: {monitor: 1ms}
volumes:
  named: {}
  device: {driver_opts: {type: none, o: bind, device: $DISK/device}}
"#;

/// Both stacks on one cluster.
pub struct Kinds<'a> {
    pub cluster: &'a TestCluster,
    token: String,
}

impl<'a> Kinds<'a> {
    /// Loads the image, and writes the projects.
    pub fn prepare(cluster: &'a TestCluster) -> Result<Self> {
        let archive = cluster.dir().join("kinds.tar");
        let config = json!({
            "Env": ["PATH=/bin"], "Cmd": ["sleep", "3600"], "StopSignal": "SIGKILL", "Volumes": { "/anonymous": {} },
        });
        images::busybox(&archive, "kinds:1", config)?;
        cluster.load(&archive)?;
        let kinds = Self { cluster, token: user_token(cluster, "ada", "admin", &[])? };
        for stack in STACKS {
            fs::create_dir_all(kinds.disk(stack)?.join("device"))?;
            fs::create_dir_all(kinds.project(stack)?)?;
            fs::write(kinds.project(stack)?.join("compose.yaml"), COMPOSE)?;
            fs::write(kinds.project(stack)?.join("conf"), "first")?;
        }
        Ok(kinds)
    }

    /// Returns a stack's project directory. Only the server's is on the nodes.
    pub fn project(&self, stack: &str) -> Result<PathBuf> {
        if stack == "server" { self.cluster.shared_dir(stack) } else { Ok(self.cluster.dir().join(stack)) }
    }

    /// Returns the parent of a stack's host directories.
    pub fn disk(&self, stack: &str) -> Result<PathBuf> {
        self.cluster.shared_dir(&format!("disk-{stack}"))
    }

    /// Deploys both stacks with a CLI. Another `release` replaces the tasks.
    pub fn deploy(&self, binary: &Path, release: &str) -> Result<()> {
        let (cluster, manager) = (self.cluster, self.cluster.node("m1"));
        let home = tempfile::tempdir()?;
        let run = |stack: &str, line: &str| {
            let mut command = cluster.client(fs::canonicalize(binary)?, &self.project(stack)?);
            command.args(line.split(' ')).env("RELEASE", release).env("DISK", self.disk(stack)?);
            command.env("XDG_CONFIG_HOME", home.path()).env_remove("SHOAL_HOST");
            succeeded(cluster, inside(&cluster.outside(), || command.output())??)
        };
        run("server", &format!("-H unix://{} stack deploy -q server", manager.socket().display()))?;
        run("laptop", &format!("context create --host {}:2377 --token {} prod", manager.addr(), self.token))?;
        run("laptop", "--context prod stack deploy -q laptop").map(drop)
    }

    /// Writes a word to every kind.
    pub fn write(&self, word: &str) -> Result<()> {
        STACKS.iter().try_for_each(|stack| {
            let script = KINDS.map(|kind| format!("echo {word} >/{kind}/{stack}.{kind}")).join(" && ");
            self.sh(stack, &script).map(drop)
        })
    }

    /// Waits until every kind has a word, and the project file has `conf`.
    pub fn expect(&self, word: &str, conf: &str) -> Result<()> {
        STACKS.iter().try_for_each(|stack| {
            let files = KINDS.map(|kind| format!("/{kind}/{stack}.{kind}")).join(" ");
            self.cluster.wait_until(&format!("{stack} has `{word}` in {KINDS:?}"), 2 * SOON, || {
                let found = self.sh(stack, &format!("cat {files} /conf"))?;
                ensure!(found == format!("{word}\n").repeat(KINDS.len()) + conf, "it has {found:?}");
                Ok(true)
            })
        })
    }

    /// Returns the directory that has a kind's files, while there is only one copy.
    pub fn directory(&self, stack: &str, kind: &str, node: &str) -> Result<PathBuf> {
        let roots = [self.cluster.shared_dir("")?, self.cluster.node(node).data_dir().join("volumes")];
        let found = Command::new("find").args(roots).args(["-name", &format!("{stack}.{kind}")]).output()?;
        Ok(Path::new(&succeeded(self.cluster, found)?).parent().context("the file is missing")?.to_owned())
    }

    fn sh(&self, stack: &str, script: &str) -> Result<String> {
        self.cluster.shoal(&["exec", &format!("{stack}_app"), "sh", "-c", script])
    }
}
