//! The components that a manager's services and background tasks share.

use super::config::ManagerConfig;
use crate::{
    alerts::Heartbeats,
    api::event_log::EventLog,
    clock::Clock,
    consensus::{
        Consensus,
        elections::LeaderTransfer,
        leadership::Leadership,
        raft::{AddressBook, Network, settings},
        store::Store,
    },
    dispatcher::{Containers, Hub, LogBroker, NetworkQuestions, NodeQueries, VolumeRefresh, VolumeSizes},
    images::Images,
    leader::membership::Membership,
    recovery::{database::open_disk, force_new_cluster::number, start_error::StartError},
    replication::Replication,
    volume_backups::{Steps, VolumeBackups, bucket::Bucket},
};

/// The shared state of each feature.
pub(super) struct Components {
    pub config: ManagerConfig,
    pub consensus: Consensus,
    pub addresses: AddressBook,
    pub store: Store,
    pub clock: Clock,
    pub leadership: Leadership,
    pub leader_transfer: LeaderTransfer,
    pub membership: Membership,
    pub hub: Hub,
    pub images: Images,
    pub volumes: VolumeRefresh,
    pub volume_backups: VolumeBackups,
    pub replication: Replication,
    pub containers: Containers,
    pub bucket: Bucket,
    pub logs: LogBroker,
    pub questions: NetworkQuestions,
    pub events: EventLog,
    pub heartbeats: Heartbeats,
}

impl Components {
    /// Opens the database, starts Raft, and creates the other components.
    pub(super) async fn open(mut config: ManagerConfig) -> Result<Self, StartError> {
        let disk = open_disk(config.data_dir.clone(), config.vault.clone()).await?;
        config.raft_id = number(&disk, config.node, config.raft_id).await.map_err(StartError::Log)?;
        let addresses = AddressBook::of(&config.advertise_addr);
        let network = Network::new(config.credentials.clone(), addresses.clone());
        let cluster = config.credentials.identity().cluster.to_string();
        let settings = settings(&cluster).map_err(|error| StartError::Group(error.to_string()))?;
        let consensus = Consensus::start(config.raft_id, settings, disk, network.clone()).await?;
        Ok(Self::new(config, consensus, &network, addresses))
    }

    fn new(config: ManagerConfig, consensus: Consensus, network: &Network, addresses: AddressBook) -> Self {
        let (store, clock) = (consensus.store.clone(), Clock::start());
        let leadership = Leadership::new(consensus.raft.clone(), config.raft_id, network);
        let (hub, containers) = (Hub::default(), Containers::default());
        let leader_transfer = LeaderTransfer {
            voter: consensus.voter.clone(),
            store: store.clone(),
            leadership: leadership.clone(),
        };
        let membership = Membership::new(leader_transfer.clone(), hub.clone(), clock);
        let images = Images::new(
            store.clone(),
            clock,
            config.credentials.clone(),
            config.node_services.clone(),
            &config.advertise_addr,
        );
        let queries = NodeQueries { hub: hub.clone(), containers: containers.clone() };
        let volumes = VolumeRefresh { store: store.clone(), sizes: VolumeSizes::default(), queries };
        let steps = Steps::new(store.clone(), config.credentials.clone(), images.clone());
        Self {
            volume_backups: VolumeBackups::new(volumes.clone(), steps.clone(), clock),
            replication: Replication::new(store.clone(), hub.clone(), images.clone()),
            bucket: Bucket::new(clock, config.bucket.clone(), steps),
            logs: LogBroker::default(),
            questions: NetworkQuestions::default(),
            events: EventLog::default(),
            heartbeats: Heartbeats::default(),
            config,
            consensus,
            addresses,
            store,
            clock,
            leadership,
            leader_transfer,
            membership,
            hub,
            images,
            volumes,
            containers,
        }
    }
}
