//! Getting a user's certificate from a cluster's managers: for a token, and anew before it ends.

use crate::contexts::{Context, ContextError, Contexts};
use pki::{ApiToken, Material, request, token::ApiTokenError, transport};
use proto::{
    model::Name,
    wire::{self, CertifyRequest, GetRootRequest, access_client::AccessClient, ca_client::CaClient},
};
use std::{error::Error, time::Duration};
use tonic::{Request, Response, Status, metadata::MetadataValue, transport::Channel};

/// How long a manager may take to answer.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(15);

/// Says why there is no certificate.
#[derive(Debug, thiserror::Error)]
pub enum CertifyError {
    /// Not a token.
    #[error(transparent)]
    Token(#[from] ApiTokenError),
    /// Not an address.
    #[error(transparent)]
    Address(#[from] transport::DialError),
    /// Nobody answers there.
    #[error(
        "cannot reach manager {addr} ({reason}): check the address, and that no firewall blocks this port"
    )]
    Unreachable {
        /// Where.
        addr: String,
        /// Why.
        reason: String,
    },
    /// What answers there is not the cluster of the token.
    #[error(
        "the token does not match the manager at {addr}: it is for another cluster, or predates a root CA rotation; \
         check the address, or ask an admin for a new token"
    )]
    OtherCluster {
        /// Where.
        addr: String,
    },
    /// The managers refuse.
    #[error("{0}")]
    Refused(String),
    /// The key can't be made.
    #[error(transparent)]
    Key(#[from] request::RequestError),
    /// The context can't be kept.
    #[error(transparent)]
    Context(#[from] ContextError),
}

/// Creates a context for the user of a token, through the first manager that responds.
pub async fn enrol(name: Name, hosts: Vec<String>, token: &str) -> Result<Context, CertifyError> {
    let token: ApiToken = token.parse()?;
    let mut outcome = enrol_at(hosts.first().map_or("", String::as_str), &name, &hosts, &token).await;
    for addr in hosts.iter().skip(1) {
        if outcome.is_ok() {
            break;
        }
        match enrol_at(addr, &name, &hosts, &token).await {
            // An earlier rejection is the more useful error.
            Err(CertifyError::Unreachable { .. }) => {}
            other => outcome = other,
        }
    }
    outcome
}

/// The token pins the root CA, and is sent only to a manager whose certificate that root has signed.
async fn enrol_at(
    addr: &str,
    name: &Name,
    hosts: &[String],
    token: &ApiToken,
) -> Result<Context, CertifyError> {
    let stranger = transport::channel_to_stranger(addr)?;
    let root_pem = within(addr, CaClient::new(stranger).get_root(GetRootRequest {})).await?.root_pem;
    if !token.is_for_root(&root_pem) {
        return Err(CertifyError::OtherCluster { addr: addr.to_owned() });
    }
    let manager = transport::channel_to_root(addr, &root_pem)?;
    let bearer = MetadataValue::try_from(format!("Bearer {token}")).map_err(|_| ApiTokenError)?;
    let mut key = request::new_key()?;
    let mut request = Request::new(CertifyRequest { csr_pem: std::mem::take(&mut key.csr_pem) });
    request.metadata_mut().insert("authorization", bearer);
    let answer = within(addr, AccessClient::new(manager).certify(request)).await?;
    let root_pem = roots(answer.roots_pem, root_pem);
    let material = Material { cert_pem: answer.certificate_pem, key_pem: key.key_pem, root_pem };
    let mut context = Context::new(name.clone(), hosts.to_vec(), who(answer.user), material);
    (context.managers, context.last_host) = (answer.manager_addrs, Some(addr.to_owned()));
    Ok(context)
}

/// Renews the certificate of a context over a connection that it was used for.
pub async fn renew(context: &Context, channel: Channel, contexts: &Contexts) -> Result<(), CertifyError> {
    let key = request::new_key()?;
    let request = Request::new(CertifyRequest { csr_pem: key.csr_pem });
    let answer = within("of this cluster", AccessClient::new(channel).certify(request)).await?;
    let root_pem = roots(answer.roots_pem, context.material().root_pem);
    let material = Material { cert_pem: answer.certificate_pem, key_pem: key.key_pem, root_pem };
    let mut renewed = Context::new(context.name.clone(), context.hosts.clone(), who(answer.user), material);
    (renewed.managers, renewed.last_host) = (answer.manager_addrs, context.last_host.clone());
    Ok(contexts.save(&renewed)?)
}

/// The roots to trust: as a manager says, or those known if it is an older one, which does not.
fn roots(told: String, known: String) -> String {
    if told.is_empty() { known } else { told }
}

/// The user's name and role.
fn who(user: Option<wire::User>) -> [String; 2] {
    let spec = user.and_then(|user| user.spec).unwrap_or_default();
    let role = crate::output::users::role(&spec).to_owned();
    [spec.name, role]
}

async fn within<T>(
    addr: &str,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, CertifyError> {
    let unreachable = |reason: String| CertifyError::Unreachable { addr: addr.to_owned(), reason };
    match tokio::time::timeout(ANSWER_TIME_MAX, call).await {
        Ok(Ok(answer)) => Ok(answer.into_inner()),
        // Only a connection that failed has a cause; the innermost says what happened.
        Ok(Err(status)) => Err(match status.source() {
            Some(mut cause) => {
                while let Some(inner) = cause.source() {
                    cause = inner;
                }
                unreachable(cause.to_string())
            }
            None => CertifyError::Refused(status.message().to_owned()),
        }),
        Err(_) => Err(unreachable("timed out".to_owned())),
    }
}
