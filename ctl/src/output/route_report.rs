//! The end of a deployment: the URL of each route, or the reason why it is not served yet.

use super::{certificates, routes};
pub use health::wording::missing_proxies;
use health::wording::{ACCEPT_TERMS, certificates_of, why_skipped};
use proto::{
    model::edge::DEFAULT_ACME_DIRECTORY,
    wire::{
        ListRoutesResponse, ListedRoute, Service, ServiceSpec, SiteCertificate, SkippedRouter,
        site_certificate::{Source, State},
    },
};
use std::collections::BTreeSet;

const INTERNAL_CA_HINT: &str = "Clients must trust the cluster's internal CA. Save its certificate with: \
                                shoal cert ca > shoal-ca.pem";

/// Returns whether a service has routes, or Traefik labels that the managers may have skipped.
pub fn may_have_routes(service: &Service) -> bool {
    service.spec.as_ref().is_some_and(|spec| {
        spec.routes.as_ref().is_some_and(|routes| !routes.list.is_empty()) || !traefik_labels(spec).is_empty()
    })
}

/// Keeps only the routes and skipped routers of these services.
pub fn of_services(mut listed: ListRoutesResponse, services: &[Service]) -> ListRoutesResponse {
    let names = || services.iter().filter_map(|service| service.spec.as_ref()).map(|spec| &spec.name);
    listed.routes.retain(|route| services.iter().any(|service| service.id == route.service_id));
    listed.skipped.retain(|router| names().any(|name| *name == router.service));
    listed
}

/// Returns whether a route still waits for a proxy or for the first attempt to get its certificate.
pub fn is_pending(listed: &ListRoutesResponse) -> bool {
    missing_proxies(listed).is_some() || certificates_of(listed).any(|it| it.state() == State::Pending)
}

/// Returns a warning for each router or route that is not served.
pub fn skipped(listed: &ListRoutesResponse) -> impl Iterator<Item = String> {
    listed.skipped.iter().map(describe_skipped)
}

/// Returns those of [`skipped`] whose service got other routes or Traefik labels in its last change.
pub fn newly_skipped<'a>(
    listed: &'a ListRoutesResponse,
    services: &'a [Service],
) -> impl Iterator<Item = String> + 'a {
    let has_changed = |service: &Service, name: &str| {
        let Some(spec) = service.spec.as_ref().filter(|spec| spec.name == name) else {
            return false;
        };
        service
            .previous_spec
            .as_ref()
            .is_none_or(|it| it.routes != spec.routes || traefik_labels(it) != traefik_labels(spec))
    };
    listed
        .skipped
        .iter()
        .filter(move |router| services.iter().any(|it| has_changed(it, &router.service)))
        .map(describe_skipped)
}

fn describe_skipped(router: &SkippedRouter) -> String {
    format!("service {}: {}", router.service, why_skipped(router))
}

fn traefik_labels(spec: &ServiceSpec) -> BTreeSet<(&String, &String)> {
    let container = spec.task.iter().filter_map(|task| task.container.as_ref());
    let labels = spec.labels.iter().chain(container.flat_map(|container| &container.labels));
    labels.filter(|(key, _)| key.starts_with("traefik.")).collect()
}

/// Returns the last lines of a deployment.
pub fn lines(listed: &ListRoutesResponse, now_ms: i64) -> Vec<String> {
    let is_internal = certificates_of(listed).any(|certificate| certificate.source() == Source::Internal);
    let mut lines = Vec::from_iter(is_internal.then(|| INTERNAL_CA_HINT.to_owned()));
    let no_proxy = missing_proxies(listed).filter(|_| listed.proxies_running == 0);
    lines.extend(distinct(listed.routes.iter().filter_map(|route| line(route, no_proxy.as_deref(), now_ms))));
    lines.extend(terms_notice(listed));
    lines
}

