//! Files generated for one task: its `hosts`, `hostname` and `resolv.conf`, its probe configuration, and its
//! log shipping state.
//!
//! ```text
//! <data>/task-files/<task>/hosts  hostname  resolv.conf  dns-server  probes.json  log.json  log-sent.json
//!                          post_start  pre_stop
//! ```

use proto::{
    container_id,
    model::{HookPhase, TaskId, TaskNetwork},
};
use std::{
    fs,
    io::{self, Read},
    net::IpAddr,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};
use worker_core::{etc_files, health::Plan, oci_spec::GeneratedFiles};

/// How the task's container is probed; nothing of the container's own.
const PROBES: &str = "probes.json";
const HOSTS: &str = "/etc/hosts";
/// The most that is read of a generated file, in bytes. The container can write to it.
const READ_MAX: u64 = 1 << 20;
/// An empty file that exists while the container uses the embedded DNS server.
const DNS_SERVER: &str = "dns-server";

/// A file of a task can't be made or removed.
#[derive(Debug, thiserror::Error)]
#[error("cannot {verb} `{path}`")]
pub(crate) struct TaskFilesError {
    verb: &'static str,
    path: PathBuf,
    #[source]
    source: io::Error,
}

/// What a task's files say.
#[derive(Debug)]
pub(crate) struct Content {
    /// The container's host name.
    pub hostname: String,
    /// Its domain name; empty if none.
    pub domainname: String,
    /// What it is connected to.
    pub network: TaskNetwork,
    /// How it looks names up.
    pub names: NameLookup,
    /// Its own addresses.
    pub addresses: Vec<IpAddr>,
    /// Further lines for `hosts`.
    pub extra_hosts: String,
}

/// How a container looks names up.
#[derive(Debug, Clone)]
pub(crate) struct NameLookup {
    /// Whether it uses the embedded DNS server.
    pub has_own_server: bool,
    /// The content of its `resolv.conf`.
    pub resolv_conf: String,
}

/// The files of all tasks.
#[derive(Debug, Clone)]
pub(crate) struct TaskFiles(PathBuf);

impl TaskFiles {
    /// Names the files in a daemon's data folder.
    pub(crate) fn new(data_dir: &Path) -> Self {
        Self(data_dir.join("task-files"))
    }

    /// Says which files [`write`](Self::write) makes for a task.
    pub(crate) fn paths(&self, task: TaskId) -> GeneratedFiles {
        let path = |name| Some(self.folder(task).join(name));
        GeneratedFiles {
            hosts: path("hosts"),
            hostname: self.hostname_link(task).or(path("hostname")),
            resolv_conf: path("resolv.conf"),
        }
    }

    /// Makes a task's files. Waits for the disk.
    pub(crate) fn write(&self, task: TaskId, content: &Content) -> Result<(), TaskFilesError> {
        let Content { hostname, domainname, network, names, addresses, extra_hosts } = content;
        let folder = self.folder(task);
        self.write_hostname(task, hostname)?;
        let hosts = match network {
            TaskNetwork::Host => read(HOSTS)?,
            TaskNetwork::Node | TaskNetwork::None => etc_files::hosts(hostname, domainname, addresses),
        };
        let resolv_conf = names.resolv_conf.clone();
        self.mark_dns_server(task, names)?;
        let end = if hosts.is_empty() || hosts.ends_with('\n') { "" } else { "\n" };
        let hosts = hosts + end + extra_hosts;
        for (name, text) in [("hosts", hosts), ("resolv.conf", resolv_conf)] {
            let path = folder.join(name);
            fs::write(&path, text).map_err(|source| TaskFilesError { verb: "write", path, source })?;
        }
        Ok(())
    }

