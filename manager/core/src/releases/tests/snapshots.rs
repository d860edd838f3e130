//! The automatic snapshot before a release.

use super::*;
use crate::{backups, state::records::backups::Phase};

fn writer(image: &str, label: &str) -> StackBuilder {
    stack("shop").service(service("db").image(image).label("note", label).volume("shop_data"))
}

fn deployed() -> Shop {
    let mut shop = Shop::empty();
    shop.0.takes_snapshots = true;
    shop.deploy(writer("db:1", "a"), ORDERED);
    shop
}

#[test]
fn a_new_image_of_a_writer_waits_for_the_capture_and_a_rollback_takes_none() {
    let mut shop = deployed();
    shop.deploy(writer("db:1", "b"), ORDERED);
    assert_eq!(shop.latest().snapshot, None);

    shop.0.release(writer("db:2", "b"), ORDERED, Origin::default()).unwrap();
    let id = shop.latest().snapshot.unwrap();
    for (phase, image) in [(Phase::Running, "db:1"), (Phase::Storing, "db:2")] {
        shop.0.apply(&backups::advance(&shop.0.state, id, phase, shop.0.now).unwrap());
        shop.wait();
        assert_eq!(shop.running("db"), [image]);
    }
    shop.roll_back(None).unwrap();
    assert_eq!((shop.latest().snapshot, shop.running("db")), (None, vec!["db:1".to_owned()]));
}

#[test]
fn a_snapshot_that_never_begins_is_reported_and_blocks_no_release() {
    let mut shop = deployed();
    shop.deploy(writer("db:2", "a"), ORDERED);
    shop.wait();
    assert!(shop.latest().has_succeeded());
    let listed = backups::list(&shop.0.state, None, &Default::default(), shop.0.now);
    assert_eq!(listed.volumes[0].error, "another operation was using the volumes");
}
