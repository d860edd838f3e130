//! Listen addresses of the Docker Engine API, at which Docker clients reach the daemon.

use docker_api::TlsFiles;
use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::PathBuf,
    str::FromStr,
};

/// The port of docker's daemon, and the one it has with TLS.
const PORTS: [u16; 2] = [2375, 2376];

/// How docker's clients reach the daemon.
#[derive(Debug, Clone, Default)]
pub struct DockerConfig {
    /// Where the daemon listens for them.
    pub hosts: Vec<DockerHost>,
    /// Who may use the unix sockets besides root; the group `docker` if nothing is said, nobody if it is empty.
    pub group: Option<String>,
    /// What TCP ports speak TLS with.
    pub tls: Option<TlsFiles>,
    /// The path of a symlink to the first Unix socket, created unless another engine uses that path.
    pub link: Option<PathBuf>,
}

/// One place to listen at.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DockerHost {
    /// A unix socket.
    Unix(PathBuf),
    /// A TCP port.
    Tcp {
        /// The address.
        ip: IpAddr,
        /// The port, if it is not docker's own.
        port: Option<u16>,
    },
    /// The sockets that systemd has opened.
    Inherited,
}

/// Says why there is nothing to listen at.
#[derive(Debug, thiserror::Error)]
#[error(
    "invalid listen address `{0}`: expected unix:///PATH, tcp://ADDRESS:PORT with an IP address of this host, or fd:// for systemd socket activation"
)]
pub struct DockerHostError(String);

impl FromStr for DockerHost {
    type Err = DockerHostError;

    fn from_str(text: &str) -> Result<Self, DockerHostError> {
        let wrong = || DockerHostError(text.to_owned());
        match text.split_once("://") {
            Some(("unix", path)) if path.starts_with('/') => Ok(DockerHost::Unix(path.into())),
            Some(("unix", "")) => Ok(DockerHost::Unix("/var/run/docker.sock".into())),
            Some(("fd", _)) => Ok(DockerHost::Inherited),
            Some(("tcp", addr)) => tcp(addr.trim_end_matches('/')).ok_or_else(wrong),
            None if text.contains(':') => tcp(text).ok_or_else(wrong),
            _ => Err(wrong()),
        }
    }
}

/// Docker takes nothing for loopback.
fn tcp(text: &str) -> Option<DockerHost> {
    if let Ok(addr) = text.parse::<SocketAddr>() {
        return Some(DockerHost::Tcp { ip: addr.ip(), port: Some(addr.port()) });
    }
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, Some(port.parse().ok()?)),
        _ => (text, None),
    };
    let ip = match host {
        "" | "localhost" => Ipv4Addr::LOCALHOST.into(),
        host => host.trim_start_matches('[').trim_end_matches(']').parse().ok()?,
    };
    Some(DockerHost::Tcp { ip, port })
}

impl DockerHost {
    /// Why it would be dangerous to listen there; `None` if it is not, or the port is guarded.
    pub fn danger(&self, is_guarded: bool) -> Option<String> {
        match self {
            DockerHost::Tcp { ip, .. } if !is_guarded && !ip.is_loopback() => Some(format!(
                "anyone who can reach {ip} would have root access to this host: require client certificates (dockerd: --tlsverify with --tlscacert, --tlscert and --tlskey; shoal daemon: --docker-tls-ca, --docker-tls-cert and --docker-tls-key), listen on 127.0.0.1, or drop the TCP listener and use DOCKER_HOST=ssh://USER@HOST. If only trusted clients can reach it, pass --tls=false (--docker-without-tls)"
            )),
            _ => None,
        }
    }
}

/// The address of a port; docker's own port if none was given.
pub fn addr(ip: IpAddr, port: Option<u16>, has_tls: bool) -> SocketAddr {
    SocketAddr::new(ip, port.unwrap_or(PORTS[usize::from(has_tls)]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_read_as_docker_reads_them() {
        let tcp = |ip: &str, port| DockerHost::Tcp { ip: ip.parse().unwrap(), port };
        for (text, read) in [
            ("unix:///run/d.sock", DockerHost::Unix("/run/d.sock".into())),
            ("unix://", DockerHost::Unix("/var/run/docker.sock".into())),
            ("fd://", DockerHost::Inherited),
            ("tcp://0.0.0.0:2376", tcp("0.0.0.0", Some(2376))),
            ("tcp://10.0.0.1", tcp("10.0.0.1", None)),
            ("tcp://:2375", tcp("127.0.0.1", Some(2375))),
            ("tcp://localhost:2375/", tcp("127.0.0.1", Some(2375))),
            ("tcp://[::1]:2375", tcp("::1", Some(2375))),
            ("tcp://[::1]", tcp("::1", None)),
            ("0.0.0.0:2375", tcp("0.0.0.0", Some(2375))),
        ] {
            assert_eq!(text.parse::<DockerHost>().unwrap(), read, "{text}");
        }
        for bad in
            ["", "npipe:////./pipe/docker", "unix://x", "tcp://name.example:1", "tcp://10.0.0.1:x", "/x"]
        {
            let refused = bad.parse::<DockerHost>().unwrap_err().to_string();
            assert!(
                refused.contains(&format!("`{bad}`")) && refused.contains("tcp://ADDRESS:PORT"),
                "{refused}"
            );
        }
    }

    #[test]
    fn a_port_that_others_reach_takes_certificates() {
        let danger = |host: &str, tls| host.parse::<DockerHost>().unwrap().danger(tls);
        for open in ["tcp://0.0.0.0:2375", "tcp://10.0.0.1", "tcp://[::]:2375"] {
            assert!(danger(open, false).unwrap().contains("root"), "{open}");
            assert_eq!(danger(open, true), None, "{open}");
        }
        for closed in ["tcp://127.0.0.1:2375", "tcp://[::1]:2375", "unix:///x", "fd://"] {
            assert_eq!(danger(closed, false), None, "{closed}");
        }
    }
}
