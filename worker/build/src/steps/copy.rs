//! `COPY` and `ADD`, and the copies of a client's files that bind mounts need.

use super::{Outcome, StepInput};
use crate::{
    BuildError, Progress,
    cache::Draft,
    files::{self, Input, LayeredTree},
    solve::{Snapshot, Solver},
    uploads::{self, Upload},
};
use build_core::{
    cache::Key,
    listing::Listing,
    plan::{CopyFiles, CopySource, Source},
    remote,
    select::{Selection, select, select_exact},
    tree::{Entry, FileDigest, Tree},
};
use digest_io::IoWrapper;
use proto::{blocking, wire::named_build_context::Remote};
use sha2::{Digest, Sha256};
use std::{
    fs::{self, File},
    io,
    os::unix::fs::PermissionsExt,
    sync::Arc,
};
use tokio_util::sync::CancellationToken;

/// The location of a source's files.
#[derive(Clone)]
pub(crate) enum Origin {
    /// On this node.
    Layers(Snapshot),
    /// In the client's context of this name.
    Client(String, Arc<Listing>),
}

/// The files that one source selects.
#[derive(Clone)]
pub(super) struct Selected {
    origin: Origin,
    selection: Arc<Selection>,
    /// The digests of a client's files, which name their uploads.
    digests: Arc<[FileDigest]>,
    pub fingerprint: FileDigest,
    unpack: bool,
}

