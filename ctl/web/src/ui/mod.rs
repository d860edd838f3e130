//! The components that pages are made of. All are pure, and escape the text that they are given.

pub mod chart;
pub mod format;
pub mod icon;
pub mod incident;
pub mod layout;
pub mod list;
pub mod status;

use crate::{caller::Caller, page::Page, params::Params, wording::Wording};
use docker_core::times::rfc3339;
use icon::Icon;
use maud::{Html, ToHtml, html};
use proto::wire::{Incident, NodeFailure};
pub use status::Tone;
use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

/// The inputs of a view besides API responses.
pub struct Context {
    pub page: Page,
    pub params: Params,
    pub caller: Caller,
    pub now_ms: i64,
    /// The cluster's incidents, on the pages of objects that they can affect.
    pub incidents: Vec<Incident>,
    pub wording: Arc<dyn Wording>,
}

impl Context {
    /// Renders a relative time, with the exact one as its tooltip.
    pub fn time(&self, at_ms: i64) -> Html {
        html! { time.muted title=(rfc3339(at_ms)) { (format::relative(at_ms, self.now_ms)) } }
    }

    /// Renders the heading of a list page.
    pub fn heading(&self, description: &str, actions: Html) -> Html {
        html! {
            header.heading {
                div { h1 { (self.page.title()) } p.muted { (description) } }
                div.buttons { (actions) }
            }
        }
    }

    /// Renders links to those of an object's pages that the user may open.
    pub fn tabs(&self, tabs: &[(Page, &str)]) -> Html {
        html! {
            nav.tabs aria-label="Views" {
                @for (page, title) in tabs.iter().filter(|(page, _)| self.caller.may_open(page)) {
                    a href=(page.url()) aria-current=[(*page == self.page).then_some("page")] { (title) }
                }
            }
        }
    }
}

/// Renders the heading of an object's page.
pub fn object_heading(parent: &Page, name: &str, status: Html, actions: Html) -> Html {
    html! {
        header.heading {
            div {
                a.back href=(parent.url()) { (Icon::Back) (parent.title()) }
                div.title { h1 { (name) } (status) }
            }
            div.buttons { (actions) }
        }
    }
}

pub fn nothing() -> Html {
    Html::default()
}

pub fn text(value: impl ToHtml) -> Html {
    value.to_html()
}

pub fn code(value: &str) -> Html {
    html! { @if !value.is_empty() { code { (value) } } }
}

/// Renders a link, or nothing for an empty name.
pub fn link(page: &Page, name: &str) -> Html {
    html! { @if !name.is_empty() { a href=(page.url()) { (name) } } }
}

pub fn stack_link(name: &str) -> Html {
    link(&Page::Stack(name.to_owned()), name)
}

/// Renders links to the first few services.
pub fn service_links(names: &[String]) -> Html {
    const SHOWN: usize = 5;
    html! {
        @for (index, name) in names.iter().take(SHOWN).enumerate() {
            @if index > 0 { ", " }
            (link(&Page::service(name), name))
        }
        @if names.len() > SHOWN { " and " (names.len() - SHOWN) " more" }
    }
}

/// Renders a secondary line, such as the reason for a status.
pub fn detail(line: &str) -> Html {
    html! { @if !line.is_empty() { p.detail { (line) } } }
}

pub fn section(title: &str, body: Html) -> Html {
    html! { section id={ "section-" (title.replace(' ', "-")) } { h2 { (title) } (body) } }
}

/// Renders named values, without the empty ones.
pub fn facts(facts: &[(&str, Html)]) -> Html {
    html! {
        dl.card.facts {
            @for (name, value) in facts.iter().filter(|(_, value)| !value.clone().into_string().is_empty()) {
                div { dt { (name) } dd { (value) } }
            }
        }
    }
}

pub fn labels(labels: &HashMap<String, String>) -> Html {
    let sorted: BTreeMap<_, _> = labels.iter().collect();
    let list = html! { ul.chips { @for (name, value) in sorted { li { code { (name) "=" (value) } } } } };
    if labels.is_empty() { nothing() } else { section("Labels", list) }
}

/// Renders a bar beside the text that states its value.
pub fn meter(part: u64, whole: u64, caption: &str) -> Html {
    html! { span.meter { progress value=(part) max=(whole.max(1)) aria-hidden="true" {} span { (caption) } } }
}

pub fn command(line: &str) -> Html {
    html! {
        div.command {
            code { (line) }
            button.icon-button type="button" data-copy aria-label="Copy command" title="Copy" { (Icon::Copy) }
        }
    }
}

/// Renders a value that the user pastes elsewhere.
pub fn copyable(value: &str, name: &str) -> Html {
    html! {
        div.command.value {
            code { (value) }
            button.icon-button type="button" data-copy aria-label={ "Copy: " (name) } title="Copy" { (Icon::Copy) }
        }
    }
}

pub fn notice(tone: Tone, body: impl ToHtml) -> Html {
    html! { div class={ "notice " (tone.class()) } { (tone.icon()) div { (body) } } }
}

/// Renders an error that screen readers announce.
pub fn alert(message: &str) -> Html {
    html! { div role="alert" { (notice(Tone::Bad, format::sentence(message))) } }
}

/// Warns of the nodes whose data is missing.
pub fn missing_nodes(failures: &[NodeFailure]) -> Html {
    let lines =
        html! { @for node in failures { p { "No data from node " (node.hostname) ": " (node.error) } } };
    if failures.is_empty() { nothing() } else { notice(Tone::Warning, lines) }
}

pub fn empty_state(icon: Icon, title: &str, body: Html) -> Html {
    html! { div.card.empty { (icon) strong { (title) } (body) } }
}

/// Renders the lines of a diff, colored by their sign.
pub fn diff<'a>(lines: impl Iterator<Item = &'a str>) -> Html {
    let tone = |line: &str| match line.trim_start().chars().next() {
        Some('+') => Tone::Good,
        Some('-') => Tone::Bad,
        Some('~') => Tone::Busy,
        _ => Tone::Neutral,
    };
    html! { pre.diff { @for line in lines { span class=(tone(line).class()) { (line) "\n" } } } }
}
