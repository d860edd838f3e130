//! What every task of the node is made with: images, network, containers, volumes, the ledger.

use crate::{
    OwnEvents,
    config::WorkerConfig,
    executor::{
        bind_sources::BindSources, container_writers::WriterChecks, credentials::CredentialStore,
        devices::DescribedDevices, image_cache::ImageCache, one_off::OneOffClients,
        pending_attach::PendingAttaches, runs::Runs, secret_files::SecretFiles, secrets::SecretStore,
        task_files::TaskFiles,
    },
    ledger::Ledger,
    log_archive::LogArchive,
    network::{
        dns_servers::DnsServers,
        host_dns::{HostDns, RESOLV_CONF},
        networks::Networks,
    },
    proxies::Proxies,
    storage::{disks::Disks, volumes::Volumes},
};
use oci_spec::runtime::Capability;
use proto::{
    blocking,
    error_chain::Chain,
    model::{NodeDescription, TaskId, log::LogConfig},
};
use std::sync::{Arc, atomic::AtomicBool};
use tracing::warn;
use worker_core::{
    container_defaults::ContainerDefaults, oci_spec::capabilities_from_mask, user_map::UserMap,
};
use worker_images::{ImageStore, PullOptions};
use worker_logs::Senders;
use worker_network::Network;
use worker_runtime::Runtime;

/// The node's own facilities, shared by all its tasks.
pub(crate) struct Node {
    pub images: ImageStore,
    pub disks: Arc<Disks>,
    pub pull: PullOptions,
    pub network: Network,
    pub networks: Arc<Networks>,
    pub name_servers: DnsServers,
    pub proxies: Arc<Proxies>,
    pub runtime: Runtime,
    pub host: crate::host::Host,
    /// See [`crate::Handle::set_host_stopping`].
    pub is_host_stopping: AtomicBool,
    /// Whether the worker is stopping because it cannot write its task store.
    pub has_disk_failed: AtomicBool,
    pub volumes: Volumes,
    pub bind_sources: BindSources,
    pub writer_checks: WriterChecks,
    pub files: TaskFiles,
    pub payloads: Arc<SecretStore>,
    pub payload_files: SecretFiles,
    pub registry_logins: Arc<CredentialStore>,
    pub ledger: Ledger,
    pub beginnings: PendingAttaches,
    /// The clients that are attached to one-off tasks.
    pub one_off_clients: OneOffClients,
    pub runs: Runs,
    pub image_cache: ImageCache,
    /// The daemon's event log.
    pub events: OwnEvents,
    /// Send output elsewhere.
    pub log_senders: Senders,
    pub log_archive: Arc<LogArchive>,
    /// What becomes of output where nobody says it.
    pub log: LogConfig,
    pub container_defaults: ContainerDefaults,
    /// What the node says of itself.
    pub description: NodeDescription,
    /// Its devices that are described for containers.
    pub devices: Arc<DescribedDevices>,
    /// Whom users of containers are on the node, if they are others there.
    pub users: Option<UserMap>,
    /// What the daemon may hand on to containers.
    pub capabilities: Vec<Capability>,
}

