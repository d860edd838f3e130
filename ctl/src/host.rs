//! The address of a daemon, as people write it.

use crate::{contexts::Context, token_login::TokenLogin};
use std::{
    fmt,
    path::{Path, PathBuf},
    str::FromStr,
};

/// Where the daemon's socket is if nothing else is said.
pub const SOCKET: &str = "/run/shoal/shoal.sock";
/// Below it, development clusters keep a folder a node.
const DEVELOPMENT: &str = "/run/shoal/dev";
/// Where docker's clients look for a daemon.
pub const DOCKER_SOCKET: &str = "/var/run/docker.sock";
/// The daemon's own socket, and the one for docker's clients beside it.
const NAMES: [&str; 2] = ["shoal.sock", "docker.sock"];
/// Docker's ports, without and with TLS.
const PORTS: [u16; 2] = [2375, 2376];

/// Where a daemon is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Host {
    /// At the usual socket if it is there, else in a development cluster.
    Usual,
    /// At a unix socket.
    Unix(PathBuf),
    /// At a port for docker's clients.
    Tcp {
        /// The name or address.
        name: String,
        /// The port, if it is not docker's own.
        port: Option<u16>,
        /// What to show and to ask for; without it the port is spoken to in the clear.
        tls: Option<Certificates>,
    },
    /// Any of a cluster's managers, with a certificate of the user's own.
    Cluster(Box<Context>),
    /// At the managers of a cluster, with a user's token.
    Token(TokenLogin),
    /// At the socket on which the leader serves the cluster to a run of a followed stack.
    Run(PathBuf),
    /// On another machine, where `shoal` is run by ssh.
    Ssh {
        /// Whom to log in as, if not as ssh has it.
        user: Option<String>,
        /// The name that ssh knows.
        name: String,
        /// The port of ssh.
        port: Option<u16>,
    },
}

/// The files of a client that speaks TLS, in PEM.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificates {
    /// The authority that signs the daemon's certificate.
    pub ca: PathBuf,
    /// The client's certificate.
    pub cert: PathBuf,
    /// Its key.
    pub key: PathBuf,
}

impl Certificates {
    /// Those in a folder, by the names that docker gives them.
    pub fn in_folder(folder: &Path) -> Self {
        let [ca, cert, key] = ["ca.pem", "cert.pem", "key.pem"].map(|name| folder.join(name));
        Self { ca, cert, key }
    }
}

/// Says that a text is no address.
#[derive(Debug, thiserror::Error)]
#[error(
    "invalid daemon address `{0}`: expected unix:///PATH (such as unix:///run/shoal/shoal.sock), ssh://[USER@]HOST or tcp://HOST:PORT; a manager's HOST[:PORT] requires SHOAL_TOKEN"
)]
pub struct HostError(String);

impl FromStr for Host {
    type Err = HostError;

    fn from_str(text: &str) -> Result<Self, HostError> {
        let wrong = || HostError(text.to_owned());
        let (scheme, rest) = text.split_once("://").ok_or_else(wrong)?;
        if scheme == "unix" {
            return if rest.starts_with('/') { Ok(Host::Unix(rest.into())) } else { Err(wrong()) };
        }
        let (user, place) = match rest.trim_end_matches('/').split_once('@') {
            Some((user, place)) => (Some(user.to_owned()), place),
            None => (None, rest.trim_end_matches('/')),
        };
        let (name, port) = match place.rsplit_once(':') {
            Some((name, port)) if !port.ends_with(']') => (name, Some(port.parse().map_err(|_| wrong())?)),
            _ => (place, None),
        };
        let name = name.trim_start_matches('[').trim_end_matches(']').to_owned();
        // Ssh would take such a name for an option.
        if name.is_empty() || name.starts_with('-') || name.contains('/') {
            return Err(wrong());
        }
        match scheme {
            "tcp" if user.is_none() => Ok(Host::Tcp { name, port, tls: None }),
            "ssh" => Ok(Host::Ssh { user, name, port }),
            _ => Err(wrong()),
        }
    }
}

impl Host {
    /// Returns whether this is a cluster that is accessed as a user, so that node-local RPCs are unavailable.
    pub fn is_cluster(&self) -> bool {
        matches!(self, Host::Cluster(_) | Host::Token(_) | Host::Run(_))
    }

    /// The same, spoken to by TLS if that is possible there.
    pub fn with_tls(self, certificates: Option<Certificates>) -> Self {
        match self {
            Host::Tcp { name, port, .. } => Host::Tcp { name, port, tls: certificates },
            other => other,
        }
    }

