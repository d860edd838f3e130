//! The pages of one host: the load and the requests of its routes.

use super::{charts, logs, routes};
use crate::{
    api::Api,
    load::Load,
    page::{Page, RouteTab},
    ui::{self, Context, incident},
};
use maud::{Html, html};
use proto::wire::{ListRoutesRequest, load_series::Kind};
use tonic::Status;

pub async fn load(api: &Api, cx: &Context, host: &str, tab: RouteTab, load: &Load) -> Result<Html, Status> {
    let body = match tab {
        RouteTab::Overview => overview(api, cx, host, load).await?,
        // Requests outlive their route.
        RouteTab::Requests => logs::view(cx),
    };
    Ok(html! {
        (ui::object_heading(&Page::Routes, host, ui::nothing(), ui::nothing()))
        (cx.tabs(&RouteTab::ALL.map(|(tab, _, title)| (Page::Route(host.to_owned(), tab), title))))
        (body)
    })
}

async fn overview(api: &Api, cx: &Context, host: &str, load: &Load) -> Result<Html, Status> {
    let mut listed = api.list_routes(ListRoutesRequest {}).await?.routes;
    listed.retain(|it| it.route.as_ref().is_some_and(|route| route.host == host));
    if listed.is_empty() {
        return Err(Status::not_found(format!("no route has the host {host}: choose one under Routes")));
    }
    let problems = incident::list(&cx.caller, &cx.incidents, &|part| {
        part.name == host || listed.iter().any(|it| incident::is_about_service(part, &it.service))
    });
    Ok(html! { (problems) (charts::section(cx, load, Kind::Route, true)) (routes::section(&listed)) })
}
