//! Logins to the hosted dashboard, and RPCs as the logged-in user.
//!
//! A credential is the digest of a user's token. No client can authenticate with it, so it is useless outside a sealed cookie.

use super::site::Site;
use crate::node::Node;
use manager::caller::{Caller, CallerKind};
use manager_core::{
    authz::{self, Proof},
    sources,
    state::State,
};
use pki::ApiToken;
use proto::{
    model::TokenDigest,
    wire::{
        LoginCode, StackSourceName, dashboard_login_client::DashboardLoginClient,
        stack_sources_client::StackSourcesClient,
    },
};
use std::net::IpAddr;
use tonic::{Code, Status, transport::Channel};
use tracing::info;

/// The handler's only access to the cluster. The `client` addresses serve the audit log and the rate limits.
pub struct DashboardAccess {
    node: Node,
    site: Site,
}

impl DashboardAccess {
    pub(super) fn new(node: Node, site: Site) -> Self {
        Self { node, site }
    }

    /// Returns the dashboard's host.
    pub fn host(&self) -> &str {
        self.site.host.as_str()
    }

    /// Returns the key that seals cookies on all managers.
    pub fn cookie_key(&self) -> [u8; 32] {
        self.site.cookie_key
    }

    /// Exchanges a user's token for a credential.
    pub async fn log_in(&self, token: &str, client: IpAddr) -> Result<String, Status> {
        let token =
            token.trim().parse::<ApiToken>().map_err(|error| Status::unauthenticated(error.to_string()))?;
        self.admit(token.digest(), client).await
    }

    /// Exchanges the code of a login link for a credential.
    pub async fn redeem(&self, code: &str, client: IpAddr) -> Result<String, Status> {
        self.node.serving_manager()?.network_gate().count(&caller(CallerKind::Stranger, client))?;
        let channel = self.node.active_parts().and_then(|parts| parts.managers.session_channel());
        let channel = channel.ok_or_else(|| Status::unavailable("this manager is starting: try again"))?;
        let request = LoginCode { code: code.to_owned() };
        let login = DashboardLoginClient::new(channel).redeem_login_code(request).await.map_err(
            |status| match status.code() {
                Code::NotFound => Status::unauthenticated(status.message()),
                _ => status,
            },
        )?;
        self.admit(digest(&login.get_ref().token_digest)?, client).await
    }

    /// Returns an in-process channel whose RPCs pass the auth layer as the user of a credential.
    pub fn channel(&self, credential: &str, client: IpAddr) -> Result<Channel, Status> {
        let user = caller(CallerKind::Person(Proof::Token(digest(credential)?)), client);
        Ok(self.node.manager_channel(user))
    }

    /// Advances the poll of the repository whose webhook has this secret.
    pub async fn notify_push(&self, secret: &str, client: IpAddr) -> Result<(), Status> {
        let manager = self.node.serving_manager()?;
        manager.network_gate().count(&caller(CallerKind::Stranger, client))?;
        let stack = sources::stack_of_webhook(&manager.store().latest(), secret).map(ToString::to_string);
        let stack =
            stack.ok_or_else(|| Status::not_found("no stack has this webhook: see `shoal stack source`"))?;
        let mut leader = StackSourcesClient::new(self.node.manager_channel(Caller::LOCAL));
        leader.poll_stack(StackSourceName { stack }).await.map(drop)
    }

    /// Returns the credential if the token belongs to a user. Local state suffices, because the leader checks every RPC.
    async fn admit(&self, token: TokenDigest, client: IpAddr) -> Result<String, Status> {
        let (manager, proof) = (self.node.serving_manager()?, Proof::Token(token));
        manager.network_gate().count(&caller(CallerKind::Person(proof), client))?;
        let name_in = |state: &State| authz::find(state, proof).map(|user| user.name.clone());
        let mut name = name_in(&manager.store().latest());
        if name.is_none() {
            // The user may be newer than this manager's state.
            name = name_in(&self.node.distribution.current_state(&manager).await?);
        }
        let user = name.ok_or_else(|| {
            Status::unauthenticated(
                "expired, unknown or revoked token: ask an admin for a new one (`shoal user token --rotate`)",
            )
        })?;
        info!(%user, from = %client, "dashboard login");
        Ok(token.to_string())
    }
}

fn caller(kind: CallerKind, client: IpAddr) -> Caller {
    Caller { kind, addr: Some(client.to_canonical()) }
}

fn digest(credential: &str) -> Result<TokenDigest, Status> {
    credential.parse().map_err(|_| Status::unauthenticated("the session is invalid: log in again"))
}
