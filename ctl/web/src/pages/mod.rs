//! The pages. In each module, `load` calls the API and passes the responses to pure views.

mod alerts;
mod audit;
mod builds;
mod certificates;
mod charts;
pub mod deploy;
mod events;
pub mod follow;
mod images;
mod jobs;
pub mod login;
mod logs;
mod networks;
mod node;
mod node_loss;
mod nodes;
mod overview;
pub mod releases;
mod route;
mod routes;
mod secrets;
mod service;
mod services;
mod stack_data;
mod stack_source;
mod stacks;
mod task;
mod tasks;
mod users;
mod volumes;

use crate::{
    api::{self, Api},
    auth::Session,
    load::Load,
    now_ms,
    page::{Page, RouteTab},
    params::Params,
    ui::{Context, format::sentence, layout},
    wording::Wording,
};
use futures::{FutureExt, future::BoxFuture};
use maud::Html;
use proto::wire::{Incident, PayloadKind};
use std::{
    future::ready,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tonic::{Code, Status};

/// A page that a user has opened.
pub struct Visit {
    pub session: Session,
    pub page: Page,
    pub params: Params,
    pub wording: Arc<dyn Wording>,
    /// Whether `GetCaller` has succeeded in the latest rendering.
    has_quorum: AtomicBool,
}

pub struct Rendered {
    /// The content of `#app`.
    pub app: Html,
    /// The error that the content shows in place of the page.
    pub rejection: Option<Status>,
}

impl Visit {
    pub fn new(session: Session, page: Page, params: Params, wording: Arc<dyn Wording>) -> Self {
        Self { session, page, params, wording, has_quorum: AtomicBool::new(false) }
    }

    /// Returns the error for a rendering that takes too long.
    pub fn timed_out(&self) -> Status {
        timeout_error(self.has_quorum.load(Ordering::Relaxed))
    }

    /// Renders the current state. Fails if that is unknown.
    pub fn render(&self, measured: Load, timeout: Duration) -> BoxFuture<'_, Result<Rendered, Status>> {
        let rendering = tokio::time::timeout(timeout, self.fetch_and_render(measured));
        rendering.map(|outcome| outcome.map_err(|_| self.timed_out())?).boxed()
    }

    async fn fetch_and_render(&self, measured: Load) -> Result<Rendered, Status> {
        self.has_quorum.store(false, Ordering::Relaxed);
        let (api, caller) = self.session.connect().await?;
        self.has_quorum.store(true, Ordering::Relaxed);
        let (page, params, wording) = (self.page.clone(), self.params.clone(), self.wording.clone());
        let incidents = incidents(&api, &page).await?;
        let cx = Context { page, params, caller, now_ms: now_ms(), incidents, wording };
        let (content, rejection) = match load(&api, &cx, &measured).await {
            Ok(content) => (content, None),
            Err(error) if api::is_rejection(&error) => {
                let title =
                    if error.code() == Code::PermissionDenied { "Permission denied" } else { "Not found" };
                (layout::placeholder(&cx.page, title, &sentence(api::describe(&error))), Some(error))
            }
            Err(error) => return Err(error),
        };
        Ok(Rendered { app: layout::app(&cx.page, Some(&cx.caller), content), rejection })
    }
}

/// Returns the incidents for a page that shows the health of objects. The overview and a node's page run the checks themselves.
async fn incidents(api: &Api, page: &Page) -> Result<Vec<Incident>, Status> {
    match page {
        Page::Alerts
        | Page::Services
        | Page::Service(..)
        | Page::Stacks
        | Page::Stack(_)
        | Page::StackLogs(_)
        | Page::StackSource(_)
        | Page::Route(_, RouteTab::Overview) => {
            Ok(health::Status::of(&health::observe(api.0.clone()).await?, now_ms()).incidents())
        }
        _ => Ok(Vec::new()),
    }
}

fn timeout_error(has_quorum: bool) -> Status {
    if has_quorum {
        Status::internal("the cluster is reachable, but this page's data takes too long to load")
    } else {
        Status::deadline_exceeded("it does not respond")
    }
}

fn load<'a>(api: &'a Api, cx: &'a Context, measured: &'a Load) -> BoxFuture<'a, Result<Html, Status>> {
    match &cx.page {
        page if !cx.caller.may_open(page) => {
            let reason =
                format!("your role ({}) cannot open this page: ask an admin for access", cx.caller.access());
            ready(Err(Status::permission_denied(reason))).boxed()
        }
        Page::Overview => overview::load(api, cx, measured).boxed(),
        Page::Alerts => alerts::load(api, cx).boxed(),
        Page::Services => services::load(api, cx).boxed(),
        Page::Service(name, tab) => service::load(api, cx, name, *tab, measured).boxed(),
        Page::Task(id, tab) => task::load(api, cx, id, *tab).boxed(),
        Page::Stacks => stacks::load(api, cx).boxed(),
        Page::Stack(name) | Page::StackLogs(name) | Page::StackSource(name) => {
            stacks::load_one(api, cx, name).boxed()
        }
        Page::Deploy => deploy::load(api, cx).boxed(),
        Page::Follow => follow::load(api, cx).boxed(),
        Page::Jobs => jobs::load(api, cx).boxed(),
        Page::Nodes => nodes::load(api, cx, measured).boxed(),
        Page::Node(id) => node::load(api, cx, id, measured).boxed(),
        Page::Routes => routes::load(api, cx).boxed(),
        Page::Route(host, tab) => route::load(api, cx, host, *tab, measured).boxed(),
        Page::Certificates => certificates::load(api, cx).boxed(),
        Page::Networks => networks::load(api, cx).boxed(),
        Page::Volumes => volumes::load(api, cx).boxed(),
        Page::Secrets => secrets::load(api, cx, PayloadKind::Secret).boxed(),
        Page::Configs => secrets::load(api, cx, PayloadKind::Config).boxed(),
        Page::Images => images::load(api, cx).boxed(),
        Page::Builds => builds::load(api, cx).boxed(),
        Page::Users => users::load(api, cx).boxed(),
        Page::Events => events::load(api, cx).boxed(),
        Page::Audit => audit::load(api, cx).boxed(),
    }
}

#[cfg(test)]
mod tests {
    use super::timeout_error;
    use crate::live::outage;

    #[test]
    fn a_slow_page_does_not_blame_the_quorum() {
        assert!(!outage(&timeout_error(true)).contains("quorum"));
        assert!(outage(&timeout_error(false)).contains("quorum"));
    }
}
