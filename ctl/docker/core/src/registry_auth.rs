//! Registry credentials in the `X-Registry-Auth` and `X-Registry-Config` headers.

use base64::{
    Engine,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
    prelude::BASE64_STANDARD,
};
use proto::{convert::registry_of, model, wire::RegistryLogin};
use serde::{Deserialize, de::DeserializeOwned};
use std::collections::BTreeMap;

/// Clients write it with the alphabet for addresses or with the usual one, with `=` at the end or without.
const LENIENT: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::URL_SAFE,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// Says why a login can't be used; never what it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AuthError {
    /// The header has another form.
    #[error("invalid X-Registry-Auth header: expected base64-encoded JSON")]
    Malformed,
    /// The header of a build has another form.
    #[error("invalid X-Registry-Config header: expected base64-encoded JSON")]
    MalformedConfig,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Auth {
    /// docker-py capitalizes the fields that come from a credential helper.
    #[serde(alias = "Username")]
    username: Option<String>,
    #[serde(alias = "Password")]
    password: Option<String>,
    /// `USER:PASSWORD` in base64, instead of the two.
    auth: Option<String>,
    /// Instead of the password.
    #[serde(alias = "IdentityToken")]
    identitytoken: Option<String>,
}

/// What `/auth` is sent.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct LoginBody {
    username: String,
    password: String,
    /// Instead of the two.
    identitytoken: String,
    serveraddress: String,
}

impl LoginBody {
    /// The login, with the registry by its host; clients write some with a scheme and a path.
    pub fn read(self) -> RegistryLogin {
        let registry = registry_at(&self.serveraddress);
        let (username, password) = match self.identitytoken.is_empty() {
            true => (self.username, self.password),
            false => (model::RegistryLogin::TOKEN_USER.to_owned(), self.identitytoken),
        };
        RegistryLogin { registry: registry.to_owned(), username, password }
    }
}

/// Returns the `HOST[:PORT]` of a registry's address, which may have a scheme and a path.
fn registry_at(address: &str) -> &str {
    let host = address.split_once("://").map_or(address, |(_, rest)| rest);
    match host.split('/').next().unwrap_or_default() {
        "" | "index.docker.io" | "registry-1.docker.io" => "docker.io",
        host => host,
    }
}

/// Reads `X-Registry-Auth`, the credentials for an image's registry. Returns `None` if the client has none.
pub fn login(header: &str, image: &str) -> Result<Option<RegistryLogin>, AuthError> {
    // The address in the header may be another name of the same registry.
    credentials(decode(header)?, registry_of(image))
}

/// Reads `X-Registry-Config`, the credentials for all registries that a build may use.
pub fn logins(header: &str) -> Result<Vec<RegistryLogin>, AuthError> {
    let all: BTreeMap<String, Option<Auth>> = decode(header).map_err(|_| AuthError::MalformedConfig)?;
    // docker-py sends `null` for a credential helper that has no login.
    let logins =
        all.into_iter().filter_map(|(address, auth)| credentials(auth?, registry_at(&address)).transpose());
    logins.collect::<Result<_, _>>().map_err(|_| AuthError::MalformedConfig)
}

fn decode<T: DeserializeOwned + Default>(header: &str) -> Result<T, AuthError> {
    let text = header.trim().replace('+', "-").replace('/', "_");
    let bytes = LENIENT.decode(text).map_err(|_| AuthError::Malformed)?;
    if bytes.is_empty() {
        return Ok(T::default());
    }
    let value: Option<T> = serde_json::from_slice(&bytes).map_err(|_| AuthError::Malformed)?;
    Ok(value.unwrap_or_default())
}

fn credentials(auth: Auth, registry: &str) -> Result<Option<RegistryLogin>, AuthError> {
    let (mut username, mut password) = match auth.identitytoken.filter(|token| !token.is_empty()) {
        Some(token) => (model::RegistryLogin::TOKEN_USER.to_owned(), token),
        None => (auth.username.unwrap_or_default(), auth.password.unwrap_or_default()),
    };
    if let Some(both) = auth.auth.filter(|both| username.is_empty() && !both.is_empty()) {
        let both = BASE64_STANDARD.decode(both).ok().and_then(|both| String::from_utf8(both).ok());
        let (user, secret) =
            both.as_deref().and_then(|both| both.split_once(':')).ok_or(AuthError::Malformed)?;
        (username, password) = (user.to_owned(), secret.to_owned());
    }
    let registry = registry.to_owned();
    Ok((!username.is_empty()).then_some(RegistryLogin { registry, username, password }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_registry_is_named_by_its_host() {
        for (address, host) in [
            ("https://index.docker.io/v1/", "docker.io"),
            ("", "docker.io"),
            ("r.example:5000", "r.example:5000"),
            ("http://r.example/v2/", "r.example"),
        ] {
            let body = LoginBody { serveraddress: address.into(), ..Default::default() };
            assert_eq!(body.read().registry, host, "{address}");
        }
    }

    #[test]
    fn a_build_has_credentials_for_several_registries() {
        let json = r#"{"https://index.docker.io/v1/":{"username":"a","password":"1"},"r.example":{"Username":"b","Password":"2"},"s.example":{}}"#;
        let read = logins(&BASE64_STANDARD.encode(json)).unwrap();
        let read: Vec<_> = read
            .iter()
            .map(|login| format!("{} {} {}", login.registry, login.username, login.password))
            .collect();
        assert_eq!(read, ["docker.io a 1", "r.example b 2"]);
        assert_eq!(logins(""), Ok(Vec::new()));
        assert_eq!(logins("e30{"), Err(AuthError::MalformedConfig));
    }

    #[test]
    fn logins_are_read_in_every_form_that_clients_write() {
        let known =
            RegistryLogin { registry: "r.example".into(), username: "eve".into(), password: "?>?>".into() };
        let json = r#"{"username":"eve","password":"?>?>","serveraddress":"https://other/"}"#;
        let padded = BASE64_STANDARD.encode(json);
        let for_addresses = padded.replace('+', "-").replace('/', "_");
        let both = format!(r#"{{"auth":"{}"}}"#, BASE64_STANDARD.encode("eve:?>?>"));
        for header in [&padded, &for_addresses, padded.trim_end_matches('='), &BASE64_STANDARD.encode(both)] {
            assert_eq!(login(header, "r.example/web:1"), Ok(Some(known.clone())), "{header}");
        }
        for nothing in ["", "e30=", "bnVsbA"] {
            assert_eq!(login(nothing, "web"), Ok(None), "{nothing}");
        }
        assert_eq!(login("e30{", "web"), Err(AuthError::Malformed));
        let token = BASE64_STANDARD.encode(r#"{"username":"eve","identitytoken":"secret"}"#);
        let (username, password) = ("<token>".into(), "secret".into());
        let known = RegistryLogin { registry: "docker.io".into(), username, password };
        assert_eq!(login(&token, "web"), Ok(Some(known)));
    }
}
