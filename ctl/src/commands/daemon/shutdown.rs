//! `shoal daemon --stop-containers`.

use crate::error::CliError;
use ::daemon::DaemonConfig;
use proto::{error_chain::full_chain, model::Problems};
use std::os::unix::net::UnixStream;

const FLAG: &str = "--stop-containers";

/// Stops the node's containers and then its replicator, unless its daemon is running.
pub fn stop_containers(config: &DaemonConfig) -> Result<(), CliError> {
    if UnixStream::connect(&config.socket).is_ok() {
        let reason = "the daemon is running and would restart them: stop it first, or run 'systemctl stop shoal-containers'";
        return Err(Problems::one(FLAG, reason).into());
    }
    tracing_subscriber::fmt()
        .with_max_level(tracing::Level::WARN)
        .with_writer(std::io::stderr)
        .with_ansi(false)
        .init();
    let mut problems = Problems::default();
    let data_dir = config.data_dir.clone();
    let stop =
        ::daemon::with_dns(config.clone(), move || worker_runtime::shutdown::stop_containers(&data_dir));
    let runtime = tokio::runtime::Runtime::new().map_err(CliError::Program)?;
    let stopped = runtime.block_on(stop);
    // A start of the DNS servers that has timed out may still be blocked.
    runtime.shutdown_background();
    if let Err(error) = stopped {
        problems.add(FLAG, full_chain(&error));
    }
    // Also after a failure: a container that is stuck in frozen I/O exits only once its device is detached.
    if let Err(error) = replicator::stop(&config.run_dir) {
        problems.add(FLAG, format!("cannot detach the replicated volumes: {}", full_chain(&error)));
    }
    Ok(problems.finish(())?)
}
