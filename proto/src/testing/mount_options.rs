//! What else is said of bind mounts and volumes.

use super::text;
use crate::model::{BindOptions, Propagation, Recursion, VolumeDevice, VolumeOptions, VolumePlugin};
use proptest::{collection, option, prelude::*, sample::select};

/// Options of a bind mount, read-only or not.
pub(super) fn bind() -> impl Strategy<Value = BindOptions> {
    let propagation = select(&Propagation::WORDS[..]).prop_map(|(_, propagation)| propagation);
    // The others need a read-only mount.
    let recursion = select(vec![Recursion::Enabled, Recursion::Disabled]);
    (propagation, recursion, any::<bool>()).prop_map(|(propagation, recursion, create_source)| BindOptions {
        propagation,
        recursion,
        create_source,
        anywhere: false,
    })
}

/// Options of a volume that has a name.
pub(super) fn volume() -> impl Strategy<Value = VolumeOptions> {
    let device = ("[a-z0-9]{1,5}", text::absolute_path(), "([a-z]{1,5}(=[a-z0-9]{1,5})?)?")
        .prop_map(|(kind, source, options)| VolumeDevice { kind, source, options });
    let told = collection::btree_map("[a-z]{1,5}", "[a-z0-9,=]{0,5}", 0..3);
    let plugin = ("[a-z]{1,4}", told).prop_map(|(name, options)| VolumePlugin { name, options });
    let shown = prop_oneof![
        any::<bool>().prop_map(|is_local| (None, None, is_local)),
        device.prop_map(|device| (Some(device), None, false)),
        plugin.prop_map(|plugin| (None, Some(plugin), false)),
    ];
    let subpath = option::of("[a-z]{1,5}(/[a-z.]{1,5}x)?");
    (any::<bool>(), subpath, text::labels(), shown, any::<bool>()).prop_map(
        |(no_copy, subpath, labels, (device, plugin, is_local), folder_only)| VolumeOptions {
            no_copy,
            subpath,
            labels,
            device,
            plugin,
            folder_only,
            is_local,
        },
    )
}
