//! Placement with no option: replicas spread to a new node, and measured memory counts where none is reserved.

use crate::routes::shoal;
use anyhow::{Result, ensure};
use std::time::Duration;
use tests::cluster::TestCluster;

/// Rebalancing waits a minute after a node's arrival, and memory is sampled and collected twice a minute each.
const LATE: Duration = Duration::from_secs(240);

#[test]
fn replicas_spread_to_a_new_node_unless_it_lacks_their_memory() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    let create = |options: &str, script: &str| {
        let options = ["service", "create", "-q", "--init"].into_iter().chain(options.split(' '));
        cluster.shoal(&Vec::from_iter(options.chain(["test:1", "sh", "-c", script])))
    };
    let on_worker = |service| -> Result<usize> {
        Ok(cluster.running(service)?.iter().filter(|(_, node, _)| node == "w1").count())
    };
    let memory = shoal(&cluster, "node inspect --format {{.Description.Resources.MemoryBytes}} w1")?;
    let most = memory.trim().parse::<u64>()? - (30 << 20);
    create(&format!("--name full --constraint node.hostname==w1 --reserve-memory {most}"), "sleep 1000000")?;
    shoal(&cluster, "node update --availability pause w1")?;
    create("--name small --replicas 2", "sleep 1000000")?;
    create("--name large", "head -c 50000000 /dev/zero >/dev/shm/data; sleep 1000000")?;
    shoal(&cluster, "node update --availability active w1")?;

    cluster.wait_until("the forecast uses measured memory", LATE, || {
        let status = cluster.run("m1", &["status"])?.stdout;
        Ok(String::from_utf8(status)?.contains("no other node has the memory for 1 task of large, at about"))
    })?;
    cluster.wait_until("a small replica moves", LATE, || Ok(on_worker("small")? == 1))?;
    shoal(&cluster, "service scale large=3")?;
    ensure!(on_worker("large")? == 0);
    shoal(&cluster, "service rm full small large")?;
    cluster.finish()
}
