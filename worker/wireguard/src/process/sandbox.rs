//! Isolation of the process from the daemon and from the host.

use nix::{
    sys::prctl,
    unistd::{Gid, Uid, chroot, setgroups, setresgid, setresuid, setsid},
};
use std::{env, fs, io, path::Path};

/// The user and group of the process. It differs from those of `nobody`, of the edge proxies and of common images.
const ID: u32 = 65_531;

/// The score for the OOM killer, as for shims: all containers of the node depend on the process.
const OOM_SCORE: &str = "-999";

/// Leaves the daemon's session, so that signals for the daemon's process group do not arrive.
pub(super) fn detach() -> io::Result<()> {
    setsid()?;
    prctl::set_name(c"shoal-wireguard")?;
    // It fails without CAP_SYS_RESOURCE, and the daemon's score stays.
    let _ = fs::write("/proc/self/oom_score_adj", OOM_SCORE);
    Ok(())
}

/// Makes a removed directory the root, in which no file can be created.
pub(super) fn enter_empty_root(directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    env::set_current_dir(directory)?;
    fs::remove_dir(directory)?;
    Ok(chroot(".")?)
}

/// Changes to an unprivileged user, which clears all capabilities.
pub(super) fn drop_privileges() -> io::Result<()> {
    let (uid, gid) = (Uid::from_raw(ID), Gid::from_raw(ID));
    setgroups(&[])?;
    setresgid(gid, gid, gid)?;
    setresuid(uid, uid, uid)?;
    prctl::set_no_new_privs()?;
    // Keeps the key from core dumps, and from debuggers of the same user.
    Ok(prctl::set_dumpable(false)?)
}
