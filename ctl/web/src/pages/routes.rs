//! The list of HTTP routes.

use crate::{
    api::Api,
    page::{Page, RouteTab},
    ui::{
        self, Context, Tone,
        list::{List, Row, table},
        status,
    },
};
use maud::{Html, html};
use proto::wire::{ListRoutesRequest, ListedRoute, route_tls::Mode};
use tonic::Status;

const LIST: List<5> = List {
    noun: "routes",
    columns: ["URL", "Target", "Backends", "Certificate", "Traffic"],
    hint: ("Serve a service over HTTPS:", "shoal service update --route-add app.example.com:80 web"),
};

pub async fn load(api: &Api, cx: &Context) -> Result<Html, Status> {
    let listed = api.list_routes(ListRoutesRequest {}).await?;
    let (running, desired) = (listed.proxies_running, listed.proxies_desired);
    Ok(html! {
        (cx.heading("The hosts and paths that the edge proxies serve.", ui::nothing()))
        @if running < desired { (ui::notice(Tone::Warning, format!("{running} of {desired} edge proxies are running."))) }
        @for skipped in &listed.skipped {
            (ui::notice(Tone::Warning, html! { "Router " (skipped.router) " of " (skipped.service) " is not served: " (skipped.reason) }))
        }
        (LIST.view(cx, &listed.routes, |route| format!("{} {}", url(route), route.service), row))
    })
}

/// Renders the routes of a service or stack, if it has any.
pub fn section(routes: &[ListedRoute]) -> Html {
    if routes.is_empty() {
        ui::nothing()
    } else {
        ui::section("Routes", table(LIST.columns, routes.iter().map(row)))
    }
}

fn url(listed: &ListedRoute) -> String {
    let Some(route) = &listed.route else { return String::new() };
    let scheme = if route.tls.as_ref().is_some_and(|tls| tls.mode() == Mode::Off) { "http" } else { "https" };
    format!("{scheme}://{}{}", route.host, if route.path == "/" { "" } else { &route.path })
}

fn row(listed: &ListedRoute) -> Row<5> {
    let (url, route) = (url(listed), listed.route.clone().unwrap_or_default());
    let (target, backends) = match &route.redirect {
        _ if listed.dashboard => (ui::text("Dashboard"), ui::nothing()),
        _ if listed.service_id.is_empty() => (ui::text("Registry"), ui::nothing()),
        Some(redirect) => (html! { "Redirect to " (redirect.to) }, ui::nothing()),
        None => {
            let service = ui::link(&Page::service(&listed.service), &listed.service);
            (html! { (service) span.muted { ":" (route.port) } }, backends(listed))
        }
    };
    let link = html! { @if route.host.starts_with('*') { (url) } @else { a href=(url) target="_blank" rel="noreferrer" { (url) } } };
    let certificate =
        listed.certificate.as_ref().map(|it| status::certificate(it).badge()).unwrap_or_default();
    let tab = |tab, title: &str| ui::link(&Page::Route(route.host.clone(), tab), title);
    let traffic =
        html! { div.buttons { (tab(RouteTab::Overview, "Charts")) (tab(RouteTab::Requests, "Requests")) } };
    Row(
        format!("{url}-{}-{}", route.exact_path, listed.service_id),
        [link, target, backends, certificate, traffic],
    )
}

fn backends(listed: &ListedRoute) -> Html {
    match listed.ready_tasks {
        _ if listed.idle => Tone::Neutral.badge("Idle"),
        0 => Tone::Bad.badge("None ready"),
        ready => Tone::Good.badge(&format!("{ready} ready")),
    }
}
