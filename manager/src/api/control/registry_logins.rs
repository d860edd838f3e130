//! Logins of registries for all services.

use super::ControlService;
use crate::{
    consensus::store::ProposeError,
    rpc::status::{of_propose, of_shared_login},
};
use manager_core::{
    requests::registry_login::{SharedLoginError, share, unshare},
    state::{Refusal, State, Transaction},
};
use proto::{
    model::RegistryLogin,
    wire::{
        ListRegistryLoginsRequest, ListRegistryLoginsResponse, RemoveRegistryLoginRequest,
        RemoveRegistryLoginResponse, SetRegistryLoginRequest, SharedLogin,
    },
};
use tonic::{Request, Status};
use tracing::info;

impl ControlService {
    pub(super) async fn set_registry_login(
        &self,
        request: Request<SetRegistryLoginRequest>,
    ) -> Result<SharedLogin, Status> {
        let login = RegistryLogin::from(request.into_inner().registry_login.unwrap_or_default());
        let now = self.clock.now();
        self.change_logins(|state| share(state, login.clone(), now)).await?;
        info!(registry = login.registry, "registry credentials stored");
        Ok(SharedLogin { registry: login.registry, updated_at: now.0 })
    }

    pub(super) async fn list_registry_logins(
        &self,
        _: Request<ListRegistryLoginsRequest>,
    ) -> Result<ListRegistryLoginsResponse, Status> {
        let state = self.state().await?;
        let shared = state.cluster().into_iter().flat_map(|cluster| &cluster.registry_logins);
        let shown = shared.map(|(registry, shared)| SharedLogin {
            registry: registry.clone(),
            updated_at: shared.updated_at.0,
        });
        Ok(ListRegistryLoginsResponse { logins: shown.collect() })
    }

    pub(super) async fn remove_registry_login(
        &self,
        request: Request<RemoveRegistryLoginRequest>,
    ) -> Result<RemoveRegistryLoginResponse, Status> {
        let (registry, now) = (request.into_inner().registry, self.clock.now());
        self.change_logins(|state| unshare(state, &registry, now)).await?;
        info!(%registry, "registry credentials removed");
        Ok(RemoveRegistryLoginResponse {})
    }

    async fn change_logins(
        &self,
        change: impl Fn(&State) -> Result<Transaction, SharedLoginError>,
    ) -> Result<(), Status> {
        loop {
            let transaction = change(&self.state().await?).map_err(of_shared_login)?;
            match self.store.propose(transaction).await {
                Ok(_) => return Ok(()),
                // Something else of the cluster was changed at the same moment.
                Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
                Err(error) => return Err(of_propose(error)),
            }
        }
    }
}
