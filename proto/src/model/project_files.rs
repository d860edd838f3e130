//! Volume mounts that stand for a file or directory of a Compose project.
//!
//! Labels of the volume describe them. Docker's clients and older CLIs rewrite the whole spec on each update, and would drop a
//! field that they do not know.

use super::{Mount, MountKind};
use crate::{content_digest::ContentDigest, image_reference::to_component};

/// The label with the path relative to the project directory, such as `./conf`.
pub const PATH_LABEL: &str = "shoal.project.path";
/// The label with the digest of the tar archive that fills the volume. The archive belongs to the service's stack.
pub const DIGEST_LABEL: &str = "shoal.project.digest";
/// The name of a single file in its archive and its volume.
pub const FILE_NAME: &str = "content";

/// Returns the name of the volume for a writable path. Deployed volumes depend on this function.
pub fn volume_name(stack: &str, path: &str) -> String {
    format!("{stack}_{}", to_component(path))
}

impl Mount {
    /// Returns the project path that this mount stands for.
    pub fn project_path(&self) -> Option<&str> {
        self.volume_label(PATH_LABEL)
    }

    /// Returns the digest of the project files that fill this mount.
    pub fn project_digest(&self) -> Option<ContentDigest> {
        self.volume_label(DIGEST_LABEL)?.parse().ok()
    }

    pub(super) fn volume_label(&self, label: &str) -> Option<&str> {
        match &self.kind {
            MountKind::Volume { options, .. } => options.labels.get(label).map(String::as_str),
            MountKind::Bind { .. } | MountKind::Tmpfs { .. } => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn volume_names_are_stable_and_distinct() {
        assert_eq!(volume_name("shop", "./data"), "shop_data-d888200a");
        assert_ne!(volume_name("shop", "./a/b"), volume_name("shop", "./a-b"));
        assert_ne!(volume_name("a", "./b_c"), volume_name("a_b", "./c"));
    }
}
