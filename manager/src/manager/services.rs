//! Registers a manager's gRPC services.

use super::components::Components;
use crate::{
    api::{
        alerts::AlertsService,
        ca::CaService,
        container_proxy::{ContainersService, Forwards},
        control::{ControlDeps, ControlService},
        dashboard_login::DashboardLoginService,
        images::ClusterImagesService,
        ingress::IngressService,
        inventory::InventoryService,
        log_search::LogSearchService,
        monitoring::MonitoringService,
        replication::ReplicationService,
        trust::TrustService,
        users::UsersService,
        volume_backups::VolumeBackupsService,
    },
    dispatcher::DispatcherService,
    images::DistributionService,
    recovery::{autolock::LocksService, backup::BackupsService},
    rpc::{
        auth_layer::{AuthLayer, NetworkAuthLayer},
        limits::Limits,
    },
};
use std::sync::Arc;
use tonic::service::{Routes, RoutesBuilder};

impl Components {
    /// Returns all services, behind authentication and rate limits.
    pub(super) fn services(&self) -> NetworkAuthLayer {
        let (leadership, store) = (self.leadership.clone(), self.store.clone());
        let auth = AuthLayer::new(self.routes(), leadership, store, self.clock, self.config.node);
        NetworkAuthLayer { gate: auth, limits: Limits::default() }
    }

    fn routes(&self) -> Routes {
        let (config, store, clock) = (&self.config, &self.store, self.clock);
        let mut routes = RoutesBuilder::from(config.node_services.clone());
        routes
            .add_service(self.consensus.service())
            .add_service(self.membership.server())
            .add_service(CaService::server(store.clone(), clock, config.credentials.clone()))
            .add_service(self.control_service().server())
            .add_service(self.log_search_service().server())
            .add_service(self.containers_service().server())
            .add_service(BackupsService::server(store.clone(), clock, config.blobs.clone()))
            .add_service(LocksService::server(store.clone(), clock))
            .add_service(self.dispatcher_service().server())
            .add_service(DistributionService::server(self.images.clone()))
            .add_service(self.images_service().server())
            .add_service(IngressService::server(store.clone(), self.hub.clone()))
            .add_service(InventoryService::server(store.clone(), self.volumes.clone()))
            .add_service(MonitoringService::server(
                store.clone(),
                self.volumes.queries.clone(),
                self.hub.clone(),
            ))
            .add_service(AlertsService::server(store.clone(), self.heartbeats.clone()))
            .add_service(self.volume_backups_service().server())
            .add_service(self.volume_backups.steps.grants.server())
            .add_service(ReplicationService::server(self.replication.clone(), self.volumes.clone()))
            .add_service(self.replication.server())
            .add_service(self.users_service().server())
            .add_service(DashboardLoginService::server(store.clone()))
            .add_service(self.trust_service().server());
        routes.routes()
    }

    fn control_service(&self) -> ControlService {
        let deps = ControlDeps {
            volume_backups: self.volume_backups.clone(),
            replication: self.replication.clone(),
            volumes: self.volumes.clone(),
            registries: self.config.registries.clone(),
            images: self.images.clone(),
            leadership: self.leadership.clone(),
            hub: self.hub.clone(),
            logs: self.logs.clone(),
            questions: self.questions.clone(),
            events: self.events.clone(),
            clock: self.clock,
            credentials: self.config.credentials.clone(),
        };
        ControlService { store: self.store.clone(), deps: Arc::new(deps) }
    }

    fn log_search_service(&self) -> LogSearchService {
        LogSearchService {
            store: self.store.clone(),
            leadership: self.leadership.clone(),
            hub: self.hub.clone(),
            subscriptions: self.logs.searches.clone(),
            clock: self.clock,
        }
    }

    fn containers_service(&self) -> ContainersService {
        ContainersService {
            store: self.store.clone(),
            hub: self.hub.clone(),
            containers: self.containers.clone(),
            forwards: Forwards::default(),
            volumes: self.volumes.clone(),
        }
    }

    fn dispatcher_service(&self) -> DispatcherService {
        DispatcherService {
            store: self.store.clone(),
            leadership: self.leadership.clone(),
            hub: self.hub.clone(),
            logs: self.logs.clone(),
            questions: self.questions.clone(),
            containers: self.containers.clone(),
            clock: self.clock,
            numbers: Arc::default(),
        }
    }

    fn images_service(&self) -> ClusterImagesService {
        ClusterImagesService { store: self.store.clone(), clock: self.clock, images: self.images.clone() }
    }

    fn volume_backups_service(&self) -> VolumeBackupsService {
        VolumeBackupsService { backups: self.volume_backups.clone(), bucket: self.bucket.clone() }
    }

    fn users_service(&self) -> UsersService {
        UsersService {
            store: self.store.clone(),
            leadership: self.leadership.clone(),
            clock: self.clock,
            credentials: self.config.credentials.clone(),
        }
    }

    fn trust_service(&self) -> TrustService {
        TrustService {
            store: self.store.clone(),
            leadership: self.leadership.clone(),
            clock: self.clock,
            credentials: self.config.credentials.clone(),
        }
    }
}
