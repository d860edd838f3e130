//! The frame of every page. Updates replace the content of `#app`; the banner, dialog and toast are outside of it.

use super::{empty_state, icon::Icon};
use crate::{caller::Caller, http::assets, page::Page};
use maud::{DOCTYPE, Html, html};

/// Updates leave alone the attributes that hold the user's state.
const HTMX_CONFIG: &str = r#"{"history":false,"includeIndicatorCSS":false,"morphIgnore":["data-htmx-powered","open","aria-expanded"]}"#;

const NAVIGATION: &[(&str, &[(Page, Icon)])] = &[
    ("", &[(Page::Overview, Icon::Grid), (Page::Alerts, Icon::Bell)]),
    ("Workloads", &[(Page::Services, Icon::Cube), (Page::Stacks, Icon::Layers), (Page::Jobs, Icon::Clock)]),
    (
        "Traffic",
        &[
            (Page::Routes, Icon::Globe),
            (Page::Certificates, Icon::Certificate),
            (Page::Networks, Icon::Network),
        ],
    ),
    (
        "Data",
        &[
            (Page::Images, Icon::Package),
            (Page::Builds, Icon::Bricks),
            (Page::Volumes, Icon::Disk),
            (Page::Secrets, Icon::Lock),
            (Page::Configs, Icon::File),
        ],
    ),
    (
        "Cluster",
        &[
            (Page::Nodes, Icon::Server),
            (Page::Events, Icon::Pulse),
            (Page::Users, Icon::User),
            (Page::Audit, Icon::Clipboard),
        ],
    ),
];

pub fn icon_of(page: &Page) -> Icon {
    let mut entries = NAVIGATION.iter().flat_map(|(_, entries)| *entries);
    entries.find(|(entry, _)| *entry == page.section()).map_or(Icon::Cube, |(_, icon)| *icon)
}

/// Renders a live page. `outage` is the reason why it has no data.
pub fn document(base: &str, page: &Page, app: Html, outage: Option<&str>) -> Html {
    let head = html! {
        base href=(base);
        meta name="htmx-config" content=(HTMX_CONFIG);
        script defer src=(assets::url("vendor/htmx/htmx.min.js")) {}
        script type="module" src=(assets::url("app.js")) {}
    };
    let body = html! {
        body data-connection=(if outage.is_some() { "stale" } else { "connecting" }) {
            button #skip .button type="button" { "Skip to content" }
            div #banner .notice.warning role="alert" {
                (Icon::Warning)
                div { strong { "This page is out of date. " } span #outage { (outage.unwrap_or_default()) } " Retrying…" }
            }
            noscript { p.notice.warning { "Without JavaScript, this page does not update and its buttons do not work." } }
            div #app { (app) }
            dialog #dialog aria-labelledby="dialog-title" {}
            div #toast role="status" {}
        }
    };
    skeleton(page.title(), head, body)
}

/// Renders the sidebar and a page's content.
pub fn app(page: &Page, caller: Option<&Caller>, content: Html) -> Html {
    let section = page.section();
    let is_offered = |entry: &Page| caller.is_none_or(|caller| caller.may_open(entry));
    html! {
        header #sidebar {
            div.masthead {
                a.brand href="./" { (logo()) "Shoal" }
                span.connection { span.when-connecting { "Syncing" } span.when-live { "Live" } span.when-stale { "Stale" } }
                button #menu .icon-button type="button" aria-label="Menu" aria-expanded="false" { (Icon::Menu) }
            }
            nav aria-label="Main" {
                @for (group, entries) in NAVIGATION {
                    @if !group.is_empty() { p { (group) } }
                    @for (entry, icon) in entries.iter().filter(|(entry, _)| is_offered(entry)) {
                        a href=(entry.url()) aria-current=[(*entry == section).then_some("page")] { (icon) (entry.title()) }
                    }
                }
            }
            form #logout method="post" action="logout" {
                div { @if let Some(caller) = caller { strong { (caller.name) } p.detail { (caller.access()) } } }
                button.icon-button aria-label="Log out" title="Log out" { (Icon::LogOut) }
            }
        }
        main #main tabindex="-1" { (content) }
    }
}

/// Renders the content of a page that cannot be shown.
pub fn placeholder(page: &Page, title: &str, reason: &str) -> Html {
    html! {
        header.heading { h1 { (page.title()) } }
        (empty_state(Icon::Warning, title, html! { p { (reason) } }))
    }
}

pub fn without_data(page: &Page) -> Html {
    app(
        page,
        None,
        placeholder(page, "Waiting for the cluster", "This page loads as soon as the managers respond."),
    )
}

pub fn not_found(base: &str) -> Html {
    standalone("Page not found", html! { a.button href=(base) { "Go to the overview" } })
}

/// Renders a page without a sidebar or updates.
pub fn standalone(title: &str, content: Html) -> Html {
    skeleton(
        title,
        Html::default(),
        html! { body { main.card.standalone { (logo()) h1 { (title) } (content) } } },
    )
}

fn logo() -> Html {
    html! { img.logo src=(assets::url("logo.svg")) alt=""; }
}

fn skeleton(title: &str, head: Html, body: Html) -> Html {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · Shoal" }
                (head)
                link rel="icon" href=(assets::url("logo.svg"));
                @for name in ["base.css", "components.css", "layout.css"] { link rel="stylesheet" href=(assets::url(name)); }
            }
            (body)
        }
    }
}
