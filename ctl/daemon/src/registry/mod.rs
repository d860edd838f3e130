//! The cluster's registry: the OCI Distribution 1.1 API on managers. The name `NAME` is the catalog's repository
//! `shoal.internal/NAME`.
//!
//! | Module | Job |
//! | --- | --- |
//! | `route`, `range`, `paging`, `document`, `annotations` | parse and validate requests, without I/O |
//! | `server` | the listener, TLS, and limits on connections |
//! | `proxied` | connections from the node's edge proxies |
//! | `auth` | Basic authentication |
//! | `context` | a request's view of the catalog and of the replica store |
//! | `pull`, `uploads`, `manifests`, `listing` | the endpoints |
//! | `sessions` | open uploads, which exist only on the manager that opened them |
//! | `body`, `error` | streaming, responses and error codes |

mod annotations;
mod auth;
mod body;
mod context;
mod document;
mod error;
mod listing;
mod manifests;
mod paging;
mod proxied;
mod pull;
mod range;
mod route;
pub(crate) mod server;
mod sessions;
mod uploads;

use crate::node::{Node, Standing};
use body::{Reply, empty, json, reply};
use context::Context;
use error::ApiError;
use http::{HeaderValue, Request, StatusCode};
use hyper::body::Incoming;
use manager::Manager;
use manager_core::{
    images::access,
    state::records::{catalog::Target, catalog_change::CatalogChange},
};
use proto::model::{NodeId, Role};
use route::{Action, Name, Route};
use std::{net::IpAddr, sync::Arc};
use tokio::sync::Semaphore;

/// The number of manifest pushes and referrer listings that hold a manifest in memory at once.
const MANIFESTS_IN_MEMORY_MAX: usize = 16;

/// The entry point of a request. Both require the same authentication.
#[derive(Clone, Copy)]
enum Origin {
    /// The registry's own port.
    Port,
    /// An edge proxy of this node.
    Proxy,
}

/// The state that all connections share.
struct Registry {
    node: Node,
    failures: auth::Failures,
    sessions: sessions::Sessions,
    manifest_permits: Semaphore,
}

impl Registry {
    fn new(node: Node) -> Self {
        Self {
            node,
            failures: auth::Failures::default(),
            sessions: sessions::Sessions::default(),
            manifest_permits: Semaphore::new(MANIFESTS_IN_MEMORY_MAX),
        }
    }

    /// Serves one request.
    async fn respond(&self, origin: Origin, client: IpAddr, request: Request<Incoming>) -> Reply {
        let mut response = self.dispatch(origin, client, request).await.unwrap_or_else(ApiError::into_reply);
        let version = HeaderValue::from_static("registry/2.0");
        response.headers_mut().insert("docker-distribution-api-version", version);
        response
    }

    async fn dispatch(
        &self,
        origin: Origin,
        client: IpAddr,
        request: Request<Incoming>,
    ) -> Result<Reply, ApiError> {
        let context = {
            let (manager, node) = self.manager(origin)?;
            let credentials = auth::Credentials::of(request.headers())?;
            // Checked first against local state, so that guessing cannot load the leader.
            if credentials.user(&manager.store().snapshot()).is_err() {
                self.failures.count(client)?;
            }
            let state = self.node.distribution.current_state(&manager).await?;
            let user = credentials.user(&state)?;
            Context::new(self.node.distribution.clone(), &state, node, user, client)
        };
        let uri = request.uri();
        match Route::parse(request.method(), uri.path(), uri.query().unwrap_or_default())? {
            Route::Base => Ok(json(&serde_json::json!({}), None)),
            Route::Catalog(page) => Ok(listing::catalog(&context, &page)),
            Route::Repository(name, action) => self.act(&context, &name, action, request).await,
        }
    }

    async fn act(
        &self,
        context: &Context,
        name: &Name,
        action: Action,
        request: Request<Incoming>,
    ) -> Result<Reply, ApiError> {
        let repository = name.repository().to_owned();
        if action.writes() {
            access::check_write(&context.user, &repository)?;
        } else {
            access::check_read(&context.user, &repository)?;
        }
        let uploads = uploads::Uploads { context, sessions: &self.sessions, name };
        match action {
            Action::ListTags(page) => listing::tags(context, name, &page),
            Action::ListReferrers(query) => {
                let _permit = self.manifest_permits.acquire().await;
                listing::referrers(context, name, &query).await
            }
            Action::GetManifest(target) => pull::manifest(context, name, &target, request).await,
            Action::GetBlob(digest) => pull::blob(context, name, &digest, request).await,
            Action::PutManifest(target) => {
                manifests::put(context, &self.manifest_permits, name, target, request).await
            }
            Action::StartUpload(start) => uploads.start(start, request).await,
            Action::GetUpload(id) => uploads.status(&id),
            Action::PatchUpload(id) => uploads.patch(&id, request).await,
            Action::FinishUpload(id, digest) => uploads.finish(&id, digest, request).await,
            Action::CancelUpload(id) => uploads.cancel(&id).await,
            Action::DeleteManifest(Target::Tag(tag)) => {
                delete(context, CatalogChange::DeleteTag { repository, tag }).await
            }
            Action::DeleteManifest(Target::Digest(digest)) => {
                delete(context, CatalogChange::DeleteManifest { repository, digest }).await
            }
            Action::DeleteBlob(digest) => {
                delete(context, CatalogChange::DeleteBlob { repository, digest }).await
            }
        }
    }

    /// Returns this node's manager. The errors go to unauthenticated clients, so they have no details.
    fn manager(&self, origin: Origin) -> Result<(Arc<Manager>, NodeId), ApiError> {
        let not_ready =
            "this node is not ready: use another manager, or run `shoal info` on it for the cause";
        let message = match self.node.standing() {
            Standing::Active(snapshot) if snapshot.membership.role == Role::Worker => match origin {
                Origin::Port => {
                    "this node is not a manager: use the registry of a manager, or run `shoal node promote`"
                }
                Origin::Proxy => {
                    "this proxy runs on a worker, and only managers serve the registry: point the host's DNS records at \
                     managers, or run `shoal swarm update --edge-constraint node.role==manager`"
                }
            },
            Standing::Active(snapshot) => match snapshot.manager {
                Some(manager) => return Ok((manager, snapshot.membership.node)),
                None => not_ready,
            },
            Standing::Outside => {
                "this node is not a manager: run `shoal swarm init`, or use the registry of a manager"
            }
            Standing::Changing | Standing::Locked(_) | Standing::Trouble(_) => not_ready,
        };
        Err(ApiError::unavailable(message))
    }
}

async fn delete(context: &Context, change: CatalogChange) -> Result<Reply, ApiError> {
    context.change(change).await?;
    Ok(reply(StatusCode::ACCEPTED, Vec::new(), empty()))
}

#[cfg(test)]
fn seeded() -> proptest::test_runner::Config {
    proptest::test_runner::Config { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..Default::default() }
}
