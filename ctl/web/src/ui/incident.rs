//! Incidents, each with its cause, its effects and the next command.

use super::{Tone, command, format::sentence};
use crate::{
    actions::{Action, Kind},
    caller::Caller,
    page::Page,
};
use maud::{Html, html};
use proto::wire::Incident;

/// The number of incidents, and of each one's effects, that are not collapsed.
const SHOWN: usize = 6;

pub fn tone(incident: &Incident) -> Tone {
    if incident.is_critical { Tone::Bad } else { Tone::Warning }
}

/// Iterates over an incident's cause and its effects.
pub fn parts(incident: &Incident) -> impl Iterator<Item = &Incident> {
    std::iter::once(incident).chain(&incident.effects)
}

pub fn is_about_service(part: &Incident, name: &str) -> bool {
    part.subject.strip_prefix("service/") == Some(name)
}

pub fn is_about_node(part: &Incident, name: &str) -> bool {
    ["node/", "resources/"].into_iter().any(|kind| part.subject.strip_prefix(kind) == Some(name))
}

/// Renders the incidents with a relevant cause or effect, if there are any.
pub fn list(caller: &Caller, all: &[Incident], is_relevant: &dyn Fn(&Incident) -> bool) -> Html {
    let incidents: Vec<&Incident> = all.iter().filter(|incident| parts(incident).any(is_relevant)).collect();
    let Some(worst) = incidents.iter().copied().map(tone).min() else { return super::nothing() };
    let items = incidents.iter().map(|&incident| {
        // On an object's page, its own stack's effects come first, and no button changes another's.
        let stacks = Vec::from_iter(parts(incident).filter(|it| is_relevant(it)).map(|it| it.stack.as_str()));
        let is_own = |part: &Incident| is_relevant(incident) || stacks.contains(&part.stack.as_str());
        let mut incident = incident.clone();
        incident.effects.sort_by_key(|effect| (!is_relevant(effect), !is_own(effect)));
        let incident = &incident;
        html! {
            li.incident {
                div { (name(incident)) (tone(incident).badge(if incident.is_critical { "critical" } else { "warning" })) }
                (explanation(incident, true, &|part| if is_own(part) { restore_button(caller, part) } else { super::nothing() }))
            }
        }
    });
    html! {
        section #problems .card.problems {
            h2 class=(worst.class()) {
                (worst.icon()) (incidents.len()) @if incidents.len() == 1 { " problem" } @else { " problems" }
            }
            (collapsed(items.collect()))
        }
    }
}

/// Renders the object's name. It links only to a page that this version has.
pub fn name(incident: &Incident) -> Html {
    match Page::parse(&incident.page).filter(|page| *page != Page::Overview) {
        Some(page) => super::link(&page, &incident.name),
        None => html! { strong { (incident.name) } },
    }
}

fn restore_button(caller: &Caller, part: &Incident) -> Html {
    let restore = Action::new(Kind::RestoreVolume, &part.name).with_value(&part.restore_from);
    html! { @if !part.restore_from.is_empty() && caller.may_change(&part.stack) { div.buttons { (restore.button()) } } }
}

/// Renders the cause and the effects, each with its buttons. Only a current incident has next steps.
pub fn explanation(incident: &Incident, is_current: bool, buttons: &dyn Fn(&Incident) -> Html) -> Html {
    let next_step = |line: &str| html! { @if is_current && !line.is_empty() { (command(line)) } };
    let effects = incident.effects.iter().map(|effect| {
        html! {
            li {
                p { (name(effect)) ": " (effect.reason) }
                @if effect.command != incident.command { (next_step(&effect.command)) }
                (buttons(effect))
            }
        }
    });
    html! {
        div.explanation {
            p { (sentence(&incident.reason)) }
            (next_step(&incident.command))
            (buttons(incident))
            @if !incident.effects.is_empty() { div.effects { p.detail { "Effects" } (collapsed(effects.collect())) } }
        }
    }
}

fn collapsed(items: Vec<Html>) -> Html {
    let (first, rest) = items.split_at(items.len().min(SHOWN));
    html! {
        ul { @for item in first { (item) } }
        @if !rest.is_empty() { details { summary { (rest.len()) " more" } ul { @for item in rest { (item) } } } }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{SCRIPT, incident, text};

    #[test]
    fn a_service_shows_the_cause_of_its_problem() {
        let node = Incident { effects: vec![incident("service", "db")], ..incident("node", "w1") };
        let view = list(&Caller::new(None), &[node, incident("service", "web")], &|part| {
            is_about_service(part, "db")
        });
        assert!(view.clone().into_string().contains("href=\"services/db\""));
        assert_eq!(
            text(view),
            "1 problem w1 Critical Down shoal node ps w1 Effects db : down shoal service ps db"
        );
    }

    #[test]
    fn a_stack_is_offered_only_its_own_restores_and_sees_them_first() {
        let volume = |stack: &str| Incident {
            restore_from: "n1".into(),
            stack: stack.into(),
            ..incident("volume", stack)
        };
        let node = [Incident { effects: vec![volume("blog"), volume("shop")], ..incident("node", "w1") }];
        let shown = text(list(&Caller::new(None), &node, &|part| part.stack == "shop"));
        let (before, after) = shown.split_once("Restore on another node").unwrap();
        assert!(!before.contains("blog") && after.contains("blog") && !after.contains("Restore"), "{shown}");
    }

    #[test]
    fn a_node_shows_the_problems_of_its_resources() {
        let is_shown = |kind: &str| is_about_node(&incident(kind, "w1"), "w1");
        assert_eq!(["node", "resources", "service"].map(is_shown), [true, true, false]);
    }

    #[test]
    fn reasons_stay_text_and_links_stay_in_the_dashboard() {
        let odd = Incident { reason: SCRIPT.into(), page: "//example.com".into(), ..incident("node", "w1") };
        let view = list(&Caller::new(None), &[odd], &|_| true).into_string();
        assert!(!view.contains("<script") && !view.contains("href"), "{view}");
    }

    #[test]
    fn only_an_operator_of_its_stack_is_offered_the_restore_of_a_volume() {
        let volume = Incident { restore_from: "n1".into(), stack: "shop".into(), ..incident("volume", "db") };
        let node = [Incident { effects: vec![volume], ..incident("node", "w1") }];
        let is_offered = |stack: &str| {
            let caller = Caller { stacks: vec![stack.into()], ..Caller::new(None) };
            list(&caller, &node, &|_| true)
                .into_string()
                .contains("actions/restore-volume?name=db&amp;target=db&amp;value=n1")
        };
        assert_eq!(["shop", "blog"].map(is_offered), [true, false]);
    }
}
