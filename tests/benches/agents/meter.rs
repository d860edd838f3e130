//! What managers take while something goes on.

use anyhow::Result;
use std::time::{Duration, Instant};
use tests::cluster::TestCluster;

/// Counts from a moment on.
pub struct Meter<'a> {
    cluster: &'a TestCluster,
    begun: Instant,
    before: Vec<(String, Duration)>,
}

impl<'a> Meter<'a> {
    /// Begins to count.
    pub fn start(cluster: &'a TestCluster) -> Result<Self> {
        let taken = |name: String| {
            let taken = cluster.processor_time(&name)?;
            anyhow::Ok((name, taken))
        };
        let before = cluster.names().into_iter().map(taken).collect::<Result<_>>()?;
        Ok(Self { cluster, begun: Instant::now(), before })
    }

    /// Prints how long it took, and what each manager has taken meanwhile.
    pub fn print(self, what: &str) -> Result<()> {
        let took = self.begun.elapsed();
        println!("{what}: {:.1} s", took.as_secs_f64());
        for (name, before) in self.before {
            let taken = self.cluster.processor_time(&name)? - before;
            println!(
                "  {name}: {:.1} s of processor time, {:.0} % of a core; {} MiB private, peak RSS {} MiB",
                taken.as_secs_f64(),
                taken.div_duration_f64(took) * 100.0,
                self.cluster.memory_mib(&name, "RssAnon")?,
                self.cluster.memory_mib(&name, "VmHWM")?
            );
        }
        Ok(())
    }
}
