//! An SMTP session. lettre's transport neither reports rejected recipients nor has a timeout for each step.

use super::{DeliveryError, ehlo};
use lettre::{
    message::Mailbox,
    transport::smtp::{
        Error as SmtpError,
        authentication::{Credentials, DEFAULT_MECHANISMS},
        client::{AsyncSmtpConnection, Certificate, TlsParameters},
        commands::{Data, Mail, Rcpt},
        extension::{Extension, MailBodyParameter, MailParameter},
        response::{Response, Severity},
    },
};
use percent_encoding::percent_decode_str;
use reqwest::Url;
use std::{error::Error, io, time::Duration};
use tokio::{task::spawn_blocking, time::timeout};

pub(super) const SCHEME_ADVICE: &str =
    "use smtps:// for implicit TLS (port 465), and smtp:// for STARTTLS (port 587)";
const QUIT_TIMEOUT: Duration = Duration::from_secs(2);
/// The reply with which a server closes the connection, after any command.
const CLOSING: u16 = 421;

/// A connection that is ready for a mail.
pub(super) struct Session(AsyncSmtpConnection);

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

    /// Connects, negotiates TLS and authenticates.
    pub(super) async fn connect(self, ca_pem: String) -> Result<Session, DeliveryError> {
        let (host, port, has_tls) = (self.host.clone(), self.port, self.has_tls());
        let prepare = move || (ehlo::client_id(&host, port), has_tls.then(|| tls_parameters(&host, &ca_pem)));
        let (client_id, tls) =
            spawn_blocking(prepare).await.map_err(|error| DeliveryError::connection(&error))?;
        let client_id = client_id.map_err(|error| DeliveryError::connection(&error))?;
        let tls = tls.transpose().map_err(classify)?;
        let (implicit, starttls) =
            if self.security == Security::Implicit { (tls, None) } else { (None, tls) };
        let mut connection =
            AsyncSmtpConnection::connect_tokio1((self.host, port), None, &client_id, implicit, None)
                .await
                .map_err(classify)?;
        if let Some(tls) = starttls {
            connection.starttls(tls, &client_id).await.map_err(classify)?;
        }
        if let Some(credentials) = &self.credentials {
            connection.auth(DEFAULT_MECHANISMS, credentials).await.map_err(classify)?;
        }
        Ok(Session(connection))
    }
}

impl Session {
    /// Returns, for each recipient, the code of its rejection or `None` (RFC 5321, 3.3).
    pub(super) async fn send_envelope(
        &mut self,
        from: &Mailbox,
        to: &[Mailbox],
    ) -> Result<Vec<Option<u16>>, DeliveryError> {
        // The rest of a mail is encoded as ASCII.
        let is_ascii =
            to.iter().chain([from]).all(|it| it.email.user().is_ascii() && it.email.domain().is_ascii());
        let parameters = if is_ascii {
            Vec::new()
        } else if self.0.server_info().supports_feature(Extension::SmtpUtfEight) {
            vec![MailParameter::SmtpUtfEight, MailParameter::Body(MailBodyParameter::EightBitMime)]
        } else {
            return Err(DeliveryError::permanent(
                "the mail server lacks SMTPUTF8: use ASCII addresses in --from and --to",
            ));
        };
        self.0.command(Mail::new(Some(from.email.clone()), parameters)).await.map_err(classify)?;
        let mut codes = Vec::new();
        for recipient in to {
            let Err(error) = self.0.command(Rcpt::new(recipient.email.clone(), Vec::new())).await else {
                codes.push(None);
                continue;
            };
            match error.status().map(u16::from) {
                None | Some(CLOSING) => return Err(classify(error)),
                code => codes.push(code),
            }
        }
        Ok(codes)
    }

    /// Sends the mail, and waits until the server has accepted it.
    pub(super) async fn send_data(&mut self, data: &[u8]) -> Result<(), DeliveryError> {
        expect_reply(self.0.command(Data).await, Severity::PositiveIntermediate)?;
        expect_reply(self.0.message(data).await, Severity::PositiveCompletion)
    }

    /// Closes the connection. A failure does not change the outcome of the mail.
    pub(super) async fn quit(mut self) {
        let _ = timeout(QUIT_TIMEOUT, self.0.abort()).await;
    }
}

/// Reads the system's roots from the disk.
fn tls_parameters(host: &str, ca_pem: &str) -> Result<TlsParameters, SmtpError> {
    let mut parameters = TlsParameters::builder(host.to_owned());
    if !ca_pem.is_empty() {
        parameters = parameters.add_root_certificate(Certificate::from_pem(ca_pem.as_bytes())?);
    }
    parameters.build_rustls()
}

fn expect_reply(reply: Result<Response, SmtpError>, severity: Severity) -> Result<(), DeliveryError> {
    let code = reply.map_err(classify)?.code();
    if code.severity == severity { Ok(()) } else { Err(reply_error(code.into())) }
}

fn classify(error: SmtpError) -> DeliveryError {
    match error.status() {
        Some(code) => reply_error(code.into()),
        None if error.is_response() => {
            DeliveryError::transient(format!("the response is not valid SMTP: {SCHEME_ADVICE}"))
        }
        None if is_plaintext(&error) => {
            DeliveryError::transient(format!("the response is not TLS: {SCHEME_ADVICE}"))
        }
        None => DeliveryError::connection(&error),
    }
}

/// Omits the text of the server's reply, which can quote the credentials.
fn reply_error(code: u16) -> DeliveryError {
    let cause = format!("the mail server responded with {code}: {}", advice(code));
    DeliveryError { is_permanent: code >= 500, ..DeliveryError::transient(cause) }
}

/// Returns the next step after a negative reply.
pub(super) fn advice(code: u16) -> &'static str {
    match code {
        530..=539 => "check the channel's credentials",
        550..=559 => "check --from and --to, and that the server relays for them",
        _ => "see its log",
    }
}

/// Returns whether a TLS handshake failed because the server does not speak TLS.
fn is_plaintext(error: &(dyn Error + 'static)) -> bool {
    let tls = error.downcast_ref::<io::Error>().and_then(|it| it.get_ref()?.downcast_ref::<rustls::Error>());
    matches!(tls, Some(rustls::Error::InvalidMessage(_))) || error.source().is_some_and(is_plaintext)
}
