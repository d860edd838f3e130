//! Databases keep their data, end to end: their tasks return to the node that has it, and say why they wait while they can't.

use anyhow::{Context, Result, ensure};
use std::process::Command;
use tests::{
    cluster::{SOON, TestCluster},
    images,
};

/// A database, and how it is asked to keep something and to tell it.
struct Database {
    image: &'static str,
    write: &'static [&'static str],
    read: &'static [&'static str],
}

const POSTGRES: Database = Database {
    image: "postgres",
    write: &["psql", "-qc", "create table kept as select 'the data' as what"],
    read: &["psql", "-Atc", "select what from kept"],
};
const REDIS: Database = Database {
    image: "redis",
    write: &["redis-cli", "set", "kept", "the data"],
    read: &["redis-cli", "get", "kept"],
};

/// A database that runs on one of two workers.
struct Scene {
    cluster: TestCluster,
    database: Database,
    /// The node that has its data.
    home: String,
}

impl Scene {
    fn start(database: Database) -> Result<Self> {
        let cluster = TestCluster::start(1, 2)?;
        cluster.load(&images::database(database.image)?)?;
        let image = format!("example-{}:1", database.image);
        let mount = ["--mount", "source=db,target=/data", "--constraint", "node.role==worker", &image];
        cluster.shoal(
            &[&["service", "create", "-q", "--name", "db", "--restart-delay", "0s"], &mount[..]].concat(),
        )?;
        let home = cluster.running("db")?.pop().context("it runs")?.1;
        let scene = Self { cluster, database, home };
        scene
            .cluster
            .wait_until("it takes something in", SOON, || scene.ask(scene.database.write).map(|_| true))?;
        scene.has_its_data("at first")?;
        Ok(scene)
    }

    fn ask(&self, command: &[&str]) -> Result<String> {
        self.cluster.shoal(&[&["exec", "db"], command].concat())
    }

    fn has_its_data(&self, when: &str) -> Result<()> {
        self.cluster.wait_until(&format!("its data is there {when}"), SOON, || {
            let is_home = self.cluster.running("db")?.iter().all(|(_, node, _)| *node == self.home);
            Ok(self.ask(self.database.read)? == "the data\n" && is_home)
        })
    }

    /// Waits until a task says why it does not return.
    fn waits(&self, why: &str) -> Result<()> {
        let expected = format!("cannot return to its data (volume db on node {}): {why}; ", self.home);
        self.cluster.wait_until(&format!("it says: {expected}"), SOON, || {
            let listed = ["service", "ps", "--no-trunc", "--filter", "desired-state=running", "db"];
            Ok(self.cluster.shoal(&listed)?.contains(&expected))
        })?;
        let output = self.cluster.run("m1", &["service", "explain", "db"])?;
        let (told, noted) = (String::from_utf8(output.stdout)?, String::from_utf8(output.stderr)?);
        ensure!(noted.contains(&expected), "{noted}");
        ensure!(told.contains("lacks the task's data (volume db)"), "{told}");
        Ok(())
    }

    /// What becomes of a database in the life of a cluster.
    fn live_on(&self) -> Result<()> {
        let process = *self.cluster.processes("m1", "db")?.values().next().context("it has a process")?;
        let killed = Command::new("kill").args(["-KILL", &process.to_string()]).status()?;
        ensure!(killed.success());
        self.cluster.wait_until("the task is replaced", SOON, || {
            let now = self.cluster.processes("m1", "db")?;
            Ok(!now.is_empty() && !now.values().any(|id| *id == process))
        })?;
        self.has_its_data("after its task was killed")?;

        self.cluster.shoal(&["service", "update", "-q", "--env-add", "A=b", "db"])?;
        self.has_its_data("after an update")?;

        self.cluster.shoal(&["node", "drain", "--keep-volumes", &self.home])?;
        self.waits("drained")?;
        self.cluster.shoal(&["node", "update", "--availability", "active", &self.home])?;
        self.has_its_data("after a drain")?;

        self.cluster.on(self.cluster.node(&self.home).power_off())?;
        self.waits("down")?;
        self.cluster.on(self.cluster.node(&self.home).start())?;
        self.has_its_data("after its node was without power")
    }
}

#[test]
fn postgres_keeps_its_data_and_starts_elsewhere_only_if_a_person_says_so() -> Result<()> {
    let scene = Scene::start(POSTGRES)?;
    scene.live_on()?;
    let refused = scene.cluster.refused(&["service", "leave-data", "db"])?;
    ensure!(refused.contains("db is running on the node that has its data"), "{refused}");
    scene.cluster.shoal(&["node", "drain", "--keep-volumes", &scene.home])?;
    scene.waits("drained")?;
    scene.cluster.shoal(&["service", "leave-data", "db.1"])?;
    scene.cluster.wait_until("it runs elsewhere, without the data", SOON, || {
        let is_away = scene.cluster.running("db")?.iter().any(|(_, node, _)| *node != scene.home);
        Ok(is_away && scene.ask(&["psql", "-Atc", "select to_regclass('kept') is null"])? == "t\n")
    })?;
    scene.cluster.finish()
}

#[test]
fn redis_keeps_its_data() -> Result<()> {
    let scene = Scene::start(REDIS)?;
    scene.live_on()?;
    scene.cluster.finish()
}
