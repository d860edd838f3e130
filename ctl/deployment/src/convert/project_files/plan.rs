//! Rewrites a stack's mounts by the locations of their paths, and collects the archives, records and messages.

use super::{
    Archive, Local, ProjectMount, Survey,
    archive::{Layout, pack},
    below, child,
    conflicts::Check,
    label,
    location::{Deployer, Location},
    mounts_of,
};
use compose::{At, Report};
use proto::{
    model::{
        mount_options::ANYWHERE_LABEL,
        project_files::{DIGEST_LABEL, FILE_NAME, PATH_LABEL, volume_name},
        sent_paths::{SENT_LABEL, SentPaths, encode},
    },
    wire::{
        Mount, ProjectPath, StackSpec,
        mount::{Kind, VolumeOptions},
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    io::ErrorKind,
    path::Path,
};

/// What a deployment does about its project files, apart from the changes to the spec.
#[derive(Default)]
pub struct Plan {
    /// The archives to send, with their paths.
    pub archives: Vec<(String, Archive)>,
    /// The locations to record.
    pub records: BTreeMap<String, ProjectPath>,
    /// A line for each decision that differs from the deployed stack.
    pub decisions: BTreeSet<String>,
    /// Warnings and errors.
    pub report: Report,
    /// The comparisons to run and [resolve](Self::resolve) before [`Self::add_labels`].
    pub checks: Vec<Check>,
    pub(super) sent: SentPaths,
}

/// What fills the mounts of a path.
#[derive(Clone)]
struct Contents {
    digest: Option<String>,
    is_file: bool,
}

pub(super) struct Planner<'a> {
    pub survey: &'a Survey,
    pub bytes_left: u64,
    /// A separate limit for the tracked files of bind mounts, so that they never displace one that a mount needs.
    pub bind_bytes_left: u64,
    /// The host paths whose archives are planned.
    pub accompanied: BTreeSet<String>,
    contents: BTreeMap<String, Contents>,
    pub plan: Plan,
}

impl Plan {
    /// Rewrites the mounts of `spec`. The archives may have `bytes_max` in total.
    pub fn new(survey: &Survey, spec: &mut StackSpec, bytes_max: u64) -> Self {
        let mut planner = Planner {
            survey,
            bytes_left: bytes_max,
            bind_bytes_left: bytes_max,
            accompanied: BTreeSet::new(),
            contents: BTreeMap::new(),
            plan: Self::default(),
        };
        for service in spec.services.iter_mut().filter_map(|it| it.spec.as_mut()) {
            let Some(container) = service.task.as_mut().and_then(|task| task.container.as_mut()) else {
                continue;
            };
            for mount in survey.mounts.iter().filter(|it| it.service.name == service.name) {
                planner.rewrite(mount, &mut container.mounts);
            }
        }
        planner.plan
    }

    /// Labels each service with the sent paths that it mounts.
    pub fn add_labels(&self, spec: &mut StackSpec) {
        for service in spec.services.iter_mut().filter_map(|it| it.spec.as_mut()) {
            let mut own = self.sent.clone();
            own.retain(|source, sent| {
                let mut parts = mounts_of(service).iter().filter_map(|it| below(&it.source, source));
                parts.any(|rest| rest.is_empty() || sent.tracked.is_some())
            });
            if !own.is_empty() {
                service.labels.insert(SENT_LABEL.to_owned(), encode(&own));
            }
        }
    }

    pub(super) fn fail(&self, at: &At<String>, predicate: &str) {
        self.report.error(&at.place, &at.path, format!("{} {predicate}", at.value));
    }
}

