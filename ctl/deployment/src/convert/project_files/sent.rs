//! Plans the archives that accompany mounts: the tracked files of writable paths.

use super::{
    Archive, Local, ProjectMount, Survey,
    archive::{Layout, PackError, pack},
    below, child,
    conflicts::Check,
    location::{Deployer, Location, probe},
    plan::{Planner, separate_children},
};
use compose::At;
use proto::{
    file_list::{self, Content},
    model::sent_paths::{SENT_LABEL, SentPath, Tracked, parse},
    wire::{ProjectNode, TrackedFiles},
};
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

impl Planner<'_> {
    /// Plans the archive for a bind mount of `source`, unless that is done.
    pub(super) fn accompany_bind(&mut self, mount: &ProjectMount, source: &str) {
        let survey = self.survey;
        // Nested paths move as one volume.
        let root = survey.data_paths().into_iter().find_map(|path| {
            let rest = below(&mount.path, path)?;
            let Location::Bind(root) = survey.locate_data(path) else { return None };
            (child(&root, rest) == source).then_some((path, root))
        });
        let Some((path, key)) = &root else { return };
        let is_allowed = survey.cluster.has_host_access || survey.deployed_sent(key).is_some();
        if !is_allowed || !self.accompanied.insert(key.to_owned()) {
            return;
        }
        let at = mount.path.with((*path).to_owned());
        let is_changed = self.send_tracked(&at, key);
        let is_other_checkout = source != mount.mount.source && survey.nodes_with_data(key).is_empty();
        // A run has its own error.
        if is_changed && is_other_checkout && survey.deployer == Deployer::Client {
            self.plan.fail(&at, &format!(
                "has changed, but is a bind mount of {key}, which this deployment does not reach: deploy from that directory, or \
                 mount the files read-only"
            ));
        }
        if let Some(node) = survey.nodes_with_data(key).first()
            && !self.plan.sent.contains_key(key)
            && Local::of(&survey.checkout, path).has_contents()
        {
            let node = &node.hostname;
            self.plan.decisions.insert(format!(
                "{path}: has moved to a volume on node {node}, which receives only files that Git tracks"
            ));
        }
    }

    /// Sends the tracked files of a writable path. Returns whether they differ from those that were sent before.
    pub(super) fn send_tracked(&mut self, at: &At<String>, source: &str) -> bool {
        let (survey, is_bind) = (self.survey, source.starts_with('/'));
        let (deployed, local) = (survey.deployed_sent(source), Local::of(&survey.checkout, at));
        if matches!(local, Local::Missing | Local::Unportable) {
            self.keep_sent(source);
            return false;
        }
        let is_wanted =
            |files: &BTreeSet<PathBuf>| !files.is_empty() || (deployed.is_some() && local != Local::File);
        let Some(files) = survey.tracked_below(at).filter(is_wanted) else { return false };
        let holders = survey.nodes_with_data(source);
        let archive = match self.pack_tracked(at, files, is_bind) {
            Ok(archive) => archive,
            Err(error) if is_bind && holders.is_empty() => {
                self.warn(at, &format!("is not sent, so it cannot be updated after a move: {error}"));
                return false;
            }
            Err(error) => {
                self.plan.fail(at, &format!("cannot be sent: {error}"));
                return false;
            }
        };
        let is_changed = deployed.as_ref().is_some_and(|it| it.digest != archive.digest);
        let mut tracked = deployed.as_ref().and_then(|it| it.tracked.clone()).unwrap_or_default();
        if is_changed {
            tracked = Tracked { overwrite: Vec::new(), keep: Vec::new(), ..tracked };
        }
        if let Some(node) = survey.cluster.unchecked.get(source).filter(|_| is_changed) {
            self.plan.fail(at, &format!(
                "cannot be updated, because node {node} has its data and did not respond: deploy again when the node is \
                 back, or after `shoal volume restore`"
            ));
        }
        if !holders.is_empty() {
            let files = TrackedFiles {
                source: source.to_owned(),
                list: file_list::encode(&archive.files),
                node_ids: holders.iter().map(|node| node.node_id.clone()).collect(),
            };
            self.plan.checks.push(Check { at: at.clone(), files });
        }
        let sent = SentPath {
            path: at.value.clone(),
            digest: archive.digest.clone(),
            is_file: local == Local::File,
            live_nodes: if is_bind { survey.live_nodes(source, deployed.as_ref()) } else { BTreeSet::new() },
            tracked: Some(tracked),
        };
        self.add_sent(at, source, sent, archive);
        is_changed
    }

    fn pack_tracked(
        &self,
        path: &str,
        files: BTreeSet<PathBuf>,
        is_bind: bool,
    ) -> Result<Archive, PackError> {
        let mut children = separate_children(self.survey, path);
        children.retain(|(_, location)| !(is_bind && matches!(location, Location::Bind(_))));
        let excluded = children.into_iter().map(|(rest, _)| PathBuf::from(rest)).collect();
        let layout = Layout { excluded, only: Some(files), ..Layout::default() };
        let source = Path::new(&self.survey.checkout.directory).join(path);
        pack(Some(source.as_path()), &layout, if is_bind { self.bind_bytes_left } else { self.bytes_left })
    }

    /// Returns whether a volume lacks untracked files of `whole`. `is_stale` is set if it keeps data from another archive.
    pub(super) fn lacks_untracked(
        &mut self,
        at: &At<String>,
        volume: &str,
        whole: Option<&Archive>,
        is_stale: bool,
    ) -> bool {
        let options = self.plan.sent.get_mut(volume).and_then(|sent| sent.tracked.as_mut());
        let (Some(options), Some(whole), Some(tracked)) = (options, whole, self.survey.tracked_below(at))
        else {
            return is_stale;
        };
        let is_file = Local::of(&self.survey.checkout, at) == Local::File;
        let mut untracked = whole.files.clone();
        untracked
            .retain(|path, entry| !is_file && entry.content != Content::Directory && !tracked.contains(path));
        let digest = (!untracked.is_empty()).then(|| file_list::digest(&untracked));
        if !is_stale {
            options.untracked.clone_from(&digest);
        }
        digest.is_some() && digest != options.untracked
    }

    fn keep_sent(&mut self, source: &str) {
        self.plan.sent.extend(self.survey.deployed_sent(source).map(|sent| (source.to_owned(), sent)));
    }

    fn add_sent(&mut self, at: &At<String>, source: &str, sent: SentPath, archive: Archive) {
        if source.starts_with('/') {
            self.bind_bytes_left = self.bind_bytes_left.saturating_sub(archive.bytes.len() as u64);
        }
        let is_deployed = self.survey.deployed_sent(source).is_some_and(|it| it.digest == sent.digest);
        if !is_deployed || !self.survey.cluster.stored_digests.contains(&sent.digest.to_string()) {
            self.queue(at, archive);
        }
        self.plan.sent.insert(source.to_owned(), sent);
    }
}

