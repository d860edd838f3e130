//! The source of a stack: its repository with the runs and their output, its Compose file, and its variables.

use super::follow;
use crate::{
    actions::{Action, Kind},
    api::Api,
    page::Page,
    ui::{
        self, Context, Tone,
        format::sentence,
        icon::Icon,
        list::{Row, table},
    },
};
use docker_core::words;
use maud::{Html, html};
use proto::{
    model::git::GitUrl,
    wire::{
        GetStackSourceRequest, GitSource, Preview, PreviewTemplate, StackRun, StackSource, stack_run::State,
    },
};
use tonic::{Code, Status};

/// Fetches a source. Returns `None` if the stack is unknown.
pub async fn get(api: &Api, stack: &str) -> Result<Option<StackSource>, Status> {
    match api.get_stack_source(GetStackSourceRequest { stack: stack.to_owned(), first_run: 0 }).await {
        Err(error) if error.code() == Code::NotFound => Ok(None),
        found => found.map(Some),
    }
}

/// Renders the state of a followed repository.
pub fn badge(source: &StackSource) -> Html {
    let Some(git) = &source.git else { return ui::nothing() };
    let tone = match git.runs.last().map(StackRun::state) {
        _ if source.is_suspended || !git.fetch_error.is_empty() => Tone::Warning,
        Some(State::Succeeded) if git.is_rejected => Tone::Warning,
        Some(state) if git.requested_run == 0 => tone(state),
        None if source.template.is_some() && git.requested_run == 0 => Tone::Good,
        _ => Tone::Busy,
    };
    tone.badge(&words::source_state(source))
}

pub fn view(cx: &Context, source: &StackSource) -> Html {
    let variables = html! { ul.chips { @for name in &source.variables { li { code { (name) } } } } };
    html! {
        @if let Some(git) = &source.git {
            (repository(cx, source, git))
            @if let Some(template) = &source.template { (ui::section("Previews", previews(template))) }
            @if !git.runs.is_empty() { (ui::section("Runs", runs(cx, source, git))) }
        } @else if !source.has_text {
            (ui::empty_state(Icon::File, "The cluster has no source for this stack", html! {
                p.muted { "A client deploys it. Follow its repository, or edit the stack and paste its file." }
                @if cx.caller.may_change(&source.stack) { (follow::button(cx, &source.stack, follow::LABEL)) }
            }))
        } @else if source.is_suspended {
            (ui::notice(Tone::Warning, "The stack was rolled back after this file was deployed, so it differs from what runs."))
        }
        @if source.git.is_none() && !source.variables.is_empty() { (ui::section("Variables", variables)) }
        @if !source.text.is_empty() {
            (ui::section("Compose file", html! { pre.card.file tabindex="0" { "\n" (source.text) } }))
        } @else if source.has_text {
            (ui::detail("Only operators can read the Compose file."))
        }
    }
}

fn repository(cx: &Context, source: &StackSource, git: &GitSource) -> Html {
    let may_change = cx.caller.may_change(&source.stack);
    let options = source.template.as_ref().and_then(|it| it.options.as_ref());
    let facts = [
        ("Repository", ui::code(&git.url)),
        ("Branches", options.map(|it| ui::code(&it.branches.join(", "))).unwrap_or_default()),
        ("Preview of", source.preview.as_ref().map(|it| ui::stack_link(&it.template)).unwrap_or_default()),
        ("Addresses", source.preview.as_ref().map(addresses).unwrap_or_default()),
        ("Variables", ui::text(source.variables.join(", "))),
        ("Files", ui::text(git.files.join(", "))),
        ("Profiles", ui::text(git.profiles.join(", "))),
        ("Images from", ui::text(git.images_from.clone())),
        ("User", ui::text(&git.user)),
    ];
    let needs_key = !git.deploy_key.is_empty() && git.host_keys.is_empty();
    html! {
        @if git.awaits_images {
            (ui::notice(Tone::Warning, html! { p { (sentence(&git.fetch_error)) } }))
        } @else if !git.fetch_error.is_empty() {
            (ui::notice(Tone::Warning, html! {
                p {
                    @if needs_key { "Add the deploy key below to the repository, with read access. " } @else { "The repository cannot be fetched. " }
                    "The cluster keeps retrying."
                }
                (ui::detail(&sentence(&git.fetch_error)))
            }))
        }
        (ui::facts(&facts))
        details #access .card.access open[needs_key || git.runs.is_empty() && source.template.is_none()] {
            summary { "Access and settings" }
            div.fields {
                (copyable("Deploy key", &git.deploy_key))
                (copyable("Webhook", &git.webhook_url))
                @if git.webhook_url.is_empty() && may_change {
                    (ui::detail("The cluster polls every minute. A webhook needs the hosted dashboard."))
                }
                @for key in &git.host_keys { p.detail { "Pinned host key: " code { (key) } } }
                @if may_change {
                    div.buttons {
                        @if source.preview.is_none() { (follow::button(cx, &source.stack, "Change repository")) }
                        (Action::new(Kind::UnfollowStack, &source.stack).button_if(source.template.is_none()))
                    }
                }
            }
        }
    }
}

