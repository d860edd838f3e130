//! A service's revisions, each with its diff from the one before.

use crate::{
    actions::{Action, Kind},
    api::Api,
    objects::{image, is_job, service_name},
    ui::{self, Context, Tone, status},
};
use maud::{Html, html};
use proto::wire::{Service, ServiceHistoryRequest, ServiceRevision};
use tonic::Status;

pub async fn load(api: &Api, cx: &Context, service: &Service) -> Result<Html, Status> {
    let history = api.service_history(ServiceHistoryRequest { service: service.id.clone() }).await?;
    Ok(view(cx, service, &history.revisions))
}

fn view(cx: &Context, service: &Service, revisions: &[ServiceRevision]) -> Html {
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
                    (outcome(revision, &revisions[..index]))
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

/// Renders the fate of a revision: undone, replaced, or still rolling out. A finished rollout does not prove it good.
fn outcome(revision: &ServiceRevision, newer: &[ServiceRevision]) -> Html {
    if newer.iter().any(|it| (1..revision.number).contains(&it.restores)) {
        return Tone::Warning.badge("Rolled back");
    }
    if !newer.is_empty() {
        return Tone::Neutral.badge("Superseded");
    }
    let health = revision.rollout.as_ref().map(|rollout| status::rollout(rollout.state()));
    health.filter(|health| health.0 < Tone::Good).map(status::Health::badge).unwrap_or_default()
}

fn changes(cx: &Context, before: &ServiceRevision, after: &ServiceRevision) -> Html {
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
    fn the_undone_revision_is_marked_as_rolled_back() {
        let revisions = [(3, 1), (2, 0), (1, 0)].map(|(number, restores)| ServiceRevision {
            number,
            restores,
            ..Default::default()
        });
        let labels = [0_usize, 1, 2].map(|index| text(outcome(&revisions[index], &revisions[..index])));
        assert_eq!(labels, ["", "Rolled back", "Superseded"]);
    }

    #[test]
    fn a_rollback_carries_the_revision_shown() {
        let revisions = [2, 1].map(|number| ServiceRevision { number, ..Default::default() });
        let web = Service { revision: 2, ..service("web") };
        assert!(view(&context(Level::Operator, ""), &web, &revisions).into_string().contains("seen=2"));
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
            "Revision 2 now Current Changes from revision 1 ~ old to new Revision 1 Superseded now Roll back"
        );
    }
}