impl Survey {
    fn deployed_sent(&self, source: &str) -> Option<SentPath> {
        let all = self.deployed.iter().filter_map(|spec| parse(spec.labels.get(SENT_LABEL)).remove(source));
        all.max_by_key(|sent| sent.tracked.as_ref().map(|tracked| tracked.revision))
    }

    /// Returns the tracked files at or below a path with their parents, relative to it, or `None` outside Git.
    pub(super) fn tracked_below(&self, path: &str) -> Option<BTreeSet<PathBuf>> {
        let root = fs::canonicalize(&self.checkout.root).ok()?;
        let real = fs::canonicalize(Path::new(&self.checkout.directory).join(path)).ok()?;
        let prefix = real.strip_prefix(&root).ok()?;
        let files = self.tracked.as_ref()?.iter().filter_map(|file| file.strip_prefix(prefix).ok());
        Some(files.flat_map(Path::ancestors).map(Path::to_path_buf).collect())
    }

    /// Returns the nodes that mount a host path itself. One that could not be probed keeps its state.
    fn live_nodes(&self, source: &str, deployed: Option<&SentPath>) -> BTreeSet<String> {
        let was_live = |id: &String| deployed.is_some_and(|it| it.live_nodes.contains(id));
        let is_live = |node: &&ProjectNode| {
            probe(node, source).is_some() || !self.cluster.has_host_access && was_live(&node.node_id)
        };
        let silent = self.cluster.failures.iter().map(|failure| failure.node_id.clone());
        let mut live: BTreeSet<String> = silent.filter(|id| deployed.is_none() || was_live(id)).collect();
        live.extend(self.cluster.nodes.iter().filter(is_live).map(|node| node.node_id.clone()));
        for moved in self.nodes_with_data(source) {
            live.remove(&moved.node_id);
        }
        live
    }
}