fn previews(template: &PreviewTemplate) -> Html {
    let deployed = template.previews.iter().map(|source| {
        let preview = source.preview.clone().unwrap_or_default();
        Row(
            source.stack.clone(),
            [ui::code(&preview.branch), ui::stack_link(&source.stack), badge(source), addresses(&preview)],
        )
    });
    let waiting = template.waiting.iter().enumerate().map(|(index, branch)| {
        Row(
            format!("waiting-{index}"),
            [ui::code(branch), ui::nothing(), Tone::Neutral.badge("waiting"), ui::nothing()],
        )
    });
    if template.previews.is_empty() && template.waiting.is_empty() {
        return html! { p.muted { "None. Push a branch that matches." } };
    }
    table(["Branch", "Stack", "Status", "Addresses"], deployed.chain(waiting))
}

fn addresses(preview: &Preview) -> Html {
    html! {
        @for address in &preview.addresses {
            p { @if address.starts_with("http") { a href=(address) rel="noreferrer" { (address) } } @else { (ui::code(address)) } }
        }
    }
}

fn copyable(label: &str, value: &str) -> Html {
    html! { @if !value.is_empty() { div.field { (label) (ui::copyable(value, label)) } } }
}

fn runs(cx: &Context, source: &StackSource, git: &GitSource) -> Html {
    let url = git.url.parse::<GitUrl>().ok();
    html! {
        @for (index, run) in git.runs.iter().rev().enumerate() {
            article.card.revision id={ "run-" (run.number) } {
                header {
                    strong { "Run " (run.number) }
                    (tone(run.state()).badge(words::run(run)))
                    a href=[url.as_ref().map(|url| url.commit_page(&run.commit))] rel="noreferrer" { (ui::code(&words::short_commit(&run.commit))) }
                    span.muted { (words::run_trigger(run.trigger())) }
                    @if run.release > 0 {
                        a href={ (Page::Stack(source.stack.clone()).url()) "#release-" (run.release) } { "Release " (run.release) }
                    }
                    (cx.time(run.started_at))
                }
                (ui::detail(&run.subject))
                @let output = if run.output.is_empty() { &run.error } else { &run.output };
                @if !output.is_empty() {
                    details open[index == 0] {
                        summary { @if run.output_offset > 0 { "End of the output" } @else { "Output" } }
                        div.console.output tabindex="0" { pre { "\n" (output) } }
                    }
                }
                @if index == 0 && run.needs_confirmation && git.requested_run == 0 && !source.is_suspended && cx.caller.may_change(&source.stack) {
                    div.buttons { (Action { seen: Some(run.number), ..Action::new(Kind::ConfirmRun, &source.stack) }.button()) }
                }
            }
        }
    }
}

fn tone(state: State) -> Tone {
    match state {
        State::Running => Tone::Busy,
        State::Succeeded => Tone::Good,
        State::Failed => Tone::Bad,
        State::Canceled | State::Unspecified => Tone::Neutral,
    }
}