    /// Where docker's clients find the daemon: beside its own socket. Elsewhere both find it at the same place.
    pub fn for_docker(self) -> Self {
        match self {
            Host::Unix(path) if path.ends_with(NAMES[0]) => Host::Unix(path.with_file_name(NAMES[1])),
            Host::Usual => {
                let beside = usual_sockets(Path::new(SOCKET), Path::new(DEVELOPMENT)).swap_remove(0);
                let beside = beside.with_file_name(NAMES[1]);
                Host::Unix(if beside.exists() { beside } else { DOCKER_SOCKET.into() })
            }
            other => other,
        }
    }

    /// The sockets to try, in order; none if the daemon is not at a socket.
    pub fn sockets(&self) -> Vec<PathBuf> {
        match self {
            Host::Usual => usual_sockets(Path::new(SOCKET), Path::new(DEVELOPMENT)),
            Host::Unix(path) | Host::Run(path) => vec![path.clone()],
            Host::Tcp { .. } | Host::Ssh { .. } | Host::Cluster(_) | Host::Token(_) => Vec::new(),
        }
    }
}

/// The port, docker's own if none is given.
pub fn port(given: Option<u16>, has_tls: bool) -> u16 {
    given.unwrap_or(PORTS[usize::from(has_tls)])
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Host::Usual => write!(f, "unix://{SOCKET}"),
            Host::Unix(path) | Host::Run(path) => write!(f, "unix://{}", path.display()),
            Host::Tcp { name, port: given, tls } => write!(f, "tcp://{name}:{}", port(*given, tls.is_some())),
            Host::Cluster(context) => {
                write!(f, "{} (context {})", context.addresses().join(" or "), context.name)
            }
            Host::Token(login) => f.write_str(&login.hosts.join(" or ")),
            Host::Ssh { name, .. } => write!(f, "ssh://{name}"),
        }
    }
}

/// The usual socket if it is there, else those of development clusters in order; never none.
fn usual_sockets(usual: &Path, development: &Path) -> Vec<PathBuf> {
    if usual.exists() {
        return vec![usual.to_owned()];
    }
    let folders = std::fs::read_dir(development).into_iter().flatten().flatten();
    let mut sockets: Vec<PathBuf> = folders.map(|folder| folder.path().join(NAMES[0])).collect();
    sockets.retain(|socket| socket.exists());
    sockets.sort();
    if sockets.is_empty() { vec![usual.to_owned()] } else { sockets }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_those_of_docker() {
        let tcp = |name: &str, port| Host::Tcp { name: name.into(), port, tls: None };
        let ssh = |user: Option<&str>, port| Host::Ssh { user: user.map(Into::into), name: "h".into(), port };
        for (text, read) in [
            ("unix:///run/x.sock", Host::Unix("/run/x.sock".into())),
            ("tcp://h:2376", tcp("h", Some(2376))),
            ("tcp://[::1]:1/", tcp("::1", Some(1))),
            ("tcp://10.0.0.1", tcp("10.0.0.1", None)),
            ("ssh://h", ssh(None, None)),
            ("ssh://me@h:22", ssh(Some("me"), Some(22))),
        ] {
            assert_eq!(text.parse::<Host>().unwrap(), read, "{text}");
        }
        for bad in
            ["/run/x.sock", "unix://x.sock", "", "tcp://", "tcp://h:x", "ssh://-oProxyCommand=x", "http://h"]
        {
            assert!(bad.parse::<Host>().unwrap_err().to_string().contains("unix:///PATH"), "{bad}");
        }
    }

    #[test]
    fn dockers_clients_find_the_daemon_beside_its_own_socket() {
        let unix = |path: &str| Host::Unix(path.into());
        assert_eq!(unix("/run/b/shoal.sock").for_docker(), unix("/run/b/docker.sock"));
        assert_eq!(unix("/var/run/docker.sock").for_docker(), unix("/var/run/docker.sock"));
    }

    #[test]
    fn a_development_cluster_is_used_only_without_the_usual_socket() {
        let folder = tempfile::tempdir().unwrap();
        let usual = folder.path().join("shoal.sock");
        let development = folder.path().join("dev");
        assert_eq!(usual_sockets(&usual, &development), std::slice::from_ref(&usual));
        for node in ["n2", "n1", "gone"] {
            std::fs::create_dir_all(development.join(node)).unwrap();
        }
        for node in ["n2", "n1"] {
            std::fs::write(development.join(node).join("shoal.sock"), "").unwrap();
        }
        let nodes = ["n1", "n2"].map(|node| development.join(node).join("shoal.sock"));
        assert_eq!(usual_sockets(&usual, &development), nodes);
        std::fs::write(&usual, "").unwrap();
        assert_eq!(usual_sockets(&usual, &development), std::slice::from_ref(&usual));
    }
}
