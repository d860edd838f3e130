//! The warning for a service with data that a deployment replaces because its tag has moved.
//!
//! Compose keeps an image until `pull`, so its users do not expect a change to one service to upgrade the database.

use crate::resolve::image_of;
use docker_core::image::familiar;
use proto::{
    convert::split_tag,
    wire::{Mount, ServiceSpec, mount::Kind},
};

/// Returns the warning if `pinned` gives a writer another image under the `requested` tag that it already runs.
pub fn warning(requested: &str, deployed: &ServiceSpec, pinned: &ServiceSpec) -> Option<String> {
    let (old, new) = (familiar(image_of(deployed)), familiar(image_of(pinned)));
    let has_moved = !requested.contains('@')
        && split_tag(old) == split_tag(new)
        && new.split_once('@').is_some_and(|(_, digest)| !old.ends_with(digest));
    // Only the deployed spec has the volumes of the image at this point.
    let data = deployed.task.as_ref()?.container.as_ref()?.mounts.iter().find(|mount| holds_data(mount))?;
    has_moved.then(|| {
        format!(
            "tag {requested} has a new image, which replaces service {} and runs on its data in {}: set \
             `pull_policy: missing` to keep a service's image until its tag in the file changes",
            pinned.name, data.target
        )
    })
}

fn holds_data(mount: &Mount) -> bool {
    !mount.read_only && mount.kind() != Kind::Tmpfs && !mount.source.ends_with(".sock")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::{ContainerSpec, TaskSpec};

    fn database(image: &str, read_only: bool) -> ServiceSpec {
        let mounts = vec![Mount { kind: Kind::Volume.into(), read_only, ..Default::default() }];
        let container = Some(ContainerSpec { image: image.to_owned(), mounts, ..Default::default() });
        ServiceSpec { task: Some(TaskSpec { container, ..Default::default() }), ..Default::default() }
    }

    #[test]
    fn only_a_writer_whose_unchanged_tag_has_moved_gets_a_warning() {
        for (requested, pinned, read_only, warns) in [
            ("db:15", "db:15@sha256:b", false, true),
            ("db:15", "db:15@sha256:b", true, false),
            ("db:15", "db:15@sha256:a", false, false),
            ("db:16", "db:16@sha256:b", false, false),
            ("db:15@sha256:b", "db:15@sha256:b", false, false),
        ] {
            let found =
                warning(requested, &database("db:15@sha256:a", read_only), &database(pinned, read_only));
            assert_eq!(found.is_some(), warns, "{requested} {pinned} {read_only}");
        }
    }
}