impl Planner<'_> {
    fn rewrite(&mut self, mount: &ProjectMount, all: &mut Vec<Mount>) {
        let (survey, path) = (self.survey, mount.path.as_str());
        // A run must not keep the deployed contents of a path in a submodule that was not fetched.
        if survey.deployer != Deployer::Client
            && let Err(error) = Path::new(&mount.mount.source).metadata()
            && error.kind() == ErrorKind::PermissionDenied
        {
            return self.plan.fail(&mount.path, &format!("cannot be read: {error}"));
        }
        let location = survey.locate(mount);
        let new = self.convert(&mount.path, &location, &mount.mount);
        if let Location::Bind(source) = &location {
            self.accompany_bind(mount, source);
        }
        self.explain(mount, &location, &new);
        if let Some(old) = all.iter_mut().find(|it| it.target == new.target) {
            *old = new;
        }
        // A parent shows the data that other mounts write below it, as it would on one machine.
        if matches!(location, Location::Bind(_)) {
            return;
        }
        for (rest, location) in separate_children(survey, path) {
            let target = child(&mount.mount.target, rest);
            let is_covered = |it: &Mount| {
                below(&target, &it.target).is_some() && below(&mount.mount.target, &it.target).is_none()
            };
            if !mounts_of(&mount.service).iter().any(is_covered) {
                let mut bind = Mount { target, ..mount.mount.clone() };
                if matches!(location, Location::Bind(_)) {
                    // The writer may not have created it yet.
                    bind.bind.get_or_insert_default().create_source = true;
                }
                all.push(self.convert(&mount.path.with(child(path, rest)), &location, &bind));
            }
        }
    }

    /// Returns the mount that replaces `bind`, and records the location of data.
    fn convert(&mut self, path: &At<String>, location: &Location, bind: &Mount) -> Mount {
        let (root, source) = match location {
            Location::Bind(source) => {
                if !bind.read_only {
                    self.plan
                        .records
                        .insert(path.value.clone(), ProjectPath { source: source.clone(), is_file: false });
                }
                return Mount { source: source.clone(), ..bind.clone() };
            }
            Location::Sent => (&path.value, String::new()),
            Location::Volume(root) => (root, volume_name(&self.survey.stack, root)),
        };
        let known = self.contents.get(root).cloned();
        let contents = known.unwrap_or_else(|| self.read(&path.with(root.clone()), &source));
        self.contents.insert(root.clone(), contents.clone());
        let Contents { digest, is_file } = contents;
        let subpath = if is_file { FILE_NAME } else { below(path, root).unwrap_or_default() };
        let mut options = VolumeOptions { no_copy: true, subpath: subpath.to_owned(), ..Default::default() };
        options.labels.insert(PATH_LABEL.to_owned(), root.clone());
        options.labels.extend(digest.map(|digest| (DIGEST_LABEL.to_owned(), digest)));
        if !source.is_empty() {
            self.plan.records.insert(root.clone(), ProjectPath { source: source.clone(), is_file });
            if bind.bind.as_ref().is_some_and(|options| options.anywhere) {
                options.labels.insert(ANYWHERE_LABEL.to_owned(), "true".to_owned());
            }
        }
        Mount { kind: Kind::Volume.into(), source, bind: None, volume: Some(options), ..bind.clone() }
    }

    /// Chooses between the client's contents of a path and the deployed ones. `volume` is empty for a read-only copy.
    fn read(&mut self, at: &At<String>, volume: &str) -> Contents {
        let (survey, path) = (self.survey, at.as_str());
        let (cluster, directory) = (&survey.cluster, &survey.checkout.directory);
        let has_new_code = !volume.is_empty() && self.send_tracked(at, volume);
        let deployed = survey.deployed_mounts().find(|it| label(it, PATH_LABEL) == Some(path));
        let was_file = deployed.and_then(|it| it.volume.as_ref()).is_some_and(|it| it.subpath == FILE_NAME);
        let kept = Contents {
            digest: deployed.and_then(|it| label(it, DIGEST_LABEL)).map(str::to_owned),
            is_file: cluster.paths.get(path).map_or(was_file, |record| record.is_file),
        };
        let is_stored = kept.digest.as_ref().is_none_or(|digest| cluster.stored_digests.contains(digest));
        let (local, mut layout) = (Local::of(&survey.checkout, path), layout(survey, path));
        // The untracked files are the other stack's data.
        if local == Local::Directory && survey.other_owner(path).is_some() {
            layout.only = Some(survey.tracked_below(path).unwrap_or_default());
        }
        if matches!(local, Local::Missing | Local::Unportable) && kept.digest.is_some() && is_stored {
            let only_mount_points = pack(None, &layout, 0).ok().map(|archive| archive.digest.to_string());
            if kept.digest != only_mount_points {
                self.warn(at, "is not in this project directory, so the deployed contents stay");
            }
            return kept;
        }
        if !local.has_contents() && layout.required.is_empty() && kept.digest.is_none() {
            return kept;
        }
        let source = Path::new(directory).join(path);
        let exists = local.has_contents() || local == Local::Empty;
        if !exists && layout.required.is_empty() {
            return Contents { digest: None, is_file: kept.is_file && !volume.is_empty() };
        }
        let packed = pack(exists.then_some(source.as_path()), &layout, self.bytes_left);
        let digest = packed.as_ref().ok().map(|archive| archive.digest.to_string());
        let copies: Vec<_> = cluster
            .nodes
            .iter()
            .filter_map(|it| Some((&it.hostname, it.found.as_ref()?.volumes.get(volume)?)))
            .collect();
        let stale = copies
            .iter()
            .find(|(_, copy)| copy.has_data && local.has_contents() && digest.as_ref() != Some(&copy.digest));
        if self.lacks_untracked(at, volume, packed.as_ref().ok(), stale.is_some())
            && let Some((node, _)) = stale
        {
            let (subject, remedy) = match self.plan.sent.contains_key(volume) {
                true => ("has untracked files that are", "add those that are code to Git"),
                false => ("is", "add the files that are code to Git"),
            };
            let message = format!(
                "{subject} not updated on node {node}, because volume {volume} holds data there: {remedy}, and \
                 deploy again"
            );
            self.warn(at, &message);
        }
        let is_unchecked =
            !volume.is_empty() && deployed.is_some() && is_stored && copies.is_empty() && !has_new_code;
        if let Some(failure) = cluster.failures.first().filter(|_| is_unchecked && digest != kept.digest) {
            let node = &failure.hostname;
            self.plan.fail(at, &format!("cannot be updated, because node {node} may have its volume and did not respond: deploy again later"));
            return kept;
        }
        // New contents would replace the tasks to no effect.
        let is_data = !copies.is_empty() && copies.iter().all(|(_, copy)| copy.has_data);
        if is_data && (packed.is_err() || (deployed.is_some() && is_stored && !has_new_code)) {
            return Contents { digest: kept.digest.filter(|_| is_stored), ..kept };
        }
        match packed {
            Ok(archive) => self.add(at, archive, is_stored && digest == kept.digest),
            Err(error) => self.plan.report.error(&at.place, &at.path, format!("cannot send {path}: {error}")),
        }
        Contents { digest, is_file: local == Local::File }
    }

    fn add(&mut self, at: &At<String>, archive: Archive, is_deployed: bool) {
        self.bytes_left = self.bytes_left.saturating_sub(archive.bytes.len() as u64);
        if !is_deployed {
            self.queue(at, archive);
        }
    }

    pub(super) fn queue(&mut self, at: &At<String>, archive: Archive) {
        for path in &archive.skipped {
            self.warn(at, &format!("is sent without {}, which is a socket, pipe or device", path.display()));
        }
        if self.plan.archives.iter().all(|(_, queued)| queued.digest != archive.digest) {
            self.plan.archives.push((at.value.clone(), archive));
        }
    }

    fn explain(&mut self, mount: &ProjectMount, location: &Location, new: &Mount) {
        let (survey, source) = (self.survey, &new.source);
        let is_new = survey
            .deployed_mount(mount)
            .is_none_or(|old| old.source != *source || label(old, PATH_LABEL) != label(new, PATH_LABEL));
        if is_new {
            let decision = match location {
                Location::Bind(_) => format!("bind mount of {source} on the node"),
                Location::Sent => "sent with the stack, read-only".to_owned(),
                Location::Volume(root) => match survey.other_owner(root) {
                    Some(stack) => format!(
                        "stored in volume {source} without its untracked files, which belong to stack {stack}"
                    ),
                    None => format!("stored in volume {source}"),
                },
            };
            self.plan.decisions.insert(format!("{}: {decision}", mount.path.value));
        }
        let is_missing = mount.local == Local::Missing && !survey.data_paths().contains(mount.path.as_str());
        let nowhere = || "does not exist: create it, or correct the path".to_owned();
        let is_delivered = !survey.nodes_with_data(source).is_empty();
        let is_absent = match location {
            Location::Sent => is_missing,
            // It would be created as a directory.
            Location::Volume(root) => {
                *root == mount.path.value
                    && mount.local == Local::Missing
                    && is_new
                    && !is_delivered
                    && is_named_like_a_file(&mount.mount)
            }
            Location::Bind(_) => false,
        };
        if is_absent && survey.deployer != Deployer::Client {
            let remedy = "commit it (a directory needs a file such as .gitkeep), or pass its content as a variable or a secret";
            return self.plan.fail(&mount.path, &format!("is not in the repository: {remedy}"));
        }
        let warning = match location {
            Location::Bind(_) if is_delivered => return,
            Location::Bind(_) if survey.deployer != Deployer::Client && *source != mount.mount.source && survey.has_tracked(&mount.path) => {
                let remedy = match survey.data_paths().contains(mount.path.as_str()) {
                    true => "mount its tracked files read-only or build them into the image",
                    false => "switch to the repository's files with `shoal stack sync --overwrite-project-files`",
                };
                let cause = format!("is a bind mount of {source}, which commits do not reach: {remedy}, or write that absolute path to keep it");
                return self.plan.fail(&mount.path, &cause);
            }
            Location::Bind(_) if *source != mount.mount.source => {
                format!("stays a bind mount of {source}, where it was deployed: change its contents on the node, \
                     or move them to the new path there")
            }
            Location::Bind(_) if survey.is_empty_on_nodes(source) => match mount.local {
                Local::Unportable => {
                    "is not sent, because it is a special file or a link out of the project: provide it on the nodes".to_owned()
                }
                Local::Directory | Local::File => {
                    "stays a bind mount, but is missing or empty on every node: remove the service and deploy again to send it".to_owned()
                }
                Local::Missing if is_missing => nowhere(),
                Local::Missing | Local::Empty => return,
            },
            Location::Sent if is_missing && label(new, DIGEST_LABEL).is_none() => nowhere(),
            Location::Volume(root) if survey.cluster.has_host_access && !survey.cluster.paths.contains_key(root) => {
                let Some(failure) = survey.cluster.failures.first() else { return };
                let (node, cause) = (&failure.hostname, &failure.error);
                let message = format!("becomes a volume, but node {node} could not be checked for its data: {cause}; try again");
                return self.plan.fail(&mount.path, &message);
            }
            Location::Volume(root) if is_new && *root != mount.path.value && !survey.nodes_with_data(source).is_empty() => {
                format!("must exist in volume {source}, which holds the data of {root}: create it there with `shoal exec`")
            }
            _ => return,
        };
        self.warn(&mount.path, &warning);
    }

    pub(super) fn warn(&self, at: &At<String>, predicate: &str) {
        self.plan.report.warn(&at.place, &at.path, format!("{} {predicate}", at.value));
    }
}

