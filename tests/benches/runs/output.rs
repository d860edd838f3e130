//! How fast a container gets rid of its output, by its own clock: it is held up as soon as it writes more than that.

use crate::IMAGE;
use anyhow::{Context, Result};
use proto::testing::Goals;
use tests::cluster::TestCluster;

const MEGABYTES: usize = 1000;
/// The container writes a file of so many again and again.
const FILE_MEGABYTES: usize = 10;
/// In MB/s.
const GOAL: f64 = 200.0;

/// Prints it for short lines and for long ones.
pub fn measure(cluster: &TestCluster, goals: &mut Goals) -> Result<()> {
    for length in [100, 1000] {
        let line = &"GET /index.html 200 ".repeat(length / 20)[1..];
        let files = "/dev/shm/lines ".repeat(MEGABYTES / FILE_MEGABYTES);
        let script = format!(
            "busybox yes '{line}' | busybox head -c {FILE_MEGABYTES}000000 >/dev/shm/lines; \
             read -r begun _ </proc/uptime; cat {files}; read -r ended _ </proc/uptime; echo $begun $ended"
        );
        cluster.shoal(&["run", "-d", "--name", "writer", IMAGE, "sh", "-c", &script])?;
        cluster.shoal(&["wait", "writer"])?;
        let last = cluster.shoal(&["logs", "--tail", "1", "writer"])?;
        cluster.shoal(&["rm", "writer"])?;
        let (begun, ended) = last.trim().split_once(' ').with_context(|| format!("no times in `{last}`"))?;
        let rate = MEGABYTES as f64 / (ended.parse::<f64>()? - begun.parse::<f64>()?);
        let what = format!("a container writes lines of {length} bytes");
        println!("{what:>40} {rate:>8.0} MB/s ({})", goals.at_least(rate, GOAL));
    }
    Ok(())
}
