//! Sources outside the client: URLs and Git repositories. One without a checksum is fetched for every build.

use super::run::with_output;
use crate::{
    BuildError, Progress,
    fetch::Fetcher,
    files,
    solve::{Build, Snapshot, report},
};
use build_core::{cache::Key, planner, remote};
use proto::blocking;
use std::fs;
use tokio::sync::mpsc;
use worker::BuildOutput;

impl Build {
    fn fetcher(&self, output: mpsc::Sender<BuildOutput>) -> Fetcher {
        Fetcher {
            runner: self.job.runner.clone(),
            settings: self.settings.clone(),
            network: self.network,
            proxy_env: planner::proxy_env(&self.job.options.build_args.clone().into_iter().collect()),
            output,
            cancel: self.cancel.clone(),
        }
    }

    /// Returns a file system with the download as its only file, and the name of that file.
    pub(super) async fn download(
        &self,
        url: &str,
        checksum: Option<&str>,
        progress: &Progress,
    ) -> Result<(Snapshot, String), BuildError> {
        let create = with_output(progress, |output| async move {
            let draft = self.cache.draft()?;
            self.fetcher(output).download(url, checksum, &draft.data).await.map_err(BuildError::other)?;
            Ok(draft)
        });
        let key = Key::new("download", &self.job.options.stack).and(url).and(checksum.unwrap_or_default());
        let (lease, _) = self.layer(key, &remote::redact(url), checksum.is_some(), create).await?;
        let file = fs::read_dir(lease.data()).and_then(|mut files| files.next().transpose());
        let name =
            file.map_err(BuildError::at(lease.data()))?.map(|file| file.file_name()).unwrap_or_default();
        Ok((Snapshot::default().with(lease), name.to_string_lossy().into_owned()))
    }

    pub(super) async fn checkout(
        &self,
        url: &str,
        checksum: Option<&str>,
        keeps_git_dir: bool,
        progress: &Progress,
    ) -> Result<Snapshot, BuildError> {
        let create = with_output(progress, |output| async move {
            let draft = self.cache.draft()?;
            self.fetcher(output)
                .git(url, checksum, keeps_git_dir, &draft.data)
                .await
                .map_err(BuildError::other)?;
            Ok(draft)
        });
        let key = Key::new("git", &self.job.options.stack).and(url).and(checksum.unwrap_or_default());
        let key = key.and([u8::from(keeps_git_dir)]);
        let (lease, _) = self.layer(key, &remote::redact(url), checksum.is_some(), create).await?;
        Ok(Snapshot::default().with(lease))
    }

    /// Returns a context that is a Git repository or the URL of an archive.
    pub(crate) async fn remote_context(&self, name: &str, url: &str) -> Result<&Snapshot, BuildError> {
        let fetch = || async {
            let progress = self.job.client.step(format!("loading context {}", remote::redact(url))).await;
            let fetched = self.fetch_context(url, &progress).await;
            // The step that needs the context fails with this error, and cancels the others.
            let fetched = fetched
                .map_err(|error| if self.cancel.is_cancelled() { BuildError::Canceled } else { error });
            report(progress, fetched.map(|snapshot| (snapshot, false))).await
        };
        self.remote_contexts[name].get_or_try_init(fetch).await
    }

    async fn fetch_context(&self, url: &str, progress: &Progress) -> Result<Snapshot, BuildError> {
        if remote::is_git_url(url) {
            let git = remote::GitUrl::parse(url).map_err(BuildError::Invalid)?;
            let argument = self.job.options.build_args.get(remote::KEEP_GIT_DIR_ARG);
            let default =
                remote::keeps_git_dir(argument.map_or("", String::as_str)).map_err(BuildError::Invalid)?;
            return self
                .checkout(&git.url, git.checksum.as_deref(), git.keeps_git_dir.unwrap_or(default), progress)
                .await;
        }
        let (download, name) = self.download(url, None, progress).await?;
        let (draft, cancel, shown) = (self.cache.draft()?, self.cancel.clone(), remote::redact(url));
        let create = blocking(move || {
            let file = download.layers[0].join(name);
            // As with Docker, any other file is the Dockerfile of an otherwise empty context.
            if !files::extract(&file, &draft.data, &cancel).map_err(BuildError::other)? {
                fs::hard_link(&file, draft.data.join("Dockerfile")).map_err(BuildError::at(&file))?;
            }
            drop(download);
            Ok(draft)
        });
        let (lease, _) =
            self.layer(Key::new("context", &self.job.options.stack).and(url), &shown, false, create).await?;
        Ok(Snapshot::default().with(lease))
    }
}
