//! The mounts of an existing container.

use crate::{
    container::{client_data::ClientData, host::HostConfig, parts::KnownContainer},
    words,
};
use proto::{
    model::mount_options::LOCAL_DRIVER,
    wire::{self, mount::Kind},
};
use serde::Serialize;

/// An entry of `Mounts` in list and inspect responses.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct MountPoint {
    r#type: &'static str,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    name: String,
    source: String,
    pub(crate) destination: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    driver: String,
    mode: String,
    #[serde(rename = "RW")]
    is_writable: bool,
    propagation: String,
}

impl KnownContainer {
    /// Returns its mounts. As in Docker, those in `HostConfig.Tmpfs` are not among them.
    pub fn mounts(&self) -> Vec<MountPoint> {
        let sent = ClientData::of(self).host_config.unwrap_or_default();
        let mounts: Vec<(&wire::Mount, &str)> = match &self.container.details {
            Some(details) => details
                .mounts
                .iter()
                .filter_map(|it| Some((it.mount.as_ref()?, it.host_path.as_str())))
                .collect(),
            None => self.spec().mounts.iter().map(|mount| (mount, "")).collect(),
        };
        mounts
            .into_iter()
            .filter(|(mount, _)| !sent.tmpfs.contains_key(&mount.target))
            .map(|(mount, host_path)| MountPoint::new(mount, host_path, &sent))
            .collect()
    }
}

impl MountPoint {
    fn new(mount: &wire::Mount, host_path: &str, sent: &HostConfig) -> Self {
        let mode =
            sent.binds.iter().flatten().find_map(|bind| match bind.split(':').collect::<Vec<_>>()[..] {
                [_, target, mode] if target == mount.target => Some(mode),
                [_, target] | [target] if target == mount.target => Some(""),
                _ => None,
            });
        let mode = mode.or_else(|| sent.mounts.iter().any(|it| it.target == mount.target).then_some(""));
        let mut point = MountPoint {
            r#type: words::mount(mount.kind()),
            name: String::new(),
            source: String::new(),
            destination: mount.target.clone(),
            driver: String::new(),
            mode: mode.unwrap_or_default().to_owned(),
            is_writable: !mount.read_only,
            propagation: String::new(),
        };
        let or = |value: Option<&String>, default: &str| {
            value.filter(|value| !value.is_empty()).map_or_else(|| default.to_owned(), String::clone)
        };
        match mount.kind() {
            Kind::Bind => {
                point.source.clone_from(&mount.source);
                point.propagation = or(mount.bind.as_ref().map(|bind| &bind.propagation), "rprivate");
            }
            Kind::Volume | Kind::Unspecified => {
                point.name.clone_from(&mount.source);
                point.source = host_path.to_owned();
                point.driver = or(mount.volume.as_ref().map(|volume| &volume.driver), LOCAL_DRIVER);
                // Docker's default for a local volume in `HostConfig`, with or without SELinux.
                if mode == Some("") && point.driver == LOCAL_DRIVER {
                    "z".clone_into(&mut point.mode);
                }
            }
            Kind::Tmpfs => {}
        }
        point
    }

    /// Returns the volume's name, or the host path.
    pub fn shown(&self) -> &str {
        if self.name.is_empty() { &self.source } else { &self.name }
    }

    /// Whether it mounts a volume.
    pub fn is_volume(&self) -> bool {
        self.r#type == words::mount(Kind::Volume)
    }
}