/// Returns why the hosts that the last change of these services added are not served.
pub fn faults(listed: &ListRoutesResponse, services: &[Service], now_ms: i64) -> Vec<String> {
    let no_proxy = missing_proxies(listed).filter(|_| listed.proxies_running == 0);
    let fault = |it: &ListedRoute| {
        let route = it.route.as_ref()?;
        let before = services
            .iter()
            .filter(|service| service.id == it.service_id)
            .filter_map(|it| it.previous_spec.as_ref()?.routes.as_ref());
        let is_known = before
            .flat_map(|routes| &routes.list)
            .any(|old| (&old.host, &old.tls) == (&route.host, &route.tls));
        let lacks_certificate =
            it.certificate.as_ref().is_some_and(|it| !certificates::is_served(it, now_ms));
        line(it, no_proxy.as_deref(), now_ms)
            .filter(|_| !is_known && (no_proxy.is_some() || lacks_certificate))
    };
    distinct(listed.routes.iter().filter_map(fault))
}

/// Returns only the lines about terms of service that have not been accepted.
pub fn terms_only(listed: &ListRoutesResponse, now_ms: i64) -> Vec<String> {
    let blocked = certificates_of(listed).filter(|certificate| certificate.state() == State::NeedsTerms);
    let mut lines = distinct(blocked.filter_map(|certificate| without_certificate(certificate, now_ms)));
    lines.extend(terms_notice(listed));
    lines
}

fn line(listed: &ListedRoute, no_proxy: Option<&str>, now_ms: i64) -> Option<String> {
    let route = listed.route.as_ref()?;
    let certificate = listed.certificate.as_ref();
    // An order cannot succeed without a proxy, so that is the cause to report.
    let needs_terms = certificate.is_some_and(|certificate| certificate.state() == State::NeedsTerms);
    if let Some(reason) = no_proxy.filter(|_| !needs_terms) {
        return Some(format!("{}://{} is not served yet: {reason}", routes::scheme(route), route.host));
    }
    let available = || match &route.redirect {
        Some(redirect) => format!("{} redirects to {}", routes::url(route), redirect.to),
        None => format!("{} is available at {}", listed.service, routes::url(route)),
    };
    Some(
        certificate
            .and_then(|certificate| without_certificate(certificate, now_ms))
            .unwrap_or_else(available),
    )
}

/// Explains why a host has no usable certificate; `None` if it has one.
fn without_certificate(certificate: &SiteCertificate, now_ms: i64) -> Option<String> {
    if certificates::is_served(certificate, now_ms) {
        return None;
    }
    let problem = match (certificate.state(), certificates::failure(certificate, now_ms)) {
        (State::NeedsTerms, _) => {
            "has no certificate yet: the terms of service of the CA have not been accepted".to_owned()
        }
        (State::Expired, _) if certificate.source() == Source::Secret => {
            "has an expired certificate: replace it with 'shoal secret update'".to_owned()
        }
        (State::Expired, Some(failure)) => {
            format!("has an expired certificate: {failure}; see 'shoal cert ls'")
        }
        (State::Expired, None) => "has an expired certificate; see 'shoal cert ls'".to_owned(),
        (State::Failed, Some(failure)) => format!("has no certificate yet: {failure}; see 'shoal cert ls'"),
        _ => "has no certificate yet: the order is still in progress; see 'shoal cert ls'".to_owned(),
    };
    Some(format!("https://{} {problem}", certificate.host))
}

/// Returns the directory and the name of the CA whose terms a certificate waits for.
pub fn unaccepted_authority(listed: &ListRoutesResponse) -> Option<(&str, String)> {
    let blocked = certificates_of(listed).find(|certificate| certificate.state() == State::NeedsTerms)?;
    let authority = match blocked.directory.as_str() {
        DEFAULT_ACME_DIRECTORY => format!("Let's Encrypt ({DEFAULT_ACME_DIRECTORY})"),
        directory => directory.to_owned(),
    };
    Some((&blocked.directory, authority))
}