/// Returns whether the source and the target of a mount have the extension of a configuration file.
fn is_named_like_a_file(mount: &Mount) -> bool {
    const EXTENSIONS: [&str; 9] =
        [".env", ".conf", ".cnf", ".cfg", ".ini", ".json", ".toml", ".yaml", ".yml"];
    [&mount.source, &mount.target].iter().all(|path| EXTENSIONS.iter().any(|it| path.ends_with(it)))
}

/// Returns the paths below `parent` that have a location of their own, relative to it.
pub(super) fn separate_children<'a>(survey: &'a Survey, parent: &str) -> Vec<(&'a str, Location)> {
    let separate = |path: &'a str| {
        let rest = below(path, parent).filter(|rest| !rest.is_empty())?;
        let location = survey.locate_data(path);
        (!matches!(&location, Location::Volume(root) if root != path)).then_some((rest, location))
    };
    survey.data_paths().into_iter().filter_map(separate).collect()
}

/// Returns the layout of a path's archive. It has all mount points, which could not be created in a read-only mount, and
/// would count as data in a writable one.
pub(super) fn layout(survey: &Survey, path: &str) -> Layout {
    let mut layout = Layout::default();
    layout.excluded.insert(".git".into());
    for mount in &survey.mounts {
        let Some(rest) = below(&mount.path, path) else { continue };
        if !rest.is_empty() {
            layout.required.insert(rest.into(), mount.local == Local::File);
            continue;
        }
        for inner in mounts_of(&mount.service) {
            let local = survey.mounts.iter().find(|it| it.mount == *inner).map(|it| it.local);
            // The type of a host path outside the project is unknown.
            if (local.is_some() || inner.kind() != Kind::Bind)
                && let Some(rest) = below(&inner.target, &mount.mount.target).filter(|rest| !rest.is_empty())
            {
                layout.required.insert(rest.into(), local == Some(Local::File));
            }
        }
    }
    for (rest, _) in separate_children(survey, path) {
        let was_file = survey.cluster.paths.get(&child(path, rest)).is_some_and(|record| record.is_file);
        layout.excluded.insert(rest.into());
        *layout.required.entry(rest.into()).or_default() |= was_file;
    }
    layout
}
