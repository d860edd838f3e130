//! Handles `/login`, and sends requests without a session there.

use super::{Request, form, response::Response};
use crate::{
    api,
    auth::{self, Mode},
    live,
    page::Page,
    pages::login::Login,
    params::Params,
    slots::Slots,
};
use hyper::{HeaderMap, Method, StatusCode};
use std::{
    net::{IpAddr, Ipv6Addr},
    time::Duration,
};
use tokio::time::timeout;
use tonic::Status;

pub const PATH: &str = "/login";
const LOGINS_MAX: usize = 8;
const SESSION_CHECK_TIMEOUT: Duration = Duration::from_secs(4);

/// The logins in progress in this process, by client.
static LOGINS: Slots<IpAddr> = Slots::new(LOGINS_MAX);

/// Shows the form, or redirects a user who is logged in. Only a POST uses up a code, so link previews cannot.
pub async fn show(mode: &Mode, headers: &HeaderMap, query: &Params) -> Response {
    let next = destination(query.get("next"));
    // A link may be for another user. The cookie of a removed user is still valid, and would redirect in a loop.
    if query.get("code").is_empty()
        && let Some(session) = mode.session(headers)
        && matches!(timeout(SESSION_CHECK_TIMEOUT, session.connect()).await, Ok(Ok(_)))
    {
        return Response::redirect(&format!("{}{next}", mode.base()));
    }
    Response::html(Login { host: mode.host(), code: query.get("code"), next: &next, error: None }.view())
}

pub async fn submit(mode: &Mode, request: &mut Request) -> Result<Response, Status> {
    let _slot = LOGINS.acquire(client_key(auth::client(request.headers()))).ok_or_else(|| {
        Status::resource_exhausted("too many concurrent logins from your address: retry in a few seconds")
    })?;
    let form = form::read(request.body_mut(), form::LOGIN).await?;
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

/// Returns the address that a client is counted under. An IPv6 /64 is one client.
fn client_key(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(v6) => IpAddr::V6(Ipv6Addr::from_bits(v6.to_bits() & (u128::MAX << 64))),
        v4 => v4,
    }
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
    use super::{client_key, destination};

    #[test]
    fn a_client_is_an_ipv4_address_or_an_ipv6_prefix() {
        let key = |address: &str| client_key(address.parse().unwrap()).to_string();
        assert_eq!(key("2001:db8:0:1:ffff::2"), "2001:db8:0:1::");
        assert_eq!(key("::ffff:192.0.2.1"), "192.0.2.1");
    }

    #[test]
    fn a_login_leads_only_to_the_dashboards_pages() {
        assert_eq!(destination("services/web/logs?q=a\r\n"), "services/web/logs?q=a%0D%0A");
        for next in ["/other.test", "\\other.test", "https://other.test", "logout"] {
            assert_eq!(destination(next), "", "{next}");
        }
    }
}
