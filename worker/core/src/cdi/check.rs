//! What the fields of a description may hold. The reader of the file adds which one is wrong.

use proto::model::{confinement::DeviceAccess, generic_resource::GENERIC_NAME_MAX};
use serde::{
    Deserialize, Deserializer,
    de::{Error, IgnoredAny},
};
use std::path::PathBuf;

pub(super) fn variables<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<String>, D::Error> {
    let variables = Vec::<String>::deserialize(from)?;
    let is_one = |text: &&String| text.find('=').is_some_and(|at| at > 0);
    match variables.iter().find(|text| !is_one(text)) {
        Some(other) => {
            Err(D::Error::custom(format!("invalid environment variable `{other}`: expected NAME=VALUE")))
        }
        None => Ok(variables),
    }
}

pub(super) fn absolute<'de, D: Deserializer<'de>>(from: D) -> Result<PathBuf, D::Error> {
    let path = PathBuf::deserialize(from)?;
    match path.is_absolute() {
        true => Ok(path),
        false => Err(D::Error::custom(format!("`{}` must be an absolute path", path.display()))),
    }
}

/// A path in the container.
pub(super) fn inside<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    let path = String::deserialize(from)?;
    match path.starts_with('/') && !path.split('/').any(|part| part == "..") {
        true => Ok(path),
        false => Err(D::Error::custom(format!("`{path}` must be an absolute path, without `..`"))),
    }
}

/// Elsewhere a link of the image could lead to a folder of the node.
pub(super) fn in_dev<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    let path = inside(from)?;
    match path.strip_prefix("/dev/").is_some_and(|rest| !rest.is_empty()) {
        true => Ok(path),
        false => Err(D::Error::custom(format!("`{path}` must be under /dev"))),
    }
}

pub(super) fn access<'de, D: Deserializer<'de>>(from: D) -> Result<DeviceAccess, D::Error> {
    let letters = String::deserialize(from)?;
    match letters.as_str() {
        "" => Ok(DeviceAccess::ALL),
        _ => letters.parse().map_err(|()| {
            D::Error::custom(format!(
                "invalid permissions `{letters}`: expected letters of rwm, each at most once"
            ))
        }),
    }
}

pub(super) fn bind<'de, D: Deserializer<'de>>(from: D) -> Result<(), D::Error> {
    let kind = String::deserialize(from)?;
    match kind.as_str() {
        "" | "none" | "bind" => Ok(()),
        _ => Err(D::Error::custom(format!(
            "mount type `{kind}` is not supported: only bind mounts of host files and directories are"
        ))),
    }
}

pub(super) fn is_given<'de, D: Deserializer<'de>>(from: D) -> Result<bool, D::Error> {
    Ok(Option::<IgnoredAny>::deserialize(from)?.is_some())
}

/// `cdiVersion`. What a later one adds is refused where it is used; another major one may mean something else by the same.
pub(super) fn version<'de, D: Deserializer<'de>>(from: D) -> Result<(), D::Error> {
    let version = String::deserialize(from)?;
    let numbers: Result<Vec<u32>, _> = version.trim_start_matches('v').split('.').map(str::parse).collect();
    match numbers.as_deref() {
        Ok([0 | 1, _, _]) => Ok(()),
        Ok([_, _, _]) => Err(D::Error::custom(format!(
            "version `{version}` is not supported: this node supports up to 1.1.0"
        ))),
        _ => Err(D::Error::custom(format!("invalid version `{version}`: expected a version such as 0.6.0"))),
    }
}

pub(super) fn kind<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    let kind = String::deserialize(from)?;
    let is_kind =
        kind.split_once('/').is_some_and(|(vendor, class)| is_name(vendor, "") && is_name(class, ""));
    match is_kind && kind.len() <= GENERIC_NAME_MAX {
        true => Ok(kind),
        false => Err(D::Error::custom(format!(
            "invalid device kind `{kind}`: expected VENDOR/CLASS, such as nvidia.com/gpu"
        ))),
    }
}

pub(super) fn device_name<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    let name = String::deserialize(from)?;
    match is_name(&name, ":") && name.len() <= GENERIC_NAME_MAX {
        true => Ok(name),
        false => Err(D::Error::custom(format!(
            "invalid device name `{name}`: expected letters and digits, separated by `-`, `_`, `.` or `:`"
        ))),
    }
}

/// Whether letters and digits are at both ends, and between them nothing but these and some signs.
fn is_name(name: &str, more: &str) -> bool {
    let is_inner = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c) || more.contains(c);
    let is_end = |c: Option<char>| c.is_some_and(|c| c.is_ascii_alphanumeric());
    is_end(name.chars().next()) && is_end(name.chars().next_back()) && name.chars().all(is_inner)
}
