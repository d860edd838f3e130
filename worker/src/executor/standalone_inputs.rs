//! The inputs that only the start of a standalone container has: its options, and the containers that they name.

use super::{
    container_inputs::ContainerInputs,
    limits,
    links::{self, Links},
    prepare::{Preparation, PrepareError},
    shared_namespaces::SharedNamespaces,
};
use oci_spec::runtime::Spec;
use proto::{
    blocking,
    model::{ContainerSpec, Task, TaskNetwork, TaskReason, standalone::ContainerOptions},
};
use worker_core::{
    oci_spec::{CgroupVersion, DiskWeight, cgroup_options, standalone},
    own_task::is_own,
};
use worker_runtime::Persistence;

/// The options of a standalone container, resolved for one start.
pub(super) struct StandaloneInputs {
    pub options: ContainerOptions,
    pub persistence: Persistence,
    pub links: Links,
    disk_weights: Vec<DiskWeight>,
}

impl<P: Fn(String, Option<TaskReason>) + Send + Sync> Preparation<'_, P> {
    /// Reads and resolves the options, which a service's task does not have, and finds the namespaces that the container joins.
    pub(super) async fn standalone_inputs(
        &self,
        is_remapped: bool,
    ) -> Result<(Option<StandaloneInputs>, SharedNamespaces), PrepareError> {
        if self.task.spec.task.follows.is_some() {
            let (node, task) = (self.node.clone(), self.task.clone());
            return Ok((
                None,
                blocking(move || SharedNamespaces::of_follower(&node, &task, is_remapped)).await?,
            ));
        }
        if !is_own(self.task) {
            return Ok(Default::default());
        }
        let (node, id) = (self.node.clone(), self.task.id);
        let (own, shared) = blocking(move || -> Result<_, PrepareError> {
            let own = node.ledger.own_task(id)?.unwrap_or_default();
            let shared = SharedNamespaces::find(&node, &own.options, is_remapped)?;
            Ok((own, shared))
        })
        .await?;
        let persistence = if own.remove_when_ended { Persistence::Volatile } else { Persistence::Durable };
        let options = own.options;
        // The warnings were returned when the container was created.
        let disk_weights = limits::checked(self.node, self.task, &options.cgroup).await?.disk_weights;
        let links = links::resolve(self.node, self.task, &options.links).await?;
        Ok((Some(StandaloneInputs { options, persistence, links, disk_weights }), shared))
    }
}

impl StandaloneInputs {
    /// Adds the device weights to a container's inputs, and returns its effective spec.
    pub(super) fn complete(
        &self,
        task: &Task,
        shared: &SharedNamespaces,
        inputs: &mut ContainerInputs,
    ) -> ContainerSpec {
        inputs.of_node.disk_weights.clone_from(&self.disk_weights);
        let inherited_hostname = match &shared.network {
            Some(network) => network.hostname.clone(),
            None => (task.spec.task.network == TaskNetwork::Host).then(|| inputs.of_node.hostname.clone()),
        };
        let (container, link_env) = (&task.spec.task.container, self.links.env.clone());
        standalone::effective_container(task.id, container, &self.options, inherited_hostname, link_env)
    }

    /// Applies the options to a container's OCI spec.
    pub(super) fn apply(&self, spec: &mut Spec, task: &Task, version: CgroupVersion) {
        standalone::apply(spec, &task.spec.task.container, &self.options);
        if let Some(resources) = spec.linux_mut().as_mut().and_then(|linux| linux.resources_mut().as_mut()) {
            cgroup_options::apply(resources, &task.spec.task, &self.options.cgroup, version);
        }
    }
}
