//! Extended attributes, without those that belong to overlayfs or to the node. Links are never followed.

use nix::errno::Errno;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;

const OPAQUE: &str = "trusted.overlay.opaque";

fn is_content(name: &str) -> bool {
    !name.starts_with("trusted.") && !name.starts_with("user.overlay.") && name != "security.selinux"
}

fn is(error: &io::Error, errno: Errno) -> bool {
    error.raw_os_error() == Some(errno as i32)
}

pub(super) fn read(path: &Path) -> io::Result<BTreeMap<String, Vec<u8>>> {
    let mut xattrs = BTreeMap::new();
    let names = match xattr::list(path) {
        Err(error) if is(&error, Errno::ENOTSUP) => return Ok(xattrs),
        names => names?,
    };
    for name in names.filter_map(|name| name.into_string().ok()).filter(|name| is_content(name)) {
        if let Some(value) = xattr::get(path, &name)? {
            xattrs.insert(name, value);
        }
    }
    Ok(xattrs)
}

/// Sets attributes, except for those that Linux cannot store on the file, such as `com.apple.*`.
pub(super) fn write(path: &Path, xattrs: &BTreeMap<String, Vec<u8>>) -> io::Result<()> {
    for (name, value) in xattrs.iter().filter(|(name, _)| is_content(name)) {
        match xattr::set(path, name, value) {
            Err(error) if is(&error, Errno::ENOTSUP) => {}
            // Only regular files and directories have user attributes.
            Err(error) if is(&error, Errno::EPERM) && name.starts_with("user.") => {}
            result => result?,
        }
    }
    Ok(())
}

/// Returns whether a directory hides the content that it has in lower layers.
pub(super) fn is_opaque(directory: &Path) -> io::Result<bool> {
    match xattr::get(directory, OPAQUE) {
        Err(error) if is(&error, Errno::ENOTSUP) => Ok(false),
        value => Ok(value?.is_some_and(|value| value == b"y")),
    }
}

/// Returns whether overlayfs keeps the content of a file or directory in a lower layer.
pub(super) fn refers_to_lower_layer(path: &Path) -> bool {
    let has = |name: &str| xattr::get(path, name).is_ok_and(|value| value.is_some());
    has("trusted.overlay.redirect") || has("trusted.overlay.metacopy")
}

pub(super) fn set_opaque(directory: &Path) -> io::Result<()> {
    xattr::set(directory, OPAQUE, b"y")
}