impl Solver<'_> {
    pub(crate) async fn origin(&self, source: &Source) -> Result<Origin, BuildError> {
        let (build, options) = (self.build, &self.build.job.options);
        let name = match source {
            Source::Scratch => return Ok(Origin::Layers(Snapshot::default())),
            Source::Image(request) => return Ok(Origin::Layers(self.images[request].snapshot.clone())),
            Source::Stage(index) => return self.stage(*index).await.map(Origin::Layers),
            Source::Context(name) => name,
        };
        let url = match options
            .contexts
            .iter()
            .find(|context| context.name == *name)
            .map(|context| &context.remote)
        {
            Some(Some(Remote::Url(url))) => url,
            Some(_) => "",
            None => &options.context_url,
        };
        if !url.is_empty() {
            return Ok(Origin::Layers(build.remote_context(name, url).await?.clone()));
        }
        let listing = || async { uploads::list(&build.job.client, name).await.map(Arc::new) };
        Ok(Origin::Client(name.clone(), build.listings[name].get_or_try_init(listing).await?.clone()))
    }

    /// Selects and hashes files. The path is a pattern only if there are `options`.
    pub(super) async fn select(
        &self,
        origin: Origin,
        path: &str,
        options: Option<&CopyFiles>,
    ) -> Result<Selected, BuildError> {
        let input_path = path;
        let (source, path, options) = (origin.clone(), path.to_owned(), options.cloned());
        let (cache, cancel) = (self.build.cache.clone(), self.build.cancel.clone());
        let (selection, fingerprint) = blocking(move || {
            let choose = |tree: &dyn Tree| match &options {
                Some(options) => select(tree, &path, options).map_err(BuildError::other),
                None => select_exact(tree, &path).map_err(BuildError::other),
            };
            let snapshot = match source {
                Origin::Client(_, listing) => return Ok((choose(&*listing)?, None)),
                Origin::Layers(snapshot) => snapshot,
            };
            let flags = serde_json::to_vec(&options).map_err(BuildError::other)?;
            let key = Key::new("fingerprint", &snapshot.id).and(&path).and(flags).finish();
            let tree = LayeredTree::new(snapshot.layers);
            let selection = choose(&tree)?;
            let fingerprint = match cache.fingerprint(&key) {
                Some(fingerprint) => fingerprint,
                None => selection.fingerprint(&hash_files(&tree, &selection, &cancel)?),
            };
            cache.set_fingerprint(key, fingerprint);
            Ok((selection, Some(fingerprint)))
        })
        .await?;
        let digests = match &origin {
            Origin::Client(name, _) => uploads::digests(&self.build.job.client, name, &selection).await?,
            Origin::Layers(_) => Vec::new(),
        };
        let fingerprint = fingerprint.unwrap_or_else(|| selection.fingerprint(&digests));
        self.record_input(&origin, input_path, fingerprint);
        Ok(Selected {
            origin,
            selection: Arc::new(selection),
            digests: digests.into(),
            fingerprint,
            unpack: false,
        })
    }

    pub(super) async fn copy(&self, input: StepInput<'_>, copy: &CopyFiles) -> Outcome {
        let (mut sources, mut drafts, mut key) = (Vec::new(), Vec::new(), input.key);
        for source in &copy.sources {
            let local =
                |draft: &Draft| Origin::Layers(Snapshot::new(draft.id.clone(), vec![draft.data.clone()]));
            let selected = match source {
                CopySource::Path { pattern, unpack } => Selected {
                    unpack: *unpack,
                    ..self.select(self.origin(&copy.from).await?, pattern, Some(copy)).await?
                },
                CopySource::Inline { name, content } => {
                    let draft = self.build.cache.draft()?;
                    let name =
                        name.rsplit('/').find(|part| !matches!(*part, "" | "." | "..")).unwrap_or("heredoc");
                    let path = draft.data.join(name);
                    fs::write(&path, content)
                        .and_then(|()| fs::set_permissions(&path, fs::Permissions::from_mode(0o644)))
                        .map_err(BuildError::at(&path))?;
                    let origin = local(&draft);
                    drafts.push(draft);
                    self.select(origin, name, None).await?
                }
                CopySource::Url { url, checksum, unpack } => {
                    let (snapshot, name) =
                        self.build.download(url, checksum.as_deref(), input.progress).await?;
                    Selected { unpack: *unpack, ..self.select(Origin::Layers(snapshot), &name, None).await? }
                }
                CopySource::Git { url, checksum, keeps_git_dir } => {
                    let checksum = checksum.as_deref().or(remote::commit_of(url));
                    let snapshot = self.build.checkout(url, checksum, *keeps_git_dir, input.progress).await?;
                    self.select(Origin::Layers(snapshot), "/", Some(copy)).await?
                }
            };
            key = key.and(selected.fingerprint);
            sources.push(selected);
        }
        let create = self.write(input.parent, copy, sources, input.progress);
        self.build.layer(key, input.title, input.uses_cache, create).await
    }

    /// Returns a file system that has a path of the origin at `destination`.
    pub(crate) async fn materialize(
        &self,
        origin: Origin,
        path: &str,
        destination: &str,
        progress: &Progress,
    ) -> Result<Snapshot, BuildError> {
        let key = Key::new("files", &self.build.job.options.stack);
        self.materialize_selected(key, self.select(origin, path, None).await?, destination, progress).await
    }

    /// Returns the files of a bind mount with their current times, which incremental compilers compare with those of their output.
    pub(super) async fn materialize_mount(
        &self,
        selected: Selected,
        destination: &str,
        progress: &Progress,
    ) -> Result<Snapshot, BuildError> {
        let key =
            Key::new("mounted files", &self.build.job.options.stack).and(selected.selection.times_digest());
        self.materialize_selected(key, selected, destination, progress).await
    }

    async fn materialize_selected(
        &self,
        key: Key,
        selected: Selected,
        destination: &str,
        progress: &Progress,
    ) -> Result<Snapshot, BuildError> {
        let key = key.and(destination).and(selected.fingerprint);
        let (copy, empty) = (plain_copy(destination), Snapshot::default());
        let create = self.write(&empty, &copy, vec![selected], progress);
        let (lease, _) = self.build.layer(key, "files of a context", true, create).await?;
        Ok(empty.with(lease))
    }

    /// Writes the selected files into a new layer.
    pub(super) async fn write(
        &self,
        parent: &Snapshot,
        copy: &CopyFiles,
        sources: Vec<Selected>,
        progress: &Progress,
    ) -> Result<Draft, BuildError> {
        let (cache, job) = (&self.build.cache, &self.build.job);
        let record = uploads::record(cache, &job.options.stack).await?;
        for source in &sources {
            if let Origin::Client(context, _) = &source.origin {
                let upload = Upload { client: &job.client, cache, record: &record, context, progress };
                upload.run(source.selection.clone(), source.digests.clone()).await?;
            }
        }
        let (draft, layers, copy, cancel) =
            (cache.draft()?, parent.layers.clone(), copy.clone(), self.build.cancel.clone());
        blocking(move || {
            let uploaded = record.data();
            let openers = Vec::from_iter(sources.iter().map(|source| {
                let tree = match &source.origin {
                    Origin::Layers(snapshot) => Some(LayeredTree::new(snapshot.layers.clone())),
                    Origin::Client(..) => None,
                };
                let uploaded = &uploaded;
                move |index: usize, entry: &Entry| match &tree {
                    Some(tree) => tree.open(entry),
                    None => File::open(uploads::path(uploaded, &source.digests[index])),
                }
            }));
            let inputs = sources.iter().zip(&openers);
            let inputs = inputs.map(|(source, open)| Input {
                selection: &source.selection,
                open,
                unpack: source.unpack,
            });
            files::copy(&layers, &draft.data, &copy, &Vec::from_iter(inputs), &cancel)
                .map_err(BuildError::other)?;
            Ok(draft)
        })
        .await
    }
}

/// Blocks.
fn hash_files(
    tree: &LayeredTree,
    selection: &Selection,
    cancel: &CancellationToken,
) -> Result<Vec<FileDigest>, BuildError> {
    let hash = |entry| {
        if cancel.is_cancelled() {
            return Err(BuildError::Canceled);
        }
        let mut hasher = IoWrapper(Sha256::new());
        tree.open(entry).and_then(|mut file| io::copy(&mut file, &mut hasher)).map_err(BuildError::other)?;
        Ok(hasher.0.finalize().into())
    };
    selection.files().map(hash).collect()
}

/// Returns the options of a `COPY` without flags.
pub(super) fn plain_copy(destination: &str) -> CopyFiles {
    CopyFiles {
        from: Source::Scratch,
        sources: Vec::new(),
        destination: destination.to_owned(),
        chown: None,
        chmod: None,
        is_linked: false,
        keeps_parents: false,
        excludes: Vec::new(),
    }
}