    /// Creates a task's directory with its `hostname` only, as for a container in another's network. Blocking.
    pub(crate) fn write_hostname(&self, task: TaskId, hostname: &str) -> Result<(), TaskFilesError> {
        let directory = self.folder(task);
        let made = fs::DirBuilder::new().recursive(true).mode(0o711).create(&directory);
        made.map_err(|source| TaskFilesError { verb: "create", path: directory.clone(), source })?;
        let path = directory.join("hostname");
        fs::write(&path, format!("{hostname}\n")).map_err(|source| TaskFilesError {
            verb: "write",
            path: path.clone(),
            source,
        })?;
        let Some(link) = self.hostname_link(task).filter(|link| !link.exists()) else { return Ok(()) };
        let made = fs::DirBuilder::new().recursive(true).mode(0o711).create(link.with_file_name(""));
        let linked = made.and_then(|()| fs::hard_link(&path, &link));
        linked.map_err(|source| TaskFilesError { verb: "create", path: link, source })
    }

    /// Returns the hard link to `hostname` that a container with a long ID mounts. Programs find their container's ID by
    /// searching `mountinfo` for such a path.
    fn hostname_link(&self, task: TaskId) -> Option<PathBuf> {
        let id = Some(container_id::long(&task.to_string())).filter(|id| *id != task.to_string())?;
        Some(self.folder(task).join("docker/containers").join(id).join("hostname"))
    }

    /// Returns the host name of a container's current or last run; `None` before its first start. Blocking.
    pub(crate) fn hostname(&self, task: TaskId) -> Option<String> {
        read_generated(&self.folder(task).join("hostname"))?.split_whitespace().next().map(str::to_owned)
    }

    /// Rewrites a container's `hosts` in place, if it has a readable one. Blocking.
    pub(crate) fn edit_hosts(
        &self,
        task: TaskId,
        edit: impl FnOnce(&str) -> String,
    ) -> Result<(), TaskFilesError> {
        let path = self.folder(task).join("hosts");
        let Some(hosts) = read_generated(&path) else { return Ok(()) };
        fs::write(&path, edit(&hosts)).map_err(|source| TaskFilesError { verb: "write", path, source })
    }

    /// Makes the `resolv.conf` of a container that runs anew, because it has got a name server or has it no
    /// more. Waits for the disk.
    pub(crate) fn write_resolv_conf(&self, task: TaskId, names: &NameLookup) -> Result<(), TaskFilesError> {
        self.mark_dns_server(task, names)?;
        let text = names.resolv_conf.clone();
        let path = self.folder(task).join("resolv.conf");
        // In place: the container has this very file.
        fs::write(&path, text).map_err(|source| TaskFilesError { verb: "write", path, source })
    }

    /// Records for the next daemon whether a container uses the embedded DNS server. Its `resolv.conf` cannot serve for
    /// that, because the container can edit it.
    fn mark_dns_server(&self, task: TaskId, names: &NameLookup) -> Result<(), TaskFilesError> {
        let path = self.folder(task).join(DNS_SERVER);
        let marked = match (names.has_own_server, path.exists()) {
            (true, false) => fs::write(&path, ""),
            (false, true) => fs::remove_file(&path),
            (true, true) | (false, false) => Ok(()),
        };
        marked.map_err(|source| TaskFilesError { verb: "update", path, source })
    }

    /// Whether a task's container uses the embedded DNS server. Older daemons did not record it.
    pub(crate) fn has_dns_server(&self, task: TaskId) -> bool {
        self.folder(task).join(DNS_SERVER).exists()
    }

    /// Keeps how a task's container is probed; its other files are there. Waits for the disk.
    pub(crate) fn write_probes(&self, task: TaskId, plan: &Plan) -> Result<(), TaskFilesError> {
        let path = self.folder(task).join(PROBES);
        let text = serde_json::to_vec(plan).map_err(io::Error::from);
        let written = text.and_then(|text| fs::write(&path, text));
        written.map_err(|source| TaskFilesError { verb: "write", path, source })
    }

    /// Returns how many hooks of a phase have succeeded in the current run. Blocking.
    pub(crate) fn hooks_done(&self, task: TaskId, phase: HookPhase) -> usize {
        read_generated(&self.folder(task).join(phase.as_str()))
            .and_then(|text| text.parse().ok())
            .unwrap_or(0)
    }

