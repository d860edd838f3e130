//! Delivers one notification to one channel. Queues and retries are the caller's.

mod ehlo;
mod error;
mod exchange;
mod mail;
mod request;
mod smtp;
#[cfg(test)]
pub(super) mod tests;
mod text;
mod webhook;

pub use error::DeliveryError;

use futures::future::BoxFuture;
use proto::model::alert::{ChannelKind, ChannelSpec, Notification};
use reqwest::Url;
use std::time::{Duration, SystemTime};

/// The time for an HTTP request, from name resolution to the response.
const HTTP_TIMEOUT: Duration = Duration::from_secs(10);
/// The time for each step before a mail's data. Mail servers delay their greeting on purpose, and look clients up in DNS.
const SMTP_STEP_TIMEOUT: Duration = Duration::from_secs(30);

/// Rejects a channel whose URL, addresses or CA certificates cannot work. It does not connect.
pub fn check(channel: &ChannelSpec) -> Result<(), DeliveryError> {
    let url = parse_url(channel)?;
    let has_tls = if channel.kind == ChannelKind::Smtp {
        mail::envelope(channel)?;
        smtp::Server::parse(&url)?.has_tls()
    } else {
        request::endpoint(channel.kind, url)?.scheme() == "https"
    };
    match channel.ca_pem.as_str() {
        "" => Ok(()),
        pem if has_tls => acme::check_ca_pem(pem).map_err(|error| DeliveryError::ca_file(&error)),
        _ => Err(DeliveryError::permanent("--ca-file needs a URL with TLS")),
    }
}

/// Makes one attempt of at most 10 seconds, or about 11 minutes for a mail. A heartbeat channel ignores the notification.
pub fn send(
    channel: &ChannelSpec,
    notification: &Notification,
) -> BoxFuture<'static, Result<(), DeliveryError>> {
    let timeout = if channel.kind == ChannelKind::Smtp { SMTP_STEP_TIMEOUT } else { HTTP_TIMEOUT };
    Box::pin(send_within(timeout, channel.clone(), notification.clone()))
}

async fn send_within(
    timeout: Duration,
    channel: ChannelSpec,
    notification: Notification,
) -> Result<(), DeliveryError> {
    let url = parse_url(&channel)?;
    if channel.kind == ChannelKind::Smtp {
        return Box::pin(mail::send(timeout, &channel, &url, &notification)).await;
    }
    let request = request::build(&channel, url, &notification, SystemTime::now())?;
    let outcome = tokio::time::timeout(timeout, Box::pin(exchange::send(&channel, request))).await;
    outcome.map_err(|_| DeliveryError::timeout(timeout, "check that the managers can reach the receiver"))?
}

fn parse_url(channel: &ChannelSpec) -> Result<Url, DeliveryError> {
    // The parser's errors are fixed strings.
    Url::parse(&channel.url).map_err(|error| {
        DeliveryError::url(&format!("{error}; special characters in a password must be percent-encoded"))
    })
}
