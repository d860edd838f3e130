//! The fake daemon's routes and certificates.

use crate::fake::{Daemon, RpcResult};
use proto::wire::{ingress_server::Ingress, *};
use std::collections::VecDeque;
use tonic::{Request, Response, Status};

/// The responses of the Ingress service.
#[derive(Debug, Default)]
pub struct IngressScript {
    /// Successive lists of routes; the last one repeats.
    pub routes: VecDeque<ListRoutesResponse>,
    /// The certificates.
    pub certificates: Vec<SiteCertificate>,
}

impl IngressScript {
    fn position(&self, host: &str) -> Result<usize, Status> {
        let found = self.certificates.iter().position(|certificate| certificate.host == host);
        found.ok_or_else(|| Status::not_found(format!("no such certificate: {host}")))
    }
}

#[proto::rpc_service]
impl Ingress for Daemon {
    async fn list_routes(&self, _: Request<ListRoutesRequest>) -> RpcResult<ListRoutesResponse> {
        let mut script = self.called("list_routes")?;
        let routes = &mut script.ingress.routes;
        let listed = if routes.len() > 1 { routes.pop_front() } else { routes.front().cloned() };
        Ok(Response::new(listed.unwrap_or_default()))
    }

    async fn list_certificates(
        &self,
        _: Request<ListCertificatesRequest>,
    ) -> RpcResult<ListCertificatesResponse> {
        let certificates = self.called("list_certificates")?.ingress.certificates.clone();
        Ok(Response::new(ListCertificatesResponse { certificates }))
    }

    async fn get_internal_ca(&self, _: Request<GetInternalCaRequest>) -> RpcResult<InternalCa> {
        Ok(Response::new(InternalCa { cert_pem: "PEM\n".into() }))
    }

    /// Renews at once, or fails if the certificate has an error.
    async fn renew_certificate(
        &self,
        request: Request<RenewCertificateRequest>,
    ) -> RpcResult<SiteCertificate> {
        let mut script = self.called("renew_certificate")?;
        let position = script.ingress.position(&request.into_inner().host)?;
        let certificate = &mut script.ingress.certificates[position];
        if certificate.error.is_empty() {
            certificate.serial.push('1');
        } else {
            certificate.failures = 1;
        }
        Ok(Response::new(certificate.clone()))
    }

    async fn remove_certificate(
        &self,
        request: Request<RemoveCertificateRequest>,
    ) -> RpcResult<RemoveCertificateResponse> {
        let mut script = self.called("remove_certificate")?;
        let position = script.ingress.position(&request.into_inner().host)?;
        script.ingress.certificates.remove(position);
        Ok(Response::new(RemoveCertificateResponse {}))
    }

    async fn add_dns_zone(&self, _: Request<AddDnsZoneRequest>) -> RpcResult<DnsZone> {
        Err(Status::unimplemented("add_dns_zone"))
    }

    async fn list_dns_zones(&self, _: Request<ListDnsZonesRequest>) -> RpcResult<ListDnsZonesResponse> {
        Err(Status::unimplemented("list_dns_zones"))
    }

    async fn remove_dns_zone(&self, _: Request<RemoveDnsZoneRequest>) -> RpcResult<RemoveDnsZoneResponse> {
        Err(Status::unimplemented("remove_dns_zone"))
    }
}
