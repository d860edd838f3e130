//! The input of the health rules.

use proto::{
    feature_level::FEATURE_LEVEL,
    model::{alert::DEFAULT_THRESHOLDS, stack::STACK_LABEL},
    wire::{
        AlertChannel, AlertThresholds, CertificateValidity, EdgeSpec, EncryptionStage, EncryptionStatus,
        HealthSignals, ListClusterImagesResponse, ListRoutesResponse, ListVolumeBackupsResponse, Node,
        NodeLossForecast, NodeState, Release, ReplicatedVolume, Service, StackSource, Task, TaskState,
        release, service_spec::Mode,
    },
};
use std::collections::{BTreeMap, BTreeSet};

/// The cluster objects that the summary is computed from.
#[derive(Debug, Default)]
pub struct Observed {
    /// The validity of the root CA certificate.
    pub root_ca: Option<CertificateValidity>,
    /// All nodes.
    pub nodes: Vec<Node>,
    /// All services.
    pub services: Vec<Service>,
    /// The tasks of the services that may have a problem.
    pub tasks: Vec<Task>,
    /// The images that the cluster stores.
    pub images: ListClusterImagesResponse,
    /// The routes, with their certificates and proxies.
    pub routes: ListRoutesResponse,
    /// The volumes, with their newest good snapshots.
    pub backups: ListVolumeBackupsResponse,
    /// The UDP port of the data path without encryption.
    pub data_path_port: u32,
    /// The state of data path encryption; `None` while it is off.
    pub encryption: Option<EncryptionStatus>,
    /// Whether traffic is in clear, and no user has chosen that.
    pub needs_encryption_choice: bool,
    /// The current or last round of reboots.
    pub reboots: Option<proto::wire::RebootRound>,
    /// What the nodes have measured.
    pub signals: HealthSignals,
    /// The alert channels.
    pub channels: Vec<AlertChannel>,
    /// The releases of recently changed stacks, oldest first, by the stack's name.
    pub releases: BTreeMap<String, Vec<Release>>,
    /// The sources of stacks.
    pub sources: Vec<StackSource>,
    /// The subjects of the alerts that are firing.
    pub firing: BTreeSet<String>,
    /// The volumes that are replicated, or should be.
    pub replicated: Vec<ReplicatedVolume>,
    /// Whether managers need the unlock key after a restart.
    pub autolock: bool,
    /// The cluster's settings for routes.
    pub edge: EdgeSpec,
    /// What depends on a single node; `None` unless it was requested and the leader provided it.
    pub forecast: Option<NodeLossForecast>,
}

impl Observed {
    pub(crate) fn thresholds(&self) -> AlertThresholds {
        self.signals.thresholds.unwrap_or(DEFAULT_THRESHOLDS)
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        self.encryption.as_ref().is_some_and(|it| it.stage() == EncryptionStage::On)
    }

    /// Returns the services that are not being removed.
    pub fn live_services(&self) -> impl Iterator<Item = &Service> {
        self.services.iter().filter(|service| !service.removing)
    }

    pub(crate) fn service_named(&self, name: &str) -> Option<&Service> {
        self.services.iter().find(|service| service_name(service) == name)
    }

    pub(crate) fn tasks_by_service(&self) -> BTreeMap<&str, Vec<&Task>> {
        let mut by_service = BTreeMap::<&str, Vec<&Task>>::new();
        self.tasks.iter().for_each(|task| by_service.entry(&task.service_id).or_default().push(task));
        by_service
    }

    pub(crate) fn releases_of(&self, service: &Service) -> &[Release] {
        self.releases.get(stack_of(service)).map_or(&[][..], Vec::as_slice)
    }

    /// Returns the release in progress that changes a service.
    pub(crate) fn running_release(&self, service: &Service) -> Option<&Release> {
        self.releases_of(service).last().filter(|last| {
            last.state() == release::State::Running
                && last.services.iter().any(|it| it.changed && it.name == service_name(service))
        })
    }
}

/// Returns the name of a service.
pub fn service_name(service: &Service) -> &str {
    service.spec.as_ref().map_or(&service.id, |spec| &spec.name)
}

/// Returns the name of a service's stack; empty if it has none.
pub fn stack_of(service: &Service) -> &str {
    service.spec.as_ref().and_then(|spec| spec.labels.get(STACK_LABEL)).map_or("", String::as_str)
}

pub(crate) fn is_global(service: &Service) -> bool {
    service.spec.as_ref().is_some_and(|spec| matches!(spec.mode, Some(Mode::Global(_))))
}

/// Returns whether a node runs this version, but advertises an earlier feature level because its upgrade is not final.
pub(crate) fn is_held(node: &Node) -> bool {
    let description = node.description.as_ref();
    description.is_some_and(|it| it.version == env!("CARGO_PKG_VERSION") && it.feature_level < FEATURE_LEVEL)
}

pub(crate) fn is_ready(node: &Node) -> bool {
    node.status.as_ref().is_some_and(|status| status.state() == NodeState::Ready)
}

pub(crate) fn task_state(task: &Task) -> TaskState {
    task.status.as_ref().map(|status| status.state()).unwrap_or_default()
}
