//! Changes to the cluster. A button opens a dialog with the equivalent command, whose form applies the change.

mod apply;
mod backups;
mod catalog;
mod policy_commands;

use crate::{api::Api, http::response::Response, page::Page, params::Params, ui};
pub use catalog::Kind;
use maud::{Html, html};
use policy_commands::PolicyCommands;
use proto::model::BackupPolicy;
use tonic::Status;

/// A change to one object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Action {
    pub kind: Kind,
    /// The object's name or ID, as a command takes it.
    pub target: String,
    /// The object's name for display.
    pub name: String,
    /// The snapshot to restore, the node to leave, or the backup policy to set; empty for other kinds.
    pub value: String,
    /// The replica count to scale to.
    pub replicas: Option<u32>,
    /// The revision or release to roll back to; by default the previous one.
    pub to: Option<u64>,
    /// The newest revision, release or run that the user saw. A rollback, promotion or confirmation fails if there is a newer one.
    pub seen: Option<u64>,

    /// The commands of the backup policy to replace. They come from the cluster, never from the URL.
    pub policy_commands: PolicyCommands,
}

impl Action {
    pub fn new(kind: Kind, target: &str) -> Self {
        Self {
            kind,
            target: target.to_owned(),
            name: target.to_owned(),
            value: String::new(),
            replicas: None,
            to: None,
            seen: None,

            policy_commands: PolicyCommands::default(),
        }
    }

    pub fn with_value(self, value: &str) -> Self {
        Self { value: value.to_owned(), ..self }
    }

    pub fn parse(kind: &str, params: &Params) -> Result<Self, Status> {
        let kind = Kind::parse(kind).ok_or_else(|| Status::not_found("there is no such action"))?;
        let (target, name) = match (params.get("target"), params.get("name")) {
            ("", _) => return Err(Status::invalid_argument("the action has no target: reload the page")),
            (target, "") => (target.to_owned(), target.to_owned()),
            (target, name) => (target.to_owned(), name.to_owned()),
        };
        let (replicas, to, seen) = (params.number("replicas")?, params.number("to")?, params.number("seen")?);
        Ok(Self {
            kind,
            target,
            name,
            value: params.get("value").to_owned(),
            replicas,
            to,
            seen,

            policy_commands: PolicyCommands::default(),
        })
    }

    /// Reads the commands that a [`Kind::Schedule`] keeps.
    pub async fn load_policy_commands(&mut self, api: &Api) -> Result<(), Status> {
        self.policy_commands = backups::policy_commands(api, self).await?;
        Ok(())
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
        if !self.value.is_empty() {
            params = params.with("value", &self.value);
        }
        params.url(&format!("actions/{}", self.kind.entry().slug))
    }

    fn command(&self) -> String {
        let to = self.to.map(|revision| format!(" --to {revision}")).unwrap_or_default();
        let replicas = self.replicas.map(|replicas| format!("={replicas}")).unwrap_or_default();
        let value = if self.value.is_empty() {
            String::new()
        } else {
            format!(" {}", ui::format::shell_word(&self.value))
        };
        let kept = self
            .value
            .parse::<BackupPolicy>()
            .map(|it| self.policy_commands.kept_by(&it))
            .unwrap_or_default();
        let (dump, hooks) = (kept.dump_flag(), kept.hook_flags());
        format!(
            "shoal {}{value}{dump}{hooks}{to} {}{replicas}",
            self.kind.entry().command,
            ui::format::shell_word(&self.target)
        )
    }

    /// Renders the button that opens the dialog. Its ID keeps an update from turning it into another action's button.
    pub fn button(&self) -> Html {
        let entry = self.kind.entry();
        html! {
            button.button.primary[self.kind == Kind::RestoreVolume] type="button" id={ (entry.slug) "-" (self.target) "-" (self.to.unwrap_or(0)) @if self.kind != Kind::Schedule { (self.value) } }
                hx-get=(self.url()) hx-target="#dialog" aria-haspopup="dialog" { (entry.label) }
        }
    }

    pub fn button_if(&self, is_offered: bool) -> Html {
        if is_offered { self.button() } else { ui::nothing() }
    }

