//! Where plugins are: installed on the node, at sockets named after them, or where files say, as docker looks for them.

use super::client::Address;
use crate::storage::plugins::{InstalledPlugin, InstalledPlugins, PluginsError};
use http::uri::Authority;
use proto::model::log::TlsFiles;
use serde::Deserialize;
use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};
use worker_core::plugin::on_node;
use worker_runtime::Beneath;

/// Docker's folder of sockets.
const SOCKETS: &str = "/run/docker/plugins";
/// Docker's folders of files that say where plugins are.
const FILES: [&str; 2] = ["/etc/docker/plugins", "/usr/lib/docker/plugins"];
/// The folder of sockets for one node alone, in its data folder.
const OWN: &str = "volume-plugins";

/// Why a plugin is not found.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FindError {
    #[error(
        "volume plugin `{0}` not found on this node: searched {SOCKETS}, {first} and {second}",
        first = FILES[0],
        second = FILES[1]
    )]
    None(String),
    #[error("volume plugin `{0}` is disabled on this node: run `shoal plugin enable {0}` there")]
    Disabled(String),
    #[error("cannot list the plugins installed on this node")]
    Installed(#[source] Box<PluginsError>),
    #[error("cannot read the address of volume plugin `{name}` from `{path}`")]
    Read {
        name: String,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error(
        "volume plugin `{name}` has unsupported address `{address}` in `{path}`: expected unix://PATH, \
         tcp://HOST:PORT or https://HOST:PORT"
    )]
    Address { name: String, address: String, path: PathBuf },
}

/// What a `.json` file says.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Description {
    addr: String,
    #[serde(rename = "TLSConfig", default)]
    tls: Option<TlsConfig>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct TlsConfig {
    #[serde(rename = "CAFile")]
    ca_file: String,
    cert_file: String,
    key_file: String,
    insecure_skip_verify: bool,
}

impl From<TlsConfig> for TlsFiles {
    fn from(said: TlsConfig) -> Self {
        let given = |path: String| Some(path).filter(|path| !path.is_empty());
        Self {
            // Without it docker takes any plugin for the right one. Here that has to be asked for.
            ca: given(said.ca_file),
            cert: given(said.cert_file),
            key: given(said.key_file),
            skip_verify: said.insecure_skip_verify,
        }
    }
}

/// Where plugins are looked for.
#[derive(Debug, Clone)]
pub(super) struct Folders {
    pub sockets: Vec<PathBuf>,
    pub files: Vec<PathBuf>,
    /// Those that the node runs itself.
    pub installed: InstalledPlugins,
}

impl Folders {
    /// Docker's, and one of the daemon with this data folder.
    pub fn usual(data_dir: &Path) -> Self {
        Self {
            sockets: vec![SOCKETS.into(), data_dir.join(OWN)],
            files: FILES.map(PathBuf::from).to_vec(),
            installed: InstalledPlugins::new(data_dir),
        }
    }

    /// Names all that are said to be there.
    pub fn names(&self) -> BTreeSet<String> {
        // One that can't be read says so when it is asked for.
        let installed = self.installed.list().unwrap_or_default().into_iter().filter(|plugin| plugin.enabled);
        let mut names: BTreeSet<String> = installed.map(|plugin| plugin.driver().to_owned()).collect();
        for (folders, endings) in [(&self.sockets, &["sock"][..]), (&self.files, &["spec", "json"][..])] {
            for entry in folders.iter().filter_map(|folder| fs::read_dir(folder).ok()).flatten().flatten() {
                let path = entry.path();
                let has_ending =
                    path.extension().is_some_and(|ending| endings.iter().any(|it| ending == *it));
                // It may have a folder of its own name.
                let name = if has_ending { path.file_stem() } else { path.file_name() };
                let name = name.map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
                if has_ending
                    || path.is_dir() && endings.iter().any(|it| path.join(format!("{name}.{it}")).exists())
                {
                    names.insert(name);
                }
            }
        }
        names
    }

