//! Edits a stack's Compose file and variables, and deploys them after a preview of the changes.

use super::{follow, stack_source};
use crate::{
    api::Api,
    caller::Caller,
    http::response::Response,
    page::Page,
    params::Params,
    ui::{self, Context, Tone, format::sentence},
};
use maud::{Html, html};
use proto::wire::{EditStackRequest, EditStackResponse, StackSource};
use std::collections::HashMap;
use tonic::Status;

const EXAMPLE: &str = "services:\n  web:\n    image: nginx\n    ports:\n      - 8080:80";
/// Starts the name of the checkbox that removes a variable.
const UNSET: &str = "unset:";

/// Links to the form, for a stack or, with an empty name, for a new one.
pub fn button(cx: &Context, stack: &str) -> Html {
    let (url, label) = match stack {
        "" => (Page::Deploy.url(), "Deploy a stack"),
        _ => (Params::default().with("name", stack).url(&Page::Deploy.url()), "Edit"),
    };
    html! { @if cx.caller.may_open(&Page::Deploy) { a.button.primary href=(url) { (label) } } }
}

pub async fn load(api: &Api, cx: &Context) -> Result<Html, Status> {
    let source = match cx.params.get("name") {
        "" => None,
        stack => stack_source::get(api, stack).await?,
    };
    Ok(source.map_or_else(|| new_stack(cx), |source| existing_stack(&source)))
}

fn new_stack(cx: &Context) -> Html {
    let fields = html! {
        label.field { "Stack name" input name="name" value=(cx.params.get("name")) placeholder="Default: the name in the file"; }
        (file_field("", true))
        (variables_field("Variables"))
    };
    html! {
        (cx.heading("Paste a self-contained Compose file. For builds and references to other files, deploy from Git.", follow::button(cx, "", follow::LABEL)))
        (form(fields, true))
    }
}

fn existing_stack(source: &StackSource) -> Html {
    let is_followed = source.git.is_some();
    let fields = html! {
        input type="hidden" name="name" value=(source.stack);
        input type="hidden" name="version" value=(source.version);
        @if is_followed {
            p.muted { "The Compose file comes from the repository. A change of variables deploys its head." }
        } @else {
            @if !source.has_text {
                (ui::notice(Tone::Neutral, "The cluster does not have this stack's file, because a client deployed it. Paste it here."))
            } @else if source.is_suspended {
                (ui::notice(Tone::Warning, "The stack was rolled back after this file was deployed, so it differs from what runs."))
            }
            (file_field(&source.text, source.has_text))
        }
        @if !source.variables.is_empty() {
            fieldset.variables {
                legend { "Stored variables" }
                @for name in &source.variables {
                    div {
                        code { (name) }
                        label.checkbox { input type="checkbox" name={ (UNSET) (name) } aria-label={ "Remove " (name) }; "Remove" }
                    }
                }
            }
        }
        (variables_field("Variables to add or change"))
    };
    html! {
        (ui::object_heading(&Page::Stack(source.stack.clone()), &format!("Edit {}", source.stack), ui::nothing(), ui::nothing()))
        (form(fields, !is_followed))
    }
}

/// Renders the form, which updates of the page leave as it is.
fn form(fields: Html, offers_prune: bool) -> Html {
    html! {
        form #deploy hx-post="deploy/preview" hx-target="#plan" hx-morph-skip spellcheck="false" autocapitalize="off" autocomplete="off" {
            div.fields {
                (fields)
                div.toolbar {
                    @if offers_prune { label.checkbox { input type="checkbox" name="prune"; "Remove what is not in the file" } }
                    button.button { "Preview changes" }
                }
            }
            div #plan .fields aria-live="polite" {}
        }
    }
}

fn file_field(text: &str, is_required: bool) -> Html {
    // Browsers drop one newline after the start tag.
    html! {
        label.field { "Compose file" textarea name="compose" rows="16" wrap="off" placeholder=(EXAMPLE) required[is_required] { "\n" (text) } }
    }
}

pub(super) fn variables_field(label: &str) -> Html {
    html! {
        div.field {
            label.field { (label) textarea name="variables" rows="3" placeholder="TAG=1.2" aria-describedby="variables-help" {} }
            p.detail #variables-help { "As in a .env file. The values are stored encrypted, and are not shown again." }
        }
    }
}

/// Rejects viewers before their form is read.
pub fn authorize(caller: &Caller) -> Result<(), Status> {
    if caller.is_operator() {
        return Ok(());
    }
    Err(Status::permission_denied("deploying a stack requires an operator: ask an admin for access"))
}

pub async fn preview(api: &Api, form: &Params) -> Result<Response, Status> {
    let request = request(form, true)?;
    let prune = request.prune;
    Ok(Response::html(plan(&api.edit_stack(request).await?, prune)))
}

pub async fn apply(api: &Api, form: &Params) -> Result<Response, Status> {
    let response = api.edit_stack(request(form, false)?).await?;
    let page = if response.release > 0 { Page::Stack } else { Page::StackSource };
    Ok(Response::navigate(&page(response.stack).url()))
}

/// Parses the form's variables.
pub(super) fn variables(form: &Params) -> Result<HashMap<String, String>, Status> {
    let text = form.get("variables").replace("\r\n", "\n");
    compose::parse_stored_variables("variables", &text, &|_| None).map(HashMap::from_iter).map_err(
        |findings| {
            Status::invalid_argument(Vec::from_iter(findings.iter().map(ToString::to_string)).join("\n"))
        },
    )
}

fn request(form: &Params, dry_run: bool) -> Result<EditStackRequest, Status> {
    Ok(EditStackRequest {
        stack: form.get("name").trim().to_owned(),
        // Browsers send every line break as CRLF.
        text: Some(form.get("compose").replace("\r\n", "\n")).filter(|text| !text.is_empty()),
        set: variables(form)?,
        unset: form.names_after(UNSET),
        prune: !form.get("prune").is_empty(),
        dry_run,
        // The button follows a preview, which shows the questions as warnings.
        is_confirmed: true,
        version: form.get("version").to_owned(),
    })
}

fn plan(response: &EditStackResponse, prune: bool) -> Html {
    html! {
        h2 { "Changes to " (response.stack) }
        @for warning in &response.warnings { (ui::notice(Tone::Warning, sentence(warning))) }
        @if response.differs {
            (ui::diff(response.changes.lines()))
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
