//! The container of a proxy task. The node fixes its confinement, whatever the task's spec has.

use crate::oci_spec::Identity;
use proto::model::ContainerSpec;

/// The user and group ID of a proxy. It is not that of `nobody`, whose processes on the host could signal it.
pub const USER_ID: u32 = 65_533;

/// The directory of the daemon's sockets, in a proxy's container.
pub const SOCKET_DIRECTORY: &str = "/run/shoal";

/// The socket on which the daemon sends commands and receives reports.
pub const CONTROL_SOCKET: &str = "control.sock";

/// The socket on which the daemon serves the built-in registry.
pub const REGISTRY_SOCKET: &str = "registry.sock";
/// The socket on which the daemon serves the dashboard.
pub const DASHBOARD_SOCKET: &str = "dashboard.sock";

/// The command in listings. Nothing executes it.
const COMMAND: &str = "shoal-edge";

/// Returns the container of a proxy, with only the labels, probes and grace period of the requested one.
pub fn container(requested: &ContainerSpec) -> ContainerSpec {
    let mut container = ContainerSpec {
        args: vec![COMMAND.to_owned()],
        user: Some(format!("{USER_ID}:{USER_ID}")),
        read_only: true,
        cap_drop: vec!["ALL".to_owned()],
        labels: requested.labels.clone(),
        startup: requested.startup.clone(),
        health: requested.health.clone(),
        readiness: requested.readiness.clone(),
        stop_grace_period: requested.stop_grace_period,
        ..ContainerSpec::default()
    };
    container.confinement.security.no_new_privileges = true;
    container
}

/// Returns the identity of a proxy's process. Its root has no `/etc/passwd` to resolve it from.
pub fn identity() -> Identity {
    Identity { uid: USER_ID, gid: USER_ID, groups: Vec::new(), home: "/".to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_spec_cannot_give_a_proxy_privileges() {
        let mut requested = ContainerSpec {
            user: Some("0".to_owned()),
            cap_add: vec!["ALL".to_owned()],
            init: true,
            ..ContainerSpec::default()
        };
        requested.confinement.privileged = true;
        requested.confinement.runtime = Some("other".to_owned());
        assert_eq!(container(&requested), container(&ContainerSpec::default()));
    }
}
