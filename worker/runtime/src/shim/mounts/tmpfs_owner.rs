//! The owner of a tmpfs in a container with a user namespace. The shim mounts it from outside of that namespace.

use super::{cannot, is_bind};
use crate::user_namespace::UserNamespace;
use oci_spec::runtime::Mount;

/// Translates the `uid` and `gid` options of tmpfs mounts to IDs of the node.
pub(in crate::shim) fn remapped(
    mounts: &[Mount],
    users: Option<&UserNamespace>,
) -> Result<Vec<Mount>, String> {
    let mut mounts = mounts.to_vec();
    let Some(users) = users else { return Ok(mounts) };
    for mount in mounts.iter_mut().filter(|mount| !is_bind(mount)) {
        let remap = |option: &String| {
            let (name, ids, id) = match option.split_once('=') {
                Some((name @ "uid", id)) => (name, &users.map.users, id),
                Some((name @ "gid", id)) => (name, &users.map.groups, id),
                _ => return Ok(option.clone()),
            };
            let outside = id.parse().ok().and_then(|id| ids.outside(id));
            outside.map(|id| format!("{name}={id}")).ok_or_else(|| {
                cannot(mount, &format!("{option} is not mapped in the user namespace; use a lower ID"))
            })
        };
        let options = mount.options().iter().flatten().map(remap).collect::<Result<_, _>>()?;
        mount.set_options(Some(options));
    }
    Ok(mounts)
}
