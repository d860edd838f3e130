//! Maps requests to their handlers.

use super::{
    Request, Server, assets, form, guard, login,
    response::{Body, POLICY, Response, TEXT},
};
use crate::{
    actions, api,
    auth::Session,
    live,
    load::Load,
    page::{Page, TaskTab},
    pages::{self, Visit},
    params::Params,
    terminal,
    ui::{self, layout},
};
use hyper::{Method, StatusCode};
use std::time::Duration;
use tonic::{Code, Status};

/// The time after which a page is sent without data, which its stream then delivers.
const PAGE_TIMEOUT: Duration = Duration::from_secs(4);

/// One year, without `includeSubDomains`: other hosts may have routes with `tls=off`.
const HSTS: &str = "max-age=31536000";

pub async fn handle(server: Server, mut request: Request) -> hyper::Response<Body> {
    // A forge sends no `Origin`. The body is ignored, so every forge's format works.
    if let Some(secret) =
        request.uri().path().strip_prefix("/hooks/").filter(|_| request.method() == Method::POST)
    {
        let notified = server.mode.notify_push(secret, request.headers()).await;
        form::discard(request.body_mut()).await;
        return match notified {
            Ok(()) => Response::empty(StatusCode::NO_CONTENT).0,
            Err(error) => Response::bytes(TEXT, api::describe(&error).to_owned()).failed(&error).0,
        };
    }
    if let Err(reason) = guard::check(server.mode.host(), request.method(), request.headers()) {
        return Response::bytes(TEXT, reason).status(StatusCode::FORBIDDEN).0;
    }
    let response = match route(&server, &mut request).await {
        Ok(response) => response,
        Err(error) if error.code() == Code::Unauthenticated => login::require(&request),
        Err(error) if request.headers().contains_key("hx-request") => {
            Response::html(ui::alert(api::describe(&error))).failed(&error)
        }
        Err(error) => Response::bytes(TEXT, api::describe(&error).to_owned()).failed(&error),
    };
    if server.mode.host().is_some() {
        response.header("strict-transport-security", HSTS).0
    } else {
        response.0
    }
}

async fn route(server: &Server, request: &mut Request) -> Result<Response, Status> {
    let is_post = match *request.method() {
        Method::GET | Method::HEAD => false,
        Method::POST => true,
        _ => return Ok(Response::empty(StatusCode::METHOD_NOT_ALLOWED).header("allow", "GET, HEAD, POST")),
    };
    let (uri, mode) = (request.uri().clone(), &server.mode);
    let params = Params::parse(uri.query().unwrap_or_default().as_bytes());
    if uri.path() == login::PATH {
        return if is_post {
            login::submit(mode, request).await
        } else {
            Ok(login::show(mode, request.headers(), &params).await)
        };
    }
    if let Some(asset) = assets::find(uri.path()) {
        return Ok(asset);
    }
    let authenticated = mode.session(request.headers()).zip(uri.path().strip_prefix(mode.base()));
    let (session, path) = authenticated.ok_or_else(|| Status::unauthenticated("no session"))?;
    if is_post {
        post(server, &session, path, &params, request).await
    } else {
        get(server, session, path, params, request).await
    }
}

async fn post(
    server: &Server,
    session: &Session,
    path: &str,
    params: &Params,
    request: &mut Request,
) -> Result<Response, Status> {
    let body = request.body_mut();
    match path.split_once('/').unwrap_or((path, "")) {
        ("logout", "") => Ok(Response::redirect(login::PATH).header("set-cookie", &session.log_out())),
        step @ ("deploy" | "follow", "" | "preview") => {
            let (api, caller) = session.connect().await?;
            pages::deploy::authorize(&caller)?;
            let form = form::read(body, form::PASTE).await?;
            match step {
                ("follow", "") => pages::follow::submit(&api, &form).await,
                ("follow", _) => pages::follow::preview(&api, &form).await,
                (_, "") => pages::deploy::apply(&api, &form).await,
                _ => pages::deploy::preview(&api, &form).await,
            }
        }
        ("actions", kind) => {
            let action = actions::Action::parse(kind, params)?;
            let (api, caller) = session.connect().await?;
            actions::submit(
                &api,
                &caller,
                &*server.cli.wording,
                action,
                &form::read(body, form::ACTION).await?,
            )
            .await
        }
        _ => Err(Status::not_found("there is no such action")),
    }
}

async fn get(
    server: &Server,
    session: Session,
    path: &str,
    params: Params,
    request: &mut Request,
) -> Result<Response, Status> {
    if let Some(kind) = path.strip_prefix("actions/") {
        let action = actions::Action::parse(kind, &params)?;
        let (api, caller) = session.connect().await?;
        return actions::open(&api, &caller, &*server.cli.wording, action).await;
    }
    if let Some(page) = path.strip_suffix(".txt").and_then(Page::parse)
        && let Some(target) = page.log_target()
    {
        return live::logs::download(&session, target, &params).await;
    }
    let live_path = path.strip_prefix("live/");
    let Some(page) = Page::parse(live_path.unwrap_or(path)) else {
        return Ok(Response::html(layout::not_found(server.mode.base())).status(StatusCode::NOT_FOUND));
    };
    if let Page::Task(task, TaskTab::Terminal) = &page
        && request.headers().contains_key("upgrade")
    {
        return terminal::upgrade(request, session, task, &params, &server.terminals);
    }
    let visit = Visit::new(session, page, params, server.cli.wording.clone());
    if live_path.is_some() { Ok(live::open(visit)) } else { document(server.mode.base(), &visit).await }
}

async fn document(base: &str, visit: &Visit) -> Result<Response, Status> {
    let page = &visit.page;
    let (app, outage, error) = match visit.render(Load::default(), PAGE_TIMEOUT).await {
        Ok(rendered) => (rendered.app, None, rendered.rejection),
        Err(error) if error.code() == Code::Unauthenticated => return Err(error),
        Err(error) => (layout::without_data(page), Some(live::outage(&error)), Some(error)),
    };
    let mut response = Response::html(layout::document(base, page, app, outage.as_deref()));
    if let Page::Task(_, TaskTab::Terminal) = page {
        // xterm.js creates style elements and attributes.
        response = response.header("content-security-policy", &format!("{POLICY} 'unsafe-inline'"));
    }
    Ok(match error {
        Some(error) => response.failed(&error),
        None => response,
    })
}
