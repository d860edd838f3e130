//! The host's networking as `system check` sees it on a running node.

use anyhow::{Result, ensure};
use tests::cluster::{SOON, TestCluster, program};

#[test]
fn system_check_recognizes_the_ports_of_a_running_node() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    cluster.shoal(&["service", "create", "-q", "--name", "web", "-p", "8080:80", "test:1"])?;
    // Other checks, such as that of the clock, depend on the test machine.
    let check_on = |node: &str| {
        let check = format!(
            "'{}' --host 'unix://{}' system check --format '{{{{.Name}}}}: {{{{.State}}}}: {{{{.Found}}}}' || true",
            program()?.display(),
            cluster.node(node).socket().display()
        );
        cluster.sh_on(node, "host", &check)
    };
    cluster.wait_until("the worker's daemon has the cluster port", SOON, || {
        Ok(check_on("w1")?.contains("port 2377/tcp: ok: used by the local daemon"))
    })?;
    let report = check_on("m1")?;
    for expected in [
        "port 4789/udp: ok: used by this node's overlay networks",
        "port 2377/tcp: ok: used by the local daemon",
        "other firewalls: ok",
    ] {
        ensure!(report.contains(expected), "no {expected:?} in:\n{report}");
    }
    cluster.finish()
}
