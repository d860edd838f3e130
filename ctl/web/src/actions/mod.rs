//! Changes to the cluster. A button opens a dialog with the equivalent command, whose form applies the change.

mod apply;
mod catalog;

use crate::{api::Api, http::response::Response, page::Page, params::Params, ui};
pub use catalog::Kind;
use maud::{Markup, html};
use tonic::Status;

/// A change to one object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Action {
    pub kind: Kind,
    /// The object's name or ID, as a command takes it.
    pub target: String,
    /// The object's name for display.
    pub name: String,
    /// The replica count to scale to.
    pub replicas: Option<u32>,
    /// The revision or release to roll back to; by default the previous one.
    pub to: Option<u64>,
    /// The newest revision or release that the user saw. A rollback or promotion fails if there is a newer one.
    pub seen: Option<u64>,
}

impl Action {
    pub fn new(kind: Kind, target: &str) -> Self {
        Self {
            kind,
            target: target.to_owned(),
            name: target.to_owned(),
            replicas: None,
            to: None,
            seen: None,
        }
    }

    pub fn parse(kind: &str, params: &Params) -> Result<Self, Status> {
        let kind = Kind::parse(kind).ok_or_else(|| Status::not_found("there is no such action"))?;
        let (target, name) = match (params.get("target"), params.get("name")) {
            ("", _) => return Err(Status::invalid_argument("the action has no target: reload the page")),
            (target, "") => (target.to_owned(), target.to_owned()),
            (target, name) => (target.to_owned(), name.to_owned()),
        };
        let (replicas, to, seen) = (params.number("replicas")?, params.number("to")?, params.number("seen")?);
        Ok(Self { kind, target, name, replicas, to, seen })
    }

    fn url(&self) -> String {
        let mut params = Params::default().with("target", &self.target).with("name", &self.name);
        for (name, number) in
            [("replicas", self.replicas.map(u64::from)), ("to", self.to), ("seen", self.seen)]
        {
            if let Some(number) = number {
                params = params.with(name, number);
            }
        }
        params.url(&format!("actions/{}", self.kind.entry().slug))
    }

    fn command(&self) -> String {
        let to = self.to.map(|revision| format!(" --to {revision}")).unwrap_or_default();
        let replicas = self.replicas.map(|replicas| format!("={replicas}")).unwrap_or_default();
        format!("shoal {}{to} {}{replicas}", self.kind.entry().command, ui::format::shell_word(&self.target))
    }

    /// Renders the button that opens the dialog. Its ID keeps an update from turning it into another action's button.
    pub fn button(&self) -> Markup {
        let entry = self.kind.entry();
        html! {
            button.button type="button" id={ (entry.slug) "-" (self.target) "-" (self.to.unwrap_or(0)) }
                hx-get=(self.url()) hx-target="#dialog" aria-haspopup="dialog" { (entry.label) }
        }
    }

    pub fn button_if(&self, is_offered: bool) -> Markup {
        if is_offered { self.button() } else { ui::nothing() }
    }

    pub fn dialog(&self) -> Markup {
        let entry = self.kind.entry();
        html! {
            form hx-post=(self.url()) hx-target="#dialog-error" hx-disable="#dialog-submit" {
                h2 #dialog-title {
                    (entry.label) ": " (self.name)
                    @if let Some(number) = self.to {
                        @if self.kind == Kind::RollBackStack { " to release " } @else { " to revision " }
                        (number)
                    }
                }
                p.muted { (entry.effect) }
                @if self.kind == Kind::Scale {
                    label.field {
                        "Replicas"
                        input #replicas type="number" name="replicas" min="0" value=[self.replicas] required autofocus;
                    }
                }
                (ui::command(&self.command()))
                div #dialog-error {}
                footer.buttons {
                    button.button type="button" data-close autofocus[self.kind != Kind::Scale] { "Cancel" }
                    button #dialog-submit .button.primary.danger[entry.is_destructive] { (entry.label) }
                }
            }
        }
    }
}

/// Applies the action of a submitted dialog.
pub async fn submit(api: &Api, mut action: Action, form: &Params) -> Result<Response, Status> {
    action.replicas = form.number("replicas")?.or(action.replicas);
    apply::run(api, &action).await?;
    Ok(match action.kind {
        // These remove the object of the open page.
        Kind::RemoveService => Response::navigate(&Page::Services.url()),
        Kind::RemoveStack => Response::navigate(&Page::Stacks.url()),
        Kind::RemoveNode => Response::navigate(&Page::Nodes.url()),
        _ => {
            Response::html(html! { p { (ui::Tone::Good.badge("Applied")) " " code { (action.command()) } } })
                .header("hx-retarget", "#toast")
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::SCRIPT;

    #[test]
    fn commands_can_be_pasted_into_a_shell() {
        let scale = Action { replicas: Some(3), ..Action::new(Kind::Scale, "web") };
        assert_eq!(scale.command(), "shoal service scale web=3");
        let rollback = Action { to: Some(2), ..Action::new(Kind::RollBack, "a b") };
        assert_eq!(rollback.command(), "shoal service rollback --to 2 'a b'");
    }

    #[test]
    fn every_action_survives_its_url_and_escapes_its_target() {
        for entry in catalog::ENTRIES {
            let action = Action { seen: Some(7), ..Action::new(entry.kind, SCRIPT) };
            let url = action.url();
            let (kind, query) = url.strip_prefix("actions/").unwrap().split_once('?').unwrap();
            assert_eq!(Action::parse(kind, &Params::parse(query.as_bytes())).unwrap(), action);
            assert!(!action.dialog().0.contains("<script"));
        }
    }
}
