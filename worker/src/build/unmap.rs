//! Translates a layer that was written under user namespace remapping to the container's own IDs.

use std::{
    collections::HashSet,
    fs::{self, Metadata},
    io,
    os::unix::fs::{MetadataExt, lchown},
    path::Path,
};
use worker_core::user_map::UserMap;

const CAPABILITY: &str = "security.capability";
const ACLS: [&str; 2] = ["system.posix_acl_access", "system.posix_acl_default"];
/// The tags of ACL entries that name a user and a group.
const ACL_USER: u16 = 2;
const ACL_GROUP: u16 = 8;
const SETUID_AND_SETGID: u32 = 0o6000;

/// Translates owners, ACLs and file capabilities. IDs outside the map, such as the owner of whiteouts, stay.
pub(super) fn unmap_tree(layer: &Path, map: &UserMap) -> io::Result<()> {
    unmap(layer, &fs::symlink_metadata(layer)?, map)?;
    let mut linked = HashSet::new();
    worker_files::visit_tree(layer, |path, metadata| {
        let is_done = !metadata.is_dir() && metadata.nlink() > 1 && !linked.insert(metadata.ino());
        if is_done { Ok(()) } else { unmap(path, metadata, map) }
    })
}

fn unmap(path: &Path, metadata: &Metadata, map: &UserMap) -> io::Result<()> {
    // Changing the owner clears file capabilities and the setuid and setgid bits.
    let capability = if metadata.is_file() { attribute(path, CAPABILITY)? } else { None };
    lchown(path, map.users.inside(metadata.uid()), map.groups.inside(metadata.gid()))?;
    if !metadata.is_file() && !metadata.is_dir() {
        return Ok(());
    }
    for name in ACLS {
        if let Some(acl) = attribute(path, name)? {
            xattr::set(path, name, &unmap_acl(acl, map))?;
        }
    }
    if metadata.mode() & SETUID_AND_SETGID != 0 {
        fs::set_permissions(path, metadata.permissions())?;
    }
    capability.map_or(Ok(()), |value| xattr::set(path, CAPABILITY, &unmap_capability(value, map)))
}

/// Translates the IDs in an extended attribute. Only ACLs and file capabilities have any.
pub(crate) fn unmap_xattr(name: &str, value: Vec<u8>, map: &UserMap) -> Vec<u8> {
    match name {
        CAPABILITY => unmap_capability(value, map),
        _ if ACLS.contains(&name) => unmap_acl(value, map),
        _ => value,
    }
}

fn attribute(path: &Path, name: &str) -> io::Result<Option<Vec<u8>>> {
    match xattr::get(path, name) {
        Err(error) if error.raw_os_error() == Some(nix::libc::EOPNOTSUPP) => Ok(None),
        value => value,
    }
}

/// An ACL is a 4-byte version and entries of 8 bytes: tag, permissions and ID, little-endian.
fn unmap_acl(mut acl: Vec<u8>, map: &UserMap) -> Vec<u8> {
    for entry in acl.get_mut(4..).unwrap_or_default().as_chunks_mut::<8>().0 {
        let ids = match u16::from_le_bytes([entry[0], entry[1]]) {
            ACL_USER => &map.users,
            ACL_GROUP => &map.groups,
            _ => continue,
        };
        if let Some(id) = ids.inside(u32::from_le_bytes([entry[4], entry[5], entry[6], entry[7]])) {
            entry[4..].copy_from_slice(&id.to_le_bytes());
        }
    }
    acl
}

/// Revision 3 is revision 2 followed by the ID of a user namespace's root. The revision is in the fourth byte.
fn unmap_capability(mut value: Vec<u8>, map: &UserMap) -> Vec<u8> {
    let root = value.get(20..).and_then(|bytes| <[u8; 4]>::try_from(bytes).ok()).map(u32::from_le_bytes);
    match root.and_then(|root| map.users.inside(root)) {
        Some(0) => {
            value.truncate(20);
            value[3] = 2;
        }
        Some(id) => value[20..].copy_from_slice(&id.to_le_bytes()),
        None => {}
    }
    value
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        fs::Permissions,
        os::unix::fs::{PermissionsExt, symlink},
    };

    #[test]
    fn a_layer_gets_the_containers_ids_and_keeps_setuid_bits_and_capabilities() {
        // The ranges overlap, so a file that is translated twice gets the wrong owner.
        let map = UserMap { users: "0 1000 5000".parse().unwrap(), groups: "0 2000 5000".parse().unwrap() };
        let layer = tempfile::tempdir().unwrap();
        let path = |name: &str| layer.path().join(name);
        fs::create_dir(path("bin")).unwrap();
        fs::write(path("bin/ping"), "").unwrap();
        fs::hard_link(path("bin/ping"), path("ping")).unwrap();
        symlink("bin/ping", path("link")).unwrap();
        for (name, uid, gid) in [("bin", 1000, 2000), ("ping", 2500, 4500), ("link", 1007, 2008)] {
            lchown(path(name), Some(uid), Some(gid)).unwrap();
        }
        fs::set_permissions(path("ping"), Permissions::from_mode(0o4755)).unwrap();
        let words = |words: &[u32]| words.iter().flat_map(|word| word.to_le_bytes()).collect::<Vec<u8>>();
        xattr::set(path("ping"), CAPABILITY, &words(&[0x0300_0001, 1 << 13, 0, 0, 0, 1000])).unwrap();

        unmap_tree(layer.path(), &map).unwrap();

        let owner = |name| fs::symlink_metadata(path(name)).map(|it| (it.uid(), it.gid())).unwrap();
        assert_eq!(["bin", "ping", "link"].map(owner), [(0, 0), (1500, 2500), (7, 8)]);
        assert_eq!(fs::metadata(path("ping")).unwrap().mode() & 0o7777, 0o4755);
        let capability = xattr::get(path("ping"), CAPABILITY).unwrap();
        assert_eq!(capability, Some(words(&[0x0200_0001, 1 << 13, 0, 0, 0])));
        let acl = unmap_acl(words(&[2, 0x0007_0001, u32::MAX, 0x0007_0002, 1005, 0x0007_0008, 2006]), &map);
        assert_eq!(acl, words(&[2, 0x0007_0001, u32::MAX, 0x0007_0002, 5, 0x0007_0008, 6]));
    }
}
