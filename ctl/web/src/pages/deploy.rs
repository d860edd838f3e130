//! Deploys a pasted Compose file, after a preview of its changes.

use crate::{
    api::Api,
    caller::Caller,
    compose::{Compose, PastedStack, StackOutcome},
    http::response::Response,
    page::Page,
    params::Params,
    ui::{self, Context, Tone, format::shell_word},
};
use maud::{Markup, html};
use tonic::Status;

const EXAMPLE: &str = "services:\n  web:\n    image: nginx\n    ports:\n      - 8080:80";

/// Links to the form, for a stack or, with an empty name, for a new one.
pub fn button(cx: &Context, stack: &str) -> Markup {
    let (url, label) = match stack {
        "" => (Page::Deploy.url(), "Deploy a stack"),
        _ => (Params::default().with("name", stack).url(&Page::Deploy.url()), "Update"),
    };
    html! { @if cx.caller.may_open(&Page::Deploy) { a.button.primary href=(url) { (label) } } }
}

pub fn view(cx: &Context) -> Markup {
    html! {
        (cx.heading("Paste a self-contained Compose file. Builds and references to other files need the CLI.", ui::nothing()))
        form #deploy hx-post="deploy/preview" hx-target="#plan" hx-morph-skip spellcheck="false" autocapitalize="off" autocomplete="off" {
            div.fields {
                label.field { "Stack name" input name="name" value=(cx.params.get("name")) placeholder="Default: the name in the file"; }
                label.field { "Compose file" textarea name="compose" rows="16" wrap="off" placeholder=(EXAMPLE) required {} }
                label.field { "Variables" textarea name="variables" rows="3" placeholder="TAG=1.2" {} }
                div.toolbar {
                    label.checkbox { input type="checkbox" name="prune"; "Remove what is not in the file" }
                    button.button { "Preview changes" }
                }
            }
            div #plan .fields aria-live="polite" {}
        }
    }
}

/// Rejects viewers. The conversion of a file runs before any RPC that would reject them.
pub fn authorize(caller: &Caller) -> Result<(), Status> {
    if caller.is_operator() {
        return Ok(());
    }
    Err(Status::permission_denied("deploying a stack requires an operator: ask an admin for access"))
}

pub async fn preview(api: Api, compose: &dyn Compose, form: &Params) -> Result<Response, Status> {
    let stack = pasted(form);
    let prune = stack.prune;
    let outcome = compose.diff(api.0, stack).await.map_err(Status::invalid_argument)?;
    Ok(Response::html(plan(&outcome, prune)))
}

pub async fn apply(api: Api, compose: &dyn Compose, form: &Params) -> Result<Response, Status> {
    let outcome = compose.deploy(api.0, pasted(form)).await.map_err(Status::invalid_argument)?;
    Ok(Response::navigate(&Page::Stack(outcome.name).url()))
}

fn pasted(form: &Params) -> PastedStack {
    PastedStack {
        name: form.get("name").trim().to_owned(),
        compose: form.get("compose").to_owned(),
        variables: form.get("variables").to_owned(),
        prune: !form.get("prune").is_empty(),
    }
}

fn plan(outcome: &StackOutcome, prune: bool) -> Markup {
    let flag = if prune { " --prune" } else { "" };
    html! {
        h2 { "Changes to " (outcome.name) }
        @for warning in &outcome.warnings { (ui::notice(Tone::Warning, warning)) }
        @if outcome.differs {
            (ui::diff(outcome.text.lines()))
            (ui::command(&format!("shoal stack deploy{flag} -c compose.yaml {}", shell_word(&outcome.name))))
            div.buttons {
                button.button.primary.danger[prune] type="button" hx-post="deploy" hx-target="#plan" hx-disable="this" { "Deploy" }
            }
        } @else {
            (ui::notice(Tone::Good, "Nothing would change."))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::authorize;
    use crate::fixtures::context;
    use proto::wire::Level;

    #[test]
    fn viewers_cannot_submit_a_file() {
        let roles = [Level::Viewer, Level::Operator, Level::Admin];
        assert_eq!(roles.map(|role| authorize(&context(role, "").caller).is_ok()), [false, true, true]);
    }
}
