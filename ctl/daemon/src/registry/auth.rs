//! Basic authentication with a user's name and token.

use super::error::{ApiError, Code};
use base64::{Engine, engine::general_purpose::STANDARD};
use http::{HeaderMap, header::AUTHORIZATION};
use manager_core::{
    authz::{self, Proof},
    state::State,
};
use pki::ApiToken;
use proto::{
    model::{TokenDigest, User},
    rate_limit::{Rate, Rates},
};
use std::{
    net::IpAddr,
    sync::{Mutex, PoisonError},
    time::Instant,
};

/// Failed attempts from one address. Valid credentials are never limited, so nobody can lock a user out.
const FAILURES: Rate = Rate { per_second: 1, at_once: 30 };

/// The unverified credentials of a request.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Credentials {
    name: String,
    /// `None` if the password is not a token.
    token: Option<TokenDigest>,
}

impl Credentials {
    pub(super) fn of(headers: &HeaderMap) -> Result<Self, ApiError> {
        let parsed = headers.get(AUTHORIZATION).and_then(|value| Self::parse(value.to_str().ok()?));
        parsed.ok_or_else(|| {
            let message =
                "authentication required: log in with a user name and the token from `shoal user create`";
            ApiError::new(Code::Unauthorized, message)
        })
    }

    fn parse(header: &str) -> Option<Self> {
        let (_, encoded) =
            header.split_once(' ').filter(|(scheme, _)| scheme.eq_ignore_ascii_case("basic"))?;
        let decoded = String::from_utf8(STANDARD.decode(encoded.trim()).ok()?).ok()?;
        let (name, password) = decoded.split_once(':')?;
        Some(Self {
            name: name.to_owned(),
            token: password.parse::<ApiToken>().ok().map(|token| token.digest()),
        })
    }

    /// Returns the user who has both this name and this token.
    pub(super) fn user(&self, state: &State) -> Result<User, ApiError> {
        let user = self.token.and_then(|token| authz::find(state, Proof::Token(token)));
        user.filter(|user| user.name.as_str() == self.name).cloned().ok_or_else(|| {
            let message = "wrong user name, or expired, unknown or revoked token: ask an admin for a new one (`shoal user token --rotate`)";
            ApiError::new(Code::Unauthorized, message)
        })
    }
}

/// Limits the rate of failed attempts.
pub(super) struct Failures {
    since: Instant,
    rates: Mutex<Rates<IpAddr>>,
}

impl Default for Failures {
    fn default() -> Self {
        Self { since: Instant::now(), rates: Mutex::new(Rates::new(FAILURES)) }
    }
}

impl Failures {
    /// Counts a failed attempt, and rejects it if the address has made too many.
    pub(super) fn count(&self, client: IpAddr) -> Result<(), ApiError> {
        let mut rates = self.rates.lock().unwrap_or_else(PoisonError::into_inner);
        rates.count(pki::site(client), self.since.elapsed()).map_err(|limit| {
            let message = format!("too many failed logins from {client}: check the user name and the token");
            ApiError::new(Code::TooManyRequests, message)
                .with_headers([("retry-after", (limit.wait.as_secs() + 1).to_string())])
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proto::testing::near;

    #[test]
    fn only_basic_credentials_are_read() {
        let token = ApiToken::new("root", "0123456789abcdefghijklmno");
        let parse =
            |scheme: &str, pair: &str| Credentials::parse(&format!("{scheme} {}", STANDARD.encode(pair)));
        let ada = |token| Some(Credentials { name: "ada".into(), token });
        assert_eq!(parse("basic", &format!("ada:{token}")), ada(Some(token.digest())));
        assert_eq!(parse("Basic", "ada:pass:word"), ada(None));
        assert_eq!(parse("Basic", "ada"), None);
        assert_eq!(parse("Bearer", &format!("ada:{token}")), None);
    }

    #[test]
    fn failures_are_limited_for_each_address() {
        let failures = Failures::default();
        let allowed = (0..1_000).take_while(|_| failures.count([192, 0, 2, 1].into()).is_ok()).count();
        assert!((30..1_000).contains(&allowed), "{allowed}");
        assert_eq!(failures.count([192, 0, 2, 2].into()), Ok(()));
    }

    proptest! {
        #![proptest_config(crate::registry::seeded())]

        #[test]
        fn any_header_is_survived(header in near(&["Basic YWRhOnBhc3N3b3Jk"])) {
            prop_assert!(Credentials::parse(&header).is_none_or(|credentials| credentials.token.is_none()));
        }
    }
}
