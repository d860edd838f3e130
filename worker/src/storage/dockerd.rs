//! Lists the running containers of a dockerd on this host.
//!
//! It reads dockerd's state files, because a connection to its socket would make systemd start a stopped dockerd, and with
//! it every container that has `restart: always`. The files are not a stable interface, so unreadable ones are skipped.

use proto::model::{VolumeDevice, writers::volume_source};
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

const CONFIG: &str = "/etc/docker/daemon.json";
const DEFAULT_ROOTS: [&str; 2] = ["/var/lib/docker", "/var/snap/docker/common/var-lib-docker"];

/// A running container.
pub(crate) struct Container {
    pub id: String,
    pub name: String,
    pub labels: BTreeMap<String, String>,
    /// The host paths of its writable mounts.
    pub sources: BTreeSet<String>,
}

/// Returns the running containers. Blocking.
pub(crate) fn running() -> Vec<Container> {
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten().map(|entry| entry.path());
    let daemons = processes.filter(|process| is_dockerd(process)).filter_map(|process| {
        // Its state files have the PIDs of its own namespace.
        Some((data_root(&fs::read_to_string(process.join("cmdline")).ok()?), process.join("root/proc")))
    });
    // With live-restore, containers run without a daemon.
    let defaults = DEFAULT_ROOTS.into_iter().map(PathBuf::from).chain([data_root("")]);
    let roots: BTreeMap<PathBuf, PathBuf> =
        daemons.chain(defaults.map(|root| (root, PathBuf::from("/proc")))).collect();
    let mut containers = Vec::new();
    for (root, proc) in roots {
        // With userns-remap, the state is in the subdirectory `UID.GID`.
        let children = fs::read_dir(&root).into_iter().flatten().flatten().map(|entry| entry.path());
        let remapped = children.filter(|child| child.extension().is_some());
        containers.extend(remapped.chain([root]).flat_map(|state| running_in(&state, &proc)));
    }
    containers
}

/// Returns whether a directory of `/proc` is a dockerd that root started outside a container. No other's arguments are trusted.
fn is_dockerd(process: &Path) -> bool {
    let text = |name: &str| fs::read_to_string(process.join(name)).unwrap_or_default();
    let inode = |path: &Path| fs::metadata(path).ok().map(|found| (found.dev(), found.ino()));
    text("comm") == "dockerd\n"
        && text("status").contains("\nUid:\t0\t")
        && inode(&process.join("root")) == inode(Path::new("/"))
}

/// Returns the data directory of a dockerd with these NUL-separated arguments.
fn data_root(command_line: &str) -> PathBuf {
    let words = Vec::from_iter(command_line.split('\0').flat_map(|word| word.splitn(2, '=')));
    let flag = |name: &str| words.windows(2).find(|pair| pair[0] == name).map(|pair| pair[1]);
    let config = read(Path::new(flag("--config-file").unwrap_or(CONFIG)));
    let from_flag = ["--data-root", "--graph", "-g"].into_iter().find_map(flag);
    let from_file = config["data-root"].as_str().or(config["graph"].as_str());
    PathBuf::from(from_flag.or(from_file).unwrap_or(DEFAULT_ROOTS[0]))
}

fn running_in(root: &Path, proc: &Path) -> Vec<Container> {
    let entries = fs::read_dir(root.join("containers")).into_iter().flatten().flatten();
    entries.filter_map(|entry| container(root, proc, &read(&entry.path().join("config.v2.json")))).collect()
}

fn container(root: &Path, proc: &Path, config: &Value) -> Option<Container> {
    let (id, pid) = (config["ID"].as_str()?, config["State"]["Pid"].as_u64()?);
    // The file is stale if dockerd has not run since a crash of the host.
    fs::read_to_string(proc.join(format!("{pid}/cgroup"))).ok().filter(|cgroups| cgroups.contains(id))?;
    let writable = config["MountPoints"].as_object()?.values().filter(|it| it["RW"].as_bool() == Some(true));
    Some(Container {
        id: id.to_owned(),
        name: config["Name"].as_str()?.trim_start_matches('/').to_owned(),
        labels: serde_json::from_value(config["Config"]["Labels"].clone()).unwrap_or_default(),
        sources: writable.filter_map(|mount| source(root, mount)).filter(|it| it.starts_with('/')).collect(),
    })
}

fn source(root: &Path, mount: &Value) -> Option<String> {
    if mount["Type"].as_str() != Some("volume") {
        return mount["Source"].as_str().map(str::to_owned);
    }
    let volume = root.join("volumes").join(mount["Name"].as_str()?);
    let (data, options) = (volume.join("_data"), read(&volume.join("opts.json")));
    let [kind, source, options] = ["MountType", "MountDevice", "MountOpts"]
        .map(|key| options[key].as_str().unwrap_or_default().to_owned());
    let device = VolumeDevice { kind, source, options };
    volume_source(data.to_str()?, Some(&device)).map(str::to_owned)
}

/// Returns null for a missing or invalid file.
fn read(path: &Path) -> Value {
    fs::read(path).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_of_dockerd_is_listed_only_while_its_process_exists() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = dir.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        let config = r#"{"ID": "ab12", "Name": "/git-db-1", "State": {"Pid": 7}, "MountPoints": {
            "/a": {"Type": "bind", "Source": "/srv/a", "RW": true},
            "/b": {"Type": "bind", "Source": "/srv/b", "RW": false},
            "/c": {"Type": "volume", "Name": "disk", "RW": true}}}"#;
        write("containers/ab12/config.v2.json", config);
        write(
            "volumes/disk/opts.json",
            r#"{"MountType": "none", "MountOpts": "bind", "MountDevice": "/srv/c"}"#,
        );
        write("7/cgroup", "0::/system.slice/docker-ab12.scope");
        let found = running_in(dir.path(), dir.path());
        assert_eq!(found[0].name, "git-db-1");
        assert_eq!(found[0].sources, BTreeSet::from(["/srv/a".to_owned(), "/srv/c".to_owned()]));
        write("7/cgroup", "0::/system.slice/cron.service");
        assert!(running_in(dir.path(), dir.path()).is_empty());
    }

    #[test]
    fn the_data_root_is_in_a_flag_or_in_the_configuration_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("daemon.json");
        let root = |flags: &str| data_root(&format!("dockerd\0--config-file\0{}\0{flags}", file.display()));
        assert_eq!(root(""), Path::new("/var/lib/docker"));
        assert_eq!(root("--data-root=/mnt/flag"), Path::new("/mnt/flag"));
        fs::write(&file, r#"{"data-root": "/mnt/file"}"#).unwrap();
        assert_eq!(root(""), Path::new("/mnt/file"));
    }
}
