//! RPCs for routes and their certificates.

use super::control::shown;
use crate::{
    clock::Clock,
    consensus::{
        author::Author,
        store::{ProposeError, Store},
    },
    dispatcher::Hub,
    rpc::status::{author_of, of_certificate, of_propose},
};
use manager_core::{
    authz,
    certificates::{self, CertificateError},
    routes,
    state::{Change, Refusal, State, Transaction},
};
use proto::{
    model::{HostPattern, cluster::check_ingress_level},
    wire::{
        GetInternalCaRequest, InternalCa, ListCertificatesRequest, ListCertificatesResponse,
        ListRoutesRequest, ListRoutesResponse, RemoveCertificateRequest, RemoveCertificateResponse,
        RenewCertificateRequest, SiteCertificate, ingress_server,
    },
};
use std::{sync::Arc, time::Duration};
use tonic::{Request, Response, Status};
use tracing::info;

/// How long a list of routes waits for the proxies to apply it.
const PROXIES_TIMEOUT: Duration = Duration::from_secs(2);

/// Serves the `Ingress` RPCs. They read the whole state, and filter their responses by the caller's stacks.
pub struct IngressService {
    store: Store,
    hub: Hub,
}

impl IngressService {
    /// Returns the service for a listener.
    pub fn server(store: Store, hub: Hub) -> ingress_server::IngressServer<Self> {
        ingress_server::IngressServer::new(Self { store, hub })
    }

    async fn state(&self) -> Result<State, Status> {
        self.store.current().await.map_err(of_propose)
    }

    /// Changes a host's certificate in the caller's name, and returns the parsed host.
    async fn change(
        &self,
        author: Arc<Author>,
        host: &str,
        decide: fn(&State, &HostPattern) -> Result<Transaction, CertificateError>,
    ) -> Result<HostPattern, Status> {
        let host =
            host.parse::<HostPattern>().map_err(|error| Status::invalid_argument(error.to_string()))?;
        let store = self.store.by(author.clone());
        loop {
            let state = self.state().await?;
            // Before deciding, because the errors describe the certificate.
            if !may_see(&author, &state, &host) {
                return Err(Status::permission_denied(format!("host {host} has no route in your stacks")));
            }
            let transaction = decide(&state, &host).map_err(of_certificate)?;
            match store.propose(transaction).await {
                Ok(_) => return Ok(host),
                // The leader has advanced an order meanwhile.
                Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
                Err(error) => return Err(of_propose(error)),
            }
        }
    }

    /// Creates the internal CA. If two requests race, the state keeps the first one.
    async fn create_internal_ca(&self, state: &State) -> Result<(), Status> {
        let cluster =
            state.cluster().ok_or_else(|| Status::unavailable("the cluster is initializing; try again"))?;
        check_ingress_level(cluster.feature_level)
            .map_err(|error| Status::failed_precondition(format!("the internal CA {error}")))?;
        let ca = acme::new_internal_ca(cluster.id, Clock::wall())
            .map_err(|error| Status::internal(format!("cannot create the internal CA: {error}")))?;
        let transaction = Transaction::of(vec![Change::CreateInternalCa(Box::new(ca))]);
        self.store.propose(transaction).await.map(drop).map_err(of_propose)
    }
}

#[tonic::async_trait]
impl ingress_server::Ingress for IngressService {
    async fn list_routes(
        &self,
        request: Request<ListRoutesRequest>,
    ) -> Result<Response<ListRoutesResponse>, Status> {
        let author = author_of(&request)?;
        let (state, user) = (self.state().await?, author.person.as_ref());
        // Clients send requests to a route as soon as it is listed with a certificate and ready tasks.
        self.hub.proxies_catch_up(&state, PROXIES_TIMEOUT).await;
        Ok(Response::new(shown(routes::list(&state, user, Clock::wall()), user)))
    }

    async fn list_certificates(
        &self,
        request: Request<ListCertificatesRequest>,
    ) -> Result<Response<ListCertificatesResponse>, Status> {
        let author = author_of(&request)?;
        let state = self.state().await?;
        let mut certificates = certificates::list(&state, Clock::wall());
        certificates
            .retain(|it| it.host.parse::<HostPattern>().is_ok_and(|host| may_see(&author, &state, &host)));
        Ok(Response::new(ListCertificatesResponse { certificates }))
    }

    async fn get_internal_ca(
        &self,
        _: Request<GetInternalCaRequest>,
    ) -> Result<Response<InternalCa>, Status> {
        loop {
            let state = self.state().await?;
            if let Some(ca) = state.internal_ca() {
                return Ok(Response::new(InternalCa { cert_pem: ca.cert_pem.clone() }));
            }
            self.create_internal_ca(&state).await?;
        }
    }

    async fn renew_certificate(
        &self,
        request: Request<RenewCertificateRequest>,
    ) -> Result<Response<SiteCertificate>, Status> {
        let author = author_of(&request)?;
        let host = self.change(author, &request.into_inner().host, certificates::renew).await?;
        info!(%host, "certificate renewal requested");
        let status = certificates::status(&self.store.snapshot(), &host, Clock::wall());
        status
            .map(Response::new)
            .ok_or_else(|| Status::not_found("the host's routes were removed during the request"))
    }

    async fn remove_certificate(
        &self,
        request: Request<RemoveCertificateRequest>,
    ) -> Result<Response<RemoveCertificateResponse>, Status> {
        let author = author_of(&request)?;
        let host = self.change(author, &request.into_inner().host, certificates::remove).await?;
        info!(%host, "certificate removed");
        Ok(Response::new(RemoveCertificateResponse {}))
    }
}

fn may_see(author: &Author, state: &State, host: &HostPattern) -> bool {
    author.person.as_ref().is_none_or(|user| authz::is_own_host(user, state, host))
}
