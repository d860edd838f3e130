//! RPCs for login links of the hosted dashboard.
//!
//! A code exists only in the memory of the leader that issued it, so it cannot be redeemed twice.

use crate::{
    clock::new_secret,
    consensus::store::Store,
    rpc::status::{author_of, of_propose},
};
use proto::{
    model::TokenDigest,
    wire::{
        CreateLoginLinkRequest, LoginCode, LoginLink, RedeemedLogin,
        dashboard_login_server::{DashboardLogin, DashboardLoginServer},
    },
};
use sha2::{Digest, Sha256};
use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};
use tonic::{Request, Response, Status};

/// The lifetime of a link.
const VALID_SECONDS: u32 = 300;

/// Issues and redeems login links.
pub(crate) struct DashboardLoginService {
    store: Store,
    codes: Mutex<Codes>,
}

/// The unused codes, by the token of their user. Each user has at most one, which bounds their number.
#[derive(Default)]
struct Codes(BTreeMap<TokenDigest, IssuedCode>);

struct IssuedCode {
    /// Digests are compared, so that the time of a lookup reveals nothing of a code.
    digest: [u8; 32],
    expires_at: Instant,
}

impl DashboardLoginService {
    /// Returns the gRPC service.
    pub(crate) fn server(store: Store) -> DashboardLoginServer<Self> {
        DashboardLoginServer::new(Self { store, codes: Mutex::default() })
    }

    fn codes(&self) -> MutexGuard<'_, Codes> {
        self.codes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[proto::rpc_service]
impl DashboardLogin for DashboardLoginService {
    async fn create_login_link(
        &self,
        request: Request<CreateLoginLinkRequest>,
    ) -> Result<Response<LoginLink>, Status> {
        let author = author_of(&request)?;
        let site = self.store.latest().cluster().and_then(|cluster| cluster.spec.edge.dashboard.clone());
        let host = site.map(|site| site.host).ok_or_else(|| {
            Status::failed_precondition(
                "the cluster does not host the dashboard: run `shoal dashboard` without --link, or have an \
                 admin run `shoal swarm update --dashboard HOST`",
            )
        })?;
        let user = author.person.as_ref().ok_or_else(|| {
            Status::failed_precondition(format!(
                "root cannot log in to the hosted dashboard: use a user's context, or log in at https://{host} \
                 with a token from `shoal user create`"
            ))
        })?;
        author.note(&self.store, vec!["dashboard login link".to_owned()]).await.map_err(of_propose)?;
        let code = new_secret();
        self.codes().issue(user.token, &code, Instant::now());
        let url = format!("https://{host}/login?code={code}");
        Ok(Response::new(LoginLink { url, valid_seconds: VALID_SECONDS }))
    }

    async fn redeem_login_code(
        &self,
        request: Request<LoginCode>,
    ) -> Result<Response<RedeemedLogin>, Status> {
        let token = self.codes().redeem(&request.get_ref().code, Instant::now()).ok_or_else(|| {
            Status::not_found(
                "this link was already used or has expired: get a new one with `shoal dashboard --link`",
            )
        })?;
        Ok(Response::new(RedeemedLogin { token_digest: token.to_string() }))
    }
}

impl Codes {
    fn issue(&mut self, user: TokenDigest, code: &str, now: Instant) {
        self.0.retain(|_, issued| now < issued.expires_at);
        let expires_at = now + Duration::from_secs(VALID_SECONDS.into());
        self.0.insert(user, IssuedCode { digest: Sha256::digest(code).into(), expires_at });
    }

    fn redeem(&mut self, code: &str, now: Instant) -> Option<TokenDigest> {
        let digest: [u8; 32] = Sha256::digest(code).into();
        let (&user, _) = self.0.iter().find(|(_, issued)| issued.digest == digest)?;
        (now < self.0.remove(&user)?.expires_at).then_some(user)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADA: TokenDigest = TokenDigest([1; 32]);
    const EVE: TokenDigest = TokenDigest([2; 32]);

    #[test]
    fn only_the_newest_code_of_a_user_works_and_only_once() {
        let (mut codes, now) = (Codes::default(), Instant::now());
        for (user, code) in [(EVE, "other"), (ADA, "old"), (ADA, "new")] {
            codes.issue(user, code, now);
        }
        let redeemed = ["", "old", "new", "new", "other"].map(|code| codes.redeem(code, now));
        assert_eq!(redeemed, [None, None, Some(ADA), None, Some(EVE)]);
    }

    #[test]
    fn a_code_expires() {
        let (mut codes, now) = (Codes::default(), Instant::now());
        codes.issue(ADA, "code", now);
        assert_eq!(codes.redeem("code", now + Duration::from_secs(VALID_SECONDS.into())), None);
    }
}
