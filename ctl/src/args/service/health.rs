//! Health check and probe options.

use clap::Args;

/// Options for the health check and for readiness and startup probes.
#[derive(Debug, Clone, Default, Args)]
pub struct HealthArgs {
    /// Health check command to run in the container; '' uses the image's
    #[arg(long, value_name = "COMMAND", allow_hyphen_values = true)]
    pub health_cmd: Option<String>,
    /// Interval between health checks [default: from the image, or 30s]
    #[arg(long, value_name = "DURATION")]
    pub health_interval: Option<String>,
    /// Health check as a probe instead of --health-cmd: http=PORT[/PATH], https=PORT[/PATH], tcp=PORT,
    /// grpc=PORT[/SERVICE] or cmd=COMMAND, with optional comma-separated interval=, timeout=, retries=,
    /// start-period= and start-interval=
    #[arg(long, value_name = "PROBE", conflicts_with = "health_cmd")]
    pub health_probe: Option<String>,
    /// Consecutive failed checks after which a task is unhealthy and is replaced [default: from the image, or
    /// 3]
    #[arg(long, value_name = "COUNT")]
    pub health_retries: Option<String>,
    /// Interval between health checks until the first success [default: from the image, or 1s]
    #[arg(long, value_name = "DURATION")]
    pub health_start_interval: Option<String>,
    /// Grace period after startup during which failed checks do not count [default: from the image, or 0s]
    #[arg(long, value_name = "DURATION")]
    pub health_start_period: Option<String>,
    /// Timeout for a single health check [default: from the image, or 30s]
    #[arg(long, value_name = "DURATION")]
    pub health_timeout: Option<String>,
    /// Disable health checks, including the image's HEALTHCHECK
    #[arg(long, conflicts_with_all = ["health_cmd", "health_probe", "health_interval", "health_retries",
        "health_start_interval", "health_start_period", "health_timeout"])]
    pub no_healthcheck: bool,
    /// Probe that determines whether a task receives traffic, in --health-probe syntax; runs every 5s by
    /// default; 'none' removes it
    #[arg(long, value_name = "PROBE")]
    pub readiness_probe: Option<String>,
    /// Probe that must succeed before the other probes start, in --health-probe syntax; runs every 2s up to
    /// 150 times by default; 'none' removes it
    #[arg(long, value_name = "PROBE")]
    pub startup_probe: Option<String>,
}
