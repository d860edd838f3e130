//! The section on what the loss of a node would cost.

use crate::ui::{self, Tone, format::sentence};
use health::{NodeLoss, Risk};
use maud::{Html, html};

const SHOWN: usize = 5;

/// Renders the first risks of the cluster.
pub fn summary(loss: &NodeLoss) -> Html {
    let body = html! {
        p.muted { (sentence(&loss.summary)) }
        @for risk in loss.risks.iter().take(SHOWN) { (notice(risk)) }
        @if loss.risks.len() > SHOWN { p.muted { (loss.risks.len() - SHOWN) " more are on the pages of the nodes." } }
    };
    ui::section("Node loss", body)
}

/// Renders all risks of one node, if it has any.
pub fn of_node(loss: &NodeLoss, hostname: &str) -> Html {
    let risks: Vec<&Risk> =
        loss.risks.iter().filter(|it| it.nodes.iter().any(|name| name == hostname)).collect();
    if risks.is_empty() {
        return ui::nothing();
    }
    ui::section("Node loss", html! { @for risk in risks { (notice(risk)) } })
}

fn notice(risk: &Risk) -> Html {
    ui::notice(Tone::Neutral, html! { p { (sentence(&risk.description())) } (ui::command(&risk.command)) })
}
