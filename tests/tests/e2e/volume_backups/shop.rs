//! The application in `deploy/shop` is restored and cloned, and loses or retires its nodes.

use super::{
    bucket::{Bucket, SECRET, WRITER, seaweedfs},
    data_dir, erase, failed,
    gate::Gate,
    newest, nodes_of, spawn, succeeded,
};
use crate::{
    disaster_recovery::restore_with_restic,
    routes::{await_output, client::Client, shoal, write},
    shop::{fixture::Shop, forget_neighbors, join},
};
use anyhow::{Context, Result, ensure};
use std::{
    path::Path,
    sync::atomic::{AtomicBool, Ordering},
    thread,
};
use tests::cluster::{SOON, TestCluster};

const DATABASE: &str = "shop_pgdata";
const PRODUCTS: &str = "https://shop.localhost/products";

#[test]
fn the_shop_outlives_its_servers() -> Result<()> {
    let Some(seaweedfs) = seaweedfs() else { return Ok(()) };
    let cluster = TestCluster::standalone_with(1, 2, &[])?;
    let bucket = Bucket::start(&cluster, &seaweedfs)?;
    cluster.init("m1")?;
    shoal(&cluster, "swarm update --dispatcher-heartbeat 5s")?;
    let mut shop = Shop::prepare(&cluster)?;
    shop.shoal(&["stack", "deploy", "-c", "compose.yaml", "-c", "compose.routes.yaml", "shop"])?;
    shop.check_and_add("deploy")?;
    // Only the database leaves m1.
    join(&cluster, "w1")?;
    shop.shoal(&["volume", "move", DATABASE, "w1"])?;
    shop.check_and_add("move")?;

    lose_the_databases_node(&mut shop).context("the database's node is erased")?;
    replace_the_databases_node(&mut shop).context("the database's node is replaced")?;
    lose_every_node(&mut shop, &bucket).context("every node is erased")?;
    shoal(&cluster, "stack rm shop")?;
    drop(bucket);
    cluster.finish()
}

#[test]
fn the_shop_is_snapshotted_under_writes_restored_and_cloned() -> Result<()> {
    let cluster = TestCluster::standalone_with(1, 1, &[])?;
    cluster.init("m1")?;
    shoal(&cluster, "swarm update --dispatcher-heartbeat 5s")?;
    let mut shop = Shop::prepare(&cluster)?;
    shop.deploy()?;
    shop.check_and_add("deploy")?;
    join(&cluster, "w1")?;
    shop.shoal(&["volume", "move", DATABASE, "w1"])?;
    shop.check_and_add("move")?;

    let is_done = AtomicBool::new(false);
    let written = thread::scope(|scope| {
        let writer = scope.spawn(|| {
            let mut numbers = (0..).take_while(|_| !is_done.load(Ordering::Relaxed));
            numbers.try_fold(2, |count, it: u32| {
                shop.request("PUT", &format!("/products/p{it}"), "picture").map(|_| count + 1)
            })
        });
        let taken = cluster
            .wait_until("the writes have begun", SOON, || Ok(complete_rows(&cluster, "shop")? > 5))
            .and_then(|()| shop.shoal(&["stack", "snapshot", "shop"]));
        is_done.store(true, Ordering::Relaxed);
        taken.and(writer.join().expect("the writer does not panic"))
    })?;
    shop.shoal(&["stack", "restore", "shop"])?;
    let restored = complete_rows(&cluster, "shop")?;
    ensure!((6..written).contains(&restored), "{restored} of {written} rows were restored");

    shop.edit("compose.yaml", "8000:8080", "8001:8080")?;
    shop.shoal(&["stack", "deploy", "staging"])?;
    shop.shoal(&["stack", "restore", "--from", "shop", "staging"])?;
    ensure!(complete_rows(&cluster, "staging")? == restored);
    shoal(&cluster, "stack rm shop staging")?;
    cluster.finish()
}

/// Returns the number of a stack's products. Each must have its upload.
fn complete_rows(cluster: &TestCluster, stack: &str) -> Result<usize> {
    let rows =
        cluster.shoal(&["exec", &format!("{stack}_db"), "psql", "-Atc", "select name from products"])?;
    let uploads = cluster.shoal(&["exec", &format!("{stack}_web"), "ls", "/uploads"])?;
    let missing = Vec::from_iter(rows.lines().filter(|row| uploads.lines().all(|it| it != *row)));
    ensure!(missing.is_empty(), "{stack} has no upload for {missing:?}");
    Ok(rows.lines().count())
}

