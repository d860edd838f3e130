//! Certificates from the internal CA and from secrets.

use crate::fake_cluster::{FakeCluster, SHOP};
use acme::Leader;
use manager_core::certificates::testing::DAY;
use proto::model::RouteTls;
use rcgen::{CertificateParams, KeyPair};
use std::sync::Arc;

#[tokio::test]
async fn private_names_are_signed_and_renewed_by_one_internal_ca() {
    let cluster = Arc::new(FakeCluster::default());
    cluster.set_routes(&["a.test", "*.b.localhost"], &RouteTls::Auto);
    cluster.run_until(|| cluster.chain("a.test").is_some() && cluster.chain("*.b.localhost").is_some()).await;
    let ca = cluster.state().internal_ca().cloned();
    cluster.advance(DAY * 61);
    cluster.run_until_issued("a.test").await;
    assert_eq!(cluster.state().internal_ca().cloned(), ca);
}

#[tokio::test]
async fn a_secret_is_served_only_for_the_hosts_that_it_covers() {
    let (cluster, key) = (Arc::new(FakeCluster::default()), KeyPair::generate().unwrap());
    let chain = CertificateParams::new(vec![SHOP.to_owned()]).unwrap().self_signed(&key).unwrap().pem();
    cluster.edit(|harness| harness.add_secret("tls", &format!("{chain}{}", key.serialize_pem())));
    let hosts = [SHOP, "bank.example"];
    cluster.set_routes(&hosts, &RouteTls::Secret { chain: "tls".parse().unwrap(), key: None });
    cluster.run_until(|| hosts.iter().all(|name| cluster.record(name).imported.is_some())).await;
    assert_eq!(hosts.map(|name| cluster.chain(name)), [Some(chain), None]);
    let error = cluster.record("bank.example").imported.unwrap().leaf.unwrap_err();
    assert_eq!(error, "the certificate does not cover bank.example: it is valid for shop.example");
}
