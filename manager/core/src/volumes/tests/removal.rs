//! Which copies may be removed.

use super::*;
use crate::testing::stack;

#[test]
fn only_the_copy_that_no_service_uses_can_be_removed() {
    let mut harness = cluster();
    harness.observe(1, [imported("data")]);
    harness.start(service("db").volume("data"));
    harness.observe(2, [found("data", Contents::Data)]);
    harness.observe(3, [found("data", Contents::External)]);
    let (check, db) =
        (|node, force| check_removal(&harness.state, "data", id(node), force), || "db".parse().unwrap());
    assert_eq!(check(1, true), Err(RemovalError::InUse(db())));
    assert_eq!(check(2, false), Ok(()));
    assert_eq!(check(3, false), Err(RemovalError::Named(db())));
    assert_eq!(check(3, true), Ok(()));
}

#[test]
fn a_stack_takes_only_the_plain_volumes_that_it_defines_and_shares_with_nobody() {
    let mut harness = cluster();
    let owned = |name| Observation { stack: Some("shop".into()), ..found(name, Contents::Data) };
    harness.observe(1, ["shop_db", "shop_external", "shop_shared", "media", PATH].map(owned));
    harness.observe(
        2,
        [Observation { contents: Contents::External, ..owned("shop_nfs") }, imported("shop_other")],
    );
    harness.start(service("backup").volume("shop_shared"));
    let shop = stack("shop").service(service("shop_web").volume("shop_external")).build();
    let mut defined_after = |external: &[String], implicit: &[String]| -> Vec<String> {
        harness.apply(&declare_external(&harness.state, &shop, external, implicit));
        let defined = harness.state.volumes().filter(|copy| is_defined_by_stack(&harness.state, copy));
        defined.map(|copy| copy.name.clone()).collect()
    };
    let names = ["shop_external".to_owned()];
    assert_eq!(defined_after(&names, &[]), ["shop_db"]);
    assert_eq!(defined_after(&[], &[]), ["shop_db"], "an older client sends neither list");
    assert_eq!(defined_after(&[], &names), ["shop_db", "shop_external"]);
}
