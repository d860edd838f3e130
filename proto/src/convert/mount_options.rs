//! What else is said of bind mounts and volumes.

use crate::{
    model::{
        BindOptions, Propagation, Recursion, VolumeDevice, VolumeOptions, VolumePlugin,
        mount_options::{LOCAL_DRIVER, MountOptionError},
    },
    wire::mount,
};

/// Writes what is not the default.
pub(super) fn bind(options: &BindOptions) -> Option<mount::BindOptions> {
    let word = |is_default: bool, word: &str| if is_default { String::new() } else { word.to_owned() };
    (*options != BindOptions::default()).then(|| mount::BindOptions {
        propagation: word(options.propagation == Propagation::default(), options.propagation.word()),
        recursive: word(options.recursion == Recursion::default(), options.recursion.word()),
        create_source: options.create_source,
        anywhere: options.anywhere,
    })
}

/// Reads the options of a bind mount.
pub(super) fn read_bind(wire: mount::BindOptions) -> Result<BindOptions, MountOptionError> {
    let propagation = of_word(&Propagation::WORDS, &wire.propagation);
    let recursion = of_word(&Recursion::WORDS, &wire.recursive);
    Ok(BindOptions {
        propagation: propagation.ok_or(MountOptionError::Propagation(wire.propagation))?,
        recursion: recursion.ok_or(MountOptionError::Recursion(wire.recursive))?,
        create_source: wire.create_source,
        anywhere: wire.anywhere,
    })
}

/// What a word stands for; the default for none.
fn of_word<T: Copy + Default>(words: &[(&str, T)], word: &str) -> Option<T> {
    match word {
        "" => Some(T::default()),
        _ => words.iter().find(|(known, _)| *known == word).map(|(_, value)| *value),
    }
}

/// Writes what is not the default.
pub(super) fn volume(options: &VolumeOptions) -> Option<mount::VolumeOptions> {
    (*options != VolumeOptions::default()).then(|| mount::VolumeOptions {
        no_copy: options.no_copy,
        subpath: options.subpath.clone().unwrap_or_default(),
        labels: options.labels.clone().into_iter().collect(),
        driver_options: match &options.plugin {
            Some(plugin) => plugin.options.clone().into_iter().collect(),
            None => options.device.as_ref().map(driver_options).unwrap_or_default(),
        },
        driver: match &options.plugin {
            Some(plugin) => plugin.name.clone(),
            None if options.is_local => LOCAL_DRIVER.to_owned(),
            None => String::new(),
        },
        folder_only: options.folder_only,
    })
}

fn driver_options(device: &VolumeDevice) -> std::collections::HashMap<String, String> {
    let all = [("type", &device.kind), ("device", &device.source), ("o", &device.options)];
    let given = all.into_iter().filter(|(_, value)| !value.is_empty());
    given.map(|(name, value)| (name.to_owned(), value.clone())).collect()
}

/// Reads the options of a volume.
pub(super) fn read_volume(wire: mount::VolumeOptions) -> Result<VolumeOptions, MountOptionError> {
    let plugin = VolumePlugin::from_driver(&wire.driver, wire.driver_options.clone())?;
    let device = match plugin {
        Some(_) => None,
        None => VolumeDevice::from_options(wire.driver_options)?,
    };
    Ok(VolumeOptions {
        is_local: wire.driver == LOCAL_DRIVER && device.is_none(),
        no_copy: wire.no_copy,
        subpath: Some(wire.subpath).filter(|subpath| !subpath.is_empty()),
        labels: wire.labels.into_iter().collect(),
        device,
        plugin,
        folder_only: wire.folder_only,
    })
}
