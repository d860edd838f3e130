//! Handles `/login`, and sends requests without a session there.

use super::{Request, form, response::Response};
use crate::{api, auth::Mode, live, page::Page, pages::login::Login, params::Params};
use hyper::{Method, StatusCode};
use tonic::Status;

pub const PATH: &str = "/login";

/// Shows the form. Only a POST uses up a code, so link previews cannot.
pub fn show(mode: &Mode, query: &Params) -> Response {
    let next = destination(query.get("next"));
    Response::html(Login { host: mode.host(), code: query.get("code"), next: &next, error: None }.view())
}

pub async fn submit(mode: &Mode, request: &mut Request) -> Result<Response, Status> {
    let form = form::read(request.body_mut(), form::SMALL).await?;
    let next = destination(form.get("next"));
    Ok(match mode.log_in(&form, request.headers()).await {
        Ok(cookie) => Response::redirect(&format!("{}{next}", mode.base())).header("set-cookie", &cookie),
        Err(error) => {
            let login =
                Login { host: mode.host(), code: "", next: &next, error: Some(api::describe(&error)) };
            Response::html(login.view()).failed(&error)
        }
    })
}

/// Responds to a request without a session, in the way that its sender understands.
pub fn require(request: &Request) -> Response {
    let headers = request.headers();
    if headers.get("accept").is_some_and(|accept| accept == live::CONTENT_TYPE) {
        live::logged_out()
    } else if headers.contains_key("hx-request") || headers.contains_key("upgrade") {
        Response::navigate(PATH).status(StatusCode::UNAUTHORIZED)
    } else {
        let target = request.uri().path_and_query().filter(|_| request.method() == Method::GET);
        match destination(target.map_or("", |target| target.as_str().trim_start_matches('/'))).as_str() {
            "" => Response::redirect(PATH),
            next => Response::redirect(&Params::default().with("next", next).url(PATH)),
        }
    }
}

/// Returns the relative URL to open after a login. It is rebuilt from a known page, so it cannot lead elsewhere.
fn destination(next: &str) -> String {
    let (path, query) = next.split_once('?').unwrap_or((next, ""));
    let page = Page::parse(path).filter(|page| *page != Page::Overview);
    page.map(|page| Params::parse(query.as_bytes()).url(&page.url())).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::destination;

    #[test]
    fn a_login_leads_only_to_the_dashboards_pages() {
        assert_eq!(destination("services/web/logs?q=a\r\n"), "services/web/logs?q=a%0D%0A");
        for next in ["/other.test", "\\other.test", "https://other.test", "logout"] {
            assert_eq!(destination(next), "", "{next}");
        }
    }
}
