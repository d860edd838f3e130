//! Changes to the cluster. A button opens a dialog with the plan and the equivalent command, whose form applies the change.

mod apply;
mod backups;
mod catalog;
mod plan;
mod policy_commands;

use crate::{
    api::{self, Api},
    caller::Caller,
    http::response::Response,
    page::Page,
    params::Params,
    ui,
    wording::Wording,
};
pub use catalog::Kind;
use maud::{Html, html};
use plan::{Plan, Planner};
use policy_commands::PolicyCommands;
use proto::model::BackupPolicy;
use tonic::{Code, Status};

/// The value with which the removal of a template also removes its previews and its variables.
pub const WITH_VOLUMES: &str = "--volumes";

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
    /// The digest of the plan that the user saw. The action fails if it now has another.
    pub plan: String,
    /// Whether a snapshot or restore leaves out the volumes that it cannot cover.
    pub is_partial: bool,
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
            plan: String::new(),
            is_partial: false,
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
            plan: params.get("plan").to_owned(),
            is_partial: !params.get("partial").is_empty(),
            policy_commands: PolicyCommands::default(),
        })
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
        let partial = if self.is_partial { "1" } else { "" };
        for (name, text) in [("value", self.value.as_str()), ("plan", &self.plan), ("partial", partial)] {
            if !text.is_empty() {
                params = params.with(name, text);
            }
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
        let partial = if self.is_partial { " --partial" } else { "" };
        let is_node = matches!(self.kind, Kind::Drain | Kind::Activate | Kind::Reboot | Kind::RemoveNode);
        let target = ui::format::shell_word(if is_node { &self.name } else { &self.target });
        format!("shoal {}{value}{dump}{hooks}{to}{partial} {target}{replicas}", self.kind.entry().command)
    }

    /// Renders the button that opens the dialog. Its ID keeps an update from turning it into another action's button.
    pub fn button(&self) -> Html {
        let entry = self.kind.entry();
        html! {
            button.button.primary[self.kind == Kind::RestoreVolume] type="button" id={ (entry.slug) "-" (self.target) "-" (self.to.unwrap_or(0)) @if self.kind != Kind::Schedule { (self.value) } }
                hx-get=(self.url()) hx-target="#dialog" hx-sync="#dialog:replace" aria-haspopup="dialog" { (entry.label) }
        }
    }

    pub fn button_if(&self, is_offered: bool) -> Html {
        if is_offered { self.button() } else { ui::nothing() }
    }

    fn dialog(&self, plan: &Plan) -> Html {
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
                p.muted {
                    @if self.value == WITH_VOLUMES { "Deletes the previews, their data, their settings and their variables. This cannot be undone." }
                    @else { (entry.effect) }
                }
                (plan.view())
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
                        "For example " code { "@hourly" } ", " code { "0 3 * * *,keep=90d" } ", " code { "default" } ", or " code { "off" } "."
                    }
                }
                (ui::command(&self.command()))
                div #dialog-error {}
                footer.buttons {
                    button.button type="button" data-close autofocus[!matches!(self.kind, Kind::Scale | Kind::Schedule)] { "Cancel" }
                    @if plan.obstacle.is_none() { button #dialog-submit .button.primary.danger[entry.is_destructive] { (entry.label) } }
                }
            }
        }
    }
}

/// Renders the dialog of an action, with its plan or the reason why it would fail.
pub async fn open(
    api: &Api,
    caller: &Caller,
    wording: &dyn Wording,
    mut action: Action,
) -> Result<Response, Status> {
    let plan = match (Planner { api, caller, wording }).complete(&mut action).await {
        Err(error) if error.code() == Code::Unauthenticated => return Err(error),
        Err(error) => Plan { obstacle: Some(api::describe(&error).to_owned()), ..Plan::default() },
        Ok(plan) => plan,
    };
    action.plan = plan.digest();
    Ok(Response::html(action.dialog(&plan)))
}

/// Applies the action of a submitted dialog, unless its plan has changed.
pub async fn submit(
    api: &Api,
    caller: &Caller,
    wording: &dyn Wording,
    mut action: Action,
    form: &Params,
) -> Result<Response, Status> {
    if !action.plan.is_empty()
        && (Planner { api, caller, wording }).plan(&action).await?.digest() != action.plan
    {
        return Err(Status::failed_precondition(format!(
            "{} has changed since this plan was made, so nothing was done: close this dialog and review it",
            action.name
        )));
    }
    action.replicas = form.number("replicas")?.or(action.replicas);
    if action.kind == Kind::Schedule {
        action.value = form.get("policy").trim().to_owned();
        action.policy_commands = backups::policy_commands(api, &action).await?;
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
            | Kind::Reboot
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
        Kind::UnfollowStack if !plan::is_deployed(api, &action.target).await => {
            Response::navigate(&Page::Stacks.url())
        }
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
            let action = Action {
                seen: Some(7),
                plan: "1a".into(),
                is_partial: true,
                ..Action::new(entry.kind, SCRIPT).with_value(SCRIPT)
            };
            let url = action.url();
            let (kind, query) = url.strip_prefix("actions/").unwrap().split_once('?').unwrap();
            assert_eq!(Action::parse(kind, &Params::parse(query.as_bytes())).unwrap(), action);
            let text = || vec![SCRIPT.to_owned()];
            let plan = Plan {
                effects: text(),
                diff: text(),
                warnings: text(),
                obstacle: text().pop(),
                ..Plan::default()
            };
            assert!(!action.dialog(&plan).into_string().contains("<script"));
        }
    }
}
