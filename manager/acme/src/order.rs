//! Takes a host's ACME order from its state at the server to a certificate (RFC 8555, 7.4).
//!
//! The order's URL and key are committed before anything else is done with it, and the server finalizes an order only once. So
//! whichever leader continues it, and however many do, one certificate is issued and its key is known.

use crate::{
    account::Session,
    chain::check_certificate,
    dns_challenge,
    job::{Context, Record, Stop},
    leader::CommitError,
    renewal_info,
    transport::{describe_problem, problem_type},
};
use http::StatusCode;
use instant_acme::{
    AuthorizationStatus, ChallengeStatus, ChallengeType, Error, Identifier, NewOrder, Order, OrderStatus,
};
use manager_core::{
    certificates::{self, FailureCause, FailureKind, pem},
    state::records::certificates::{HostCertificate, Issued},
};
use proto::{
    backoff::Backoff,
    model::{Challenge, ChallengeKind, Content, HostPattern},
};
use rcgen::{CertificateParams, DistinguishedName, KeyPair};
use std::time::Duration;
use tokio::time::sleep;
use tracing::{debug, info, warn};

/// The first delay between two polls of an order. It doubles up to [`POLL_DELAY_MAX`].
const POLL_DELAY: Duration = Duration::from_millis(100);
const POLL_DELAY_MAX: Duration = Duration::from_secs(5);
/// The longest `Retry-After` that is honored between two polls.
const POLL_RETRY_AFTER_MAX: Duration = Duration::from_secs(30);
/// The total time of the polls and their delays after which an attempt fails and frees its slot. The next one continues the order.
const POLL_TIME_MAX: Duration = Duration::from_secs(120);
/// The number of such attempts after which the order counts as stuck, and is replaced.
const STUCK_ATTEMPTS: u32 = 5;
/// The delays before an order is continued after a 404.
const NOT_FOUND_DELAYS: [Duration; 3] =
    [Duration::from_millis(500), Duration::from_secs(2), Duration::from_secs(5)];
/// The maximum length of a challenge's token.
const TOKEN_BYTES_MAX: usize = 256;

/// One attempt with one account.
struct Attempt<'a> {
    context: &'a Context,
    session: &'a Session,
    record: &'a mut Record,
    /// Whether it follows a 404, so that the order is known to have existed moments ago.
    is_retry: bool,
}

/// Makes one attempt, and commits the certificate or the failure.
pub(crate) async fn run(context: &Context, record: &mut Record) -> Result<(), CommitError> {
    let obtained = obtain(context, record).await;
    let (host, now) = (record.current.host.clone(), context.leader.now());
    match obtained {
        Ok(issued) => {
            record.update(|record| record.issue(issued.clone())).await?;
            info!(%host, serial = %issued.leaf.serial, "certificate issued");
        }
        Err(stop) => {
            let (cause, settings) = (stop.into_cause()?, Some(context.settings.digest));
            record.update(|record| record.fail(&cause, settings, now)).await?;
            if let Some(failure) = &record.current.failure {
                let retry_in = failure.retry_at.since(now);
                warn!(%host, error = %failure.error, ?retry_in, "cannot obtain a certificate; retrying");
            }
        }
    }
    Ok(())
}

async fn obtain(context: &Context, record: &mut Record) -> Result<Issued, Stop> {
    let mut session = Session::open(context, None).await?;
    let mut result = attempt(context, &session, record).await;
    let is_denied =
        matches!(session.transport.status(), Some(StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN));
    let is_gone = match &result {
        Err(Stop::AccountGone(_)) => true,
        // The same error may be about the name, and accounts are rate limited.
        Err(Stop::Failed(_)) if is_denied => session.is_dead().await,
        _ => false,
    };
    if is_gone {
        let gone = session.stored.clone();
        session = Session::open(context, Some(&*gone)).await?;
        result = attempt(context, &session, record).await;
    }
    if let Err(Stop::Failed(cause)) = &mut result {
        cause.ends_order |= cause.kind == FailureKind::Rejected;
    }
    result
}

/// Continues the same order after a 404: a CA may read from a replica that does not have a new object yet.
async fn attempt(context: &Context, session: &Session, record: &mut Record) -> Result<Issued, Stop> {
    let mut result = Attempt { context, session, record: &mut *record, is_retry: false }.complete().await;
    for delay in NOT_FOUND_DELAYS {
        let is_missing =
            session.transport.status() == Some(StatusCode::NOT_FOUND) && record.current.order.is_some();
        if !(is_missing && result.as_ref().is_err_and(Stop::is_rejection)) {
            break;
        }
        sleep(delay).await;
        result = Attempt { context, session, record: &mut *record, is_retry: true }.complete().await;
    }
    result
}

