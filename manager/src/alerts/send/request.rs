//! The HTTP request that each service expects. Names and reasons never become markup or mentions.

use super::{DeliveryError, text::Text, webhook};
use proto::model::alert::{ChannelKind, ChannelSpec, Notification, NotificationKind};
use reqwest::Url;
use serde_json::{Value, json};
use std::time::{SystemTime, UNIX_EPOCH};

/// Slack recommends 4,000 characters, Telegram allows 4,096, and ntfy turns over 4,096 bytes into an attachment.
const TEXT_BYTES_MAX: usize = 3900;
/// Discord allows 2,000 characters, including the code fence.
const DISCORD_BYTES_MAX: usize = 1980;
const DISCORD_SUPPRESS_EMBEDS: u32 = 1 << 2;

/// A POST or, without a body, a GET.
pub(super) struct Request {
    pub url: Url,
    pub headers: Vec<(&'static str, String)>,
    pub body: Option<String>,
}

pub(super) fn build(
    channel: &ChannelSpec,
    url: Url,
    notification: &Notification,
    now: SystemTime,
) -> Result<Request, DeliveryError> {
    let url = endpoint(channel.kind, url)?;
    Ok(match channel.kind {
        ChannelKind::Webhook => signed(url, channel, notification, now),
        ChannelKind::Slack => post_json(url, &slack(notification)),
        ChannelKind::Discord => post_json(url, &discord(notification)),
        ChannelKind::Telegram => post_json(url, &telegram(channel, notification)),
        ChannelKind::Ntfy => ntfy(url, notification),
        ChannelKind::Heartbeat => Request { url, headers: Vec::new(), body: None },
        ChannelKind::Smtp => unreachable!("mail is not sent over HTTP"),
    })
}

/// Checks and completes a channel's URL.
pub(super) fn endpoint(kind: ChannelKind, mut url: Url) -> Result<Url, DeliveryError> {
    let path = url.path().trim_end_matches('/').to_owned();
    match kind {
        // By default, Discord responds with a success even if it drops the message.
        ChannelKind::Discord if !url.query_pairs().any(|(key, _)| key == "wait") => {
            url.query_pairs_mut().append_pair("wait", "true");
        }
        ChannelKind::Telegram if !path.contains("/bot") => {
            return Err(DeliveryError::url("use https://api.telegram.org/botTOKEN"));
        }
        ChannelKind::Telegram => {
            url.set_path(&format!("{}/sendMessage", path.trim_end_matches("/sendMessage")))
        }
        ChannelKind::Ntfy if path.is_empty() => return Err(DeliveryError::url("use https://HOST/TOPIC")),
        ChannelKind::Ntfy => url.set_path(&path),
        _ => {}
    }
    Ok(url)
}

fn post_json(url: Url, body: &Value) -> Request {
    Request { url, headers: vec![("content-type", "application/json".into())], body: Some(body.to_string()) }
}

fn signed(url: Url, channel: &ChannelSpec, notification: &Notification, now: SystemTime) -> Request {
    let mut request = post_json(url, &webhook::body(notification));
    // This is the time of the attempt, because receivers reject old timestamps as replays.
    let seconds = now.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    request.headers.push(("webhook-id", notification.id.clone()));
    request.headers.push(("webhook-timestamp", seconds.to_string()));
    if let (Some(key), Some(body)) = (channel.signing_key(), &request.body) {
        request
            .headers
            .push(("webhook-signature", webhook::signature(&key, &notification.id, seconds, body)));
    }
    request
}

fn slack(notification: &Notification) -> Value {
    let text = Text::new(notification, TEXT_BYTES_MAX);
    let plain = text.with_link(&format!("{}\n{}", text.title, text.body));
    // Mentions and labeled links need angle brackets.
    let escaped = plain.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    json!({ "text": escaped, "mrkdwn": false, "unfurl_links": false, "unfurl_media": false })
}

fn discord(notification: &Notification) -> Value {
    let text = Text::new(notification, DISCORD_BYTES_MAX);
    // Markdown cannot be turned off. A code block has none, but it has no escape for backticks either.
    let plain = format!("{}\n{}", text.title, text.body).replace('`', "'");
    let content = text.with_link(&format!("```\n{plain}\n```"));
    json!({ "content": content, "allowed_mentions": { "parse": [] }, "flags": DISCORD_SUPPRESS_EMBEDS })
}

fn telegram(channel: &ChannelSpec, notification: &Notification) -> Value {
    let text = Text::new(notification, TEXT_BYTES_MAX);
    let plain = format!("{}\n{}", text.title, text.body);
    // Even without `parse_mode`, Telegram detects @mentions and /commands outside preformatted text.
    json!({
        "chat_id": channel.to.first(),
        "text": text.with_link(&plain),
        "entities": [{ "type": "pre", "offset": 0, "length": plain.encode_utf16().count() }],
        "link_preview_options": { "is_disabled": true },
    })
}

fn ntfy(mut url: Url, notification: &Notification) -> Request {
    let text = Text::new(notification, TEXT_BYTES_MAX);
    let is_critical = notification.alerts.iter().any(|alert| alert.incident.is_critical);
    // Unlike headers, query parameters can hold any text.
    url.query_pairs_mut().append_pair("title", &text.title);
    if is_critical && notification.kind != NotificationKind::Resolved {
        url.query_pairs_mut().append_pair("priority", "high");
    }
    if let Some(link) = &text.link {
        url.query_pairs_mut().append_pair("click", link);
    }
    Request {
        url,
        headers: vec![("content-type", "text/plain; charset=utf-8".into())],
        body: Some(text.body),
    }
}
