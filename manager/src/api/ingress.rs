//! RPCs for routes, their certificates, and DNS zones.

use super::control::shown;
use crate::{
    clock::Clock,
    consensus::{
        author::Author,
        store::{ProposeError, Store},
    },
    dispatcher::Hub,
    rpc::status::{author_of, of_certificate, of_problems, of_propose},
};
use manager_core::{
    certificates::{self, CertificateError},
    queries::ownership::is_own_host,
    requests::dns_zone::{self, ZoneError},
    routes,
    state::{Change, Refusal, State, Transaction},
};
use proto::{
    convert,
    model::HostPattern,
    wire::{
        AddDnsZoneRequest, DnsZone, GetInternalCaRequest, InternalCa, ListCertificatesRequest,
        ListCertificatesResponse, ListDnsZonesRequest, ListDnsZonesResponse, ListRoutesRequest,
        ListRoutesResponse, RemoveCertificateRequest, RemoveCertificateResponse, RemoveDnsZoneRequest,
        RemoveDnsZoneResponse, RenewCertificateRequest, SiteCertificate, ingress_server,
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

    /// Changes the zones in the caller's name.
    async fn change_zones(
        &self,
        author: Arc<Author>,
        decide: impl Fn(&State) -> Result<Transaction, ZoneError>,
    ) -> Result<(), Status> {
        let store = self.store.by(author);
        loop {
            match store.propose(decide(&self.state().await?).map_err(of_zone)?).await {
                Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
                result => return result.map(drop).map_err(of_propose),
            }
        }
    }

    /// Creates the internal CA. If two requests race, the state keeps the first one.
    async fn create_internal_ca(&self, state: &State) -> Result<(), Status> {
        let cluster =
            state.cluster().ok_or_else(|| Status::unavailable("the cluster is initializing; try again"))?;
        let ca = acme::new_internal_ca(cluster.id, Clock::wall())
            .map_err(|error| Status::internal(format!("cannot create the internal CA: {error}")))?;
        let transaction = Transaction::of(vec![Change::CreateInternalCa(Box::new(ca))]);
        self.store.propose(transaction).await.map(drop).map_err(of_propose)
    }
}

#[proto::rpc_service]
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

    async fn add_dns_zone(&self, request: Request<AddDnsZoneRequest>) -> Result<Response<DnsZone>, Status> {
        let (author, now) = (author_of(&request)?, Clock::wall());
        let (name, zone) = convert::dns_zone(request.into_inner(), now).map_err(of_problems)?;
        let add = |state: &State| dns_zone::add(state, &name, zone.clone(), now);
        // First, so that a request that would be rejected changes no record.
        add(&self.state().await?).map_err(of_zone)?;
        acme::check_zone(&name, &zone).await.map_err(|error| {
            let reason = certificates::printable(&error.to_string(), 400);
            Status::failed_precondition(format!("cannot add a test record to zone {name}: {reason}"))
        })?;
        self.change_zones(author, add).await?;
        info!(zone = %name, "DNS zone stored");
        Ok(Response::new(convert::listed_dns_zone(&name, &zone)))
    }

    async fn list_dns_zones(
        &self,
        _: Request<ListDnsZonesRequest>,
    ) -> Result<Response<ListDnsZonesResponse>, Status> {
        let state = self.state().await?;
        let zones = state.cluster().into_iter().flat_map(|cluster| &cluster.dns.zones);
        let zones = zones.map(|(name, zone)| convert::listed_dns_zone(name, zone)).collect();
        Ok(Response::new(ListDnsZonesResponse { zones }))
    }

    async fn remove_dns_zone(
        &self,
        request: Request<RemoveDnsZoneRequest>,
    ) -> Result<Response<RemoveDnsZoneResponse>, Status> {
        let author = author_of(&request)?;
        let name = request.into_inner().name.parse::<HostPattern>();
        let name = name.map_err(|error| Status::invalid_argument(error.to_string()))?;
        self.change_zones(author, |state| dns_zone::remove(state, &name, Clock::wall())).await?;
        info!(zone = %name, "DNS zone removed");
        Ok(Response::new(RemoveDnsZoneResponse {}))
    }
}

fn of_zone(error: ZoneError) -> Status {
    match error {
        ZoneError::NotFound(_) => Status::not_found(error.to_string()),
        _ => Status::failed_precondition(error.to_string()),
    }
}

fn may_see(author: &Author, state: &State, host: &HostPattern) -> bool {
    author.person.as_ref().is_none_or(|user| is_own_host(user, state, host))
}
