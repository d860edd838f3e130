//! Applies the domain name and cgroup settings of a service's task.

use super::{
    limits::{self, LimitsError},
    node::Node,
};
use oci_spec::runtime::Spec;
use proto::model::{Task, TaskSpec};
use std::sync::Arc;
use tracing::warn;
use worker_core::oci_spec::{CgroupVersion, DiskWeight, cgroup_options, standalone::set_domainname};

/// Validates the options against this node, and returns the device weights that its kernel supports.
pub(super) async fn check(node: &Arc<Node>, task: &Task) -> Result<Vec<DiskWeight>, LimitsError> {
    let Some(options) = &task.spec.task.container.kernel else { return Ok(Vec::new()) };
    let checked = limits::checked(node, task, &options.cgroup).await?;
    for warning in checked.warnings {
        warn!(task = %task.id, %warning, "cgroup option may not work as intended");
    }
    Ok(checked.disk_weights)
}

/// Adds the checked options to an OCI spec.
pub(super) fn apply(spec: &mut Spec, task: &TaskSpec, version: CgroupVersion) {
    let Some(options) = &task.container.kernel else { return };
    set_domainname(spec, &task.container, &options.domainname);
    if let Some(resources) = spec.linux_mut().as_mut().and_then(|linux| linux.resources_mut().as_mut()) {
        cgroup_options::apply_options(resources, task, &options.cgroup, version);
    }
}
