//! Requests the CA's suggested renewal window for a certificate (RFC 9773).

use crate::{
    account::Session,
    job::{Context, Record, Stop},
    leader::CommitError,
};
use instant_acme::{CertificateIdentifier, Error};
use manager_core::{
    certificates::{RenewalInfo, printable},
    state::records::certificates::HostCertificate,
};
use proto::model::Timestamp;
use rustls::pki_types::{CertificateDer, pem::PemObject};
use tracing::warn;

/// The maximum length of a logged error, in characters.
const ERROR_CHARS_MAX: usize = 800;

/// Updates the renewal time of a host's certificate. A failure only delays the next request.
pub(crate) async fn run(context: &Context, record: &mut Record) -> Result<(), CommitError> {
    let info = match request(context, &record.current).await {
        Ok(info) => info,
        Err(stop) => {
            let error = printable(&stop.into_cause()?.error, ERROR_CHARS_MAX);
            warn!(host = %record.current.host, %error, "no renewal information; keeping the renewal time");
            RenewalInfo::Unavailable
        }
    };
    let now = context.leader.now();
    let apply = |record: &mut HostCertificate| {
        if let Some(issued) = &mut record.issued {
            issued.apply_renewal_info(info, now);
        }
    };
    record.update(apply).await
}

/// Returns the identifier of the host's certificate, if it is from the current CA and has an authority key identifier.
pub(crate) fn identifier(
    context: &Context,
    record: &HostCertificate,
) -> Option<CertificateIdentifier<'static>> {
    let issued = record.issued_by(&context.settings.issuer())?;
    let leaf = CertificateDer::from_pem_slice(issued.chain_pem.as_bytes()).ok()?;
    CertificateIdentifier::try_from(&leaf).ok()
}

async fn request(context: &Context, record: &HostCertificate) -> Result<RenewalInfo, Stop> {
    let Some(identifier) = identifier(context, record) else { return Ok(RenewalInfo::Unsupported) };
    let session = Session::open(context, None).await?;
    match session.account.renewal_info(&identifier).await {
        Ok((info, retry_after)) => {
            let window = [info.suggested_window.start, info.suggested_window.end];
            let [start, end] = window.map(|time| Timestamp(time.unix_timestamp().saturating_mul(1000)));
            Ok(RenewalInfo::Window { start, end, retry_after })
        }
        Err(Error::Unsupported(_)) => Ok(RenewalInfo::Unsupported),
        Err(error) => Err(session.transport.failure("request renewal information", &error)),
    }
}
