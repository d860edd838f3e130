//! The overview: the problems that `shoal status` finds, then its checks, the nodes and the latest events.

use super::{events, nodes::Fleet};
use crate::{
    api::Api,
    page::Page,
    params::Params,
    ui::{self, Context, Tone, format::sentence},
    wording::HealthCheck,
};
use maud::{Markup, html};
use tonic::Status;

/// The number of problems of each check, of nodes and of events.
const SHOWN: usize = 6;

pub async fn load(api: &Api, cx: &Context) -> Result<Markup, Status> {
    let events =
        async { if cx.caller.may_open(&Page::Events) { events::fetch(api).await } else { Ok(Vec::new()) } };
    let (checks, fleet, events) =
        tokio::try_join!(cx.wording.health(api.0.clone()), Fleet::fetch(api), events)?;
    Ok(html! {
        (cx.heading("The health of the cluster.", super::deploy::button(cx, "")))
        (problems(&checks))
        div.checks { @for check in &checks { (tile(check)) } }
        (fleet.summary(SHOWN))
        (events::summary(cx, &events, SHOWN))
    })
}

fn problems(checks: &[HealthCheck]) -> Markup {
    let count: usize = checks.iter().map(|check| check.problems.len()).sum();
    if count == 0 {
        return ui::notice(Tone::Good, html! { strong { "No problems." } " All checks pass." });
    }
    // Data comes first: a restore also solves the problems of the services that wait for it.
    let mut checks: Vec<&HealthCheck> = checks.iter().collect();
    checks.sort_by_key(|check| check.title != "Backups");
    html! {
        section #problems .card.problems {
            h2.warning { (Tone::Warning.icon()) (count) @if count == 1 { " problem" } @else { " problems" } }
            ul {
                @for check in checks {
                    @for (name, reason) in check.problems.iter().take(SHOWN) {
                        li { a href=(object_url(check, name)) { (name) } p { (sentence(reason)) } span.muted { (check.title) } }
                    }
                    @if check.problems.len() > SHOWN {
                        li {
                            a href=(list_of(check).url()) { (check.problems.len() - SHOWN) " more" }
                            p {}
                            span.muted { (check.title) }
                        }
                    }
                }
            }
        }
    }
}

fn tile(check: &HealthCheck) -> Markup {
    let badge =
        if check.problems.is_empty() { Tone::Good.badge("OK") } else { Tone::Warning.badge("Problem") };
    html! { a.card.check href=(list_of(check).url()) { strong { (check.title) } (badge) p { (sentence(&check.summary)) } } }
}

fn list_of(check: &HealthCheck) -> Page {
    match check.title {
        "Services" | "Rollouts" => Page::Services,
        "Certificates" => Page::Certificates,
        "Backups" => Page::Volumes,
        "Images" => Page::Images,
        "Routes" => Page::Routes,
        _ => Page::Nodes,
    }
}

fn object_url(check: &HealthCheck, name: &str) -> String {
    match check.title {
        "Services" | "Rollouts" => Page::service(name).url(),
        "Quorum" | "Nodes" => Params::default().with("q", name).url(&list_of(check).url()),
        _ => list_of(check).url(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::text;

    #[test]
    fn a_problem_has_its_reason_and_a_link() {
        let found = vec![("db".into(), "no suitable node".into())];
        let view = problems(&[HealthCheck { title: "Services", summary: String::new(), problems: found }]);
        assert!(view.0.contains("href=\"services/db\""));
        assert_eq!(text(view), "1 problem db No suitable node Services");
        assert_eq!(text(problems(&[])), "No problems. All checks pass.");
    }
}