    /// Finds the plugin of a name.
    pub fn find(&self, name: &str) -> Result<Address, FindError> {
        match self.installed(name)? {
            Some(plugin) if plugin.enabled => {
                let socket = plugin.read_config().map_err(installed)?.interface.socket;
                return Ok(Address::Own(self.installed.places(&plugin.id).sockets.join(socket)));
            }
            // As with docker, no other one of this name takes its place.
            Some(_) => return Err(FindError::Disabled(name.to_owned())),
            None => {}
        }
        let paths = |folders: &[PathBuf], ending: &str| -> Vec<PathBuf> {
            let file = format!("{name}.{ending}");
            folders.iter().flat_map(|folder| [folder.join(&file), folder.join(name).join(&file)]).collect()
        };
        if let Some(socket) = paths(&self.sockets, "sock").into_iter().find(|path| path.exists()) {
            return Ok(Address::Unix(socket));
        }
        let said = [paths(&self.files, "spec"), paths(&self.files, "json")].concat();
        let path = said.into_iter().find(|path| path.exists()).ok_or_else(|| FindError::None(name.into()))?;
        let failed = |source| FindError::Read { name: name.into(), path: path.clone(), source };
        let text = fs::read_to_string(&path).map_err(failed)?;
        let said = match path.extension().is_some_and(|ending| ending == "json") {
            true => serde_json::from_str(&text).map_err(|error| failed(error.into()))?,
            false => Description { addr: text.trim().to_owned(), tls: None },
        };
        let address = said.addr.clone();
        read(said).ok_or_else(|| FindError::Address { name: name.into(), address, path: path.clone() })
    }

    /// Where the node finds what a plugin has mounted at a path; `None` if only the plugin sees it.
    pub fn on_node(&self, name: &str, path: &Path) -> Result<Option<Beneath>, FindError> {
        let Some(plugin) = self.installed(name)? else {
            return Ok(Some(Beneath { root: path.to_owned(), way: ".".into() }));
        };
        let config = plugin.read_config().map_err(installed)?;
        let found = on_node(&config, &plugin.settings, &self.installed.places(&plugin.id), path);
        Ok(found.map(|(root, way)| Beneath { root, way }))
    }

    fn installed(&self, name: &str) -> Result<Option<InstalledPlugin>, FindError> {
        let mut plugins = self.installed.list().map_err(installed)?.into_iter();
        Ok(plugins.find(|plugin| plugin.driver() == name))
    }
}

fn installed(error: PluginsError) -> FindError {
    FindError::Installed(Box::new(error))
}

fn read(said: Description) -> Option<Address> {
    let (scheme, rest) = said.addr.split_once("://")?;
    match scheme {
        "unix" => Some(Address::Unix(rest.into())),
        "tcp" | "http" => host_and_port(rest, 80).map(|(host, port)| Address::Tcp(host, port)),
        "https" => {
            let files = said.tls.map(TlsFiles::from).unwrap_or_default();
            host_and_port(rest, 443).map(|(host, port)| Address::Tls(host, port, files))
        }
        _ => None,
    }
}

/// Reads them from what stands behind `://`. A path there means nothing to docker.
fn host_and_port(rest: &str, usual: u16) -> Option<(String, u16)> {
    let authority: Authority = rest.split('/').next()?.parse().ok()?;
    // Addresses of version 6 stand in brackets.
    let host = authority.host().trim_start_matches('[').trim_end_matches(']');
    (!host.is_empty()).then(|| (host.to_owned(), authority.port_u16().unwrap_or(usual)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plugins_are_found_as_docker_finds_them() {
        let folder = tempfile::tempdir().unwrap();
        let (sockets, files) = (folder.path().join("run"), folder.path().join("etc"));
        for (path, text) in [
            ("run/one.sock", ""),
            ("run/two/two.sock", ""),
            ("run/two/other.sock", ""),
            ("etc/far.spec", "tcp://127.0.0.1:8080\n"),
            ("etc/near.json", r#"{"Name":"near","Addr":"unix:///run/near.sock"}"#),
            (
                "etc/safe.json",
                r#"{"Name":"safe","Addr":"https://example.com/plugin","TLSConfig":{"InsecureSkipVerify":false,"CAFile":"/ca.pem"}}"#,
            ),
            ("etc/old.spec", "npipe:////./pipe/old"),
            ("etc/readme", ""),
        ] {
            let path = folder.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let installed = InstalledPlugins::new(folder.path());
        let folders = Folders { sockets: vec![sockets.clone()], files: vec![files], installed };
        let names: Vec<_> = folders.names().into_iter().collect();
        assert_eq!(names, ["far", "near", "old", "one", "safe", "two"]);
        assert_eq!(folders.find("one").unwrap(), Address::Unix(sockets.join("one.sock")));
        assert_eq!(folders.find("two").unwrap(), Address::Unix(sockets.join("two/two.sock")));
        assert_eq!(folders.find("far").unwrap(), Address::Tcp("127.0.0.1".into(), 8080));
        assert_eq!(folders.find("near").unwrap(), Address::Unix("/run/near.sock".into()));
        let files = TlsFiles { ca: Some("/ca.pem".into()), ..TlsFiles::default() };
        assert_eq!(folders.find("safe").unwrap(), Address::Tls("example.com".into(), 443, files));
        assert!(folders.find("old").unwrap_err().to_string().contains("expected unix://PATH"));
        assert!(folders.find("none").unwrap_err().to_string().contains("volume plugin `none` not found"));
    }
}