impl Node {
    /// Puts together what a node has.
    pub(crate) fn new(
        config: &WorkerConfig,
        images: ImageStore,
        network: Network,
        runtime: Runtime,
        ledger: Ledger,
        networks: Networks,
        events: OwnEvents,
    ) -> Self {
        let (folders, by_people) = (config.device_folders.clone(), config.description.generic.clone());
        let devices = DescribedDevices::new(folders, by_people, ledger.clone());
        Self {
            disks: Arc::new(Disks::new(config, images.clone())),
            images,
            pull: PullOptions {
                insecure: config.insecure_registries.clone(),
                mirrors: config.registry_mirrors.clone(),
                ..PullOptions::default()
            },
            network,
            networks: Arc::new(networks),
            name_servers: DnsServers::new(
                &config.network.nft,
                HostDns { path: RESOLV_CONF.into(), defaults: config.dns.clone() },
            ),
            proxies: Arc::new(Proxies::new(&config.network.run_dir)),
            runtime,
            host: crate::host::Host::new(&config.network.run_dir, config.reboot_command.clone()),
            is_host_stopping: AtomicBool::new(false),
            has_disk_failed: AtomicBool::new(false),
            volumes: Volumes::new(&config.data_dir).with_events(events.clone()),
            bind_sources: BindSources::new(
                config.sockets.clone(),
                config.users.is_some(),
                &Volumes::new(&config.data_dir),
            ),
            writer_checks: WriterChecks::new(&config.data_dir),
            files: TaskFiles::new(&config.data_dir),
            payloads: Arc::default(),
            payload_files: SecretFiles::new(&config.data_dir),
            registry_logins: Arc::default(),
            ledger,
            beginnings: PendingAttaches::default(),
            one_off_clients: OneOffClients::default(),
            runs: Runs::default(),
            image_cache: ImageCache::default(),
            events,
            log_senders: Senders::default(),
            log_archive: Arc::new(LogArchive::new(&config.data_dir)),
            log: config.log.clone(),
            container_defaults: config.container_defaults.clone(),
            description: config.description.clone(),
            devices: Arc::new(devices),
            users: config.users.clone(),
            capabilities: own_capabilities(),
        }
    }

    /// Sends what a task's container writes to whoever else is to have it.
    pub(crate) fn send_log(&self, task: TaskId) {
        self.log_senders.begin(task, self.runtime.dir(task), self.files.folder(task));
    }

    /// Takes back what a task's container holds on the node, besides its folder. What fails is tried again when the task is
    /// removed.
    pub(crate) async fn give_back(self: &Arc<Self>, task: TaskId) {
        self.withdraw(task).await;
        self.detach(task).await;
    }

    /// Takes back what must not outlast the container, as others may get it once that is told to have ended: secrets and
    /// configs, volumes of plugins, ports, and places in networks of the cluster.
    pub(crate) async fn withdraw(self: &Arc<Self>, task: TaskId) {
        self.name_servers.close(task).await;
        let node = self.clone();
        let remove = move || (node.payload_files.remove(task), node.volumes.plugins().give_back(task));
        let (payloads, volumes) = blocking(remove).await;
        if let Err(error) = payloads {
            warn!(%task, error = %Chain(&error), "cannot remove container's secrets and configs");
        }
        if let Err(error) = volumes {
            warn!(%task, error = %Chain(&error), "cannot unmount container's plugin volumes; retrying later");
        }
        if let Err(error) = self.network.withdraw(&task.to_string()).await {
            warn!(%task, error = %Chain(&error), "cannot release container's ports and networks");
        }
    }

    /// Takes back the rest, which nobody waits for: the container's own namespace and addresses, and the note of them.
    pub(crate) async fn detach(self: &Arc<Self>, task: TaskId) {
        if self.unplug(task).await {
            self.strike_out(task).await;
        }
    }

    /// Takes back a container's own namespace and addresses, and says whether they are gone. The kernel takes 10 to 30 ms for it.
    pub(crate) async fn unplug(&self, task: TaskId) -> bool {
        let detached = self.network.detach(&task.to_string()).await;
        if let Err(error) = &detached {
            warn!(%task, error = %Chain(error), "cannot release container's network");
        }
        detached.is_ok()
    }

    /// Notes that a container holds nothing. What is left of its network all the same is removed when the daemon starts again.
    pub(crate) async fn strike_out(self: &Arc<Self>, task: TaskId) {
        let node = self.clone();
        if let Err(error) = blocking(move || node.ledger.release(task)).await {
            warn!(%task, error = %Chain(&error), "cannot release container's resources in the task store");
        }
    }
}

/// What this process holds and could hand on: a daemon in a container may lack some.
fn own_capabilities() -> Vec<Capability> {
    let status = procfs::process::Process::myself().and_then(|process| process.status());
    capabilities_from_mask(status.map_or(0, |status| status.capprm & status.capbnd.unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_daemon_of_root_can_hand_on_what_containers_have_by_default() {
        assert!(own_capabilities().contains(&Capability::Chown));
    }
}
