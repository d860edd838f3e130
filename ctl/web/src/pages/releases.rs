//! The releases on a stack's page.

use crate::{
    actions::{Action, Kind},
    api::Api,
    page::{Page, ServiceTab},
    ui::{self, Context, Tone},
};
use docker_core::words;
use maud::{Html, html};
use proto::wire::{ListReleasesRequest, Release, ServiceSpec, release::State};
use std::collections::{BTreeMap, BTreeSet};
use tonic::Status;

/// Lists a stack's releases, the oldest first.
pub async fn list(api: &Api, stack: &str) -> Result<Vec<Release>, Status> {
    Ok(api.list_releases(ListReleasesRequest { stack: stack.to_owned(), with_specs: true }).await?.releases)
}

pub fn section(cx: &Context, stack: &str, releases: &[Release]) -> Html {
    let Some(newest) = releases.last() else { return ui::nothing() };
    let cards = html! {
        @for (index, release) in releases.iter().enumerate().rev() {
            (card(cx, stack, release, releases[..index].last(), newest.number))
        }
    };
    ui::section("Releases", cards)
}

fn card(cx: &Context, stack: &str, release: &Release, before: Option<&Release>, newest: u64) -> Html {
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
                (tone.badge(words::release(release)))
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
                } @else if service.is_step && service.changed {
                    p.detail { "Step: " (ui::link(&Page::Service(service.name.clone(), ServiceTab::Logs), &service.name)) }
                }
            }
            @let lines = changes(cx, before, release);
            @if !lines.is_empty() {
                details open[release.number == newest] {
                    summary { "Changes" @if let Some(before) = before { " from release " (before.number) } }
                    (ui::diff(lines.iter().map(String::as_str)))
                }
            }
        }
    }
}

/// Returns the diff between two releases. That of the oldest one is unknown, unless it is the first.
fn changes(cx: &Context, before: Option<&Release>, after: &Release) -> Vec<String> {
    let empty = Release::default();
    let Some(before) = before.or((after.number == 1).then_some(&empty)) else { return Vec::new() };
    let (mut old, new) = (objects(before), objects(after));
    old.retain(|key, _| !after.left_over.iter().any(|name| *key == format!("service {name}")));
    let is_gone =
        |name: &&String| !after.left_over.contains(name) && !new.contains_key(&format!("service {name}"));
    let mut lines: Vec<_> =
        before.left_over.iter().filter(is_gone).map(|name| format!("- service {name}")).collect();
    for name in old.keys().chain(new.keys()).collect::<BTreeSet<_>>() {
        match (old.get(name), new.get(name)) {
            (old, new) if old == new => {}
            (None, _) => lines.push(format!("+ {name}")),
            (_, None) => lines.push(format!("- {name}")),
            (Some(Object::Service(old)), Some(Object::Service(new))) => {
                let fields = cx.wording.spec_diff(old, new);
                lines.extend((!fields.is_empty()).then(|| format!("~ {name}")));
                lines.extend(fields.iter().map(|field| format!("    {field}")));
            }
            _ => lines.push(format!("~ {name}: content changes")),
        }
    }
    lines
}

#[derive(PartialEq)]
enum Object<'a> {
    Service(&'a ServiceSpec),
    Network,
    /// A secret or config, with its version.
    Payload(u64),
}

/// Returns the objects of a release, by their kind and name.
fn objects(release: &Release) -> BTreeMap<String, Object<'_>> {
    let services = release.spec.iter().flat_map(|spec| &spec.services).filter_map(|it| it.spec.as_ref());
    let services = services.map(|spec| (format!("service {}", spec.name), Object::Service(spec)));
    let networks = release.spec.iter().flat_map(|spec| &spec.networks);
    let networks = networks.map(|spec| (format!("network {}", spec.name), Object::Network));
    let payloads =
        release.payload_versions.iter().map(|(name, version)| (name.clone(), Object::Payload(*version)));
    services.chain(networks).chain(payloads).collect()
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

    #[test]
    fn a_service_is_shown_as_removed_by_the_release_that_prunes_it() {
        use proto::wire::{StackService, StackSpec};
        let db = StackService {
            spec: Some(ServiceSpec { name: "db".into(), ..Default::default() }),
            ..Default::default()
        };
        let with_db = Release {
            spec: Some(StackSpec { services: vec![db], ..Default::default() }),
            ..Default::default()
        };
        let left_over = Release { left_over: vec!["db".into()], ..Default::default() };
        let cx = context(Level::Operator, "");
        assert_eq!(changes(&cx, Some(&with_db), &left_over), [""; 0]);
        assert_eq!(changes(&cx, Some(&left_over), &Release::default()), ["- service db"]);
    }
}