fn terms_notice(listed: &ListRoutesResponse) -> Option<String> {
    let (_, authority) = unaccepted_authority(listed)?;
    Some(format!(
        "Certificates are ordered from {authority}. To accept its terms of service, run:\n\n    {ACCEPT_TERMS}"
    ))
}

/// Removes repeated lines, and keeps the order.
fn distinct(lines: impl Iterator<Item = String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    lines.filter(|line| seen.insert(line.clone())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::fixtures::{self, NOW_MS, listed_route, route_list};
    use proto::wire::SkippedRouter;

    #[test]
    fn each_served_route_has_its_url() {
        let texts = ["a.test:80", "a.test/api:81", "b.test:80,tls=off", "c.test,redirect=https://a.test"];
        let listed = route_list(texts.map(|text| listed_route(text, State::Valid)).into());
        assert!(!is_pending(&listed) && terms_only(&listed, NOW_MS).is_empty());
        assert_eq!(
            lines(&listed, NOW_MS),
            [
                "web is available at https://a.test",
                "web is available at https://a.test/api",
                "web is available at http://b.test",
                "https://c.test redirects to https://a.test",
            ]
        );
    }

    #[test]
    fn unaccepted_terms_end_with_the_command_that_accepts_them() {
        let listed = route_list(
            ["a.test:80", "a.test/api:81"].map(|text| listed_route(text, State::NeedsTerms)).into(),
        );
        let expected = [
            "https://a.test has no certificate yet: the terms of service of the CA have not been accepted",
            "Certificates are ordered from https://ca.test/dir. To accept its terms of service, run:\n\n    \
             shoal swarm update --acme-accept-terms",
        ];
        assert!(!is_pending(&listed));
        assert_eq!(lines(&listed, NOW_MS), expected);
        assert_eq!(terms_only(&listed, NOW_MS), expected);
    }

    #[test]
    fn a_failed_order_shows_its_error_unless_an_earlier_certificate_is_served() {
        let mut listed = route_list(vec![listed_route("a.test:80", State::Failed)]);
        let certificate = listed.routes[0].certificate.as_mut().unwrap();
        (certificate.error, certificate.retry_at) = ("no such\nhost".into(), Some(NOW_MS + 300_000));
        assert_eq!(
            lines(&listed, NOW_MS),
            [
                "https://a.test has no certificate yet: no such host; next attempt in 5 minutes; see 'shoal cert ls'"
            ]
        );
        listed.routes[0].certificate.as_mut().unwrap().not_after = Some(NOW_MS + 1);
        assert_eq!(lines(&listed, NOW_MS), ["web is available at https://a.test"]);
    }

    #[test]
    fn missing_proxies_and_first_orders_are_waited_for() {
        assert!(is_pending(&route_list(vec![listed_route("a.test:80", State::Pending)])));
        let served = route_list(vec![listed_route("a.test:80", State::Valid)]);
        assert!(is_pending(&ListRoutesResponse { proxies_running: 2, ..served.clone() }));
        let without = ListRoutesResponse { proxies_running: 0, ..served };
        assert!(
            lines(&without, NOW_MS)[0].starts_with("https://a.test is not served yet: no proxy is running")
        );
        assert!(!is_pending(&ListRoutesResponse::default()));
    }

    #[test]
    fn other_services_are_left_out() {
        let other = ListedRoute { service_id: "other".into(), ..listed_route("b.test:80", State::Pending) };
        let mut listed = route_list(vec![listed_route("a.test:80", State::Valid), other]);
        for service in ["web", "other"] {
            listed.skipped.push(SkippedRouter {
                service: service.into(),
                router: "api".into(),
                reason: "why".into(),
            });
        }
        let own = of_services(listed, &[fixtures::web()]);
        assert!(!is_pending(&own));
        assert_eq!(Vec::from_iter(skipped(&own)), ["service web: Traefik router api is not served: why"]);
    }
}
