//! Logins and sessions, for the local and the hosted dashboard.

mod cookie;
pub mod local;

use crate::{
    api::{self, Api},
    caller::Caller,
    now_ms,
    params::Params,
    slots::{Slot, Slots},
};
use cookie::Claims;
use futures::future::BoxFuture;
use hyper::HeaderMap;
use local::Local;
use proto::wire::GetCallerRequest;
use std::{
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
    time::Duration,
};
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status, transport::Channel};

const SESSION_SECONDS: i64 = 12 * 3600;
/// The longest wait before the wall clock is read again: timers stop while a laptop is suspended.
const CLOCK_CHECK: Duration = Duration::from_secs(60);
const STREAMS_MAX: usize = 64;

/// The live streams and terminals of this process, by credential.
static STREAMS: Slots<String> = Slots::new(STREAMS_MAX);

/// The manager that hosts the dashboard. A credential is an opaque secret that identifies a user.
pub trait Hosting: Send + Sync + 'static {
    /// Returns the dashboard's hostname, without a port.
    fn host(&self) -> &str;

    /// Returns the key that seals cookies, which all managers share.
    fn cookie_key(&self) -> [u8; 32];

    /// Exchanges a user's token for a credential.
    fn log_in<'a>(&'a self, token: &'a str, client: IpAddr) -> BoxFuture<'a, Result<String, Status>>;

    /// Exchanges the one-time code of a login link for a credential.
    fn redeem<'a>(&'a self, code: &'a str, client: IpAddr) -> BoxFuture<'a, Result<String, Status>>;

    /// Advances the poll of the repository whose webhook has this secret.
    fn notify_push<'a>(&'a self, secret: &'a str, client: IpAddr) -> BoxFuture<'a, Result<(), Status>>;

    /// Returns a channel whose RPCs run as the credential's user.
    fn channel(&self, credential: &str, client: IpAddr) -> Result<Channel, Status>;
}

/// The way in which the dashboard is served.
#[derive(Clone)]
pub enum Mode {
    Local(Arc<Local>),
    Hosted(Arc<dyn Hosting>),
}

impl Mode {
    /// Returns the hostname of a hosted dashboard.
    pub fn host(&self) -> Option<&str> {
        match self {
            Self::Local(_) => None,
            Self::Hosted(hosting) => Some(hosting.host()),
        }
    }

    /// Returns the path of the overview, with a trailing slash. It must not be sent to a client without a session.
    pub fn base(&self) -> &str {
        match self {
            Self::Local(local) => &local.base,
            Self::Hosted(_) => "/",
        }
    }

    /// Checks a login form, and returns the value of `Set-Cookie`.
    pub async fn log_in(&self, form: &Params, headers: &HeaderMap) -> Result<String, Status> {
        let credential = match (self, form.get("code")) {
            (Self::Local(local), code) => local.redeem(code)?,
            (Self::Hosted(hosting), "") => hosting.log_in(form.get("token").trim(), client(headers)).await?,
            (Self::Hosted(hosting), code) => hosting.redeem(code, client(headers)).await?,
        };
        let claims = Claims { credential, expires_at: now_ms() + SESSION_SECONDS * 1000 };
        Ok(self.set_cookie(&cookie::seal(&self.key(), random()?, &claims), SESSION_SECONDS))
    }

    /// Handles a forge's webhook, whose secret is its only credential.
    pub async fn notify_push(&self, secret: &str, headers: &HeaderMap) -> Result<(), Status> {
        match self {
            Self::Hosted(hosting) => hosting.notify_push(secret, client(headers)).await,
            Self::Local(_) => Err(Status::not_found("only the hosted dashboard receives webhooks")),
        }
    }

    /// Returns the session of a request with a valid cookie.
    pub fn session(&self, headers: &HeaderMap) -> Option<Session> {
        let claims = cookie::values(headers, self.cookie_name())
            .find_map(|value| cookie::open(&self.key(), value, now_ms()))?;
        let revoked = match self {
            Self::Local(local) => local.session(&claims.credential)?,
            Self::Hosted(_) => CancellationToken::new(),
        };
        Some(Session { mode: self.clone(), claims, client: client(headers), revoked })
    }

    fn key(&self) -> [u8; 32] {
        match self {
            Self::Local(local) => local.cookie_key,
            Self::Hosted(hosting) => hosting.cookie_key(),
        }
    }

    fn cookie_name(&self) -> &'static str {
        // The prefix keeps applications on sibling hosts from setting the cookie.
        if self.host().is_some() { "__Host-shoal" } else { "shoal" }
    }

    fn set_cookie(&self, value: &str, seconds: i64) -> String {
        let (name, path) = (self.cookie_name(), self.base());
        let secure = if self.host().is_some() { "; Secure" } else { "" };
        format!("{name}={value}; Path={path}; Max-Age={seconds}; HttpOnly; SameSite=Strict{secure}")
    }
}

/// A logged-in browser.
#[derive(Clone)]
pub struct Session {
    mode: Mode,
    claims: Claims,
    client: IpAddr,
    revoked: CancellationToken,
}

impl Session {
    /// Returns the API and its user. Fails if the cluster is unreachable or has no quorum.
    pub async fn connect(&self) -> Result<(Api, Caller), Status> {
        match &self.mode {
            Mode::Hosted(hosting) => identify(hosting.channel(&self.claims.credential, self.client)?).await,
            Mode::Local(local) => match identify(local.channel()).await {
                Err(error) if api::is_disconnected(&error) => identify(local.reconnect().await?).await,
                // While its managers restart, a development cluster offers the socket of a worker.
                Err(error) if error.code() == Code::Unavailable => {
                    drop(local.reconnect().await);
                    Err(error)
                }
                outcome => outcome,
            },
        }
    }

    /// Counts a live stream or a terminal against the credential's limit.
    pub fn stream_slot(&self) -> Result<Slot<'static, String>, Status> {
        STREAMS.acquire(self.claims.credential.clone()).ok_or_else(|| {
            Status::resource_exhausted(format!(
                "you have reached the limit of {STREAMS_MAX} open pages and terminals: close some"
            ))
        })
    }

    /// Waits until the session expires or is revoked.
    pub async fn ended(&self) {
        let expired = async {
            while let Ok(left @ 1..) = u64::try_from(self.claims.expires_at - now_ms()) {
                tokio::time::sleep(Duration::from_millis(left).min(CLOCK_CHECK)).await;
            }
        };
        self.revoked.run_until_cancelled(expired).await;
    }

    /// Ends the session, and returns the value of `Set-Cookie`.
    pub fn log_out(&self) -> String {
        self.revoked.cancel();
        self.mode.set_cookie("", 0)
    }
}

async fn identify(channel: Channel) -> Result<(Api, Caller), Status> {
    let api = Api(channel);
    let user = api.get_caller(GetCallerRequest {}).await?.user;
    Ok((api, Caller::new(user)))
}

/// Returns the client's address, as the edge proxy reports it.
pub fn client(headers: &HeaderMap) -> IpAddr {
    let address = headers.get("x-real-ip").and_then(|value| value.to_str().ok()?.parse().ok());
    address.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED))
}

fn random<const N: usize>() -> Result<[u8; N], Status> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes)
        .map_err(|error| Status::internal(format!("cannot generate a secret: {error}")))?;
    Ok(bytes)
}
