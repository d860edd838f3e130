//! Decides whether a project path is a bind mount, a read-only copy or a volume.

use super::{Local, ProjectMount, archive::pack, below, child, label, mounts_of, plan::layout};
use proto::{
    model::{
        project_files::{DIGEST_LABEL, PATH_LABEL},
        writers::{is_shared, overlap},
    },
    wire::{
        InspectProjectRequest, InspectProjectResponse, Mount, ProjectNode, ProjectService, ServiceSpec,
        mount::Kind, service_spec::Mode,
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

/// The client's copy of a project.
#[derive(Debug, Clone, Default)]
pub struct Checkout {
    /// The absolute project directory.
    pub directory: String,
    /// The directory that files may be sent from: the project directory, or as much of a checkout as runs use.
    pub root: String,
    /// The digest of each Compose file, by absolute path. Standard input and pipes are absent.
    pub compose_files: BTreeMap<String, String>,
}

/// The inputs of the decisions.
pub struct Survey {
    /// The stack's name.
    pub stack: String,
    /// The client's copy.
    pub checkout: Checkout,
    /// The files that Git tracks, relative to [`Checkout::root`]; `None` outside Git.
    pub tracked: Option<Vec<PathBuf>>,
    /// The client's time, in Unix milliseconds.
    pub now_ms: u64,
    /// The mounts to decide.
    pub mounts: Vec<ProjectMount>,
    /// The stack's services before the deployment.
    pub deployed: Vec<ServiceSpec>,
    /// The response to [`Survey::request`].
    pub cluster: InspectProjectResponse,
    /// Who deploys.
    pub deployer: Deployer,
    /// The result of [`Survey::find_unsendable`].
    pub unsendable: BTreeSet<String>,
}

/// Who deploys, which decides about a path that is bound to another checkout on a node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Deployer {
    /// A read-only path becomes a copy, unless it is untracked. A writable one stays, with a warning.
    #[default]
    Client,
    /// It is an error if the path has tracked files, because their commits would never arrive.
    Run,
    /// A run with `--overwrite-project-files`, which replaces read-only bind mounts.
    OverwritingRun,
}

/// Where a project path lives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Location {
    /// At this host path.
    Bind(String),
    /// In a read-only copy for each task.
    Sent,
    /// In the volume of this project path, which is the path itself or a parent.
    Volume(String),
}

impl Survey {
    /// Returns the request for what the decisions need from the cluster.
    pub fn request(&self) -> InspectProjectRequest {
        let sources =
            self.mounts.iter().flat_map(|it| self.deployed_bind(it).into_iter().chain([&it.mount.source]));
        let service = |it: &ProjectMount| ProjectService {
            name: it.service.name.clone(),
            constraints: it.service.task.iter().flat_map(|task| task.constraints.clone()).collect(),
        };
        let mut services: Vec<_> = self.mounts.iter().map(service).collect();
        services.dedup();
        InspectProjectRequest {
            stack: self.stack.clone(),
            paths: self.mounts.iter().map(|it| it.path.value.clone()).collect(),
            host_paths: sources.chain([&self.checkout.directory]).cloned().collect(),
            compose_files: self.checkout.compose_files.keys().cloned().collect(),
            services,
            tracked: None,
        }
    }

    /// Returns the paths that are mounted writable or have a record, parents first.
    pub fn data_paths(&self) -> BTreeSet<&str> {
        let writable = self.mounts.iter().filter(|it| !it.mount.read_only).map(|it| &it.path.value);
        writable.chain(self.cluster.paths.keys()).map(String::as_str).collect()
    }

    /// Locates the source of one mount.
    pub(super) fn locate(&self, mount: &ProjectMount) -> Location {
        let (path, source) = (mount.path.as_str(), &mount.mount.source);
        if self.data_paths().contains(path) {
            return self.locate_data(path);
        }
        match (self.deployed_bind(mount), self.inherit(path)) {
            (_, Some(bind @ Location::Bind(_))) => bind,
            // With `.:/app`, the first cache file would otherwise freeze every configuration file of the project.
            (None, Some(Location::Volume(root))) if root == "." && mount.local == Local::File => {
                Location::Sent
            }
            (None, Some(volume)) => volume,
            _ if !self.stays_live(mount) => Location::Sent,
            (Some(deployed), _) if !self.is_on_nodes(mount) => Location::Bind(deployed.clone()),
            _ => Location::Bind(source.clone()),
        }
    }

