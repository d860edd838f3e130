//! Checks the Prometheus alert rules in `deploy/prometheus`.

use anyhow::{Result, ensure};
use regex_lite::Regex;
use std::{path::Path, process::Command};
use tests::docker_clients::library;

const RULES: &str = include_str!("../../../deploy/prometheus/alerts.yml");
/// Generated from a running cluster, and checked by the `metrics` tests.
const METRICS: &str = include_str!("../../../docs/reference/metrics.md");
const GUIDE: &str = include_str!("../../../docs/reference/monitoring.md");

#[test]
fn the_alert_rules_name_existing_metrics_and_pass_promtool() -> Result<()> {
    // Only metric names have underscores.
    for (pattern, page) in [(r"\b[a-z]+_\w+", METRICS), (r"\bShoal[A-Z]\w+", GUIDE)] {
        for name in Regex::new(pattern)?.find_iter(RULES).map(|found| found.as_str()) {
            ensure!(page.contains(&format!("| `{name}` |")), "{name} is not in the manual");
        }
    }
    let Some(promtool) = library("usr/bin/promtool") else { return Ok(()) };
    let cases = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/prometheus/alerts.test.yml");
    let output = Command::new(promtool).args(["test", "rules"]).arg(cases).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
    Ok(())
}
