//! The site of the dashboard.

use super::{assert_rejected, harness};
use crate::{
    certificates::{self, Source},
    requests::cluster::update,
    routes::{EdgeConfig, list},
    state::records::certificates::Issuer,
    testing::{TestHarness, service},
};
use proto::model::{BuiltinServer, BuiltinSite, Cluster, RouteTarget, RouteTls};

fn set_host(harness: &mut TestHarness, host: Option<&str>) -> Result<(), String> {
    let mut changed = Cluster::clone(harness.state.cluster().unwrap());
    changed.spec.edge.dashboard =
        host.map(|host| BuiltinSite { host: host.parse().unwrap(), tls: RouteTls::Auto });
    let transaction = update(&harness.state, changed, harness.now).map_err(|error| error.to_string())?;
    harness.apply(&transaction);
    Ok(())
}

#[test]
fn the_dashboard_has_a_site_and_a_certificate_until_it_is_turned_off() {
    let mut harness = harness();
    set_host(&mut harness, Some("ui.test")).unwrap();
    let config = EdgeConfig::default().next(&harness.state);
    let site = config.sites().next().unwrap();
    assert_eq!(site.routes[0].target, RouteTarget::Builtin(BuiltinServer::Dashboard));
    assert_eq!(certificates::source(&harness.state, &site.host), Some(Source::Issuer(Issuer::Internal)));
    assert!(list(&harness.state, None, harness.now).routes[0].dashboard);

    set_host(&mut harness, None).unwrap();
    assert_eq!(config.next(&harness.state).sites().count(), 0);
}

#[test]
fn the_dashboard_shares_its_host_with_no_service() {
    let mut harness = harness();
    harness.create(service("web").route("shop.test/api", 80));
    let error = set_host(&mut harness, Some("shop.test")).unwrap_err();
    assert!(error.contains("cannot reserve host shop.test for the dashboard"), "{error}");
    set_host(&mut harness, Some("ui.test")).unwrap();
    assert_rejected(
        &harness,
        service("blog").route("ui.test/blog", 80),
        "reserved for the built-in dashboard",
    );
}
