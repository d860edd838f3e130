//! Docker's events for the images of this node.

use crate::node::Node;
use std::collections::BTreeMap;
use worker_images::{ImageId, ImageStore, Reference};

const KIND: &str = "image";

/// Emits an event about an existing image, with its labels. `name` defaults to the ID.
pub(crate) async fn emit(
    node: &Node,
    store: &ImageStore,
    action: &str,
    id: ImageId,
    name: Option<&Reference>,
) {
    let (labels, id) = (labels(store, id).await, id.to_string());
    send(node, action, &id, name.map_or_else(|| id.clone(), Reference::familiar), labels);
}

/// Emits `pull` or `push`. Their subject is the reference, and their name its repository.
pub(crate) async fn transferred(node: &Node, store: &ImageStore, action: &str, reference: &Reference) {
    let image = store.inspect(&reference.to_string()).await.ok().flatten();
    let (labels, subject) =
        (image.map(|image| image.summary.labels).unwrap_or_default(), reference.familiar());
    send(node, action, &subject, docker_core::image::repository(&subject).to_owned(), labels);
}

/// Emits `tag` for an image that was just built.
pub(crate) fn tagged(node: &Node, id: ImageId, name: &Reference) {
    send(node, "tag", &id.to_string(), name.familiar(), BTreeMap::new());
}

/// Emits `untag` for each removed name, and then `delete` if the image is gone.
pub(crate) fn removed(node: &Node, id: ImageId, untagged: &[Reference], is_deleted: bool) {
    let id = id.to_string();
    for action in untagged.iter().map(|_| "untag").chain(is_deleted.then_some("delete")) {
        send(node, action, &id, id.clone(), BTreeMap::new());
    }
}

/// Emits `prune`.
pub(crate) fn pruned(node: &Node, freed_bytes: u64) {
    node.events().emit(
        KIND,
        "prune",
        "",
        BTreeMap::from([("reclaimed".to_owned(), freed_bytes.to_string())]),
    );
}

async fn labels(store: &ImageStore, id: ImageId) -> BTreeMap<String, String> {
    let image = store.inspect(&id.to_string()).await.ok().flatten();
    image.map(|image| image.summary.labels).unwrap_or_default()
}

fn send(node: &Node, action: &str, subject: &str, name: String, mut attributes: BTreeMap<String, String>) {
    attributes.insert("name".to_owned(), name);
    node.events().emit(KIND, action, subject, attributes);
}
