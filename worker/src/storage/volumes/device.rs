//! What volumes show that are no folders of the node's own.

use proto::model::VolumeDevice;
use std::{
    io,
    net::{IpAddr, ToSocketAddrs},
};

/// A server without an address.
#[derive(Debug, thiserror::Error)]
#[error("cannot resolve `{host}` in volume-opt={option}")]
pub(crate) struct AddressError {
    host: String,
    option: &'static str,
    #[source]
    source: io::Error,
}

/// Whether it begins empty with every mount.
pub(super) fn is_memory(device: &VolumeDevice) -> bool {
    matches!(device.kind.as_str(), "tmpfs" | "ramfs")
}

/// Says a server's address if only its name is there, which the kernel can't look up. Waits for name servers.
pub(super) fn with_address(mut device: VolumeDevice) -> Result<VolumeDevice, AddressError> {
    let mut options: Vec<String> = device.options.split(',').map(str::to_owned).collect();
    if let Some(option) = options.iter_mut().find(|option| is_address(option)) {
        if let Some((name, host)) = option.split_once('=').filter(|(_, host)| is_name(host)) {
            *option = format!("{name}={}", address(host, "o=addr")?);
        }
    } else if let Some(host) = share_host(&device).filter(|host| is_name(host)) {
        options.retain(|option| !option.is_empty());
        options.push(format!("addr={}", address(host, "device")?));
    }
    device.options = options.join(",");
    Ok(device)
}

/// Whether an option names the server; shares have two words for it.
fn is_address(option: &str) -> bool {
    option.starts_with("addr=") || option.starts_with("ip=")
}

fn is_name(host: &str) -> bool {
    !host.is_empty() && host.parse::<IpAddr>().is_err()
}

/// The server of a Windows share, `//HOST/SHARE`.
fn share_host(device: &VolumeDevice) -> Option<&str> {
    let is_share = matches!(device.kind.as_str(), "cifs" | "smb3");
    let path = device.source.strip_prefix("//").or_else(|| device.source.strip_prefix(r"\\"));
    path.filter(|_| is_share)?.split(['/', '\\']).next()
}

fn address(host: &str, option: &'static str) -> Result<IpAddr, AddressError> {
    let found = (host, 0).to_socket_addrs().and_then(|mut found| {
        found.next().ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "no addresses found"))
    });
    found.map(|found| found.ip()).map_err(|source| AddressError { host: host.to_owned(), option, source })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addressed(kind: &str, source: &str, options: &str) -> Result<String, AddressError> {
        let device = VolumeDevice { kind: kind.into(), source: source.into(), options: options.into() };
        with_address(device).map(|device| device.options)
    }

    #[test]
    fn the_kernel_gets_an_address_for_a_name() {
        let of = |options: &str| addressed("nfs", ":/a", options);
        assert_eq!(of("rw,addr=192.0.2.1,nfsvers=4").unwrap(), "rw,addr=192.0.2.1,nfsvers=4");
        assert!(["addr=127.0.0.1,ro", "addr=::1,ro"].contains(&of("addr=localhost,ro").unwrap().as_str()));
        assert!(of("addr=..").unwrap_err().to_string().contains("`..`"));
    }

    #[test]
    fn a_share_says_where_its_server_is() {
        let of = |source: &str, options: &str| addressed("cifs", source, options).unwrap();
        for source in ["//localhost/a", r"\\localhost\a\b"] {
            let options = of(source, "username=me");
            assert!(
                ["username=me,addr=127.0.0.1", "username=me,addr=::1"].contains(&options.as_str()),
                "{options}"
            );
            assert!(["addr=127.0.0.1", "addr=::1"].contains(&of(source, "").as_str()));
        }
        assert_eq!(of("//localhost/a", "ip=192.0.2.1,ro"), "ip=192.0.2.1,ro");
        assert_eq!(of("//192.0.2.1/a", "ro"), "ro", "the kernel reads it there");
        assert_eq!(addressed("nfs", "//localhost/a", "ro").unwrap(), "ro");
        let refused = addressed("smb3", "//../a", "").unwrap_err().to_string();
        assert!(refused.contains("`..` in volume-opt=device"), "{refused}");
    }
}
