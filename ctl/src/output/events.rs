//! Events, a line each.

use super::{
    quote,
    template::{self, FormatError, Parsed, Target},
};
use crate::error::CliError;
use docker_core::{event::Event, times::rfc3339_nanos, version::ApiVersion};
use proto::wire::ClusterEvent;

/// How events are shown.
pub enum Style {
    /// As docker's client shows them.
    Text,
    /// As docker's API tells them.
    Json,
    /// What a template makes of each.
    Template(Parsed),
}

impl Style {
    /// Decides by `--format`.
    pub fn new(format: Option<&str>) -> Result<Style, FormatError> {
        Ok(match format {
            None => Style::Text,
            Some("json") => Style::Json,
            Some(source) => Style::Template(template::parse(source, Target::Object)?),
        })
    }

    /// The line for an event.
    pub fn line(&self, event: ClusterEvent, at_ms: i64) -> Result<String, CliError> {
        let event = Event::new(event, at_ms, ApiVersion::NEWEST);
        Ok(match self {
            Style::Text => text(&event, at_ms),
            Style::Json => serde_json::to_string(&event)?,
            Style::Template(template) => template::render(template, &event)?,
        })
    }
}

fn text(event: &Event, at_ms: i64) -> String {
    let time = rfc3339_nanos(at_ms.saturating_mul(1_000_000));
    let attributes: Vec<String> =
        event.actor.attributes.iter().map(|(name, value)| format!("{name}={value}")).collect();
    quote::escaped(&format!(
        "{time} {} {} {} ({})",
        event.kind,
        event.action,
        event.actor.id,
        attributes.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_a_line_of_text_json_or_what_a_template_says() {
        let attributes = [("name", "web"), ("replicas.new", "3"), ("replicas.old", "1")];
        let event = ClusterEvent {
            r#type: "service".into(),
            action: "update".into(),
            id: "abc".into(),
            attributes: attributes.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
        };
        let line = |format| Style::new(format).unwrap().line(event.clone(), 1_700_000_000_120).unwrap();
        assert_eq!(
            line(None),
            "2023-11-14T22:13:20.120000000Z service update abc (name=web, replicas.new=3, replicas.old=1)"
        );
        assert!(line(Some("json")).starts_with(r#"{"Type":"service","Action":"update","Actor":{"ID":"abc""#));
        assert_eq!(line(Some("{{.Type}} {{.Actor.Attributes.name}}")), "service web");
    }
}
