//! Certificate authorities outside of the cluster, as Docker Swarm has them: they are asked by cfssl's protocol, over TLS on which
//! both sides show certificates of the cluster's root. What they answer is believed only if it is what was asked for.

mod answer;
mod cfssl;
mod connection;
mod tunnel;

use crate::{authority::AuthorityError, cross, issue::Wanted, material::Material, pem::one_certificate};
use answer::Differences;
use cfssl::SignRequest;
use proto::model::{ExternalCa, RootCa};
use rcgen::{CertificateSigningRequestParams, IsCa, KeyPair, PublicKeyData};
use std::time::{Duration, SystemTime};
use tokio::time::timeout;
use tracing::{info, warn};

/// How long one may take to answer. All of them together take less time than a node waits that joins.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(3);

/// Says why no external authority has signed a certificate.
#[derive(Debug, thiserror::Error)]
pub enum ExternalError {
    /// What was to be sent is not good.
    #[error(transparent)]
    Request(#[from] AuthorityError),
    /// None has done what it was asked for.
    #[error("no certificate was signed. {}", lines(.0))]
    All(Vec<(String, Failure)>),
    /// None has signed the key of another root.
    #[error(
        "the current root CA must cross-sign the new root certificate. {}. Give the external CA a signing \
         profile `root-rotation` with `is_ca` and the usage `cert sign`; or give the managers the current \
         root's key: shoal swarm ca --rotate --ca-cert FILE --ca-key FILE", lines(.0)
    )]
    Root(Vec<(String, Failure)>),
}

/// Says what went wrong with one of them.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// It can't be spoken to.
    #[error(transparent)]
    Connection(#[from] connection::ConnectionError),
    /// It does not do it, or in no way that is known.
    #[error(transparent)]
    Refusal(#[from] cfssl::Refusal),
    /// It has signed something else.
    #[error("returned a certificate that does not match the request: {0}")]
    Differs(Differences),
    /// It takes too long.
    #[error("did not respond within {ANSWER_TIME_MAX:?}")]
    Silent,
}

fn lines(failures: &[(String, Failure)]) -> String {
    let line = |(url, failure): &(String, Failure)| format!("External CA {url} {failure}");
    failures.iter().map(line).collect::<Vec<_>>().join(". ")
}

/// Has a certificate signed by the first of these that does it. `shown` is the manager's own certificate.
pub(crate) async fn sign(
    cas: &[&ExternalCa],
    csr_pem: &str,
    wanted: &Wanted,
    shown: Option<&Material>,
) -> Result<String, ExternalError> {
    let asked = CertificateSigningRequestParams::from_pem(csr_pem).map_err(AuthorityError::Request)?;
    // All but the key is told apart from the request, and some of what may be in it could not be taken back.
    if asked.params.is_ca != IsCa::NoCa {
        return Err(AuthorityError::Request(rcgen::Error::UnsupportedExtension).into());
    }
    let key = asked.public_key.subject_public_key_info();
    let mut names = wanted.names.clone();
    names.push(wanted.issued_name());
    let request = SignRequest::for_holder(csr_pem, wanted, &names);
    first(cas, &request, shown, |pem, ca| answer::check(pem, &key, wanted, &names, &ca.root_pem))
        .await
        .map_err(ExternalError::All)
}

/// Has the key of an incoming root signed by an authority that has the key of the outgoing one.
pub async fn vouch_for(
    cas: &[&ExternalCa],
    successor: &RootCa,
    shown: Option<&Material>,
) -> Result<String, ExternalError> {
    let der = one_certificate(&successor.cert_pem);
    let der = der.map_err(|_| AuthorityError::Load(rcgen::Error::CouldNotParseCertificate))?;
    let (mut params, _) = cross::params_of(&der, SystemTime::now()).map_err(AuthorityError::Load)?;
    params.key_usages.clear();
    let key = KeyPair::from_pem(&successor.key_pem).map_err(AuthorityError::Load)?;
    let csr = params.serialize_request(&key).and_then(|csr| csr.pem()).map_err(AuthorityError::Create)?;
    let request = SignRequest::for_root(&csr);
    first(cas, &request, shown, |pem, ca| answer::check_cross(pem, successor, &ca.root_pem))
        .await
        .map_err(ExternalError::Root)
}

/// The first answer that is as it should be.
async fn first(
    cas: &[&ExternalCa],
    request: &SignRequest<'_>,
    shown: Option<&Material>,
    check: impl Fn(&str, &ExternalCa) -> Result<String, Differences>,
) -> Result<String, Vec<(String, Failure)>> {
    let mut failures = Vec::new();
    for ca in cas {
        let asked = async { check(&cfssl::ask(ca, request, shown).await?, ca).map_err(Failure::Differs) };
        match timeout(ANSWER_TIME_MAX, asked).await.unwrap_or(Err(Failure::Silent)) {
            Ok(pem) => {
                info!(url = ca.url, "external CA signed a certificate");
                return Ok(pem);
            }
            Err(failure) => {
                warn!(url = ca.url, error = %failure, "external CA failed to sign a certificate");
                failures.push((ca.url.clone(), failure));
            }
        }
    }
    Err(failures)
}