fn lose_the_databases_node(shop: &mut Shop<'_>) -> Result<()> {
    let cluster = shop.cluster;
    shop.shoal(&["volume", "snapshot", "create", DATABASE])?;
    erase(cluster, "w1")?;
    join(cluster, "w2")?;
    await_output(cluster, "node ls --format {{.Hostname}}={{.Status}}", &["w1=Down"])?;
    shop.shoal(&["volume", "restore", "--node", "w2", DATABASE])?;
    ensure!(nodes_of(cluster, "shop_db")? == ["w2"]);
    shop.check_and_add("restore")
}

fn replace_the_databases_node(shop: &mut Shop<'_>) -> Result<()> {
    let cluster = shop.cluster;
    let mut gate = Gate::create(data_dir(cluster, "w2", DATABASE).join("gate"))?;
    let drain = spawn(cluster, "m1", "node drain w2")?;
    gate.await_reader()?;
    shop.check_and_add("copy")?;
    drop(gate);
    succeeded(cluster, drain.wait_with_output()?)?;
    erase(cluster, "w2")?;
    shoal(cluster, "node rm --force w1 w2")?;
    shop.check_and_add("drain")
}

fn lose_every_node(shop: &mut Shop<'_>, bucket: &Bucket) -> Result<()> {
    let cluster = shop.cluster;
    let (client, rows) = (Client::internal(cluster)?, shop.request("GET", "/products", "")?.body);
    back_up_everything(cluster, bucket)?;
    let (key, repository) =
        (cluster.shoal(&["swarm", "backup", "key"])?, newest(cluster, DATABASE, "Repository")?);
    erase(cluster, "m1")?;
    let files = restore_with_restic(cluster, bucket, &key, &repository)?;
    let objects = bucket.objects(cluster)?;

    cluster.on(cluster.node("m1").start())?;
    forget_neighbors(cluster)?;
    let restore = |key: &str| {
        let (file, addr) = (write(cluster, "backup.key", key)?, cluster.node("m1").addr());
        bucket.run(
            cluster,
            &format!("restore --nodes-lost --key-file {file} --advertise-addr {addr}"),
            WRITER,
            SECRET,
        )
    };
    failed(restore(&format!("SHLBAK-1-{}", "a".repeat(50)))?, "wrong key")?;
    succeeded(cluster, restore(&key)?)?;
    cluster.wait_until("the shop serves its rows over HTTPS", 2 * SOON, || {
        client.expect(PRODUCTS, 200, &[]).map(|response| response.body == rows)
    })?;
    shop.check_and_add("recover")?;
    await_rows(cluster, &files, &rows)?;

    // Outside standby, this would write to the bucket.
    shoal(cluster, "swarm backup create")?;
    ensure!(bucket.objects(cluster)? == objects, "a cluster in standby changed the bucket");
    Ok(())
}

fn back_up_everything(cluster: &TestCluster, bucket: &Bucket) -> Result<()> {
    succeeded(cluster, bucket.run(cluster, "target set", WRITER, SECRET)?)?;
    // The volumes that have no snapshot yet get one at once.
    cluster.shoal(&["swarm", "update", "--volume-backup", "@yearly"])?;
    shoal(cluster, &format!("volume snapshot create {DATABASE}"))?;
    cluster.wait_until("the bucket has all three volumes", 2 * SOON, || {
        let rows = shoal(cluster, "volume snapshot ls --format {{.Volume}}={{.Copies}}")?;
        let mut volumes = Vec::from_iter(rows.lines().filter_map(|row| row.strip_suffix("=bucket")));
        volumes.dedup();
        ensure!(volumes.len() == 3, "{rows}");
        Ok(true)
    })?;
    shoal(cluster, "swarm backup create").map(drop)
}

/// Starts another PostgreSQL on a directory, and waits until it has these products.
fn await_rows(cluster: &TestCluster, directory: &Path, rows: &str) -> Result<()> {
    let mount = format!("type=bind,source={},target=/data", directory.display());
    shoal(cluster, &format!("service create -d --name plain --mount {mount} example-postgres:1"))?;
    cluster.wait_until("the files from restic have the same rows", 2 * SOON, || {
        let query = "select name || ' ' || size from products order by name";
        let found = cluster.shoal(&["exec", "plain", "psql", "-Atc", query])?;
        ensure!(found == rows, "they have {found:?}, not {rows:?}");
        Ok(true)
    })
}
