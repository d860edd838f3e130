//! The stored form of stacks' sources. Needs feature level 14.

use proto::model::{
    Name, Timestamp, TokenDigest, User,
    git::{GitCredentials, GitUrl},
    variables::{EnvFile, Variables},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The sources by stack name. A source can exist before its stack does.
pub type Sources = BTreeMap<Name, Arc<Source>>;

/// What the cluster needs to deploy a stack by itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    /// The state's version at its last change; 0 if it is not stored.
    pub revision: u64,
    /// The values for interpolation.
    pub variables: Variables,
    /// The Compose file. With a repository, it is only a copy for display.
    pub text: Option<String>,
    /// The repository that the stack follows.
    pub repository: Option<Repository>,
    /// Whether a manual deployment or rollback has replaced what the source deployed.
    pub is_suspended: bool,
    /// The default user of runs, which has no token. It outlives the repository, so that a running release can finish.
    pub operator: Option<User>,
    /// The variables whose values a user other than an admin has set.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub untrusted_variables: BTreeSet<String>,
    /// The variables that a user has removed since the last deployment from the source.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub removed_variables: BTreeSet<String>,
    /// The files that variables were stored from, the oldest first. Needs feature level 15, like the following fields.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub env_files: Vec<EnvFile>,
    /// The Compose file from before the stack followed a repository, until a run has succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced_text: Option<String>,
    /// What a run has last deployed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rendering: Option<Rendering>,
    /// Set if it creates previews, instead of a stack of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template: Option<Template>,
    /// Set if a template has created it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preview: Option<Preview>,
}

/// The identity of what a run has deployed. The first three fields are those of [`proto::wire::Rendering`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rendering {
    /// The digest of everything.
    pub digest: String,
    /// The digest of what does not depend on variables.
    pub files_digest: String,
    /// The images that the files name, by service.
    pub images: BTreeMap<String, String>,
    /// The last commit that had it.
    pub commit: String,
    /// The release that the run has started.
    pub release: Option<u64>,
    /// Whether a user has rolled it back.
    pub is_rejected: bool,
}

/// The settings of a repository's previews, and its branches.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Template {
    /// The start of the previews' names, without the `-`.
    pub prefix: Name,
    /// The patterns of the branches.
    pub patterns: Vec<String>,
    /// The most previews at a time.
    pub max: u32,
    /// How long a preview lives after its last run.
    pub ttl_ms: u64,
    /// `--yes`, for all runs.
    pub is_confirmed: bool,
    /// Counts the changes of settings and variables.
    pub generation: u64,
    /// The matching branches of the last successful listing.
    pub branches: BTreeMap<String, Branch>,
    /// The names of its previews, while they exist or have left data.
    pub names: BTreeSet<Name>,
}

/// A branch that matches a template.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Branch {
    /// Its head.
    pub commit: String,
    /// When the head was first listed, unless it has had a preview.
    pub waits_since: Option<Timestamp>,
}

/// The origin of a preview.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Preview {
    /// The name of the template's source.
    pub template: Name,
    /// Its branch.
    pub branch: String,
    /// The [`Template::generation`] whose settings it has.
    pub generation: u64,
    /// When it was created.
    pub created_at: Timestamp,
}

/// A followed repository.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Repository {
    /// Its location.
    pub url: GitUrl,
    /// The credentials for it and its submodules.
    pub credentials: GitCredentials,
    /// The public half of the SSH key, if the cluster generated that.
    pub deploy_key: String,
    /// The last segment of the webhook's path.
    pub webhook: String,
    /// The Compose files; empty for the default ones.
    pub files: Vec<String>,
    /// The active profiles.
    pub profiles: Vec<String>,
    /// The stack whose last release provides the images. Needs feature level 15.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub images_from: Option<Name>,
    /// The cluster's user whose permissions runs have, in place of [`Source::operator`].
    pub user: Option<Name>,
    /// Whether a run may remove services. It is set by `--force`, and by the first accepted deployment.
    pub may_prune: bool,
    /// The next run, if it is due whatever the commit is.
    pub request: Option<RunRequest>,
    /// Set while fetches fail.
    pub fetch_failure: Option<FetchFailure>,
    /// Oldest first. Only the last one can be running.
    pub runs: Vec<Run>,
}

/// The reason for a run, and its options.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunRequest {
    /// The reason.
    pub trigger: Trigger,
    /// `--overwrite-project-files`.
    pub overwrites_project_files: bool,
    /// `--yes`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_confirmed: bool,
    /// Whether a user confirmed what the previous run asked. That holds only for the same commit.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub confirms_previous: bool,
}

impl RunRequest {
    /// Returns a request without options.
    pub fn new(trigger: Trigger) -> Self {
        Self { trigger, overwrites_project_files: false, is_confirmed: false, confirms_previous: false }
    }
}

/// What starts a run. Of several pending ones, the greatest counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Trigger {
    /// The reference has moved.
    Commit,
    /// A variable has changed.
    Variables,
    /// `stack follow`.
    Follow,
    /// `stack sync`, which also resolves unchanged image tags.
    Sync,
}

/// Consecutive failures to fetch a repository.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FetchFailure {
    /// The time of the first.
    pub since: Timestamp,
    /// The cause of the last.
    pub reason: String,
    /// Whether the last was fetched, but its run waits for [`Repository::images_from`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_images: bool,
}

/// One deployment of a commit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    /// Its number, from 1.
    pub number: u64,
    /// Its reason and options.
    pub request: RunRequest,
    /// The commit.
    pub commit: String,
    /// The first line of the commit's message.
    pub subject: String,
    /// The start of its last attempt.
    pub started_at: Timestamp,
    /// The release that it has started.
    pub release: Option<u64>,
    /// Its state.
    pub state: RunState,
    /// Whether it failed only because nobody confirmed its effects.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_confirmation: bool,
    /// The end of its output, once it has ended.
    pub output: RunOutput,
}

/// The state of a run, with the time at which it ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunState {
    /// Its RPCs authenticate with this digest, for which no token is known.
    Running(TokenDigest),
    /// The commit is deployed.
    Succeeded(Timestamp),
    /// The output has the cause.
    Failed(Timestamp),
    /// A user has changed the stack or its source.
    Canceled(Timestamp),
}

/// The last whole lines of a run's output, without the contents of secrets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunOutput {
    /// The number of bytes that were dropped before `text`.
    pub offset: u64,
    /// The lines.
    pub text: String,
}

impl Run {
    /// Returns whether it has ended with success.
    pub fn has_succeeded(&self) -> bool {
        matches!(self.state, RunState::Succeeded(_))
    }
}

impl Source {
    /// Returns the unfinished run.
    pub fn running(&self) -> Option<&Run> {
        self.repository.as_ref()?.runs.last().filter(|run| matches!(run.state, RunState::Running(_)))
    }
}