impl Attempt<'_> {
    async fn complete(mut self) -> Result<Issued, Stop> {
        let (mut order, key) = match self.resume().await? {
            Some(resumed) => resumed,
            None => self.create().await?,
        };
        let (mut has_responded, mut has_finalized, mut rejection) = (false, false, None);
        let mut backoff = Backoff::new(POLL_DELAY, POLL_DELAY_MAX);
        let mut waited = Duration::ZERO;
        loop {
            let status = order.state().status;
            match status {
                OrderStatus::Pending if !has_responded => {
                    has_responded = true;
                    rejection = self.respond(&mut order).await?;
                }
                OrderStatus::Ready if !has_finalized => {
                    (has_finalized, rejection) = (true, None);
                    backoff.reset();
                    self.finalize(&mut order, &key).await?;
                    continue;
                }
                OrderStatus::Pending | OrderStatus::Ready | OrderStatus::Processing => {}
                OrderStatus::Valid => return self.download(&mut order, key).await,
                OrderStatus::Invalid => return Err(self.explain_invalid(&mut order).await),
            }
            if waited >= POLL_TIME_MAX {
                return Err(self.explain_stuck(&mut order, rejection).await);
            }
            let retry_after = self.session.transport.retry_after().unwrap_or_default();
            let delay = backoff.next_delay().max(retry_after.min(POLL_RETRY_AFTER_MAX));
            sleep(delay).await;
            let sent = self.context.leader.now();
            order.refresh().await.map_err(|error| self.failure("read the order", &error))?;
            waited += delay + self.context.leader.now().since(sent);
        }
    }

    /// Returns the committed order and its key, unless it belongs to another account or the server has deleted it.
    async fn resume(&self) -> Result<Option<(Order, Content)>, Stop> {
        let stored = self.record.current.order.as_ref();
        let Some(stored) = stored.filter(|order| order.account == self.session.stored.url) else {
            return Ok(None);
        };
        let fetched = self.session.account.order(stored.url.clone()).await;
        match fetched.map_err(|error| self.failure("read the order", &error)) {
            Ok(order) => Ok(Some((order, stored.key_pem.clone()))),
            Err(stop) if stop.is_rejection() && !self.is_retry => {
                warn!(host = %self.host(), reason = ?stop, "cannot continue an ACME order; starting another");
                Ok(None)
            }
            Err(stop) => Err(stop),
        }
    }

    /// Creates an order, and commits it with a new key.
    async fn create(&mut self) -> Result<(Order, Content), Stop> {
        let key = Content::checked(KeyPair::generate().map_err(key_failure)?.serialize_pem().into_bytes());
        let order = self.new_order().await?;
        let stored = manager_core::state::records::certificates::Order {
            directory: self.session.stored.directory.clone(),
            account: self.session.stored.url.clone(),
            url: order.url().to_owned(),
            key_pem: key.clone(),
            challenge: None,
        };
        self.record.update(|record| record.order = Some(stored.clone())).await?;
        Ok((order, key))
    }

    /// Names the certificate that the order replaces, which CAs may exempt from rate limits (RFC 9773, 5).
    async fn new_order(&self) -> Result<Order, Stop> {
        const ACTION: &str = "create an order";
        let (account, identifiers) = (&self.session.account, [Identifier::Dns(self.host().to_string())]);
        if let Some(replaced) = renewal_info::identifier(self.context, &self.record.current) {
            match account.new_order(&NewOrder::new(&identifiers).replaces(replaced)).await {
                Ok(order) => return Ok(order),
                Err(Error::Unsupported(_)) => {}
                // An order that was never committed, or that of another account, must not block the renewal.
                Err(error) => match self.failure(ACTION, &error) {
                    stop if stop.is_rejection() => debug!(reason = ?stop, "ordering without `replaces`"),
                    stop => return Err(stop),
                },
            }
        }
        account.new_order(&NewOrder::new(&identifiers)).await.map_err(|error| self.failure(ACTION, &error))
    }

    /// Commits a challenge, waits until all proxies or DNS servers serve it, and asks the server to validate it.
    ///
    /// Returns the server's rejection of that last request. It counts only if the order stays pending, because a server may reject it
    /// after an earlier leader has sent the same.
    async fn respond(&mut self, order: &mut Order) -> Result<Option<Stop>, Stop> {
        let mut authorizations = order.authorizations();
        // The order has one name, and so one authorization.
        let Some(authorization) = authorizations.next().await else { return Ok(None) };
        let mut authorization =
            authorization.map_err(|error| self.failure("read the authorization", &error))?;
        if authorization.status != AuthorizationStatus::Pending {
            return Ok(None);
        }
        // `None` is DNS-01.
        let kind = (!certificates::uses_dns(&self.context.leader.state(), self.host()))
            .then(|| select_challenge(&self.record.current, &authorization.challenges));
        let Some(mut offer) = authorization.challenge(kind.map_or(ChallengeType::Dns01, challenge_type))
        else {
            let offers =
                if kind.is_some() { "neither HTTP-01 nor TLS-ALPN-01" } else { "no DNS-01 challenge" };
            let error = format!("the CA offers {offers} for the host: use a certificate from a secret");
            return Err(Stop::failed(FailureKind::Rejected, error));
        };
        if !is_token(&offer.token) {
            return Err(Stop::failed(FailureKind::Rejected, "the CA has sent an invalid challenge token"));
        }
        let (token, proof) = (offer.token.clone(), offer.key_authorization());
        match kind {
            Some(kind) => {
                self.serve(Challenge { kind, token, authorization: proof.as_str().to_owned() }).await?
            }
            None => dns_challenge::publish(self.context, self.record, proof.dns_value()).await?,
        }
        if offer.status != ChallengeStatus::Pending {
            return Ok(None);
        }
        match offer.set_ready().await.map_err(|error| self.failure("request the validation", &error)) {
            Ok(()) => Ok(None),
            Err(stop) if stop.is_rejection() => Ok(Some(stop)),
            Err(stop) => Err(stop),
        }
    }

    async fn serve(&mut self, challenge: Challenge) -> Result<(), Stop> {
        if committed_challenge(&self.record.current) != Some(&challenge) {
            let set = |record: &mut HostCertificate| {
                if let Some(order) = &mut record.order {
                    order.challenge = Some(challenge.clone());
                }
            };
            self.record.update(set).await?;
        }
        let served = self.context.leader.proxies_serve(self.record.current.version).await;
        served.map_err(|error| {
            Stop::failed(FailureKind::Transient, format!("cannot serve the challenge: {error}"))
        })
    }

    async fn finalize(&self, order: &mut Order, key: &Content) -> Result<(), Stop> {
        let request = signing_request(self.host(), key).map_err(key_failure)?;
        match order.finalize_csr(&request).await {
            Ok(()) => Ok(()),
            // The request of an earlier leader has arrived first, with the same key.
            Err(error) if problem_type(&error) == Some("orderNotReady") => Ok(()),
            Err(error) => Err(self.failure("finalize the order", &error)),
        }
    }

    async fn download(&self, order: &mut Order, key: Content) -> Result<Issued, Stop> {
        let file =
            order.certificate().await.map_err(|error| self.failure("download the certificate", &error))?;
        let unusable = |reason: String| {
            Stop::failed(FailureKind::Rejected, format!("cannot use the certificate from the CA: {reason}"))
        };
        let chain = pem::certificates(file.unwrap_or_default().as_bytes())
            .map_err(|error| unusable(error.to_string()))?;
        let leaf = check_certificate(self.host(), chain.as_bytes(), Some(key.bytes()), None);
        let (leaf, now) = (leaf.map_err(|error| unusable(error.to_string()))?, self.context.leader.now());
        // It would be due at once, and so would the next one.
        if leaf.not_after <= now {
            return Err(unusable("it has already expired; check the leader's clock".to_owned()));
        }
        Ok(Issued::new(self.context.settings.issuer(), &chain, key, leaf, now))
    }

    /// Returns the failure for an order that has not completed. A CA may keep retrying a validation that fails (RFC 8555, 8.2).
    ///
    /// The challenge's error precedes `rejection`: a CA that validates at once returns that error from the request too.
    async fn explain_stuck(&self, order: &mut Order, rejection: Option<Stop>) -> Stop {
        if order.state().status == OrderStatus::Pending
            && let Some(Ok(authorization)) = order.authorizations().next().await
            && let Some(error) = validation_error(self.host(), &authorization.challenges)
        {
            return Stop::failed(FailureKind::Validation, error);
        }
        if let Some(rejection) = rejection {
            return rejection;
        }
        let attempts = self.record.current.failure.as_ref().map_or(0, |failure| failure.count) + 1;
        let error = format!("the CA has not completed the order within {} s", POLL_TIME_MAX.as_secs());
        let ends_order = attempts.is_multiple_of(STUCK_ATTEMPTS);
        Stop::Failed(FailureCause { ends_order, ..FailureCause::new(FailureKind::Transient, error) })
    }

    /// Returns the failure for an invalid order. Some CAs put the reason only into the challenge.
    async fn explain_invalid(&self, order: &mut Order) -> Stop {
        let order_error = order.state().error.as_ref().map(describe_problem);
        let mut authorizations = order.authorizations();
        let validation_error = match authorizations.next().await {
            Some(Ok(authorization)) => validation_error(self.host(), &authorization.challenges),
            Some(Err(error)) => return self.failure("read the authorization", &error),
            None => None,
        };
        let cause = match (validation_error, order_error) {
            (Some(error), _) => FailureCause::new(FailureKind::Validation, error),
            (None, Some(error)) => {
                FailureCause::new(FailureKind::Rejected, format!("the CA has rejected the order: {error}"))
            }
            (None, None) => FailureCause::new(FailureKind::Transient, "the order has expired"),
        };
        Stop::Failed(FailureCause { ends_order: true, ..cause })
    }

    fn host(&self) -> &HostPattern {
        &self.record.current.host
    }

    fn failure(&self, action: &str, error: &Error) -> Stop {
        self.session.transport.failure(action, error)
    }
}

