//! Conversion of the configuration that the leader derives for the edge proxies.

use super::{
    error::{WireError, present, well_formed},
    route,
};
use crate::{
    model::{
        AuthBackend, BasicAuth, BuiltinServer, Challenge, ChallengeKind, EdgeCanary, EdgeOptions, EdgeRoute,
        EdgeService, EdgeSite, KeyedChain, PayloadName, Route, RouteOwner, RouteTarget,
    },
    wire,
};

impl From<&EdgeOptions> for wire::EdgeOptions {
    fn from(options: &EdgeOptions) -> Self {
        wire::EdgeOptions {
            trusted_proxies: options.trusted_proxies.iter().map(ToString::to_string).collect(),
            proxy_protocol: options.proxy_protocol,
        }
    }
}

impl TryFrom<wire::EdgeOptions> for EdgeOptions {
    type Error = WireError;

    fn try_from(wire: wire::EdgeOptions) -> Result<Self, WireError> {
        let subnets = wire.trusted_proxies.iter().map(|text| well_formed("trusted_proxies", text.parse()));
        Ok(EdgeOptions {
            trusted_proxies: subnets.collect::<Result<_, _>>()?,
            proxy_protocol: wire.proxy_protocol,
        })
    }
}

impl From<&EdgeSite> for wire::EdgeSite {
    fn from(site: &EdgeSite) -> Self {
        wire::EdgeSite {
            host: site.host.to_string(),
            routes: site.routes.iter().map(wire::EdgeRoute::from).collect(),
            certificate: site.certificate.as_ref().map(|certificate| wire::EdgeCertificate {
                chain_pem: certificate.chain_pem.clone(),
                key_pem: certificate.key_pem.clone(),
            }),
            challenge: site.challenge.as_ref().map(|challenge| wire::EdgeChallenge {
                tls_alpn: challenge.kind == ChallengeKind::TlsAlpn,
                id: challenge.token.clone(),
                authorization: challenge.authorization.clone(),
            }),
        }
    }
}

impl TryFrom<wire::EdgeSite> for EdgeSite {
    type Error = WireError;

    fn try_from(wire: wire::EdgeSite) -> Result<Self, WireError> {
        Ok(EdgeSite {
            host: well_formed("host", wire.host.parse())?,
            routes: wire.routes.into_iter().map(EdgeRoute::try_from).collect::<Result<_, _>>()?,
            certificate: wire
                .certificate
                .map(|wire::EdgeCertificate { chain_pem, key_pem }| KeyedChain { chain_pem, key_pem }),
            challenge: wire.challenge.map(|challenge| Challenge {
                kind: if challenge.tls_alpn { ChallengeKind::TlsAlpn } else { ChallengeKind::Http },
                token: challenge.id,
                authorization: challenge.authorization,
            }),
        })
    }
}

impl From<&EdgeRoute> for wire::EdgeRoute {
    fn from(route: &EdgeRoute) -> Self {
        let service_id = match route.target {
            RouteTarget::Service(id) => id.to_string(),
            RouteTarget::Builtin(_) => String::new(),
        };
        let dashboard = route.target == RouteTarget::Builtin(BuiltinServer::Dashboard);
        let RouteOwner { service: service_name, stack } = route.owner.clone();
        let spec = wire::Route::from(&route.route);
        let auth = route.route.forward_auth.is_some().then(|| wire::EdgeAuth {
            basic_auth: spec.basic_auth.clone(),
            service_id: route.auth.map(|auth| auth.service.to_string()).unwrap_or_default(),
            protocol: route.auth.map_or(0, |auth| wire::route::Protocol::from(auth.protocol).into()),
        });
        wire::EdgeRoute { route: Some(spec), service_id, dashboard, service_name, stack, auth }
    }
}

impl TryFrom<wire::EdgeRoute> for EdgeRoute {
    type Error = WireError;

    fn try_from(wire: wire::EdgeRoute) -> Result<Self, WireError> {
        let mut route = present("route", wire.route)?;
        let mut auth = None;
        if let Some(resolved) = wire.auth.filter(|_| route.forward_auth.is_some()) {
            route.basic_auth = resolved.basic_auth;
            if !resolved.service_id.is_empty() {
                let protocol = route::protocol(resolved.protocol)
                    .map_err(|reason| WireError::Malformed { field: "protocol", source: reason.into() })?;
                auth = Some(AuthBackend {
                    service: well_formed("service_id", resolved.service_id.parse())?,
                    protocol,
                });
            }
        }
        // With the lines of its secret, the list of users may be empty, repeat a user or exceed the size of a route in a request.
        let basic_auth = route.basic_auth.take().map(resolved_auth).transpose()?;
        let target = match wire.service_id.as_str() {
            "" if wire.dashboard => RouteTarget::Builtin(BuiltinServer::Dashboard),
            "" => RouteTarget::Builtin(BuiltinServer::Registry),
            id => RouteTarget::Service(well_formed("service_id", id.parse())?),
        };
        let route = Route { basic_auth, ..well_formed("route", Route::try_from(route))? };
        Ok(EdgeRoute {
            route,
            target,
            auth,
            owner: RouteOwner { service: wire.service_name, stack: wire.stack },
        })
    }
}

