//! The secrets that routes and settings read.

use super::{assert_rejected, creation, harness, serve_registry, with_tls_secret};
use crate::{
    requests::{payload, stack::Action},
    routes::{SecretUse, changed_secret_uses},
    state::{Change, Transaction},
    testing::{TestHarness, route, service, stack},
};
use proto::model::{Content, PayloadId, Roll};

fn removal(harness: &TestHarness, secret: PayloadId) -> Result<Transaction, String> {
    payload::remove(&harness.state, &harness.payload(secret)).map_err(|error| error.to_string())
}

#[test]
fn a_secret_must_exist_and_cannot_be_removed_while_a_route_can_use_it() {
    let mut harness = harness();
    let routed = || service("web").routed(with_tls_secret("shop.test", "cert"));
    assert_rejected(&harness, routed(), "secret `cert` was not found");
    let cert = harness.add_secret("cert", "PEM");
    let concurrent = removal(&harness, cert).unwrap();
    let web = harness.create(routed());
    assert!(harness.state.clone().apply(&concurrent).is_err());
    assert!(
        removal(&harness, cert).unwrap_err().ends_with("in use by service `web`: update or remove it first")
    );
    harness.update(web, |spec| spec.routes = vec![route("shop.test", 80)]);
    assert!(removal(&harness, cert).unwrap_err().contains("can be rolled back"));
    harness.update_image(web, "app:2");
    assert!(removal(&harness, cert).is_ok());
}

#[test]
fn a_secret_of_the_settings_is_removed_neither_alone_nor_with_its_stack() {
    let mut harness = harness();
    let shop = || stack("shop").service(service("shop_web"));
    harness.deploy(shop().secret("shop_cert", "PEM"), false).unwrap();
    serve_registry(&mut harness, "images.test", with_tls_secret("images.test", "shop_cert").tls);
    let cert = harness.state.payloads().next().unwrap().id;
    assert!(removal(&harness, cert).unwrap_err().contains("--registry-tls"));
    assert!(harness.deploy(shop(), true).unwrap_err().contains("--registry-tls"));
}

#[test]
fn a_stack_creates_a_secret_with_its_route_and_keeps_it_when_it_becomes_external() {
    let mut harness = harness();
    let shop =
        || stack("shop").service(service("shop_web").routed(with_tls_secret("shop.test", "shop_cert")));
    harness.deploy(shop().secret("shop_cert", "PEM"), false).unwrap();
    assert_eq!(harness.deploy(shop(), true).unwrap(), [("shop_web".to_owned(), Action::None)]);
}

#[test]
fn only_new_uses_and_new_contents_need_validation() {
    let mut harness = harness();
    let cert = harness.add_secret("cert", "one");
    let used = |content: &str| SecretUse::Certificate {
        host: "shop.test".parse().unwrap(),
        chain: ("cert".parse().unwrap(), Content::checked(content.into())),
        key: None,
    };
    let routes = ["shop.test", "shop.test/api"].map(|address| with_tls_secret(address, "cert"));
    let created =
        creation(&harness, 5, routes.into_iter().fold(service("web"), |it, route| it.routed(route))).unwrap();
    assert_eq!(changed_secret_uses(&harness.state, &created), Ok(vec![used("one")]));
    harness.apply(&created);

    let web = harness.state.services().next().unwrap();
    let unchanged = Transaction::of(vec![Change::PutService(Box::new((**web).clone()))]);
    assert_eq!(changed_secret_uses(&harness.state, &unchanged), Ok(Vec::new()));

    let content = Some((Content::checked("two".into()), Roll::Restart));
    let edit = payload::Edit { content, spec: None, version: 0 };
    let (updated, _) = payload::update(&harness.state, &harness.payload(cert), edit, harness.now).unwrap();
    assert_eq!(changed_secret_uses(&harness.state, &updated), Ok(vec![used("two")]));
}
