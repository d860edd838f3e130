//! A container's mounts as docker's API describes them.

use crate::{fields::sorted, words};
use proto::{model::mount_options::LOCAL_DRIVER, wire};
use serde::{Deserialize, Serialize};
use std::{borrow::Cow, collections::BTreeMap};

mod read;

/// A mount.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Mount {
    r#type: Cow<'static, str>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    source: String,
    pub(crate) target: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    read_only: bool,
    /// A hint for Docker Desktop, which has no effect on Linux.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    consistency: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    bind_options: Option<BindOptions>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    volume_options: Option<VolumeOptions>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    tmpfs_options: Option<TmpfsOptions>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct BindOptions {
    #[serde(skip_serializing_if = "crate::omit::empty")]
    propagation: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    non_recursive: bool,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    create_mountpoint: bool,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    read_only_non_recursive: bool,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    read_only_force_recursive: bool,
    /// An extension of Shoal.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    anywhere: bool,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct VolumeOptions {
    #[serde(skip_serializing_if = "crate::omit::empty")]
    no_copy: bool,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    labels: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    subpath: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    driver_config: Option<DriverConfig>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct DriverConfig {
    name: Cow<'static, str>,
    options: BTreeMap<String, String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct TmpfsOptions {
    #[serde(skip_serializing_if = "crate::omit::empty")]
    size_bytes: Option<u64>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    mode: Option<u32>,
    /// Each is `[FLAG]` or `[NAME, VALUE]`.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    options: Vec<Vec<String>>,
}

impl From<wire::Mount> for Mount {
    fn from(mount: wire::Mount) -> Self {
        let (size_bytes, mode) = (mount.tmpfs_size_bytes, mount.tmpfs_mode);
        let split = |option: &String| option.splitn(2, '=').map(str::to_owned).collect();
        let options: Vec<Vec<String>> = mount.tmpfs_options.iter().map(split).collect();
        Mount {
            r#type: words::mount(mount.kind()).into(),
            source: mount.source,
            target: mount.target,
            read_only: mount.read_only,
            consistency: String::new(),
            bind_options: mount.bind.map(Into::into),
            volume_options: mount.volume.map(Into::into),
            tmpfs_options: (size_bytes.is_some() || mode.is_some() || !options.is_empty())
                .then_some(TmpfsOptions { size_bytes, mode, options }),
        }
    }
}

impl From<wire::mount::BindOptions> for BindOptions {
    fn from(options: wire::mount::BindOptions) -> Self {
        let is = |word: &str| options.recursive == word;
        BindOptions {
            non_recursive: is("disabled"),
            read_only_non_recursive: is("writable"),
            read_only_force_recursive: is("readonly"),
            create_mountpoint: options.create_source,
            anywhere: options.anywhere,
            propagation: options.propagation,
        }
    }
}

impl From<wire::mount::VolumeOptions> for VolumeOptions {
    fn from(options: wire::mount::VolumeOptions) -> Self {
        let told = sorted(&options.driver_options);
        let is_own = options.driver.is_empty();
        VolumeOptions {
            no_copy: options.no_copy,
            labels: sorted(&options.labels),
            subpath: options.subpath,
            driver_config: (!is_own || !told.is_empty()).then(|| DriverConfig {
                name: if is_own { LOCAL_DRIVER.into() } else { options.driver.into() },
                options: told,
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn tmpfs_options_are_read_and_written_as_lists() {
        let sent = json!({ "Type": "tmpfs", "Target": "/run", "TmpfsOptions": { "Options": [["exec"], ["uid", "5"]] } });
        let mount = serde_json::from_value::<Mount>(sent.clone()).unwrap().into_wire(&mut Default::default());
        assert_eq!(mount.tmpfs_options, ["exec", "uid=5"]);
        assert_eq!(serde_json::to_value(Mount::from(mount)).unwrap(), sent);
    }
}
