//! The data path settings that `up` requests.

use crate::UpOptions;
use proto::{model::data_path::DATA_PATH_PORT, wire::DataPathSpec};

/// Error for an existing cluster whose data path differs from the requested one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DataPathError {
    /// The cluster is not encrypted.
    #[error(
        "cannot apply --encrypt: the cluster already exists without encryption; run `shoal swarm update --encrypt`, or \
         `shoal down` and start over"
    )]
    NotEncrypted,
    /// The cluster has this other port.
    #[error(
        "cannot apply --data-path-port: the cluster already uses port {0}; run `shoal down` and start over"
    )]
    OtherPort(u32),
}

/// Returns the requested settings; `None` if there are none.
pub(crate) fn requested(options: &UpOptions) -> Option<DataPathSpec> {
    let port = options.data_path_port.map_or(0, u32::from);
    (options.encrypt || port != 0).then(|| DataPathSpec {
        port,
        encrypted: options.encrypt,
        ..Default::default()
    })
}

/// Checks that a cluster has the requested settings.
pub(crate) fn check(requested: DataPathSpec, present: DataPathSpec) -> Result<(), DataPathError> {
    let port = if present.port == 0 { u32::from(DATA_PATH_PORT) } else { present.port };
    if requested.encrypted && !present.encrypted {
        Err(DataPathError::NotEncrypted)
    } else if requested.port != 0 && requested.port != port {
        Err(DataPathError::OtherPort(port))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_existing_cluster_must_match_only_what_was_requested() {
        let spec = |port, encrypted| DataPathSpec { port, encrypted, ..Default::default() };
        assert_eq!(requested(&UpOptions::new("dev", "/bin/shoal")), None);
        assert_eq!(check(spec(0, true), spec(7789, true)), Ok(()));
        assert_eq!(check(spec(4789, false), spec(0, true)), Ok(()));
        assert_eq!(check(spec(0, true), spec(4789, false)), Err(DataPathError::NotEncrypted));
        assert_eq!(check(spec(7789, false), spec(4789, false)), Err(DataPathError::OtherPort(4789)));
    }
}
