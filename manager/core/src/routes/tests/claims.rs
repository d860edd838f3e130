//! Ownership of hosts, and conflicts between routes.

use super::{assert_rejected, creation, harness, serve_registry};
use crate::{
    networks,
    requests::{network, service::Control, stack::Action},
    routes::list,
    state::{Refusal, derived::edge_service::edge_service},
    testing::{BROKEN_IMAGE, route, service, stack},
    updater::GoBack,
};
use proto::model::{Autoscale, FailureAction, Route, RouteTls, route::SITE_ROUTES_MAX};

#[test]
fn a_host_belongs_to_one_stack_or_one_service_until_it_is_shared() {
    let mut harness = harness();
    harness.create(service("web").of_stack("shop").route("shop.test", 80));
    harness.create(service("wiki").route("wiki.test", 80));
    let blog = || service("blog").of_stack("blog").route("shop.test/blog", 80);
    assert_rejected(&harness, blog(), "host shop.test belongs to stack `shop`");
    assert_rejected(&harness, service("shop").route("shop.test/x", 80), "belongs to stack `shop`");
    assert_rejected(&harness, service("x").of_stack("wiki").route("wiki.test/x", 80), "service `wiki`");
    harness.create(service("api").of_stack("shop").route("shop.test/api", 80));
    harness.edit_cluster(|it| it.spec.edge.shared_hosts = ["shop.test".parse().unwrap()].into());
    harness.create(blog());
    assert_rejected(&harness, service("x").route("shop.test/api", 80), "is in use by service `api`");
}

#[test]
fn the_routes_of_a_host_have_one_tls_option_and_a_limit() {
    let mut harness = harness();
    let paths = (0..SITE_ROUTES_MAX).map(|nth| format!("shop.test/{nth}"));
    harness.create(paths.fold(service("web").of_stack("shop"), |web, address| web.route(&address, 80)));
    let api = || service("api").of_stack("shop");
    let plain = Route { tls: RouteTls::Off, ..route("shop.test/api", 80) };
    assert_rejected(&harness, api().routed(plain), "another `tls` option");
    assert_rejected(&harness, api().route("shop.test/api", 80), "cannot have more than 256 routes");
}

#[test]
fn the_host_of_the_registry_is_reserved_on_all_paths() {
    let mut harness = harness();
    serve_registry(&mut harness, "images.test", RouteTls::Auto);
    assert_rejected(
        &harness,
        service("web").route("images.test/x", 80),
        "reserved for the built-in registry",
    );
}

#[test]
fn of_two_concurrent_claims_the_second_is_refused() {
    let web = || service("web").route("shop.test", 80);
    for rival in [service("x").route("shop.test/x", 80), service("x").host_port(443), service("shoal-edge")] {
        let harness = harness();
        let both = [creation(&harness, 5, web()).unwrap(), creation(&harness, 6, rival).unwrap()];
        for (first, second) in [(0, 1), (1, 0)] {
            let mut state = harness.state.clone();
            state.apply(&both[first]).unwrap();
            assert!(matches!(state.apply(&both[second]), Err(Refusal::Route(_))));
        }
    }
}

#[test]
fn routes_and_other_users_of_the_proxies_ports_exclude_each_other() {
    let mut harness = harness();
    let nginx = harness.create(service("nginx").ingress_port(80));
    let web = || service("web").route("shop.test", 80);
    assert_rejected(&harness, web(), "need port 80/tcp, but service `nginx` publishes it");
    harness.remove(nginx);
    harness.create(web());
    harness.settle();
    assert_rejected(&harness, service("other").host_port(443), "cannot publish port 443/tcp");
}

#[test]
fn routes_need_an_ingress_network() {
    let mut harness = harness();
    let removal = network::remove(&harness.state, networks::ingress(&harness.state).unwrap()).unwrap();
    harness.apply(&removal);
    assert_rejected(
        &harness,
        service("web").route("shop.test", 80),
        "--route: the cluster has no ingress network",
    );
    assert_rejected(&harness, service("web").update(|it| it.max_error_rise = Some(1)), "add a route");
    harness.create(service("web"));
}

#[test]
fn a_route_alone_gives_no_connections_to_scale_by() {
    let by_connections = Autoscale { connections: Some(10.0), ..Autoscale::between(1, 3) };
    assert_rejected(
        &harness(),
        service("web").route("shop.test", 80).autoscale(by_connections),
        "new connections",
    );
}

#[test]
fn a_host_is_held_while_an_update_can_be_rolled_back_to_it() {
    let mut harness = harness();
    let rolls_back = service("web").update(|it| it.failure_action = FailureAction::Rollback);
    let web = harness.create(rolls_back.route("old.test", 80));
    harness.settle();
    harness.update(web, |spec| {
        spec.task.container.image = BROKEN_IMAGE.into();
        spec.routes = vec![route("new.test", 80)];
    });
    assert_rejected(&harness, service("x").route("old.test", 80), "can be rolled back automatically");
    harness.settle();
    assert_eq!(harness.service(web).spec.routes, [route("old.test", 80)]);
    harness.create(service("x").route("new.test", 80));
}

