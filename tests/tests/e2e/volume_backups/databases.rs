//! Snapshots of PostgreSQL, MariaDB and SQLite while they write. `bank.sh` has the SQL.

use super::{data_dir, gate::Gate, spawn, succeeded};
use crate::routes::shoal;
use anyhow::{Context, Result, ensure};
use std::process::Child;
use tests::{
    cluster::{SOON, TestCluster},
    images,
};

/// A database on m1. Its service and its volume have the engine's name.
struct Bank<'a> {
    cluster: &'a TestCluster,
    engine: &'static str,
    /// The path in the volume at which a snapshot is interrupted.
    gate: &'static str,
}

#[test]
fn frozen_snapshots_of_busy_databases_balance_and_a_live_one_does_not() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.tolerate_slow_restarts()?;
    let banks = [("sqlite", "bank.db-gate"), ("mariadb", "bank/middle"), ("postgres", "15/gate")]
        .map(|(engine, gate)| Bank { cluster: &cluster, engine, gate });
    for bank in &banks {
        bank.create().and_then(|()| bank.check_snapshot_under_load()).context(bank.engine)?;
    }

    // Without the load, the damage is always the same: the credit is copied, and its debit is not.
    let [.., postgres] = banks;
    postgres.restore(&postgres.snapshot_during_a_loan("live")?)?;
    let balance = postgres.number("balance")?;
    ensure!(balance == 100, "mode live gave a balance of {balance}, so this test may not detect a torn copy");
    cluster.finish()
}

impl Bank<'_> {
    fn create(&self) -> Result<()> {
        let Self { cluster, engine, .. } = *self;
        cluster.load(&images::database(engine)?)?;
        let options = format!("--update-monitor 100ms --mount source={engine},target=/data");
        shoal(cluster, &format!("service create -q --name {engine} {options} example-{engine}:1"))?;
        self.await_connections()?;
        self.run("create").map(drop)
    }

    fn check_snapshot_under_load(&self) -> Result<()> {
        let Self { cluster, engine, .. } = *self;
        let load = self.spawn("load")?;
        let committed = self.await_transfers_above(20)?;
        let snapshot = self.snapshot_during_a_loan("freeze")?;
        let later = self.await_transfers_above(self.number("transfers")?)?;
        shoal(cluster, &format!("exec {engine} busybox touch /tmp/stop"))?;
        succeeded(cluster, load.wait_with_output()?).context("the snapshot interrupted a client")?;

        self.restore(&snapshot)?;
        let (balance, loans, transfers) =
            (self.number("balance")?, self.number("loans")?, self.number("transfers")?);
        ensure!((balance, loans) == (0, 1), "the balance is {balance}, with {loans} loans");
        ensure!((committed..later).contains(&transfers), "{transfers} transfers, not {committed}..{later}");
        Ok(())
    }

    /// Commits a transaction and forces a checkpoint while the volume is partly copied. Returns the snapshot's ID.
    fn snapshot_during_a_loan(&self, mode: &str) -> Result<String> {
        let Self { cluster, engine, gate } = *self;
        let mut gate = Gate::create(data_dir(cluster, "m1", engine).join(gate))?;
        let snapshot = spawn(cluster, "m1", &format!("volume snapshot create --mode {mode} {engine}"))?;
        gate.await_reader()?;
        self.run("lend")?;
        drop(gate);
        succeeded(cluster, snapshot.wait_with_output()?)
    }

    fn restore(&self, snapshot: &str) -> Result<()> {
        shoal(self.cluster, &format!("volume restore --snapshot {snapshot} {}", self.engine))?;
        self.await_connections()
    }

    fn await_connections(&self) -> Result<()> {
        self.cluster.wait_until(
            "the database accepts connections",
            2 * SOON,
            || Ok(self.number("ping")? == 1),
        )
    }

    fn await_transfers_above(&self, count: i64) -> Result<i64> {
        self.cluster
            .wait_until("the load commits transfers", SOON, || Ok(self.number("transfers")? > count))?;
        self.number("transfers")
    }

    fn number(&self, action: &str) -> Result<i64> {
        let output = self.run(action)?;
        output.parse::<i64>().with_context(|| format!("`{action}` printed: {output}"))
    }

    fn run(&self, action: &str) -> Result<String> {
        succeeded(self.cluster, self.spawn(action)?.wait_with_output()?).with_context(|| action.to_owned())
    }

    fn spawn(&self, action: &str) -> Result<Child> {
        let script = include_str!("bank.sh");
        self.cluster.spawn("m1", &["exec", self.engine, "sh", "-c", script, "bank.sh", self.engine, action])
    }
}