    /// Records that number. Blocking.
    pub(crate) fn set_hooks_done(
        &self,
        task: TaskId,
        phase: HookPhase,
        count: usize,
    ) -> Result<(), TaskFilesError> {
        let path = self.folder(task).join(phase.as_str());
        fs::write(&path, count.to_string()).map_err(|source| TaskFilesError { verb: "write", path, source })
    }

    /// Whether a task's container is probed.
    pub(crate) fn has_probes(&self, task: TaskId) -> bool {
        self.folder(task).join(PROBES).exists()
    }

    /// Returns how a task's container is probed, if it is. Waits for the disk.
    pub(crate) fn probes(&self, task: TaskId) -> Result<Option<Plan>, TaskFilesError> {
        let path = self.folder(task).join(PROBES);
        let read = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read.and_then(|text| serde_json::from_slice(&text).map_err(io::Error::from)),
        };
        read.map(Some).map_err(|source| TaskFilesError { verb: "read", path, source })
    }

    /// Removes a task's files. Waits for the disk.
    pub(crate) fn remove(&self, task: TaskId) -> Result<(), TaskFilesError> {
        let path = self.folder(task);
        match fs::remove_dir_all(&path) {
            Err(source) if source.kind() != io::ErrorKind::NotFound => {
                Err(TaskFilesError { verb: "remove", path, source })
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Where a task's files are.
    pub(crate) fn folder(&self, task: TaskId) -> PathBuf {
        self.0.join(task.to_string())
    }
}

/// Reads a file that is mounted in a container. Returns `None` if it is missing, too large or not UTF-8.
fn read_generated(path: &Path) -> Option<String> {
    let mut text = String::new();
    fs::File::open(path).ok()?.take(READ_MAX).read_to_string(&mut text).ok()?;
    ((text.len() as u64) < READ_MAX).then_some(text)
}

/// Reads a file of the host; one that is not there is empty.
fn read(path: &str) -> Result<String, TaskFilesError> {
    match fs::read_to_string(path) {
        Err(source) if source.kind() != io::ErrorKind::NotFound => {
            Err(TaskFilesError { verb: "read", path: path.into(), source })
        }
        text => Ok(text.unwrap_or_default()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_has_its_files_until_they_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        let files = TaskFiles::new(dir.path());
        let task = TaskId::from_bits(3);
        let lookup = |has_own_server| {
            let server = if has_own_server { "127.0.0.11" } else { "192.0.2.53" };
            NameLookup { has_own_server, resolv_conf: format!("nameserver {server}\n") }
        };
        let content = |has_own_server| Content {
            hostname: "web-1".into(),
            domainname: String::new(),
            network: TaskNetwork::Node,
            names: lookup(has_own_server),
            addresses: vec!["10.0.0.2".parse().unwrap()],
            extra_hosts: "192.0.2.7\tdb\n".into(),
        };
        files.write(task, &content(false)).unwrap();
        let GeneratedFiles { hosts, hostname, resolv_conf } = files.paths(task);
        assert!(fs::read_to_string(hosts.unwrap()).unwrap().ends_with("10.0.0.2\tweb-1\n192.0.2.7\tdb\n"));
        assert_eq!(fs::read_to_string(hostname.clone().unwrap()).unwrap(), "web-1\n");
        let resolv_conf = resolv_conf.unwrap();
        assert!(!fs::read_to_string(&resolv_conf).unwrap().contains("127.0.0.11"));
        files.write(task, &content(true)).unwrap();
        assert!(fs::read_to_string(&resolv_conf).unwrap().starts_with("nameserver 127.0.0.11\n"));
        assert!(files.has_dns_server(task));
        files.write_resolv_conf(task, &lookup(false)).unwrap();
        assert!(!files.has_dns_server(task));
        assert!(!fs::read_to_string(&resolv_conf).unwrap().contains("127.0.0.11"));
        files.remove(task).unwrap();
        files.remove(task).unwrap();
        assert!(!hostname.unwrap().exists());
    }
}
