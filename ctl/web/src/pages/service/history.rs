//! A service's revisions, each with its diff from the one before.

use crate::{
    actions::{Action, Kind},
    api::Api,
    objects::{image, is_job, service_name},
    ui::{self, Context, Tone, status},
};
use maud::{Markup, html};
use proto::wire::{RolloutState, Service, ServiceHistoryRequest, ServiceRevision};
use tonic::Status;

pub async fn load(api: &Api, cx: &Context, service: &Service) -> Result<Markup, Status> {
    let history = api.service_history(ServiceHistoryRequest { service: service.id.clone() }).await?;
    Ok(view(cx, service, &history.revisions))
}

fn view(cx: &Context, service: &Service, revisions: &[ServiceRevision]) -> Markup {
    let roll_back = |to| Action {
        to: Some(to),
        seen: Some(service.revision),
        ..Action::new(Kind::RollBack, service_name(service))
    };
    html! {
        @for (index, revision) in revisions.iter().enumerate() {
            article.card.revision id={ "revision-" (revision.number) } {
                header {
                    h2 { "Revision " (revision.number) }
                    @if let Some(rollout) = &revision.rollout { (outcome(rollout.state(), index == 0)) }
                    (ui::code(image(revision.spec.as_ref())))
                    (cx.time(revision.since))
                    @if index == 0 {
                        (Tone::Good.badge("Current"))
                    } @else if super::may_change(cx, service) && !is_job(service) {
                        (roll_back(revision.number).button())
                    }
                }
                @if revision.restores > 0 { p.detail { "Restores revision " (revision.restores) } }
                @if let Some(rollout) = &revision.rollout { (ui::detail(&rollout.message)) }
                @if let Some(before) = revisions.get(index + 1) { (changes(cx, before, revision)) }
            }
        }
    }
}

/// Renders the state of a revision's rollout. One that was replaced before it finished keeps its last state.
fn outcome(state: RolloutState, is_current: bool) -> Markup {
    let health = status::rollout(state);
    if is_current || health.0 >= Tone::Good { health.badge() } else { Tone::Neutral.badge("Superseded") }
}

fn changes(cx: &Context, before: &ServiceRevision, after: &ServiceRevision) -> Markup {
    let specs = before.spec.as_ref().zip(after.spec.as_ref());
    let lines = specs.map(|(before, after)| cx.wording.spec_diff(before, after)).unwrap_or_default();
    html! {
        @if !lines.is_empty() {
            details open {
                summary { "Changes from revision " (before.number) }
                (ui::diff(lines.iter().map(String::as_str)))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{context, service, text};
    use proto::wire::Level;

    #[test]
    fn a_rollback_carries_the_revision_shown() {
        let revisions = [2, 1].map(|number| ServiceRevision { number, ..Default::default() });
        let web = Service { revision: 2, ..service("web") };
        assert!(view(&context(Level::Operator, ""), &web, &revisions).0.contains("seen=2"));
    }

    #[test]
    fn each_revision_is_compared_with_the_older_one() {
        let revisions = [(2, "new"), (1, "old")].map(|(number, name)| ServiceRevision {
            number,
            spec: service(name).spec,
            ..Default::default()
        });
        assert_eq!(
            text(view(&context(Level::Operator, ""), &service("web"), &revisions)),
            "Revision 2 now Current Changes from revision 1 ~ old to new Revision 1 now Roll back"
        );
    }
}
