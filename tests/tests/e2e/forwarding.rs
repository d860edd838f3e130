//! The host's networking as `system check` sees it on a running node.

use anyhow::{Result, ensure};
use tests::cluster::{TestCluster, program};

#[test]
fn system_check_recognizes_the_ports_of_a_running_node() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    cluster.shoal(&["service", "create", "-q", "--name", "web", "-p", "8080:80", "test:1"])?;
    let (program, socket) = (program()?, cluster.node("m1").socket());
    // Other checks, such as that of the clock, depend on the test machine.
    let check = format!(
        "'{}' --host 'unix://{}' system check --format '{{{{.Name}}}}: {{{{.State}}}}: {{{{.Found}}}}' || true",
        program.display(),
        socket.display()
    );
    let report = cluster.sh_on("m1", "host", &check)?;
    for expected in [
        "port 4789/udp: ok: used by this node's overlay networks",
        "port 2377/tcp: ok: used by the local daemon",
        "other firewalls: ok",
    ] {
        ensure!(report.contains(expected), "no {expected:?} in:\n{report}");
    }
    cluster.finish()
}