    /// Whether a read-only path is a bind mount, because a copy could not stand for it.
    fn stays_live(&self, mount: &ProjectMount) -> bool {
        let (path, source, deployed) = (mount.path.as_str(), &mount.mount.source, self.deployed_bind(mount));
        // Another stack's data at one of this stack's own writable paths must stay hidden.
        let own = Vec::from_iter(
            self.data_paths().into_iter().map(|it| compose::join(&self.checkout.directory, it)),
        );
        let is_written = |it: &String| {
            overlap(Path::new(it), Path::new(deployed.unwrap_or(source)))
                && own.iter().all(|data| below(it, data).is_none())
        };
        // The checkout on the node may have files that this one lacks.
        let needs_other_checkout = match self.deployer {
            _ if deployed.is_none_or(|it| it == source) || self.is_on_nodes(mount) => false,
            Deployer::Client => self.tracked.is_some() && !self.has_tracked(path),
            Deployer::Run => true,
            Deployer::OverwritingRun => !self.has_tracked(path),
        };
        if deployed.is_none() && !self.is_on_nodes(mount) {
            return !self.can_send(mount) && !self.was_sent(mount);
        }
        needs_other_checkout
            || self.unsendable.contains(path)
            || self.cluster.written_paths.iter().any(is_written)
            || !self.was_sent(mount)
                && (!self.can_send(mount)
                    || !mount.local.has_contents() && !self.is_empty_on_nodes(deployed.unwrap_or(source)))
    }

    /// Finds the read-only paths that a node has, and that are too large, unreadable or contain sockets.
    pub fn find_unsendable(&mut self, mut bytes_left: u64) {
        let mounts =
            self.mounts.iter().filter(|it| it.local.has_contents() && self.locate(it) == Location::Sent);
        let live = mounts.filter(|it| self.deployed_bind(it).is_some() || self.is_on_nodes(it));
        let mut unsendable = BTreeSet::new();
        for path in BTreeSet::from_iter(live.map(|it| it.path.as_str())) {
            let source = Path::new(&self.checkout.directory).join(path);
            match pack(Some(source.as_path()), &layout(self, path), bytes_left) {
                Ok(archive) if archive.skipped.is_empty() => {
                    bytes_left = bytes_left.saturating_sub(archive.bytes.len() as u64);
                }
                _ => _ = unsendable.insert(path.to_owned()),
            }
        }
        self.unsendable = unsendable;
    }

    /// Returns the services with a task whose bind mount shows a file that has since been replaced.
    pub fn stale_services(&self) -> Vec<String> {
        let reported =
            self.cluster.nodes.iter().flat_map(|node| &node.found).flat_map(|found| &found.stale_services);
        reported.filter(|name| self.mounts.iter().any(|it| it.service.name == **name)).cloned().collect()
    }

    /// Returns the other stack that keeps its data at a project path, unless all of this one's services share it.
    pub(super) fn other_owner(&self, path: &str) -> Option<&String> {
        let source = compose::join(&self.checkout.directory, path);
        let shares = |mount: &ProjectMount| {
            let container = mount.service.task.iter().flat_map(|task| &task.container);
            let mut labels = container.map(|it| &it.labels).chain([&mount.service.labels]);
            labels.any(|it| is_shared(&it.clone().into_iter().collect()))
        };
        self.mounts.iter().find(|it| it.path.value == path && !it.mount.read_only && !shares(it))?;
        let others =
            self.cluster.foreign_paths.iter().filter(|(it, _)| overlap(Path::new(it), Path::new(&source)));
        others.map(|(_, stack)| stack).min()
    }

    /// Locates one of the [`Survey::data_paths`]. All of its mounts share the result.
    pub(super) fn locate_data(&self, path: &str) -> Location {
        let source = compose::join(&self.checkout.directory, path);
        let mounts = || self.mounts.iter().filter(move |it| it.path.value == path);
        let recorded = self.cluster.paths.get(path).map(|record| &record.source);
        let bound = self.deployed_mounts().map(|it| &it.source).find(|it| **it == source);
        match recorded.or(bound).or_else(|| mounts().find_map(|it| self.deployed_bind(it))) {
            Some(known) if !known.starts_with('/') => Location::Volume(path.to_owned()),
            Some(known) => {
                let has_moved = self.is_empty_on_nodes(known) && self.has_contents(&source);
                Location::Bind(if has_moved { source } else { known.clone() })
            }
            None => self.inherit(path).unwrap_or_else(|| {
                let is_bind = self.other_owner(path).is_none() && mounts().all(|it| self.is_on_nodes(it))
                    || mounts().any(|it| !self.can_send(it));
                if is_bind { Location::Bind(source) } else { Location::Volume(path.to_owned()) }
            }),
        }
    }

    /// Locates a path within the nearest parent that holds data.
    fn inherit(&self, path: &str) -> Option<Location> {
        let parent = self.data_paths().into_iter().rfind(|it| *it != path && below(path, it).is_some())?;
        Some(match self.locate_data(parent) {
            Location::Bind(source) => Location::Bind(child(&source, below(path, parent)?)),
            volume => volume,
        })
    }

