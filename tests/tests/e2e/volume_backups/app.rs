//! The stack `app`, whose busybox service `app_db` keeps a note in the volume `app_data`.

use super::{data_dir, gate::Gate, newest, nodes_of};
use crate::routes::{shoal, write};
use anyhow::{Context, Result, ensure};
use std::{fs, path::PathBuf};
use tests::cluster::{SOON, TestCluster};

const SERVICES: &str = r#"
services:
  db:
    image: test:1
    command: [/bin/sleep, "1000000"]
    stop_signal: SIGKILL
    volumes: ["data:/data"]
    deploy: {update_config: {monitor: 100ms}}
"#;

pub struct App<'a> {
    pub cluster: &'a TestCluster,
}

impl<'a> App<'a> {
    /// Deploys the stack on a node, without a constraint or a policy, and writes the note `first`.
    pub fn start(cluster: &'a TestCluster, node: &str) -> Result<Self> {
        cluster.load_busybox()?;
        let set_others = |availability: &str| {
            cluster.names().into_iter().filter(|name| name != node).try_for_each(|name| {
                shoal(cluster, &format!("node update --availability {availability} {name}")).map(drop)
            })
        };
        let app = Self { cluster };
        set_others("pause")?;
        app.deploy("{}")?;
        set_others("active")?;
        app.write("first")?;
        Ok(app)
    }

    /// Deploys the stack with this YAML as the definition of its volume.
    pub fn deploy(&self, volume: &str) -> Result<()> {
        let file = write(self.cluster, "app.yaml", &format!("{SERVICES}volumes:\n  data: {volume}\n"))?;
        self.cluster.shoal(&["stack", "deploy", "-c", &file, "app"]).map(drop)
    }

    /// Runs a script in the task, in the volume's directory.
    pub fn sh(&self, script: &str) -> Result<String> {
        self.cluster.shoal(&["exec", "app_db", "/bin/sh", "-ec", &format!("cd /data; {script}")])
    }

    pub fn write(&self, note: &str) -> Result<()> {
        self.sh(&format!("echo -n {note} >note")).map(drop)
    }

    /// Waits until the service runs on a node, and reads this note there.
    pub fn await_note(&self, node: &str, note: &str) -> Result<()> {
        self.cluster.wait_until(&format!("app_db has the note `{note}` on {node}"), SOON, || {
            let (nodes, found) = (nodes_of(self.cluster, "app_db")?, self.sh("cat note")?);
            ensure!(nodes == [node] && found == note, "it has `{found}` on {nodes:?}");
            Ok(true)
        })
    }

    /// Waits until a node has a volume whose name starts with `prefix`, with this note.
    pub fn await_copy(&self, node: &str, prefix: &str, note: &str) -> Result<()> {
        self.cluster.wait_until(&format!("{node} has the note `{note}` in {prefix}"), SOON, || {
            let list = |line: &[&str]| self.cluster.shoal_on(node, &[&["volume", "ls", "-q"], line].concat());
            let names = list(&[])? + "\n" + &list(&["--retired"])?;
            let name = names.lines().find(|name| name.starts_with(prefix)).with_context(|| names.clone())?;
            Ok(fs::read_to_string(data_dir(self.cluster, node, name).join("note"))? == note)
        })
    }

    /// Returns the process of the running task.
    pub fn pid(&self) -> Result<i32> {
        Ok(self.cluster.container("app_db")?.pid)
    }

    /// Takes a snapshot, and returns its ID.
    pub fn snapshot(&self) -> Result<String> {
        shoal(self.cluster, "volume snapshot create app_data")
    }

    /// Checks the IDs of all snapshots, newest first.
    pub fn expect_snapshots(&self, expected: &[&str]) -> Result<()> {
        let ids = shoal(self.cluster, "volume snapshot ls -q app_data")?;
        ensure!(Vec::from_iter(ids.lines()) == expected, "the snapshots are {ids:?}, not {expected:?}");
        Ok(())
    }

    pub fn gate(&self, node: &str) -> Result<Gate> {
        Gate::create(data_dir(self.cluster, node, "app_data").join("gate"))
    }

    /// Returns the directory of the volume's repository on a node.
    pub fn repository(&self, holder: &str) -> Result<PathBuf> {
        let path = newest(self.cluster, "app_data", "Repository")?;
        Ok(self.cluster.node(holder).data_dir().join("repositories").join(path))
    }
}
