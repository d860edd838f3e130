//! The form that makes a stack follow a Git repository.

use super::{deploy, stack_source};
use crate::{
    api::Api,
    http::response::Response,
    page::Page,
    params::Params,
    ui::{self, Context},
};
use maud::{Html, html};
use proto::wire::{FollowStackRequest, GitSource};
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
    Ok(view(cx, &source.and_then(|source| source.git).unwrap_or_default()))
}

/// Renders the form with the present options, because following again replaces them.
fn view(cx: &Context, git: &GitSource) -> Html {
    html! {
        (cx.heading("The cluster builds and deploys the Compose file of a repository, now and after each push.", ui::nothing()))
        form #follow-git .fields hx-post="follow" hx-target="#follow-error" hx-disable="#follow-submit" hx-morph-skip spellcheck="false"
            autocapitalize="off" autocomplete="off" {
            label.field { "Stack name" input name="name" value=(cx.params.get("name")) required; }
            div.field {
                label.field {
                    "Repository"
                    input name="url" value=(git.url) placeholder="git@git.example:team/shop.git#main" required aria-describedby="url-help";
                }
                p.detail #url-help { "Append #BRANCH or #BRANCH:DIRECTORY. For an SSH URL, the next page shows a deploy key to add." }
            }
            label.field { "Password or token" input type="password" name="password" placeholder="Only for a private HTTPS URL" autocomplete="new-password"; }
            (deploy::variables_field("Variables"))
            details {
                summary { "More options" }
                div.fields {
                    label.field { "Compose files" input name="files" value=(git.files.join(", ")) placeholder="compose.yaml, production.yaml"; }
                    label.field { "Profiles" input name="profiles" value=(git.profiles.join(", ")) placeholder="jobs, debug"; }
                    label.field { "Images from stack" input name="images_from" value=(git.images_from) placeholder="Default: build them"; }
                    @if cx.caller.is_admin() {
                        label.field { "Deploy as user" input name="user" value=(git.user) placeholder="Default: an operator of this stack"; }
                    }
                    label.checkbox { input type="checkbox" name="force"; "Remove services of an existing stack that the repository lacks" }
                }
            }
            div #follow-error {}
            div.buttons { button #follow-submit .button.primary { "Deploy" } }
        }
    }
}

pub async fn submit(api: &Api, form: &Params) -> Result<Response, Status> {
    let text = |name| form.get(name).trim().to_owned();
    let list = |name| {
        form.get(name).split(',').map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned).collect()
    };
    let request = FollowStackRequest {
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
    };
    let source = api.follow_stack(request).await?;
    Ok(Response::navigate(&Page::StackSource(source.stack).url()))
}
