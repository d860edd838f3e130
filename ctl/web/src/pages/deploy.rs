//! Edits a stack's Compose file and variables, and deploys them after a preview of the changes.

use super::{follow, stack_source};
use crate::{
    api::{self, Api},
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
            p.muted {
                "The Compose file comes from the repository. "
                @if source.is_suspended { "Following is suspended, so variables are only stored until you choose Sync." }
                @else if source.template.is_some() { "A change of variables deploys every preview." }
                @else { "A change of variables deploys its head." }
            }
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
        form #deploy .planned hx-post="deploy/preview" hx-target="#plan" hx-morph-skip spellcheck="false" autocapitalize="off" autocomplete="off" {
            div.fields {
                (fields)
                div.toolbar {
                    @if offers_prune { label.checkbox { input type="checkbox" name="prune"; "Remove what is not in the file" (flag("--prune")) } }
                    (preview_button())
                }
            }
            div #plan .fields aria-live="polite" {}
        }
    }
}

pub(super) fn preview_button() -> Html {
    html! { button.button { "Preview changes" } span.muted.pending role="status" { "Comparing…" } }
}

/// Names the option of the CLI that a field stands for, which the cluster's messages refer to.
pub(super) fn flag(name: &str) -> Html {
    html! { code.muted aria-hidden="true" { (name) } }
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
    let (prune, stack) = (request.prune, request.stack.clone());
    let mut planned = api::dry_run(api, &stack, api.edit_stack(request)).await?;
    match form.get("version") {
        "" => planned.warnings.extend(existing(api, &planned.stack).await?),
        opened if opened != planned.version && !planned.version.is_empty() => {
            let warning = "the stack has changed since you opened this form: the changes below are from what it has now";
            planned.warnings.insert(0, warning.to_owned());
        }
        _ => {}
    }
    Ok(Response::html(plan(&planned, Page::Deploy, prune)))
}

/// Returns the warning for a form that was opened for a new stack, and names one that exists.
pub(super) async fn existing(api: &Api, stack: &str) -> Result<Option<String>, Status> {
    let source = if stack.is_empty() { None } else { stack_source::get(api, stack).await? };
    Ok(source.map(|source| {
        let replaced = match &source.git {
            Some(git) => format!(", and follows {}", git.url),
            None if source.has_text => {
                ", and has a stored Compose file, which a successful deployment replaces".to_owned()
            }
            None => String::new(),
        };
        format!("stack {stack} already exists{replaced}")
    }))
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

/// Returns the version that the plan was made for or, if that is unknown, the one that the form was opened with.
pub(super) fn planned_version(form: &Params) -> String {
    Some(form.get("planned_version")).filter(|it| !it.is_empty()).unwrap_or(form.get("version")).to_owned()
}

fn request(form: &Params, dry_run: bool) -> Result<EditStackRequest, Status> {
    // The name may have come from the file.
    let stack =
        Some(form.get("planned_name")).filter(|it| !dry_run && !it.is_empty()).unwrap_or(form.get("name"));
    Ok(EditStackRequest {
        stack: stack.trim().to_owned(),
        // Browsers send every line break as CRLF.
        text: Some(form.get("compose").replace("\r\n", "\n")).filter(|text| !text.is_empty()),
        set: variables(form)?,
        unset: form.names_after(UNSET),
        prune: !form.get("prune").is_empty(),
        dry_run,
        // The button follows a preview, which shows the questions as warnings.
        is_confirmed: dry_run || !form.get("confirmed").is_empty(),
        version: if dry_run { String::new() } else { planned_version(form) },
        env_files: Vec::new(),
    })
}

/// Renders the result of a dry run, with the button that applies it to the version that it was compared with.
pub(super) fn plan(response: &EditStackResponse, page: Page, is_dangerous: bool) -> Html {
    html! {
        h2 { "Changes to " (response.stack) }
        @for warning in &response.warnings { (ui::notice(Tone::Warning, sentence(warning))) }
        @if response.differs {
            (ui::diff(response.changes.lines()))
        } @else if !response.is_unknown {
            (ui::notice(Tone::Good, if page == Page::Follow { "No service would change." } else { "Nothing would change." }))
        }
        @if response.differs || response.is_unknown || page == Page::Follow {
            input type="hidden" name="planned_name" value=(response.stack);
            input type="hidden" name="planned_version" value=(response.version);
            @if !response.is_unknown { input type="hidden" name="confirmed" value="1"; }
            div.buttons {
                button.button.primary.danger[is_dangerous] type="button" hx-post=(page.url()) hx-target="#plan" hx-disable="this" { "Deploy" }
            }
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
