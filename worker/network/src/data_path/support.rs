//! Checks whether a host can encrypt its data path.

use std::fs::OpenOptions;
use std::net::IpAddr;
use std::path::Path;

use worker_core::overlay::wireguard::link_mtu_min;

use crate::data_path::device::add_kernel_link;
use crate::data_path::error::DataPathError;
use crate::link_mtus::LinkMtus;
use crate::links::Links;
use crate::namespace::Namespace;

/// Checks that the host has WireGuard or TUN devices, and that the link with the data path address is large enough, if the
/// calling thread's network namespace has one.
pub async fn check_encryption(data_path_addr: Option<IpAddr>) -> Result<(), DataPathError> {
    // TUN is enough, and checking it first spares unencrypted clusters the WireGuard module.
    if check_tun().is_err() {
        is_userspace_needed(&Namespace::temporary().await?).await?;
    }
    let Some(address) = data_path_addr else { return Ok(()) };
    let host = Links::of(&Namespace::open(Path::new("/proc/thread-self/ns/net"))?).await?;
    LinkMtus::read(&host).await?.link(address).await.map_or(Ok(()), |link| check_link(address, link.mtu))
}

/// Returns whether WireGuard must run in userspace, and fails if it cannot run at all. It may leave a link in `scratch`.
pub(crate) async fn is_userspace_needed(scratch: &Namespace) -> Result<bool, DataPathError> {
    if add_kernel_link(&Links::of(scratch).await?, scratch).await? {
        return Ok(false);
    }
    check_tun().map(|()| true)
}

pub(super) fn check_tun() -> Result<(), DataPathError> {
    OpenOptions::new()
        .read(true)
        .write(true)
        .open("/dev/net/tun")
        .map(drop)
        .map_err(DataPathError::Unsupported)
}

pub(super) fn check_link(address: IpAddr, mtu: u32) -> Result<(), DataPathError> {
    let needed = link_mtu_min(address);
    if mtu < needed { Err(DataPathError::LinkTooSmall { address, mtu, needed }) } else { Ok(()) }
}
