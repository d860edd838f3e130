//! Sends a notification over SMTP.

use super::{DeliveryError, text::Text};
use crate::clock::system_time;
use lettre::{
    AsyncSmtpTransport, AsyncTransport, Message, Tokio1Executor,
    message::{
        Mailbox,
        header::{ContentType, HeaderName, HeaderValue},
    },
    transport::smtp::{
        self,
        authentication::Credentials,
        client::{Certificate, Tls, TlsParameters},
    },
};
use percent_encoding::percent_decode_str;
use proto::model::alert::{ChannelSpec, Notification};
use reqwest::Url;

const TEXT_BYTES_MAX: usize = 64 << 10;

/// A parsed `smtp://` or `smtps://` URL.
pub(super) struct Server {
    host: String,
    port: u16,
    security: Security,
    credentials: Option<Credentials>,
}

#[derive(PartialEq)]
enum Security {
    Implicit,
    StartTls,
    Off,
}

impl Server {
    pub(super) fn parse(url: &Url) -> Result<Self, DeliveryError> {
        let invalid =
            || DeliveryError::url("use smtps://HOST, smtp://HOST for STARTTLS, or smtp://HOST?tls=off");
        let (security, default_port) = match (url.scheme(), url.query()) {
            _ if url.path().len() > 1 || url.fragment().is_some() => return Err(invalid()),
            ("smtps", None) => (Security::Implicit, 465),
            ("smtp", None) => (Security::StartTls, 587),
            ("smtp", Some("tls=off")) => (Security::Off, 25),
            _ => return Err(invalid()),
        };
        let decode = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let credentials = match (url.username(), url.password()) {
            ("", None) => None,
            ("", Some(_)) | (_, None) => return Err(DeliveryError::url("specify both USER and PASSWORD")),
            _ if security == Security::Off => {
                return Err(DeliveryError::url("a password needs TLS, so remove it or tls=off"));
            }
            (user, Some(password)) => Some(Credentials::new(decode(user), decode(password))),
        };
        let host = url.host_str().ok_or_else(invalid)?.trim_matches(['[', ']']).to_owned();
        Ok(Self { host, port: url.port().unwrap_or(default_port), security, credentials })
    }

    pub(super) fn has_tls(&self) -> bool {
        self.security != Security::Off
    }

    /// Reads the system's roots from the disk.
    fn transport(self, ca_pem: &str) -> Result<AsyncSmtpTransport<Tokio1Executor>, smtp::Error> {
        let mut parameters = TlsParameters::builder(self.host.clone());
        if !ca_pem.is_empty() {
            parameters = parameters.add_root_certificate(Certificate::from_pem(ca_pem.as_bytes())?);
        }
        let tls = match self.security {
            Security::Implicit => Tls::Wrapper(parameters.build_rustls()?),
            Security::StartTls => Tls::Required(parameters.build_rustls()?),
            Security::Off => Tls::None,
        };
        let mut builder =
            AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(self.host).port(self.port).tls(tls);
        if let Some(credentials) = self.credentials {
            builder = builder.credentials(credentials);
        }
        Ok(builder.build())
    }
}

pub(super) async fn send(
    channel: &ChannelSpec,
    url: &Url,
    notification: &Notification,
) -> Result<(), DeliveryError> {
    let (server, ca_pem) = (Server::parse(url)?, channel.ca_pem.clone());
    let mail = compose(channel, notification)?;
    let built = tokio::task::spawn_blocking(move || server.transport(&ca_pem)).await;
    let transport = built.map_err(|error| DeliveryError::connection(&error))?.map_err(classify)?;
    transport.send(mail).await.map_err(classify)?;
    Ok(())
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

/// Omits the text of the server's reply, which can quote the credentials.
fn classify(error: smtp::Error) -> DeliveryError {
    match error.status().map(u16::from) {
        Some(code) => {
            let advice = match code {
                530..=539 => "check the channel's credentials",
                550..=559 => "check --from and --to, and that the server relays for them",
                _ => "see its log",
            };
            let cause = format!("the mail server responded with {code}: {advice}");
            DeliveryError { cause, retry_after: None, is_permanent: error.is_permanent() }
        }
        None if error.is_response() => {
            DeliveryError::transient("the response is not valid SMTP: check the channel's scheme and port")
        }
        None => DeliveryError::connection(&error),
    }
}
