//! Kept anonymous volumes: named volumes that stand for an image's `VOLUME`, or for a Compose mount without a source.
//!
//! The labels and the derivation of the names are stored formats.

use super::{Mount, MountKind};
use crate::{image_reference::to_component, wire};

/// The volume label of a kept anonymous volume. Its value is [`FROM_IMAGE`] or [`FROM_FILE`].
pub const KEPT_LABEL: &str = "shoal.anonymous";
/// Only the image declares the volume.
pub const FROM_IMAGE: &str = "image";
/// The Compose file has the mount.
pub const FROM_FILE: &str = "file";
/// The volume label of one that replaces a volume per task. It takes over that data.
pub const ADOPTED_LABEL: &str = "shoal.anonymous.adopted";
/// The volume label of one whose first slot is also mounted by `pre_start` steps or through `volumes_from`.
pub const INHERITED_LABEL: &str = "shoal.anonymous.inherited";
/// The label of a service whose image the managers could not read. Its tasks do not start with a `VOLUME` that is not kept.
pub const UNREAD_LABEL: &str = "shoal.image-unread";

const SLOT: &str = "{{.Task.Slot}}";
/// Leaves space in a volume's name for the service's, and for the suffix of a retired copy.
const TARGET_CHARS_MAX: usize = 64;

/// Returns the mount source for a target path. Generations start at 1, and each renewal adds one.
pub fn source(service: &str, target: &str, generation: u32) -> String {
    // ASCII, and ends with a hash of the whole path.
    let path = to_component(target.trim_end_matches('/'));
    let path = &path[path.len().saturating_sub(TARGET_CHARS_MAX)..];
    let suffix = if generation > 1 { format!("_{generation}") } else { String::new() };
    format!("{service}.{SLOT}_{path}{suffix}")
}

/// Returns the name of the first slot's volume.
pub fn in_first_slot(source: &str) -> String {
    source.replace(SLOT, "1")
}

/// Returns the generation of a volume, if it is that of a service's target path in any slot.
pub fn generation(name: &str, service: &str, target: &str) -> Option<u32> {
    let first = in_first_slot(&source(service, target, 1));
    match after_slot(name, service)?.strip_prefix(after_slot(&first, service)?)? {
        "" => Some(1),
        suffix => suffix.strip_prefix('_')?.parse().ok(),
    }
}

fn after_slot<'a>(name: &'a str, service: &str) -> Option<&'a str> {
    let (slot, rest) = name.strip_prefix(service)?.strip_prefix('.')?.split_once('_')?;
    // The slot of a global service is a node's ID.
    slot.bytes().all(|byte| byte.is_ascii_alphanumeric()).then_some(rest)
}

/// Returns whether two mount targets are equal except for trailing slashes.
pub fn is_same_target(one: &str, other: &str) -> bool {
    one.trim_end_matches('/') == other.trim_end_matches('/')
}

impl Mount {
    /// Returns the source of a kept anonymous volume.
    pub fn kept_anonymous(&self) -> Option<&str> {
        let MountKind::Volume { name, options } = &self.kind else { return None };
        name.as_deref().filter(|_| options.labels.contains_key(KEPT_LABEL))
    }

    /// Returns whether this is a kept anonymous volume that only the image declares.
    pub fn is_from_image(&self) -> bool {
        self.volume_label(KEPT_LABEL) == Some(FROM_IMAGE)
    }

    /// Returns whether this is a kept anonymous volume that replaces a volume per task.
    pub fn is_adopted(&self) -> bool {
        self.volume_label(ADOPTED_LABEL).is_some()
    }

    /// Returns whether this is a kept anonymous volume that other services mount too.
    pub fn is_inherited(&self) -> bool {
        self.volume_label(INHERITED_LABEL).is_some()
    }

    /// Turns a kept anonymous volume into a volume per task, and leaves any other mount unchanged.
    pub fn per_task(mut self) -> Self {
        if let MountKind::Volume { name, options } = &mut self.kind
            && options.labels.remove(KEPT_LABEL).is_some()
        {
            options.labels.remove(ADOPTED_LABEL);
            options.labels.remove(INHERITED_LABEL);
            options.folder_only = false;
            *name = None;
        }
        self
    }
}

impl wire::Mount {
    /// Returns [`FROM_IMAGE`] or [`FROM_FILE`] for a kept anonymous volume.
    pub fn anonymous_origin(&self) -> Option<&str> {
        self.volume.as_ref()?.labels.get(KEPT_LABEL).map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::mount::is_volume_name;

    #[test]
    fn names_are_stable_and_identify_their_target_and_generation() {
        assert_eq!(source("shop_db", "/data/", 1), "shop_db.{{.Task.Slot}}_data-49f653fe");
        for (target, number) in [("/a/b", 1), ("/a/b", 12), ("/é long".repeat(99).as_str(), 2)] {
            let name = in_first_slot(&source("shop_db", target, number));
            assert!(is_volume_name(&name), "{name}");
            assert_eq!(generation(&name, "shop_db", target), Some(number));
            assert_eq!(generation(&name, "shop_db", "/a-b"), None);
        }
    }
}