    /// Whether Git tracks a file at or below a path, other than a placeholder for an empty directory.
    pub(super) fn has_tracked(&self, path: &str) -> bool {
        let is_placeholder =
            |file: &Path| [".gitkeep", ".gitignore", ".keep"].iter().any(|name| file.ends_with(name));
        let source = compose::join(&self.checkout.directory, path);
        let Some(prefix) = below(&source, &self.checkout.root) else { return false };
        self.tracked.iter().flatten().any(|file| file.starts_with(prefix) && !is_placeholder(file))
    }

    fn can_send(&self, mount: &ProjectMount) -> bool {
        let must_exist = mount.mount.bind.as_ref().is_none_or(|bind| !bind.create_source);
        match mount.local {
            Local::Unportable => false,
            Local::Missing => !must_exist,
            Local::Empty | Local::Directory | Local::File => true,
        }
    }

    /// Whether enough of the nodes on which the service can run have the source.
    fn is_on_nodes(&self, mount: &ProjectMount) -> bool {
        let (service, source) = (&mount.service, &mount.mount.source);
        let eligible = || self.cluster.nodes.iter().filter(|node| node.services.contains(&service.name));
        let per_node = service.task.as_ref().map_or(0, |task| task.max_replicas_per_node);
        let needed = match &service.mode {
            Some(Mode::Global(_) | Mode::GlobalJob(_)) => eligible().count(),
            Some(Mode::Replicated(mode)) if per_node > 0 => mode.replicas.div_ceil(per_node) as usize,
            _ => 1,
        };
        let having = eligible().filter(|node| probe(node, source) == Some(true) || self.has_project(node));
        // An empty volume must not stand in for contents that only a node has.
        having.count() >= needed.max(1) || (!mount.local.has_contents() && self.has_contents(source))
    }

    /// Whether a node has the same Compose files, and every source that the client has.
    fn has_project(&self, node: &ProjectNode) -> bool {
        let has_file = |(path, digest): (&String, &String)| {
            node.found.as_ref().is_some_and(|found| found.compose_files.get(path) == Some(digest))
        };
        let has_source = |it: &ProjectMount| match it.local {
            Local::Missing | Local::Unportable => true,
            local => probe(node, &it.mount.source) >= Some(local.has_contents()),
        };
        self.cluster.has_host_access
            && probe(node, &self.checkout.directory).is_some()
            && self.checkout.compose_files.iter().all(has_file)
            && self.mounts.iter().all(has_source)
    }

    /// Returns the nodes on which a container has written to a project volume, or to which a host path has moved.
    pub(super) fn nodes_with_data(&self, source: &str) -> Vec<&ProjectNode> {
        let has_data = |node: &&ProjectNode| {
            node.found.as_ref().and_then(|found| found.volumes.get(source)).is_some_and(|copy| copy.has_data)
        };
        self.cluster.nodes.iter().filter(has_data).collect()
    }

    fn has_contents(&self, source: &str) -> bool {
        self.cluster.nodes.iter().any(|node| probe(node, source) == Some(true))
    }

    /// Whether a host path is known to be missing or empty on every node.
    pub(super) fn is_empty_on_nodes(&self, source: &str) -> bool {
        let cluster = &self.cluster;
        cluster.has_host_access
            && cluster.failures.is_empty()
            && !self.has_contents(source)
            && self.nodes_with_data(source).is_empty()
    }

    pub(super) fn deployed_mounts(&self) -> impl Iterator<Item = &Mount> {
        self.deployed.iter().flat_map(mounts_of)
    }

    /// Returns the deployed mount of the same service at the same target.
    pub(super) fn deployed_mount(&self, mount: &ProjectMount) -> Option<&Mount> {
        let service = self.deployed.iter().find(|it| it.name == mount.service.name)?;
        mounts_of(service).iter().find(|it| below(&it.target, &mount.mount.target) == Some(""))
    }

    fn was_sent(&self, mount: &ProjectMount) -> bool {
        self.deployed_mount(mount).is_some_and(|it| {
            label(it, PATH_LABEL) == Some(mount.path.as_str()) && label(it, DIGEST_LABEL).is_some()
        })
    }

    /// Returns the source of a mount that is deployed as a bind, from this checkout or another one.
    fn deployed_bind(&self, mount: &ProjectMount) -> Option<&String> {
        let source = &self.deployed_mount(mount).filter(|it| it.kind() == Kind::Bind)?.source;
        let names = mount.path.split('/').skip_while(|part| matches!(*part, "." | ".."));
        let suffix: String = names.flat_map(|part| ["/", part]).collect();
        let is_other_checkout = below(source, &self.checkout.root).is_none() && source.ends_with(&suffix);
        (*source == mount.mount.source || is_other_checkout).then_some(source)
    }
}

/// Returns whether a node's host path has contents, or `None` if it is missing.
pub(super) fn probe(node: &ProjectNode, source: &str) -> Option<bool> {
    node.found.as_ref()?.host_paths.get(source).copied()
}
