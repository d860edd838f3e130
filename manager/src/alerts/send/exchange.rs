//! Sends an HTTP request and classifies the response. Errors omit the response body, which can quote the URL.

use super::{DeliveryError, request::Request};
use http::header::RETRY_AFTER;
use proto::model::alert::{ChannelKind, ChannelSpec};
use reqwest::{Client, Response};
use serde_json::Value;
use std::time::{Duration, SystemTime};

const RETRY_AFTER_MAX: Duration = Duration::from_secs(3600);
const BODY_BYTES_MAX: usize = 16 << 10;

pub(super) async fn send(channel: &ChannelSpec, request: Request) -> Result<(), DeliveryError> {
    let ca_pem = Some(channel.ca_pem.clone()).filter(|pem| !pem.is_empty());
    let built = tokio::task::spawn_blocking(move || client(ca_pem.as_deref())).await;
    let client = built.map_err(|error| DeliveryError::connection(&error))??;
    // The client turns the URL's user and password into basic authentication.
    let mut builder = match request.body {
        Some(body) => client.post(request.url).body(body),
        None => client.get(request.url),
    };
    for (name, value) in request.headers {
        builder = builder.header(name, value);
    }
    let response = builder.send().await.map_err(|error| DeliveryError::connection(&error.without_url()))?;
    if response.status().is_success() { Ok(()) } else { Err(rejection(channel.kind, response).await) }
}

fn client(ca_pem: Option<&str>) -> Result<Client, DeliveryError> {
    let builder = acme::client_builder(ca_pem).map_err(|error| DeliveryError::ca_file(&error))?;
    let builder = builder.user_agent(concat!("shoal/", env!("CARGO_PKG_VERSION")));
    builder.build().map_err(|error| DeliveryError::connection(&error))
}

async fn rejection(kind: ChannelKind, response: Response) -> DeliveryError {
    let status = response.status();
    let (is_permanent, advice) = match status.as_u16() {
        408 | 425 | 429 | 500.. => (false, ""),
        300..=399 => (true, ": redirects are not followed, so check the channel's URL"),
        400 | 403 if kind == ChannelKind::Telegram => {
            (true, ": check --to, and that the bot is in that chat")
        }
        401 | 403 => (true, ": check the channel's credentials"),
        _ => (true, ": check the channel's type and URL"),
    };
    let mut delay = response
        .headers()
        .get(RETRY_AFTER)
        .and_then(|value| acme::parse_retry_after(value, SystemTime::now()));
    if status.as_u16() == 429 {
        delay = delay.max(delay_in_body(response).await);
    }
    DeliveryError {
        cause: format!("the receiver responded with {status}{advice}"),
        retry_after: delay.map(|delay| delay.min(RETRY_AFTER_MAX)),
        is_permanent,
        remaining_recipients: Vec::new(),
    }
}

/// Reads Discord's `retry_after` or Telegram's `parameters.retry_after`, both in seconds.
async fn delay_in_body(mut response: Response) -> Option<Duration> {
    let mut body = Vec::new();
    while body.len() < BODY_BYTES_MAX {
        let Some(chunk) = response.chunk().await.ok()? else { break };
        body.extend_from_slice(&chunk);
    }
    let json: Value = serde_json::from_slice(&body).ok()?;
    let seconds = json.get("parameters").unwrap_or(&json)["retry_after"].as_f64()?;
    Duration::try_from_secs_f64(seconds).ok()
}
