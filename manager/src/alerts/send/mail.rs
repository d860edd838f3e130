//! Sends a notification as a mail to each recipient that the server accepts.

use super::{
    DeliveryError,
    smtp::{self, SCHEME_ADVICE, Server},
    text::Text,
};
use crate::clock::system_time;
use lettre::{
    Message,
    message::{
        Mailbox,
        header::{ContentType, HeaderName, HeaderValue},
    },
};
use proto::model::alert::{ChannelSpec, Notification};
use reqwest::Url;
use std::time::Duration;
use tokio::time::timeout;

const TEXT_BYTES_MAX: usize = 64 << 10;
/// The wait for the reply to the data. A server may deliver before it replies, so an early retry would send a duplicate
/// (RFC 5321, 4.5.3.2.6).
const DATA_TIMEOUT: Duration = Duration::from_secs(600);

/// Makes one attempt. `step_timeout` limits the handshake, and then the envelope.
pub(super) async fn send(
    step_timeout: Duration,
    channel: &ChannelSpec,
    url: &Url,
    notification: &Notification,
) -> Result<(), DeliveryError> {
    let (server, (from, to)) = (Server::parse(url)?, envelope(channel)?);
    let data = compose(channel, notification)?.formatted();
    let mut session =
        timeout(step_timeout, server.connect(channel.ca_pem.clone())).await.map_err(|_| {
            DeliveryError::timeout(
                step_timeout,
                &format!("check that the managers can reach the mail server; {SCHEME_ADVICE}"),
            )
        })??;
    let stalled = |limit| DeliveryError::timeout(limit, "see the mail server's log");
    let codes = timeout(step_timeout, session.send_envelope(&from, &to))
        .await
        .map_err(|_| stalled(step_timeout))??;
    if codes.contains(&None) {
        timeout(DATA_TIMEOUT, session.send_data(&data)).await.map_err(|_| stalled(DATA_TIMEOUT))??;
    }
    session.quit().await;
    let rejected = Vec::from_iter(channel.to.iter().zip(codes).filter_map(|(to, code)| Some((to, code?))));
    rejection(&channel.to, &rejected).map_or(Ok(()), Err)
}

/// Parses the sender and the recipients.
pub(super) fn envelope(channel: &ChannelSpec) -> Result<(Mailbox, Vec<Mailbox>), DeliveryError> {
    let parse = |option: &str, text: &str| {
        text.parse::<Mailbox>().map_err(|_| {
            DeliveryError::permanent(format!(
                "{option}: `{text}` is not a mail address, such as eve@example.com"
            ))
        })
    };
    let to: Result<Vec<_>, _> = channel.to.iter().map(|to| parse("--to", to)).collect();
    Ok((parse("--from", &channel.from)?, to?))
}

fn compose(channel: &ChannelSpec, notification: &Notification) -> Result<Message, DeliveryError> {
    let (from, to) = envelope(channel)?;
    let text = Text::new(notification, TEXT_BYTES_MAX);
    let mut builder = Message::builder()
        .message_id(Some(format!("<{}@{}>", notification.id, from.email.domain())))
        .from(from)
        .date(system_time(notification.at))
        // lettre passes ASCII through, and a mail client would decode an encoded word in it (RFC 2047).
        .subject(text.title.replace("=?", "= ?"))
        // This suppresses automatic replies (RFC 3834).
        .raw_header(HeaderValue::new(
            HeaderName::new_from_ascii_str("Auto-Submitted"),
            "auto-generated".into(),
        ))
        .header(ContentType::TEXT_PLAIN);
    for recipient in to {
        builder = builder.to(recipient);
    }
    let built = builder.body(text.with_link(&text.body));
    built.map_err(|error| DeliveryError::permanent(format!("cannot compose the mail: {error}")))
}

/// Describes the recipients that the server rejected, each with its reply code. Returns `None` if there are none.
fn rejection(recipients: &[String], rejected: &[(&String, u16)]) -> Option<DeliveryError> {
    let advice = smtp::advice(rejected.first()?.1);
    let list = Vec::from_iter(rejected.iter().map(|(to, code)| format!("{to} with {code}"))).join(", ");
    let cause = format!("the mail server rejected {list}: {advice}");
    let error = match recipients.len() - rejected.len() {
        0 => DeliveryError::transient(cause),
        accepted => DeliveryError {
            remaining_recipients: rejected.iter().map(|&(to, _)| to.clone()).collect(),
            ..DeliveryError::transient(format!(
                "sent to {accepted} of {} recipients; {cause}",
                recipients.len()
            ))
        },
    };
    Some(DeliveryError { is_permanent: rejected.iter().all(|&(_, code)| code >= 500), ..error })
}
