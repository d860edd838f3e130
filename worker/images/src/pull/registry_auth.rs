//! Registry authentication: anonymous, basic credentials, or a bearer token that the registry issues for
//! them.

use http_auth::ChallengeParser;
use oci_client::errors::OciDistributionError;
use reqwest::header::{CONTENT_TYPE, HeaderMap, WWW_AUTHENTICATE};
use reqwest::{Client, RequestBuilder, StatusCode, Url};
use serde::Deserialize;

use super::BasicAuth;
use super::answer::{broken, read, refusal};

/// The most that the answer with a token may have, in bytes; real ones have a few thousand.
const TOKEN_BYTES: u64 = 1 << 20;

/// Is what is shown with each request.
#[derive(Clone)]
pub(crate) enum RequestAuth {
    Nothing,
    Login(BasicAuth),
    Token(String),
}

impl RequestAuth {
    pub(crate) fn show(&self, request: RequestBuilder) -> RequestBuilder {
        match self {
            Self::Nothing => request,
            Self::Login(login) => request.basic_auth(&login.username, Some(&login.password)),
            Self::Token(token) => request.bearer_auth(token),
        }
    }
}

/// Is where tokens are given out.
#[derive(Debug, PartialEq, Eq)]
struct Counter {
    realm: String,
    service: Option<String>,
}

#[derive(Deserialize)]
struct TokenResponse {
    token: Option<String>,
    access_token: Option<String>,
}

/// Gets what an answer's headers ask for. The scope is what is to be done, in the registry's words.
pub(crate) async fn obtain(
    client: &Client,
    headers: &HeaderMap,
    login: Option<&BasicAuth>,
    scope: &str,
) -> Result<RequestAuth, OciDistributionError> {
    if !headers.contains_key(WWW_AUTHENTICATE) {
        return Ok(RequestAuth::Nothing);
    }
    let pass = login.cloned().map_or(RequestAuth::Nothing, RequestAuth::Login);
    let Some(Counter { realm, service }) = counter(headers) else { return Ok(pass) };
    let service = service.as_deref().map(|service| ("service", service));
    let scope = Some(("scope", scope)).filter(|(_, scope)| !scope.is_empty());
    let url = Url::parse_with_params(&realm, service.into_iter().chain(scope));
    let url = url.map_err(|error| OciDistributionError::UrlParseError(format!("{realm}: {error}")))?;
    let request = match login.filter(|login| login.is_identity_token()) {
        Some(login) => exchange(client, url, &login.password),
        None => pass.show(client.get(url)),
    };
    let mut response = request.send().await.map_err(broken)?;
    if response.status() != StatusCode::OK {
        return Err(refusal(response).await);
    }
    let answer: Option<TokenResponse> = serde_json::from_slice(&read(&mut response, TOKEN_BYTES).await?).ok();
    let token = answer.and_then(|answer| answer.token.or(answer.access_token));
    // What came instead may be half a token.
    let none =
        || OciDistributionError::RegistryTokenDecodeError(format!("no token in the response from {realm}"));
    token.map(RequestAuth::Token).ok_or_else(none)
}

/// Asks for a token in exchange for an identity token, which is OAuth's refresh token (RFC 6749, section 6).
fn exchange(client: &Client, mut url: Url, identity_token: &str) -> RequestBuilder {
    let exchanged =
        [("grant_type", "refresh_token"), ("client_id", "shoal"), ("refresh_token", identity_token)];
    url.query_pairs_mut().extend_pairs(exchanged);
    let form = url.query().unwrap_or_default().to_owned();
    url.set_query(None);
    client.post(url).header(CONTENT_TYPE, "application/x-www-form-urlencoded").body(form)
}

fn counter(headers: &HeaderMap) -> Option<Counter> {
    let texts = headers.get_all(WWW_AUTHENTICATE).iter().filter_map(|value| value.to_str().ok());
    let mut challenges = texts.flat_map(|text| ChallengeParser::new(text).flatten().collect::<Vec<_>>());
    let bearer = challenges.find(|challenge| challenge.scheme.eq_ignore_ascii_case("bearer"))?;
    let named = |name: &str| {
        let found = bearer.params.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.to_unescaped())
    };
    Some(Counter { realm: named("realm")?, service: named("service") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_counter_for_tokens_is_found_among_other_ways_in() {
        let of = |values: &[&str]| {
            let mut headers = HeaderMap::new();
            for value in values {
                headers.append(WWW_AUTHENTICATE, value.parse().unwrap());
            }
            counter(&headers)
        };
        let bearer = r#"Bearer realm="https://auth.example/token",service="r.example",scope="x""#;
        let found =
            Counter { realm: "https://auth.example/token".to_owned(), service: Some("r.example".to_owned()) };
        assert_eq!(of(&[r#"Basic realm="r""#, bearer]), Some(found));
        assert_eq!(of(&[r#"Basic realm="r""#]), None);
        assert_eq!(of(&["Bearer", "\"", ""]), None);
    }
}
