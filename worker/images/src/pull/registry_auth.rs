//! Registry authentication: anonymous, basic credentials, or a bearer token that the registry issues for
//! them.

use http_auth::ChallengeParser;
use reqwest::header::{HeaderMap, WWW_AUTHENTICATE};
use reqwest::{Method, RequestBuilder, Url};
use serde::Deserialize;

use super::BasicAuth;
use super::http_client::{HttpClient, Request, RequestBody};
use super::request_error::RequestError;
use super::response::{read, redacted, successful};

/// The most that the answer with a token may have, in bytes; real ones have a few thousand.
const TOKEN_BYTES: u64 = 1 << 20;

/// The content of the `Authorization` header.
#[derive(Clone)]
pub(crate) enum RequestAuth {
    Anonymous,
    Login(BasicAuth),
    Token(String),
}

impl RequestAuth {
    pub(crate) fn apply(&self, request: RequestBuilder) -> RequestBuilder {
        match self {
            Self::Anonymous => request,
            Self::Login(login) => request.basic_auth(&login.username, Some(&login.password)),
            Self::Token(token) => request.bearer_auth(token),
        }
    }
}

/// The token server that a Bearer challenge names.
#[derive(Debug, PartialEq, Eq)]
struct TokenServer {
    realm: String,
    service: Option<String>,
}

#[derive(Deserialize)]
struct TokenResponse {
    token: Option<String>,
    access_token: Option<String>,
}

/// Answers the challenge in a registry's response headers, with a token for `scope` if it names a token server.
pub(crate) async fn obtain(
    http: &HttpClient,
    headers: &HeaderMap,
    login: Option<&BasicAuth>,
    scope: &str,
) -> Result<RequestAuth, RequestError> {
    if !headers.contains_key(WWW_AUTHENTICATE) {
        return Ok(RequestAuth::Anonymous);
    }
    let basic = login.cloned().map_or(RequestAuth::Anonymous, RequestAuth::Login);
    let Some(TokenServer { realm, service }) = token_server(headers) else { return Ok(basic) };
    let service = service.as_deref().map(|service| ("service", service));
    let scope = Some(("scope", scope)).filter(|(_, scope)| !scope.is_empty());
    let url = Url::parse_with_params(&realm, service.into_iter().chain(scope)).ok();
    let url = url.filter(|url| matches!(url.scheme(), "http" | "https")).ok_or_else(|| {
        RequestError::Invalid(format!(
            "invalid token realm `{realm}`: the registry must name an HTTP or HTTPS URL"
        ))
    })?;
    let (request, auth) = match login.filter(|login| login.is_identity_token()) {
        Some(login) => (exchange(url, &login.password), RequestAuth::Anonymous),
        None => (Request::new(Method::GET, url), basic),
    };
    let mut response = successful(http.send(&request, &auth, &request.url).await?).await?;
    let body: Option<TokenResponse> = serde_json::from_slice(&read(&mut response, TOKEN_BYTES).await?).ok();
    let token = body.and_then(|body| body.token.filter(|token| !token.is_empty()).or(body.access_token));
    // The body is not quoted, because it can contain part of a token.
    let missing =
        || RequestError::Invalid(format!("no token in the response from {}", redacted(&request.url)));
    token.map(RequestAuth::Token).ok_or_else(missing)
}

/// Builds the request that exchanges an identity token, which is an OAuth refresh token (RFC 6749, section 6).
fn exchange(mut url: Url, identity_token: &str) -> Request {
    let exchanged =
        [("grant_type", "refresh_token"), ("client_id", "shoal"), ("refresh_token", identity_token)];
    url.query_pairs_mut().extend_pairs(exchanged);
    let form = url.query().unwrap_or_default().to_owned();
    url.set_query(None);
    Request { body: RequestBody::Credentials(form), ..Request::new(Method::POST, url) }
}

fn token_server(headers: &HeaderMap) -> Option<TokenServer> {
    let texts = headers.get_all(WWW_AUTHENTICATE).iter().filter_map(|value| value.to_str().ok());
    let mut challenges = texts.flat_map(|text| ChallengeParser::new(text).flatten().collect::<Vec<_>>());
    let bearer = challenges.find(|challenge| challenge.scheme.eq_ignore_ascii_case("bearer"))?;
    let named = |name: &str| {
        let found = bearer.params.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.to_unescaped())
    };
    Some(TokenServer { realm: named("realm")?, service: named("service") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_token_server_is_found_among_other_challenges() {
        let of = |values: &[&str]| {
            let mut headers = HeaderMap::new();
            for value in values {
                headers.append(WWW_AUTHENTICATE, value.parse().unwrap());
            }
            token_server(&headers)
        };
        let bearer = r#"Bearer realm="https://auth.example/token",service="r.example",scope="x""#;
        let found = TokenServer {
            realm: "https://auth.example/token".to_owned(),
            service: Some("r.example".to_owned()),
        };
        assert_eq!(of(&[r#"Basic realm="r""#, bearer]), Some(found));
        assert_eq!(of(&[r#"Basic realm="r""#]), None);
        assert_eq!(of(&["Bearer", "\"", ""]), None);
    }
}
