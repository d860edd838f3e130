//! The requests, logs and load of the shop's broken release, after it was fixed.

use super::incidents::FAILED_REQUESTS;
use crate::{
    access::user_token,
    routes::{await_output, rejected, shoal},
    shop::fixture::Shop,
};
use anyhow::{Context, Result, ensure};
use proto::model::access_log::Record;
use serde_json::Value;
use tests::cluster::{SOON, TestCluster};

pub fn check(shop: &Shop<'_>) -> Result<()> {
    check_requests(shop)?;
    check_load(shop.cluster)?;
    check_limited_users(shop)
}

fn check_requests(shop: &Shop<'_>) -> Result<()> {
    let cluster = shop.cluster;
    let failed = shoal(cluster, "route logs --status 5xx --grep checkout --format json shop.localhost")?;
    ensure!(failed.lines().count() == FAILED_REQUESTS && !failed.contains("hunter2"), "{failed}");
    for line in failed.lines() {
        let record = Record::parse(line.as_bytes()).with_context(|| line.to_owned())?;
        ensure!((record.status, &*record.path, &*record.service) == (500, "/checkout", "shop_web"), "{line}");
    }
    let last = shoal(cluster, "route logs --status 500 --tail 1 --format combined")?;
    ensure!(last.lines().count() == 1 && last.contains("\"GET /checkout HTTP/1.1\" 500"), "{last}");
    ensure!(shoal(cluster, "route logs blog.localhost")?.is_empty());
    rejected(cluster, "route logs --status 5x", "such as 5xx")?;

    ensure!(shop.routed_response("/%zz")?.status == 400);
    await_output(cluster, "route logs --status 4xx", &["400 GET shop.localhost/%zz", "proxy: "]).map(drop)
}

fn check_load(cluster: &TestCluster) -> Result<()> {
    for (selector, field, least) in [
        ("--route shop.localhost", "Errors", FAILED_REQUESTS as u64),
        ("shop_web", "MemoryBytes", 1),
        ("--node m3", "MemoryBytes", 1),
    ] {
        cluster.wait_until(&format!("the history of {selector} has {field}"), SOON, || {
            let rows = shoal(cluster, &format!("stats --since 1h --format json {selector}"))?;
            let values =
                rows.lines().filter_map(|row| serde_json::from_str::<Value>(row).ok()?[field].as_u64());
            let total: u64 = values.sum();
            ensure!(total >= least, "{rows}");
            Ok(true)
        })?;
    }
    Ok(())
}

fn check_limited_users(shop: &Shop<'_>) -> Result<()> {
    let manager = format!("{}:2377", shop.cluster.node("m1").addr());
    for stack in ["shop", "blog"] {
        let token = user_token(shop.cluster, stack, "operator", &[stack])?;
        shop.shoal(&["context", "create", "--host", &manager, "--token", &token, stack])?;
    }
    // The context `prod` has no limit.
    let (owners, unlimited) = (["prod", "shop"].as_slice(), ["prod"].as_slice());
    for (line, text, readers) in [
        ("route logs --status 5xx", "/checkout", owners),
        ("service logs --grep broken shop_web", "checkout is broken", owners),
        ("stack logs --grep broken shop", "checkout is broken", owners),
        ("alert ls --all", "shop_web", owners),
        ("stats --since 1h", "shop_web", owners),
        ("route logs --status 4xx", "/%zz", unlimited),
        ("service logs shoal-edge", "/checkout", unlimited),
        ("logs shoal-edge", "/checkout", unlimited),
    ] {
        for context in ["prod", "shop", "blog"] {
            let output =
                shop.run(&Vec::from_iter(["--context", context].into_iter().chain(line.split(' '))))?;
            let is_shown =
                [&output.stdout, &output.stderr].iter().any(|it| String::from_utf8_lossy(it).contains(text));
            ensure!(is_shown == readers.contains(&context), "`{line}` as {context}: {output:?}");
        }
    }
    Ok(())
}
