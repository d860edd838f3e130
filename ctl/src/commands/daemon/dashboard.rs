//! Connects the dashboard's pages to the daemon that hosts them.

use crate::commands::dashboard::cli;
use ::daemon::{DashboardAccess, DashboardHandler};
use futures::future::BoxFuture;
use std::{net::IpAddr, sync::Arc};
use tonic::{Status, transport::Channel};

struct Hosted(DashboardAccess);

/// Returns the handler for the connections of edge proxies.
pub(super) fn handler() -> DashboardHandler {
    Arc::new(|stream, access| web::serve_hosted(stream, Arc::new(Hosted(access)), cli()))
}

impl web::Hosting for Hosted {
    fn host(&self) -> &str {
        self.0.host()
    }

    fn cookie_key(&self) -> [u8; 32] {
        self.0.cookie_key()
    }

    fn log_in<'a>(&'a self, token: &'a str, client: IpAddr) -> BoxFuture<'a, Result<String, Status>> {
        Box::pin(self.0.log_in(token, client))
    }

    fn redeem<'a>(&'a self, code: &'a str, client: IpAddr) -> BoxFuture<'a, Result<String, Status>> {
        Box::pin(self.0.redeem(code, client))
    }

    fn notify_push<'a>(&'a self, secret: &'a str, client: IpAddr) -> BoxFuture<'a, Result<(), Status>> {
        Box::pin(self.0.notify_push(secret, client))
    }

    fn channel(&self, credential: &str, client: IpAddr) -> Result<Channel, Status> {
        self.0.channel(credential, client)
    }
}