    pub fn dialog(&self) -> Html {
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
                @if self.kind == Kind::Schedule {
                    label.field {
                        "Policy"
                        input #policy type="text" name="policy" value=(self.value) required autofocus autocomplete="off"
                            spellcheck="false" aria-describedby="policy-help" data-volume=(ui::format::shell_word(&self.target))
                            data-dump=(self.policy_commands.dump_flag()) data-hooks=(self.policy_commands.hook_flags());
                    }
                    p.detail #policy-help {
                        "For example " code { "@hourly" } ", " code { "0 3 * * *,keep=90d" } ", or " code { "off" } "."
                    }
                }
                (ui::command(&self.command()))
                div #dialog-error {}
                footer.buttons {
                    button.button type="button" data-close autofocus[!matches!(self.kind, Kind::Scale | Kind::Schedule)] { "Cancel" }
                    button #dialog-submit .button.primary.danger[entry.is_destructive] { (entry.label) }
                }
            }
        }
    }
}

/// Applies the action of a submitted dialog.
pub async fn submit(api: &Api, mut action: Action, form: &Params) -> Result<Response, Status> {
    action.replicas = form.number("replicas")?.or(action.replicas);

    if action.kind == Kind::Schedule {
        action.value = form.get("policy").trim().to_owned();
        action.load_policy_commands(api).await?;
    }
    let warnings = apply::run(api, &action).await?;
    let is_running = matches!(
        action.kind,
        Kind::SnapshotStack
            | Kind::RestoreStack
            | Kind::UndoRestore
            | Kind::RestoreVolume
            | Kind::SyncStack
            | Kind::ConfirmRun
    );
    let outcome = html! { p { (ui::Tone::Good.badge(if is_running { "Started" } else { "Applied" })) " " code { (action.command()) } } };
    Ok(match action.kind {
        // A toast would disappear before they are read.
        _ if !warnings.is_empty() => Response::html(html! {
            form method="dialog" {
                h2 #dialog-title { (action.kind.entry().label) ": " (action.name) }
                (outcome)
                @for warning in &warnings { (ui::notice(ui::Tone::Warning, ui::format::sentence(warning))) }
                footer.buttons { button.button.primary type="button" data-close autofocus { "Close" } }
            }
        })
        .header("hx-retarget", "#dialog"),
        // These remove the object of the open page.
        Kind::RemoveService => Response::navigate(&Page::Services.url()),
        Kind::RemoveStack => Response::navigate(&Page::Stacks.url()),
        Kind::RemoveNode => Response::navigate(&Page::Nodes.url()),
        _ => Response::html(outcome).header("hx-retarget", "#toast"),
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
        let schedule = Action::new(Kind::Schedule, "db").with_value("0 3 * * *");
        assert_eq!(schedule.command(), "shoal volume update --backup '0 3 * * *' db");
    }

    #[test]
    fn the_command_of_a_schedule_has_the_commands_that_it_keeps() {
        let policy_commands = PolicyCommands {
            dump: vec!["dump".into(), "all".into()],
            before: vec!["/bin/sh".into(), "-c".into(), "lock $DB".into()],
            after: vec!["unlock".into()],
        };
        let action = Action { policy_commands, ..Action::new(Kind::Schedule, "db") };
        let hooks = "--backup-before 'lock $DB' --backup-after unlock";
        for (policy, flags) in [
            ("off", "off".to_owned()),
            ("0 3 * * *", format!("'0 3 * * *' {hooks}")),
            ("0 3 * * *,mode=dump", format!("'0 3 * * *,mode=dump' --backup-command 'dump all' {hooks}")),
        ] {
            assert_eq!(
                action.clone().with_value(policy).command(),
                format!("shoal volume update --backup {flags} db")
            );
        }
    }

    #[test]
    fn every_action_survives_its_url_and_escapes_its_target() {
        for entry in catalog::ENTRIES {
            let action = Action { seen: Some(7), ..Action::new(entry.kind, SCRIPT).with_value(SCRIPT) };
            let url = action.url();
            let (kind, query) = url.strip_prefix("actions/").unwrap().split_once('?').unwrap();
            assert_eq!(Action::parse(kind, &Params::parse(query.as_bytes())).unwrap(), action);
            assert!(!action.dialog().into_string().contains("<script"));
        }
    }
}
