//! Alert channels, and the notifications that are sent to them.

use super::{Name, Timestamp, name::NameError};
use crate::wire;
use base64::{Engine, engine::general_purpose::STANDARD};
use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// The default thresholds, in percent.
pub const DEFAULT_THRESHOLDS: wire::AlertThresholds =
    wire::AlertThresholds { disk: 85, memory: 90, cpu: 90, errors: 5 };

const URL_BYTES_MAX: usize = 2048;
const CA_BYTES_MAX: usize = 64 << 10;
const ADDRESS_BYTES_MAX: usize = 320;
const LIST_ITEMS_MAX: usize = 64;

/// The protocol of a channel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChannelKind {
    /// JSON, signed as in Standard Webhooks.
    Webhook,
    /// A Slack incoming webhook.
    Slack,
    /// A Discord webhook.
    Discord,
    /// The Telegram Bot API.
    Telegram,
    /// An ntfy topic.
    Ntfy,
    /// Mail.
    Smtp,
    /// A URL that the leader calls periodically. It gets no alerts.
    Heartbeat,
}

impl ChannelKind {
    /// All kinds.
    pub const ALL: [Self; 7] =
        [Self::Webhook, Self::Slack, Self::Discord, Self::Telegram, Self::Ntfy, Self::Smtp, Self::Heartbeat];

    /// Returns the value of `--type`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Webhook => "webhook",
            Self::Slack => "slack",
            Self::Discord => "discord",
            Self::Telegram => "telegram",
            Self::Ntfy => "ntfy",
            Self::Smtp => "smtp",
            Self::Heartbeat => "heartbeat",
        }
    }
}

impl fmt::Display for ChannelKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl FromStr for ChannelKind {
    type Err = ChannelError;

    fn from_str(text: &str) -> Result<Self, ChannelError> {
        let found = Self::ALL.into_iter().find(|kind| kind.as_str() == text);
        found.ok_or_else(|| ChannelError::Kind(text.chars().take(40).collect()))
    }
}

/// A receiver of alerts. `Debug` omits its credentials.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChannelSpec {
    /// Unique in the cluster.
    pub name: Name,
    /// The protocol.
    pub kind: ChannelKind,
    /// A credential. Only its scheme and size are checked here; the sender parses the rest.
    pub url: String,
    /// `NAME` or `PREFIX*`. Empty for all alerts.
    pub stacks: Vec<String>,
    /// The sender of mail, or empty.
    pub from: String,
    /// The recipients of mail, or one Telegram chat ID.
    pub to: Vec<String>,
    /// `whsec_` and Base64, or empty.
    pub signing_secret: String,
    /// Certificates that are trusted besides the system's roots, or empty.
    pub ca_pem: String,
}

/// Returns whether the patterns of a channel or user include a stack. Only an empty list includes objects outside stacks.
pub fn covers(patterns: &[String], stack: &str) -> bool {
    patterns.is_empty()
        || patterns.iter().any(|pattern| match pattern.strip_suffix('*') {
            Some(prefix) => stack.starts_with(prefix),
            None => pattern == stack,
        })
}

