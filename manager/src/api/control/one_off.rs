//! The RPC of `service run`.

use super::ControlService;
use crate::{
    clock::new_id,
    consensus::store::ProposeError,
    rpc::status::{of_find, of_problems, of_propose, of_service},
};
use manager_core::{
    queries::find,
    requests::{one_off, registry_login, service},
    state::{Refusal, State, Transaction},
};
use proto::{
    model::{ServiceId, ServiceSpec},
    wire::{self, RunServiceRequest},
};
use tonic::{Request, Status};
use tracing::info;

impl ControlService {
    pub(super) async fn run_service(
        &self,
        request: Request<RunServiceRequest>,
    ) -> Result<wire::Service, Status> {
        let (request, id) = (request.into_inner(), new_id());
        loop {
            let transaction = self.plan_one_off(&self.state().await?, id, &request)?;
            match self.store.propose(transaction).await {
                Ok(_) => break,
                Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
                Err(error) => return Err(of_propose(error)),
            }
        }
        info!(service = %id, "one-off job created");
        self.answer(id)
    }

    fn plan_one_off(
        &self,
        state: &State,
        id: ServiceId,
        request: &RunServiceRequest,
    ) -> Result<Transaction, Status> {
        let source = find::service(state, &request.service).map_err(of_find)?;
        service::check_not_edge(source).map_err(of_service)?;
        let spec = one_off::spec(state, source, id, request);
        // The conversion validates the values from the request.
        ServiceSpec::try_from(wire::ServiceSpec::from(&spec)).map_err(of_problems)?;
        let logins = source.registry_login.iter().map(|login| (spec.name.clone(), login.clone())).collect();
        let mut transaction = service::create(state, id, spec, self.clock.now()).map_err(of_service)?;
        registry_login::give(state, &mut transaction, &logins);
        Ok(transaction)
    }
}
