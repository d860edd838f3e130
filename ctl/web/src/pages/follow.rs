//! The form that makes a stack follow a Git repository.

use super::{
    deploy::{self, flag},
    stack_source,
};
use crate::{
    api::{self, Api},
    http::response::Response,
    page::Page,
    params::Params,
    ui::{self, Context},
};
use maud::{Html, html};
use proto::{
    duration,
    wire::{FollowStackRequest, PlanRunRequest, PreviewOptions, StackSource, plan_run_request},
};
use tonic::Status;

pub const LABEL: &str = "Deploy from Git";

/// Links to the form, for a stack or, with an empty name, for a new one.
pub fn button(cx: &Context, stack: &str, label: &str) -> Html {
    let params = if stack.is_empty() { Params::default() } else { Params::default().with("name", stack) };
    html! { @if cx.caller.may_open(&Page::Follow) { a.button href=(params.url(&Page::Follow.url())) { (label) } } }
}

pub async fn load(api: &Api, cx: &Context) -> Result<Html, Status> {
    let source = match cx.params.get("name") {
        "" => None,
        stack => stack_source::get(api, stack).await?,
    };
    Ok(view(cx, source.unwrap_or_default()))
}

/// Renders the form with the present options, because following again replaces them.
fn view(cx: &Context, source: StackSource) -> Html {
    let name = source.template.as_ref().map_or(cx.params.get("name"), |it| &it.prefix).to_owned();
    let (git, previews) = (source.git.unwrap_or_default(), source.template.and_then(|it| it.options));
    html! {
        (cx.heading("The cluster builds and deploys the Compose file of a repository, now and after each push.", ui::nothing()))
        form #follow-git .fields.planned hx-post="follow/preview" hx-target="#plan" hx-morph-skip spellcheck="false"
            autocapitalize="off" autocomplete="off" {
            label.field { "Stack name" input name="name" value=(name) required; }
            input type="hidden" name="opened" value=(source.stack);
            div.field {
                label.field {
                    "Repository"
                    input name="url" value=(git.url) placeholder="git@git.example:team/shop.git#main" required aria-describedby="url-help";
                }
                p.detail #url-help { "Append #BRANCH or #BRANCH:DIRECTORY. For an SSH URL, the next page shows a deploy key to add." }
            }
            label.field { span { "Password or token " (flag("--password-stdin")) } input type="password" name="password" placeholder="Only for a private HTTPS URL" autocomplete="new-password"; }
            (deploy::variables_field("Variables"))
            details {
                summary { "More options" }
                div.fields {
                    label.field { "Compose files" input name="files" value=(git.files.join(", ")) placeholder="compose.yaml, production.yaml"; }
                    label.field { span { "Profiles " (flag("--profile")) } input name="profiles" value=(git.profiles.join(", ")) placeholder="jobs, debug"; }
                    label.field { span { "Images from stack " (flag("--images-from")) } input name="images_from" value=(git.images_from) placeholder="Default: build them"; }
                    @if cx.caller.is_admin() {
                        label.field { span { "Deploy as user " (flag("--user")) } input name="user" value=(git.user) placeholder="Default: an operator of this stack"; }
                    }
                    label.checkbox { input type="checkbox" name="force"; "Remove services that the repository lacks, or previews that no pattern matches" (flag("--force")) }
                }
            }
            details open[previews.is_some()] {
                summary { "Previews of branches" }
                div.fields {
                    p.detail { "With a pattern, each matching branch gets its own stack, and the stack of this name stays as it is." }
                    label.field {
                        span { "Branches " (flag("--branches")) }
                        input name="branches" value=[previews.as_ref().map(|it| it.branches.join(", "))] placeholder="feature/*, fix/*";
                    }
                    label.field {
                        "Most previews"
                        input name="max" type="number" min="1" max="100" value=[previews.as_ref().map(|it| it.max)] placeholder="10";
                    }
                    label.field {
                        "Lifetime after the last push"
                        input name="ttl" value=[previews.as_ref().map(|it| duration::go_text(it.ttl_ms))] placeholder="7d";
                    }
                }
            }
            div.toolbar { (deploy::preview_button()) }
            div #plan .fields aria-live="polite" {}
        }
    }
}

pub async fn preview(api: &Api, form: &Params) -> Result<Response, Status> {
    let request = request(form)?;
    let (stack, force, previews) = (request.stack.clone(), request.force, request.previews.clone());
    let rpc = api.plan_run(PlanRunRequest { request: Some(plan_run_request::Request::Follow(request)) });
    let mut planned = api::dry_run(api, &stack, rpc).await?;
    if let Some(options) = previews {
        let line = |pattern| format!("+ a stack {stack}-BRANCH for each branch {pattern}\n");
        (planned.changes, planned.differs) = (options.branches.iter().map(line).collect(), true);
    }
    if form.get("opened") != planned.stack {
        let existing = deploy::existing(api, &planned.stack).await?;
        planned.warnings.splice(..0, existing);
    }
    Ok(Response::html(deploy::plan(&planned, Page::Follow, force)))
}

pub async fn submit(api: &Api, form: &Params) -> Result<Response, Status> {
    let request = FollowStackRequest { version: deploy::planned_version(form), ..request(form)? };
    Ok(Response::navigate(&Page::StackSource(api.follow_stack(request).await?.stack).url()))
}

fn request(form: &Params) -> Result<FollowStackRequest, Status> {
    let text = |name| form.get(name).trim().to_owned();
    let list = |name| -> Vec<String> {
        form.get(name).split(',').map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned).collect()
    };
    let max = if text("max").is_empty() { 0 } else { form.number("max")?.unwrap_or(0) };
    let ttl_ms = match text("ttl").as_str() {
        "" => 0,
        ttl => duration::parse_ms(ttl)
            .map_err(|error| Status::invalid_argument(format!("invalid lifetime: {error}")))?,
    };
    Ok(FollowStackRequest {
        previews: Some(PreviewOptions { branches: list("branches"), max, ttl_ms })
            .filter(|it| !it.branches.is_empty()),
        stack: text("name"),
        url: text("url"),
        files: list("files"),
        profiles: list("profiles"),
        images_from: text("images_from"),
        user: text("user"),
        password: form.get("password").to_owned(),
        variables: deploy::variables(form)?,
        force: !form.get("force").is_empty(),
        ..Default::default()
    })
}
