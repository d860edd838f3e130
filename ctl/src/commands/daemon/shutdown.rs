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
    let mut problems = Problems::default();
    if let Err(error) = worker_runtime::shutdown::stop_containers(&config.data_dir) {
        problems.add(FLAG, full_chain(&error));
    }
    // Also after a failure: a container that is stuck in frozen I/O exits only once its device is detached.
    if let Err(error) = replicator::stop(&config.run_dir) {
        problems.add(FLAG, format!("cannot detach the replicated volumes: {}", full_chain(&error)));
    }
    Ok(problems.finish(())?)
}
