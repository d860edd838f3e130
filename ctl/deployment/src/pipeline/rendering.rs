//! Identifies what a run deploys. It depends on the checkout, the variables and the builds, and not on what the cluster runs.

use crate::{
    convert::scoped,
    project::{LoadedProject, RunInput},
};
use build_core::cache::Key;
use compose::model::{MountKind, Service};
use proto::wire::{Content, Rendering};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    os::unix::{ffi::OsStrExt, fs::PermissionsExt},
    path::Path,
};

/// `builds` identifies the image of each service that is built, or taken from another stack.
pub(super) fn of(
    read: &LoadedProject,
    run: &RunInput,
    contents: &[Content],
    builds: &BTreeMap<String, String>,
) -> Rendering {
    let project = &read.loaded.project;
    let mounts = project.services.values().flat_map(|service| &service.mounts);
    let binds = mounts.filter(|it| it.kind.value == MountKind::Bind).filter_map(|it| it.source.as_ref());
    let key = builds
        .iter()
        .fold(Key::new("rendering", &read.stack), |key, (service, build)| key.and(service).and(build));
    let key = with_files(key, run, binds.map(|it| it.as_str()));

    // The tree also has the services that only builds need.
    let rendered =
        project.services.keys().fold(key.clone(), Key::and).and(compose::yaml::to_text(&read.loaded.tree));
    let payloads = project.secrets.values().chain(project.configs.values()).filter_map(|it| it.file.as_ref());
    let sources = read.read_files.iter().map(String::as_str).chain(payloads.map(|it| it.as_str()));
    let image = |it: &Service| Some((scoped(&read.stack, &it.key), it.image.as_ref()?.value.clone()));
    Rendering {
        digest: contents.iter().fold(rendered, |key, content| key.and(&content.data)).finish(),
        files_digest: with_files(key, run, sources).finish(),
        images: project.services.values().filter_map(image).collect(),
    }
}

/// Adds the files of the checkout that are at or below some paths.
fn with_files<'a>(mut key: Key, run: &RunInput, paths: impl Iterator<Item = &'a str>) -> Key {
    for path in BTreeSet::from_iter(paths.filter(|it| Path::new(it).starts_with(&run.root))) {
        let Ok(real) = fs::canonicalize(path) else { continue };
        key = key.and(path);
        for file in run.tracked.iter().filter(|file| file.starts_with(&real)) {
            // The stage that uses an unreadable file reports it.
            let mode = file.symlink_metadata().map_or(0, |it| it.permissions().mode());
            let content = fs::read_link(file)
                .map(|it| it.into_os_string().into_encoded_bytes())
                .or_else(|_| fs::read(file));
            key =
                key.and(file.as_os_str().as_bytes()).and(mode.to_be_bytes()).and(content.unwrap_or_default());
        }
    }
    key
}
