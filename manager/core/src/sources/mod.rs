//! The sources of stacks: a followed Git repository or a stored Compose file, and variables.
//!
//! | Module | Decides |
//! | --- | --- |
//! | `settings` | what following, syncing and a change of variables store |
//! | `env_files` | which files a stack's variables came from |
//! | [`renderings`] | whether a run has something to deploy |
//! | [`previews`] | which branches have a preview |
//! | `deployments` | what a deployment or rollback does to a source, and what a run may deploy |
//! | [`schedule`] | when a repository is fetched |
//! | [`runs`] | when a run starts and ends |
//! | `output` | what is kept of a run's output |
//! | `view` | what a user sees |

mod deployments;
mod env_files;
mod output;
pub mod previews;
pub mod renderings;
pub mod runs;
pub mod schedule;
mod settings;
#[cfg(test)]
mod tests;
mod view;

pub use deployments::{deployed, rolled_back};
pub use output::OutputBuffer;
pub use settings::{Edit, Generated, answer, confirm_run, edit, follow, sync, unfollow};
pub use view::{list, stack_of_webhook, version, view};

use crate::state::{Change, State, records::sources::Source};
use proto::model::{
    Name, User,
    git::GitUrlError,
    variables::{STORED_BYTES_MAX, VariablesError},
};

const SOURCES_MAX: usize = 1_000;

/// The reason why a request about a source is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum SourceError {
    #[error("the cluster has reached the limit of {SOURCES_MAX} stack sources: remove unused stacks")]
    TooMany,
    #[error("stack {0} is outside your stacks")]
    OutOfScope(Name),
    #[error("only an admin may choose the user of runs: omit --user, or ask an admin")]
    UserNeedsAdmin,
    #[error("stack {0} is deployed as user {1}, so only an admin may change its source and variables")]
    ChangeNeedsAdmin(Name, Name),
    #[error(
        "an operator has set variables of stack {0}, which would get the permissions of --user: set them again with --env-file, \
         or run `shoal stack env rm {0} {1}`"
    )]
    UntrustedVariables(Name, String),
    #[error("user {0:?} is not an operator of stack {1}: see `shoal user ls`")]
    UnfitUser(String, Name),
    #[error("cannot take images from {0:?}: name another one of your stacks, from `shoal stack ls`")]
    NoImageStack(String),
    #[error(transparent)]
    Url(#[from] GitUrlError),
    #[error(transparent)]
    Variables(#[from] VariablesError),
    #[error("{0}")]
    Invalid(&'static str),
    #[error("the Compose file exceeds the limit of {} KiB: use `shoal stack deploy`", STORED_BYTES_MAX >> 10)]
    TextTooLarge,
    #[error("stack {0} has no variable {1:?}: see `shoal stack env ls {0}`")]
    NoVariable(Name, String),
    #[error("stack {0} follows no repository: run `shoal stack follow {0} URL`")]
    NotFollowing(Name),
    #[error("stack {0} follows a repository: push the change there, or run `shoal stack unfollow {0}` first")]
    Following(Name),
    #[error("stack {0} is being removed: try again when it is gone")]
    Removing(Name),
    #[error("stack {0} has changed since its file was read: open the stack's page, and edit it again")]
    Changed(Name),
    #[error("run {1} of stack {0} no longer awaits a confirmation: see `shoal stack source {0}`")]
    StaleQuestion(Name, u64),
    #[error("stack {0} already has a stored file or variables: enter its name, or edit it from its page")]
    Unnamed(Name),
    #[error("a restored cluster deploys nothing until it leaves standby: run `shoal swarm backup resume`")]
    Standby,
    #[error("the caller's access ended during the deployment, so nothing has changed")]
    Revoked,
    #[error(
        "the Compose files have no service, so nothing was deployed: to remove the stack, run `shoal stack rm {0}`"
    )]
    NoServices(Name),
    #[error(
        "the first run would remove {1} from stack {0}: repeat `shoal stack follow`, and add the --profile that has them, or \
         --force to remove them"
    )]
    FirstPrune(Name, String),
    #[error(
        "release {1} of this version has failed at service {2}, and is not repeated: push a fix, or run `shoal stack sync {0}`"
    )]
    ReleaseFailed(Name, u64, Name),
    #[error(
        "a user has rolled this version back, so it is not deployed again: push a fix, or run `shoal stack sync {0}`"
    )]
    Rejected(Name),
    #[error(
        "stack {0} is the preview of a branch, and goes with it: push there, use another name, or run `shoal stack unfollow {0}` first"
    )]
    IsPreview(Name),
    #[error("{0} creates previews, and is no stack: use another name, or pass --branches with the name {1}")]
    IsTemplate(Name, Name),
    #[error("the previews' settings would be stored as {0}, which is a stack: use another name")]
    TemplateTaken(Name),
    #[error("previews of {0} need access to all stacks that match `{0}-*`: ask an admin")]
    PreviewsOutOfScope(Name),
    #[error(
        "no pattern matches the branches of {0}: add theirs, or pass --force to remove them with their volumes"
    )]
    DropsPreviews(String),
    #[error(
        "{0} has previews, which would go with it: to remove them with their data, run `shoal stack rm --volumes {0}`"
    )]
    HasPreviews(Name),
}

/// Returns a copy of a stack's source for a user to change; an empty one if there is none. A `user` of `None` is root.
pub fn open(state: &State, user: Option<&User>, stack: &Name) -> Result<Source, SourceError> {
    if !is_visible(user, stack) {
        return Err(SourceError::OutOfScope(stack.clone()));
    }
    if state.stack_named(stack).is_some_and(|it| it.removing) {
        return Err(SourceError::Removing(stack.clone()));
    }
    match state.source(stack) {
        Some(source) => {
            source.template.iter().try_for_each(|it| previews::check_scope(user, &it.prefix))?;
            Ok(source.clone())
        }
        None if state.sources().len() >= SOURCES_MAX => Err(SourceError::TooMany),
        None => Ok(Source::default()),
    }
}

/// Returns the change that stores a source. It is stale if the source has changed since it was read.
pub fn store(state: &State, stack: &Name, source: Source) -> Change {
    let is_needed = source.repository.is_some()
        || source.text.is_some()
        || !source.variables.0.is_empty()
        || (source.operator.is_some() && state.stack_named(stack).is_some());
    let revision = source.revision;
    Change::SetSource { stack: stack.clone(), revision, source: is_needed.then(|| Box::new(source)) }
}

/// Returns whether a stack is within a user's scope.
pub fn is_visible(user: Option<&User>, stack: &Name) -> bool {
    user.is_none_or(|user| user.stacks.is_empty() || user.has_stack(stack.as_str()))
}
