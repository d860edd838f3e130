//! Archives of project files in the catalog.
//!
//! Each is a manifest without references, so it is replicated, backed up and collected like an image. Its repository has no
//! registry, and every image reference is normalized to one that has. So no pull, build or registry request can name it.

use super::replication;
use crate::state::{
    State,
    records::{catalog::Manifest, catalog_change::CatalogChange, project_archives::repository},
};
use proto::{content_digest::ContentDigest, model::NodeId};

/// Returns the changes that add an archive in the replica store of `node`.
pub fn add(stack: &str, digest: &ContentDigest, size: u64, node: NodeId) -> Vec<CatalogChange> {
    let manifest = Manifest { media_type: "application/x-tar".to_owned(), ..Manifest::default() };
    vec![
        CatalogChange::AddBlob { repository: repository(stack), digest: digest.clone(), size, node },
        CatalogChange::PutManifest {
            repository: repository(stack),
            digest: digest.clone(),
            manifest,
            tag: None,
        },
    ]
}

/// Returns the digests of a stack's archives that a node can serve.
pub fn stored(state: &State, stack: &str) -> Vec<ContentDigest> {
    let (catalog, name) = (state.catalog(), repository(stack));
    let digests = catalog.repositories.get(&name).into_iter().flat_map(|it| it.manifests.keys());
    digests
        .filter(|digest| replication::copies(state, &catalog.content(&name, digest)) > 0)
        .cloned()
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        images::{access, listing},
        state::{
            Change, Transaction,
            records::{catalog::ImageName, catalog_collection::PUSH_GRACE, project_archives::owner},
        },
        testing::{TestHarness, service},
        updater::{begin_update, new_service},
    };
    use proto::{
        content_digest::Algorithm,
        model::{
            Id, Mount, MountKind, ServiceSpec, Timestamp, TokenDigest, User, UserRole, VolumeOptions,
            project_files::DIGEST_LABEL, stack::STACK_LABEL,
        },
    };

    fn digest(text: &str) -> ContentDigest {
        ContentDigest::of(Algorithm::Sha256, text.as_bytes())
    }

    fn mounting(text: &str) -> ServiceSpec {
        let mut spec = service("shop_web").build();
        spec.labels.insert(STACK_LABEL.into(), "shop".into());
        let labels = [(DIGEST_LABEL.to_owned(), digest(text).to_string())].into();
        let kind = MountKind::Volume { name: None, options: VolumeOptions { labels, ..Default::default() } };
        spec.task.container.mounts.push(Mount { target: "/conf".into(), read_only: true, kind });
        spec
    }

    #[test]
    fn archives_stay_for_a_rollback_and_are_not_listed_as_images() {
        let mut harness = TestHarness::new();
        let (at, texts) = (harness.now, ["old", "new", "unused"]);
        let added = texts.map(|text| add("shop", &digest(text), 1, Id::from_bits(1))).concat();
        harness.apply(&Transaction::of_catalog(added, at));
        let updated = begin_update(&new_service(Id::from_bits(2), mounting("old"), at), mounting("new"), at);
        harness.change(Change::PutService(Box::new(updated)));
        let later = Timestamp(at.0 + i64::try_from(PUSH_GRACE.as_millis()).unwrap());
        harness.apply(&Transaction::of_catalog(vec![CatalogChange::Collect], later));
        let kept = texts.map(|text| harness.state.catalog().blobs.contains_key(&digest(text)));
        assert_eq!(kept, [true, true, false]);
        assert!(listing::list(&harness.state, None, later).is_empty());
    }

    #[test]
    fn only_operators_of_the_stack_add_archives() {
        let may = |level, own: &str| {
            let user = User {
                id: Id::from_bits(1),
                name: "eve".parse().unwrap(),
                level,
                stacks: [own.parse().unwrap()].into(),
                stack_prefixes: Default::default(),
                token: TokenDigest([0; 32]),
                expiry: None,
                created_at: Timestamp(0),
            };
            access::check_write(&user, &repository("shop_prod")).is_ok()
        };
        assert!(may(UserRole::Operator, "shop_prod"));
        assert!(!may(UserRole::Viewer, "shop_prod") && !may(UserRole::Operator, "shop"));
    }

    #[test]
    fn no_image_reference_names_an_archive() {
        let parsed = ImageName::parse(&format!("{}@{}", repository("shop"), digest("a"))).unwrap();
        assert_eq!(owner(&parsed.repository), None);
    }
}