#[test]
fn a_rollback_to_a_host_that_another_owner_has_taken_is_rejected() {
    let mut harness = harness();
    let web = harness.create(service("web").route("old.test", 80));
    harness.update(web, |spec| spec.routes = vec![route("new.test", 80)]);
    harness.create(service("other").route("old.test", 80));
    let message = harness.go_back(web, GoBack::default()).unwrap_err();
    assert!(message.contains("host old.test belongs to service `other`"), "{message}");
}

#[test]
fn a_rollback_that_removes_the_routes_also_ends_scaling_by_requests() {
    let mut harness = harness();
    let web = harness.create(service("web"));
    harness.settle();
    harness.update(web, |spec| {
        spec.routes = vec![route("shop.test", 80)];
        spec.autoscale = Some(Autoscale { requests: Some(10.0), ..Autoscale::between(1, 3) });
    });
    harness.control(web, Control::Cancel).unwrap();
    assert_eq!(*harness.service(web).spec, service("web").build());
}

#[test]
fn one_deployment_moves_a_route_between_services_in_either_order() {
    let mut harness = harness();
    let shop = |first: &[&str], second: &[&str]| {
        let routed =
            |name, addresses: &[&str]| addresses.iter().fold(service(name), |it, at| it.route(at, 80));
        stack("shop").service(routed("shop_a", first)).service(routed("shop_b", second))
    };
    harness.deploy(shop(&[], &["shop.test"]), false).unwrap();
    harness.deploy(shop(&["shop.test"], &[]), false).unwrap();
    harness.deploy(shop(&[], &["shop.test"]), false).unwrap();
    let message = harness.deploy(shop(&["shop.test"], &["shop.test"]), false).unwrap_err();
    assert!(
        message.starts_with("service shop_a: route shop.test is in use by service `shop_b`"),
        "{message}"
    );
}

#[test]
fn one_deployment_replaces_a_stacks_own_proxy_with_routes() {
    let mut harness = harness();
    harness.deploy(stack("shop").service(service("shop_proxy").ingress_port(80)), false).unwrap();
    let routed = || stack("shop").service(service("shop_web").route("shop.test", 80));
    assert!(harness.deploy(routed(), false).unwrap_err().contains("service `shop_proxy` publishes it"));
    let changes = harness.deploy(routed(), true).unwrap();
    assert_eq!(changes, [("shop_web".to_owned(), Action::Create), ("shop_proxy".to_owned(), Action::Remove)]);
}

#[test]
fn a_route_that_a_cancelled_update_restores_does_not_take_its_path_back() {
    let mut harness = harness();
    let old = harness.create(service("old").of_stack("shop").route("shop.test", 80));
    harness.settle();
    harness.update(old, |spec| spec.routes.clear());
    harness.create(service("new").of_stack("shop").route("shop.test", 80));
    harness.control(old, Control::Cancel).unwrap();
    let listed = list(&harness.state, None, harness.now);
    let served: Vec<&str> = listed.routes.iter().map(|it| it.service.as_str()).collect();
    let skipped: Vec<&str> = listed.skipped.iter().map(|it| it.service.as_str()).collect();
    assert_eq!((served, skipped), (vec!["new"], vec!["old"]));
}

#[test]
fn one_deployment_replaces_port_80_with_a_route_and_changes_the_tasks() {
    let mut harness = harness();
    harness.deploy(stack("shop").service(service("shop_web").ingress_port(80)), false).unwrap();
    harness.settle();
    let routed = service("shop_web").image("app:2").route("shop.test", 80);
    harness.deploy(stack("shop").service(routed), false).unwrap();
    harness.pass();
    assert!(edge_service(&harness.state).is_none(), "a rollback still needs the port");
    harness.settle();
    assert!(edge_service(&harness.state).is_some());
}

#[test]
fn one_deployment_replaces_the_last_route_with_port_80() {
    for name in ["shop_web", "shop_proxy"] {
        let mut harness = harness();
        harness.deploy(stack("shop").service(service("shop_web").route("shop.test", 80)), false).unwrap();
        let wiki = harness.create(service("wiki").route("wiki.test", 80));
        harness.settle();
        let published = || stack("shop").service(service(name).image("app:2").ingress_port(80));
        assert!(harness.deploy(published(), true).unwrap_err().contains("cannot publish port 80/tcp"));
        harness.remove(wiki);
        harness.deploy(published(), true).unwrap();
        assert!(edge_service(&harness.state).is_none());
    }
}