/// An invalid channel. It never contains the URL.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChannelError {
    /// The name or a stack pattern is invalid.
    #[error(transparent)]
    Name(#[from] NameError),
    /// The kind is unknown.
    #[error("`{0}` is not a channel type: use webhook, slack, discord, telegram, ntfy, smtp or heartbeat")]
    Kind(String),
    /// The URL does not suit the kind, which has this scheme.
    #[error("invalid channel URL: it must start with {0}s:// or {0}:// and a host, and have no spaces")]
    Url(&'static str),
    /// A required option is missing.
    #[error("a channel of type {0} needs {1}")]
    Missing(ChannelKind, &'static str),
    /// An option does not apply to the kind.
    #[error("a channel of type {0} does not take {1}")]
    Unexpected(ChannelKind, &'static str),
    /// A size exceeds its limit.
    #[error("{0} exceeds the limit of {1}")]
    TooLarge(&'static str, usize),
    /// A sender or recipient is invalid.
    #[error("--from and --to must have 1 to {ADDRESS_BYTES_MAX} bytes, and no control characters")]
    Address,
    /// The signing secret is invalid.
    #[error("invalid signing secret: use `whsec_` and the Base64 of 24 to 64 bytes")]
    SigningSecret,
}

impl ChannelSpec {
    /// Returns the decoded signing secret, if there is one.
    pub fn signing_key(&self) -> Option<Vec<u8>> {
        STANDARD.decode(self.signing_secret.strip_prefix("whsec_")?).ok()
    }

    fn check_options(&self) -> Result<(), ChannelError> {
        let kind = self.kind;
        let is_mail = kind == ChannelKind::Smtp;
        let has_recipients = is_mail || kind == ChannelKind::Telegram;
        for (option, is_given, is_allowed, is_required) in [
            ("--from", !self.from.is_empty(), is_mail, is_mail),
            ("--to", !self.to.is_empty(), has_recipients, has_recipients),
            ("more than one --to", self.to.len() > 1, is_mail, false),
            ("--stack", !self.stacks.is_empty(), kind != ChannelKind::Heartbeat, false),
            ("a signing secret", !self.signing_secret.is_empty(), kind == ChannelKind::Webhook, false),
        ] {
            if is_given && !is_allowed {
                return Err(ChannelError::Unexpected(kind, option));
            }
            if is_required && !is_given {
                return Err(ChannelError::Missing(kind, option));
            }
        }
        Ok(())
    }

    fn check_values(&self) -> Result<(), ChannelError> {
        for (what, size, limit) in [
            ("the URL's length", self.url.len(), URL_BYTES_MAX),
            ("the CA file's size in bytes", self.ca_pem.len(), CA_BYTES_MAX),
            ("the number of stacks", self.stacks.len(), LIST_ITEMS_MAX),
            ("the number of recipients", self.to.len(), LIST_ITEMS_MAX),
        ] {
            if size > limit {
                return Err(ChannelError::TooLarge(what, limit));
            }
        }
        let expected = if self.kind == ChannelKind::Smtp { "smtp" } else { "http" };
        let (scheme, rest) = self.url.split_once("://").unwrap_or_default();
        if scheme.strip_suffix('s').unwrap_or(scheme) != expected
            || rest.is_empty()
            || rest.starts_with('/')
            || rest.contains(|c: char| c.is_whitespace() || c.is_control())
        {
            return Err(ChannelError::Url(expected));
        }
        for pattern in &self.stacks {
            pattern.strip_suffix('*').filter(|it| !it.is_empty()).unwrap_or(pattern).parse::<Name>()?;
        }
        let is_bad = |text: &str| text.len() > ADDRESS_BYTES_MAX || text.contains(char::is_control);
        if is_bad(&self.from) || self.to.iter().any(|to| to.is_empty() || is_bad(to)) {
            return Err(ChannelError::Address);
        }
        let has_key = self.signing_key().is_some_and(|key| (24..=64).contains(&key.len()));
        if has_key || self.signing_secret.is_empty() { Ok(()) } else { Err(ChannelError::SigningSecret) }
    }
}

impl TryFrom<wire::CreateAlertChannelRequest> for ChannelSpec {
    type Error = ChannelError;

    fn try_from(request: wire::CreateAlertChannelRequest) -> Result<Self, ChannelError> {
        let channel = request.channel.unwrap_or_default();
        let spec = Self {
            name: Name::short(&channel.name)?,
            kind: channel.kind.parse()?,
            url: request.url,
            stacks: channel.stacks,
            from: channel.from,
            to: channel.to,
            signing_secret: request.signing_secret,
            ca_pem: request.ca_pem,
        };
        spec.check_options()?;
        spec.check_values()?;
        Ok(spec)
    }
}

impl fmt::Debug for ChannelSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ChannelSpec")
            .field("name", &self.name)
            .field("kind", &self.kind)
            .finish_non_exhaustive()
    }
}

/// What a notification reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum NotificationKind {
    /// Incidents began, or have lasted another day.
    Problem,
    /// Incidents ended.
    Resolved,
    /// Single events, which have no recovery.
    Notice,
    /// `alert channel test`, or a heartbeat.
    Test,
}

/// One message to one channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notification {
    /// Letters, digits and `-`. It is the same in each retry, so that receivers can drop duplicates.
    pub id: String,
    /// What it reports.
    pub kind: NotificationKind,
    /// When it was created.
    pub at: Timestamp,
    /// The cluster's ID.
    pub cluster: String,
    /// The dashboard's public URL without a trailing slash, or empty.
    pub dashboard_url: String,
    /// At least one alert, critical ones first. A test has one, named after the channel.
    pub alerts: Vec<NotifiedAlert>,
}

