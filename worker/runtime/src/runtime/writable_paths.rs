//! Finds the paths of the node that a container has mounted read-write.

use super::{ContainerStart, Runtime};
use crate::{
    root_layout::RootLayout,
    staged::{StagedMount, StagedOrigin},
};
use oci_spec::runtime::Mount;
use proto::model::TaskId;
use std::path::PathBuf;

impl ContainerStart {
    /// Returns the sources of the container's writable volumes and bind mounts.
    pub fn writable_paths(&self) -> Vec<PathBuf> {
        writable_paths(self.spec.mounts().as_deref().unwrap_or_default(), &self.staged)
    }
}

impl Runtime {
    /// Returns [`ContainerStart::writable_paths`] of a started container; `None` if its files are unreadable. Blocks.
    pub fn writable_paths(&self, task: TaskId) -> Option<Vec<PathBuf>> {
        RootLayout::read(&self.dir(task)).ok().map(|layout| writable_paths(&layout.mounts, &layout.staged))
    }
}

fn writable_paths(mounts: &[Mount], staged: &[StagedMount]) -> Vec<PathBuf> {
    let path = |mount: &Mount| {
        let is_read_only = mount.options().iter().flatten().any(|option| option == "ro" || option == "rro");
        let source = mount.source().as_ref().filter(|source| !is_read_only && source.is_absolute())?;
        match staged.iter().find(|staged| staged.at == *source).map(|staged| &staged.origin) {
            None => Some(source.clone()),
            Some(StagedOrigin::Path(path)) => Some(path.clone()),
            Some(StagedOrigin::Beneath(beneath)) => Some(beneath.root.clone()),
            Some(StagedOrigin::Device(device)) => device.host_directory().map(PathBuf::from),
            Some(StagedOrigin::Layers { .. } | StagedOrigin::Container { .. }) => None,
        }
    };
    mounts.iter().filter_map(path).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::model::Propagation;

    #[test]
    fn staged_mounts_are_resolved_and_read_only_ones_are_skipped() {
        let mounts = [("/a", "rbind"), ("/b", "rro"), ("tmpfs", "rw"), ("/staged", "rbind")].map(
            |(source, option)| {
                let mut mount = Mount::default();
                mount.set_source(Some(source.into())).set_options(Some(vec![option.to_owned()]));
                mount
            },
        );
        let staged = StagedMount {
            at: "/staged".into(),
            origin: StagedOrigin::Path("/c".into()),
            subpath: Some("part".to_owned()),
            propagation: Propagation::RSlave,
            is_containers: true,
        };
        assert_eq!(writable_paths(&mounts, &[staged]), ["/a", "/c"].map(PathBuf::from));
    }
}
