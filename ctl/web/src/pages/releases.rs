//! The releases on a stack's page.

use crate::{
    actions::{Action, Kind},
    api::Api,
    ui::{self, Context, Tone},
};
use docker_core::words;
use maud::{Markup, html};
use proto::wire::{ListReleasesRequest, Release, release::State};
use tonic::{Code, Status};

/// Lists a stack's releases, the oldest first. A cluster below feature level 13 has none.
pub async fn list(api: &Api, stack: &str) -> Result<Vec<Release>, Status> {
    match api.list_releases(ListReleasesRequest { stack: stack.to_owned(), with_specs: false }).await {
        Err(error) if matches!(error.code(), Code::Unimplemented | Code::FailedPrecondition) => {
            Ok(Vec::new())
        }
        listed => Ok(listed?.releases),
    }
}

pub fn section(cx: &Context, stack: &str, releases: &[Release]) -> Markup {
    let Some(newest) = releases.last() else { return ui::nothing() };
    let cards = html! { @for release in releases.iter().rev() { (card(cx, stack, release, newest.number)) } };
    ui::section("Releases", cards)
}

fn card(cx: &Context, stack: &str, release: &Release, newest: u64) -> Markup {
    let tone = match release.state() {
        State::Running => Tone::Busy,
        State::Succeeded => Tone::Good,
        State::Failed => Tone::Bad,
        State::Superseded | State::Unspecified => Tone::Neutral,
    };
    let roll_back =
        Action { to: Some(release.number), seen: Some(newest), ..Action::new(Kind::RollBackStack, stack) };
    let is_restorable = release.state() == State::Succeeded && release.number != newest;
    html! {
        article.card.revision id={ "release-" (release.number) } {
            header {
                strong { "Release " (release.number) }
                (tone.badge(words::release(release.state())))
                (ui::code(&words::short_commit(&release.commit)))
                span.muted { "by " (words::release_user(release)) }
                (cx.time(release.created_at))
                (roll_back.button_if(is_restorable && cx.caller.may_change(stack)))
            }
            (ui::detail(&release.message))
            @if release.restores > 0 { p.detail { "Restores release " (release.restores) } }
            @if !release.snapshot.is_empty() { p.detail { "Took snapshot " code { (release.snapshot) } " first" } }
            @if let Some(failure) = &release.failure { p.detail { (failure.service) ": " (failure.reason) } }
            @for service in &release.services {
                @if service.withdrawn {
                    p.detail { (service.name) " was not updated" }
                } @else if !service.waiting_for.is_empty() {
                    p.detail { (service.name) ": " (service.waiting_for) }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{context, text};
    use proto::wire::Level;

    #[test]
    fn operators_can_restore_earlier_successful_releases() {
        let releases =
            [(1, State::Succeeded), (2, State::Failed), (3, State::Succeeded)].map(|(number, state)| {
                Release { number, state: state.into(), user: "ci".into(), ..Default::default() }
            });
        let shown = |role| text(section(&context(role, ""), "shop", &releases));
        let list =
            "Releases Release 3 Succeeded by ci now Release 2 Failed by ci now Release 1 Succeeded by ci now";
        assert_eq!(shown(Level::Viewer), list);
        assert_eq!(shown(Level::Operator), format!("{list} Roll back"));
    }
}