/// An alert in a notification.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct NotifiedAlert {
    /// The ID in `alert ls`, which a problem shares with its recovery.
    pub id: String,
    /// When the incident was first observed.
    pub started_at: Timestamp,
    /// When it ended.
    pub resolved_at: Option<Timestamp>,
    /// The part of the incident that the channel may see.
    pub incident: Incident,
}

/// The stored form of [`wire::Incident`].
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Incident {
    /// `KIND/NAME`, such as `node/w1`.
    pub subject: String,
    /// The object's name.
    pub name: String,
    /// Empty for an object outside stacks.
    pub stack: String,
    /// What is wrong.
    pub reason: String,
    /// The next step, or empty.
    pub command: String,
    /// Whether users or data are affected.
    pub is_critical: bool,
    /// A path in the dashboard, or empty.
    pub page: String,
    /// Identifies a single event. Empty for a lasting problem.
    pub occurrence: String,
    /// The problems that this one causes.
    pub effects: Vec<Incident>,
}

/// Introduces the output of a hook, a probe or a backup command in an error. Alerts leave the cluster, so they end before it.
pub const OUTPUT_MARK: &str = "; output: ";

/// Cuts an error off at [`OUTPUT_MARK`].
pub fn remove_output(error: &mut String) {
    error.truncate(error.find(OUTPUT_MARK).unwrap_or(error.len()));
}

impl From<wire::Incident> for Incident {
    fn from(mut incident: wire::Incident) -> Self {
        remove_output(&mut incident.reason);
        Self {
            subject: incident.subject,
            name: incident.name,
            stack: incident.stack,
            reason: incident.reason,
            command: incident.command,
            is_critical: incident.is_critical,
            page: incident.page,
            occurrence: incident.occurrence,
            effects: incident.effects.into_iter().map(Self::from).collect(),
        }
    }
}

impl From<Incident> for wire::Incident {
    fn from(incident: Incident) -> Self {
        Self {
            subject: incident.subject,
            name: incident.name,
            stack: incident.stack,
            reason: incident.reason,
            command: incident.command,
            is_critical: incident.is_critical,
            page: incident.page,
            occurrence: incident.occurrence,
            effects: incident.effects.into_iter().map(Self::from).collect(),
            restore_from: String::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(kind: &str, url: &str, stacks: &[&str], to: &[&str]) -> Result<ChannelSpec, ChannelError> {
        let channel = wire::AlertChannel {
            name: "ops".into(),
            kind: kind.into(),
            stacks: stacks.iter().map(ToString::to_string).collect(),
            to: to.iter().map(ToString::to_string).collect(),
            ..Default::default()
        };
        wire::CreateAlertChannelRequest { channel: Some(channel), url: url.into(), ..Default::default() }
            .try_into()
    }

    const URL: &str = "https://example.com/hunter2";

    #[test]
    fn an_incident_has_the_cause_without_the_output() {
        let effect =
            wire::Incident { reason: format!("exit code 1{OUTPUT_MARK}hunter2"), ..Default::default() };
        let incident = Incident::from(wire::Incident { effects: vec![effect.clone()], ..effect });
        assert_eq!([&incident.reason, &incident.effects[0].reason], ["exit code 1"; 2]);
    }

    #[test]
    fn debug_output_omits_the_url() {
        assert!(!format!("{:?}", parse("slack", URL, &[], &[]).unwrap()).contains("hunter2"));
    }

    #[test]
    fn options_must_suit_the_kind() {
        use {ChannelError::*, ChannelKind::*};
        assert_eq!(parse("telegram", URL, &[], &[]), Err(Missing(Telegram, "--to")));
        assert_eq!(parse("slack", URL, &[], &["a"]), Err(Unexpected(Slack, "--to")));
        assert_eq!(parse("heartbeat", URL, &["shop"], &[]), Err(Unexpected(Heartbeat, "--stack")));
        assert_eq!(parse("telegram", URL, &[], &["1\r\n"]), Err(Address));
        for url in ["", "example.com", "https://", "smtp://example.com", "https://example.com/a b"] {
            assert_eq!(parse("ntfy", url, &[], &[]), Err(Url("http")), "{url}");
        }
    }

    #[test]
    fn stack_patterns_never_cover_objects_outside_stacks() {
        let spec = parse("ntfy", URL, &["shop", "pr-*"], &[]).unwrap();
        assert_eq!(
            ["shop", "pr-1", "shop2", ""].map(|it| covers(&spec.stacks, it)),
            [true, true, false, false]
        );
        assert!(parse("ntfy", URL, &["*"], &[]).is_err());
    }
}