/// Returns the preferred type if the server offers it, else the other one.
fn select_challenge(record: &HostCertificate, offered: &[instant_acme::Challenge]) -> ChallengeKind {
    let preferred = committed_challenge(record).map_or(record.next_challenge, |challenge| challenge.kind);
    match (offered.iter().any(|offer| offer.r#type == challenge_type(preferred)), preferred) {
        (true, _) => preferred,
        (false, ChallengeKind::Http) => ChallengeKind::TlsAlpn,
        (false, ChallengeKind::TlsAlpn) => ChallengeKind::Http,
    }
}

fn committed_challenge(record: &HostCertificate) -> Option<&Challenge> {
    record.order.as_ref()?.challenge.as_ref()
}

fn challenge_type(kind: ChallengeKind) -> ChallengeType {
    match kind {
        ChallengeKind::Http => ChallengeType::Http01,
        ChallengeKind::TlsAlpn => ChallengeType::TlsAlpn01,
    }
}

/// A token is base64url (RFC 8555, 8.3). The proxies respond with it, so nothing else may reach them.
fn is_token(token: &str) -> bool {
    (1..=TOKEN_BYTES_MAX).contains(&token.len())
        && token.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'))
}

fn validation_error(host: &HostPattern, challenges: &[instant_acme::Challenge]) -> Option<String> {
    let failed = challenges.iter().find(|it| it.status == ChallengeStatus::Invalid || it.error.is_some())?;
    let (name, remedy) = match failed.r#type {
        ChallengeType::Dns01 => ("DNS-01", "the zone in `shoal dns zone ls` is the public one"),
        ChallengeType::TlsAlpn01 => {
            ("TLS-ALPN-01", "its DNS records point at the cluster and that port 443 is open")
        }
        _ => ("HTTP-01", "its DNS records point at the cluster and that port 80 is open"),
    };
    let reason =
        failed.error.as_ref().map_or_else(|| "the server gave no reason".to_owned(), describe_problem);
    Some(format!("the CA cannot validate {host} by {name}: {reason}; check that {remedy}"))
}

fn signing_request(host: &HostPattern, key: &Content) -> Result<Vec<u8>, rcgen::Error> {
    let key = KeyPair::from_pem(&String::from_utf8_lossy(key.bytes()))?;
    let mut params = CertificateParams::new(vec![host.to_string()])?;
    params.distinguished_name = DistinguishedName::new();
    Ok(params.serialize_request(&key)?.der().to_vec())
}

fn key_failure(error: rcgen::Error) -> Stop {
    Stop::failed(FailureKind::Rejected, format!("cannot create the certificate signing request: {error}"))
}