fn resolved_auth(wire: wire::BasicAuth) -> Result<BasicAuth, WireError> {
    let secret = Some(wire.users_from).filter(|name| !name.is_empty()).map(PayloadName::try_from);
    Ok(BasicAuth { users: wire.users, secret: well_formed("users_from", secret.transpose())? })
}

impl From<&EdgeService> for wire::EdgeService {
    fn from(service: &EdgeService) -> Self {
        wire::EdgeService {
            id: service.id.to_string(),
            name: service.name.clone(),
            wakes: service.wakes,
            is_updating: service.is_updating,
            expects_tasks: service.expects_tasks,
            canary: service.canary.map(|canary| wire::EdgeCanary {
                task_version: canary.task_version,
                weight_percent: canary.weight.into(),
            }),
        }
    }
}

impl TryFrom<wire::EdgeService> for EdgeService {
    type Error = WireError;

    fn try_from(wire: wire::EdgeService) -> Result<Self, WireError> {
        let canary = wire.canary.map(|canary| match u8::try_from(canary.weight_percent) {
            Ok(weight @ 0..=100) => Ok(EdgeCanary { task_version: canary.task_version, weight }),
            _ => Err(WireError::Malformed { field: "weight_percent", source: "it exceeds 100".into() }),
        });
        Ok(EdgeService {
            id: well_formed("id", wire.id.parse())?,
            name: wire.name,
            wakes: wire.wakes,
            is_updating: wire.is_updating,
            expects_tasks: wire.expects_tasks,
            canary: canary.transpose()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        convert::ROUTE_BYTES_MAX,
        framing::FRAME_BYTES_MAX,
        htpasswd::{FILE_USERS_MAX, USER_BYTES_MAX},
        model::route::SITE_ROUTES_MAX,
        testing,
    };
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn the_configuration_round_trips(site in testing::edge_site(), service in testing::edge_service(), spec in testing::edge_spec()) {
            prop_assert_eq!(EdgeSite::try_from(wire::EdgeSite::from(&site)).unwrap(), site);
            prop_assert_eq!(EdgeService::try_from(wire::EdgeService::from(&service)).unwrap(), service);
            prop_assert_eq!(EdgeOptions::try_from(wire::EdgeOptions::from(&spec.options)).unwrap(), spec.options);
        }
    }

    #[test]
    fn a_route_without_users_still_requires_authentication() {
        let route = Route { basic_auth: Some(BasicAuth::default()), ..testing::sample(testing::route()) };
        let route = EdgeRoute {
            route,
            owner: RouteOwner::default(),
            auth: None,
            target: RouteTarget::Builtin(BuiltinServer::Registry),
        };
        assert_eq!(EdgeRoute::try_from(wire::EdgeRoute::from(&route)).unwrap(), route);
    }

    #[test]
    fn a_route_keeps_both_kinds_of_authentication() {
        let mut route = testing::sample(testing::edge_site()).routes.remove(0);
        route.route = Route {
            forward_auth: Some(testing::sample(testing::forward_auth())),
            basic_auth: Some(BasicAuth { users: vec![testing::HTPASSWD_LINE.into()], secret: None }),
            ..Route::new("shop.test".parse().unwrap(), 80.try_into().unwrap())
        };
        let sent = wire::EdgeRoute::from(&route);
        assert_eq!(EdgeRoute::try_from(sent).unwrap(), route);
    }

    #[test]
    fn debug_output_has_no_keys_or_password_hashes() {
        let mut site = testing::sample(testing::edge_site());
        site.certificate = Some(KeyedChain { chain_pem: "chain".into(), key_pem: "hidden-key".into() });
        site.routes[0].route.basic_auth =
            Some(BasicAuth { users: vec!["me:hidden-hash".into()], secret: None });
        let shown = format!("{site:?} {:?}", wire::EdgeSite::from(&site));
        assert!(!shown.contains("hidden-"), "{shown}");
    }

    #[test]
    fn the_largest_site_fits_a_frame() {
        // A line has a colon, a hash of at most 60 bytes and a protobuf header.
        let route_bytes = ROUTE_BYTES_MAX + FILE_USERS_MAX * (USER_BYTES_MAX + 64) + 64;
        let certificate_bytes = 2 << 20;
        assert!(SITE_ROUTES_MAX * route_bytes + certificate_bytes < FRAME_BYTES_MAX);
    }
}
