//! A notification as plain text of bounded size.

use proto::model::{
    Timestamp,
    alert::{Incident, Notification, NotificationKind, NotifiedAlert},
};
use reqwest::Url;

const TITLE_BYTES_MAX: usize = 150;
const LINE_BYTES_MAX: usize = 500;
const LINK_BYTES_MAX: usize = 250;
/// The number of effects that are listed for one alert.
const EFFECTS_MAX: usize = 5;
const TRUNCATED: &str = "… see 'shoal alert ls --all'\n";

/// The parts of a message. The line breaks of the body are the only control characters.
pub(super) struct Text {
    pub title: String,
    pub body: String,
    /// The first alert's page in the dashboard.
    pub link: Option<String>,
}

impl Text {
    /// Omits lines of the body so that all parts together have at most `bytes_max` bytes.
    pub(super) fn new(notification: &Notification, bytes_max: usize) -> Self {
        let title = title(notification);
        let link = notification.alerts.first().and_then(|alert| link(notification, &alert.incident));
        let footer = format!("Cluster: {}", notification.cluster);
        let reserved = title.len() + link.as_ref().map_or(0, String::len) + footer.len() + TRUNCATED.len();
        let mut body = String::new();
        for next in notification.alerts.iter().flat_map(|alert| paragraph(notification.kind, alert)) {
            let next = line(&next, LINE_BYTES_MAX) + "\n";
            if reserved + body.len() + next.len() > bytes_max {
                body.push_str(TRUNCATED);
                break;
            }
            body.push_str(&next);
        }
        body.push_str(&footer);
        Self { title, body, link }
    }

    /// Appends the link, if there is one, on its own line.
    pub(super) fn with_link(&self, text: &str) -> String {
        match &self.link {
            Some(link) => format!("{text}\n{link}"),
            None => text.to_owned(),
        }
    }
}

pub(super) fn title(notification: &Notification) -> String {
    let names: Vec<&str> = notification.alerts.iter().map(|alert| alert.incident.name.as_str()).collect();
    line(&format!("{}: {}", label(notification.kind), names.join(", ")), TITLE_BYTES_MAX)
}

pub(super) fn label(kind: NotificationKind) -> &'static str {
    match kind {
        NotificationKind::Problem => "Problem",
        NotificationKind::Resolved => "Resolved",
        NotificationKind::Notice => "Notice",
        NotificationKind::Test => "Test",
    }
}

/// Returns the percent-encoded URL of an incident's page, if the dashboard has a public URL.
pub(super) fn link(notification: &Notification, incident: &Incident) -> Option<String> {
    let page = incident.page.trim_start_matches('/');
    let url = Url::parse(&format!("{}/{page}", notification.dashboard_url)).ok()?;
    Some(String::from(url)).filter(|url| url.len() <= LINK_BYTES_MAX)
}

/// Returns an alert's lines, followed by an empty one.
fn paragraph(kind: NotificationKind, alert: &NotifiedAlert) -> Vec<String> {
    let Incident { subject, reason, command, effects, .. } = &alert.incident;
    let started = rfc3339(alert.started_at);
    if kind == NotificationKind::Resolved {
        let end = alert.resolved_at.map(|at| format!(" to {}", rfc3339(at))).unwrap_or_default();
        return vec![format!("{subject} was: {reason}"), format!("From {started}{end}"), String::new()];
    }
    let mut lines = vec![format!("{subject}: {reason}")];
    lines.extend(effects.iter().take(EFFECTS_MAX).map(|it| format!("- {}: {}", it.subject, it.reason)));
    if effects.len() > EFFECTS_MAX {
        lines.push(format!("- and {} more", effects.len() - EFFECTS_MAX));
    }
    if kind == NotificationKind::Problem {
        lines.push(format!("Since: {started}"));
    }
    if !command.is_empty() {
        lines.push(format!("Next: {command}"));
    }
    lines.push(String::new());
    lines
}

pub(super) fn rfc3339(Timestamp(millis): Timestamp) -> String {
    jiff::Timestamp::from_second(millis / 1000).unwrap_or_default().to_string()
}

/// Replaces control characters, line separators and bidirectional overrides with spaces, and truncates.
pub(super) fn line(text: &str, bytes_max: usize) -> String {
    let is_control =
        |c: char| c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let mut line = text.replace(is_control, " ");
    if line.len() > bytes_max {
        line.truncate(line.floor_char_boundary(bytes_max - '…'.len_utf8()));
        line.push('…');
    }
    line
}
