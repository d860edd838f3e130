//! Users' changes to a source.

use super::{SourceError, env_files, is_visible, open, previews, runs, version};
use crate::state::{
    State,
    records::sources::{Repository, RunRequest, Source, Trigger},
};
use proto::{
    model::{
        Name, PersonId, Timestamp, TokenDigest, User, UserRole,
        git::{GitCredentials, GitUrl, GitUrlError, Transport},
        variables::Variables,
    },
    wire::{EnvFile, FollowStackRequest},
};
use std::collections::BTreeSet;

/// The user's name in the history and the audit log.
const OPERATOR: &str = "git";
const CREDENTIAL_BYTES_MAX: usize = 64 << 10;
const LIST_MAX: usize = 32;
const ITEM_BYTES_MAX: usize = 255;
/// The Base64 of the header of an OpenSSH private key with the cipher `none`.
const UNENCRYPTED_OPENSSH: &str = "b3BlbnNzaC1rZXktdjEAAAAABG5vbmU";

/// Random values for a source that lacks them.
pub struct Generated {
    /// The ID of its operator.
    pub operator: PersonId,
    /// The secret of its webhook.
    pub webhook: String,
    /// A private SSH key.
    pub ssh_key: String,
    /// The public half of that key.
    pub deploy_key: String,
}

/// Makes a stack follow a repository. Credentials stay only while the remote does, so they never reach another server.
pub fn follow(
    state: &State,
    user: Option<&User>,
    stack: &Name,
    request: &FollowStackRequest,
    generated: &Generated,
    now: Timestamp,
) -> Result<Source, SourceError> {
    let mut source = open_for_edit(state, user, stack)?;
    check_active(state)?;
    let url: GitUrl = request.url.parse()?;
    check_lists(request)?;
    if !request.version.is_empty() && request.version != version(state, stack) {
        return Err(SourceError::Changed(stack.clone()));
    }
    match &request.previews {
        Some(options) => {
            source.template = Some(previews::configure(state, user, stack, &source, request, options)?)
        }
        None => check_ordinary(stack, &source)?,
    }
    if source.repository.is_none() && source.text.is_some() {
        if !state.has_previews() {
            return Err(SourceError::Invalid(
                "the stack's stored file can be kept only after a final upgrade: run `shoal swarm upgrade --finalize`",
            ));
        }
        source.replaced_text = source.text.take();
    }
    let set = Variables::from_iter(&request.variables);
    change_variables(state, user, stack, &mut source, &set, &[], &request.env_files)?;
    let run_user = chosen_user(state, user, stack, &request.user)?;
    let images_from = image_stack(state, user, stack, &request.images_from)?;
    if run_user.is_some() && !source.untrusted_variables.is_empty() {
        let names = Vec::from_iter(source.untrusted_variables).join(" ");
        return Err(SourceError::UntrustedVariables(stack.clone(), names));
    }
    runs::cancel(&mut source, now);
    let mut old = source.repository.take();
    let runs = old.as_mut().map(|old| std::mem::take(&mut old.runs)).unwrap_or_default();
    let same = old.filter(|old| old.url.remote == url.remote);
    let (mut credentials, mut deploy_key, webhook) = match same {
        Some(old) => (old.credentials, old.deploy_key, old.webhook),
        None => (GitCredentials::default(), String::new(), generated.webhook.clone()),
    };
    set_credentials(&mut credentials, &url, request)?;
    if !request.ssh_key.is_empty() {
        deploy_key.clear();
    } else if url.parts().transport == Transport::Ssh && credentials.ssh_key.is_empty() {
        (credentials.ssh_key, deploy_key) = (generated.ssh_key.clone(), generated.deploy_key.clone());
    }
    source.repository = Some(Repository {
        url,
        credentials,
        deploy_key,
        webhook,
        files: request.files.clone(),
        profiles: request.profiles.clone(),
        images_from: images_from.clone(),
        user: run_user,
        may_prune: request.force,
        request: None,
        fetch_failure: None,
        runs,
    });
    let operator = source.operator.get_or_insert_with(|| operator(generated.operator, stack, now));
    operator.stacks = images_from.into_iter().chain([stack.clone()]).collect();
    source.is_suspended = false;
    request_run(&mut source, Trigger::Follow, false);
    confirm_run(state, source, request.is_confirmed)
}

/// Rejects a preview or a template, whose stacks only the cluster deploys.
pub(super) fn check_ordinary(stack: &Name, source: &Source) -> Result<(), SourceError> {
    match (&source.preview, &source.template) {
        (Some(_), _) => Err(SourceError::IsPreview(stack.clone())),
        (_, Some(template)) => Err(SourceError::IsTemplate(stack.clone(), template.prefix.clone())),
        (None, None) => Ok(()),
    }
}

/// Ends following, and cancels a run. The variables stay, and a file that no run has replaced returns.
pub fn unfollow(state: &State, user: Option<&User>, stack: &Name) -> Result<Source, SourceError> {
    open_followed(state, user, stack)?;
    previews::check_removal(state, user, stack, false)?;
    let mut source = previews::with_inherited(state, open_for_edit(state, user, stack)?);
    source.text = source.replaced_text.take();
    // A run that failed later may have changed the stack.
    source.is_suspended = source.rendering.take().is_some() && source.text.is_some();
    Ok(Source { repository: None, template: None, preview: None, ..source })
}

/// Requests a run, and resumes a suspended source.
pub fn sync(
    state: &State,
    user: Option<&User>,
    stack: &Name,
    overwrites_project_files: bool,
) -> Result<Source, SourceError> {
    let mut source = Source { is_suspended: false, ..open_followed(state, user, stack)? };
    check_active(state)?;
    request_run(&mut source, Trigger::Sync, overwrites_project_files);
    Ok(source)
}

/// Requests that the last run is repeated, with a confirmation of what it asked.
pub fn answer(state: &State, user: Option<&User>, stack: &Name, number: u64) -> Result<Source, SourceError> {
    let mut source = open_followed(state, user, stack)?;
    check_active(state)?;
    let stale = || SourceError::StaleQuestion(stack.clone(), number);
    let repository = source
        .repository
        .as_mut()
        .filter(|it| it.request.is_none() && !source.is_suspended)
        .ok_or_else(stale)?;
    let run = repository
        .runs
        .last()
        .filter(|run| run.number == number && run.needs_confirmation)
        .ok_or_else(stale)?;
    repository.request = Some(RunRequest { is_confirmed: false, confirms_previous: true, ..run.request });
    repository.fetch_failure = None;
    Ok(source)
}

/// The result of a change of variables.
pub struct Edit {
    /// The source with the new variables. It has a requested run if it follows a repository, and is not suspended.
    pub source: Source,
    /// A line for each changed variable, without values.
    pub changes: Vec<String>,
}

/// Sets and removes variables.
pub fn edit(
    state: &State,
    user: Option<&User>,
    stack: &Name,
    set: &Variables,
    unset: &[String],
    files: &[EnvFile],
) -> Result<Edit, SourceError> {
    let mut source = open_for_edit(state, user, stack)?;
    let old = source.variables.clone();
    change_variables(state, user, stack, &mut source, set, unset, files)?;
    let line = |name: &String| {
        let sign = match (old.0.get(name), source.variables.0.get(name)) {
            (before, after) if before == after => return None,
            (None, _) => '+',
            (_, None) => '-',
            _ => '~',
        };
        Some(format!("{sign} variable {name}"))
    };
    let names: BTreeSet<&String> = set.0.keys().chain(unset).collect();
    let changes: Vec<String> = names.into_iter().filter_map(line).collect();
    if !source.is_suspended {
        request_run(&mut source, Trigger::Variables, false);
    }
    Ok(Edit { source, changes })
}

fn open_followed(state: &State, user: Option<&User>, stack: &Name) -> Result<Source, SourceError> {
    let source = open(state, user, stack)?;
    if source.repository.is_some() { Ok(source) } else { Err(SourceError::NotFollowing(stack.clone())) }
}

/// Variables and the URL decide what a run deploys, so changing them grants the permissions of its user.
fn open_for_edit(state: &State, user: Option<&User>, stack: &Name) -> Result<Source, SourceError> {
    let source = open(state, user, stack)?;
    // Its runs may use that stack too.
    if let Some(other) = source
        .repository
        .as_ref()
        .and_then(|it| it.images_from.as_ref())
        .filter(|it| !super::is_visible(user, it))
    {
        return Err(SourceError::OutOfScope(other.clone()));
    }
    match source.repository.as_ref().and_then(|repository| repository.user.clone()) {
        Some(name) if !is_admin(user) => Err(SourceError::ChangeNeedsAdmin(stack.clone(), name)),
        _ => Ok(source),
    }
}

/// Validates the stack that provides the images, if one is named.
fn image_stack(
    state: &State,
    user: Option<&User>,
    stack: &Name,
    name: &str,
) -> Result<Option<Name>, SourceError> {
    if name.is_empty() {
        return Ok(None);
    }
    if !state.has_gradual_releases() {
        return Err(SourceError::Invalid(
            "--images-from needs a final upgrade: run `shoal swarm upgrade --finalize`",
        ));
    }
    let exists = |it: &Name| state.stack_named(it).is_some() || state.source(it).is_some();
    let other = name.parse().ok().filter(|it| it != stack && super::is_visible(user, it) && exists(it));
    other.map(Some).ok_or_else(|| SourceError::NoImageStack(name.to_owned()))
}

fn is_admin(user: Option<&User>) -> bool {
    user.is_none_or(|user| user.level == UserRole::Admin)
}

fn check_active(state: &State) -> Result<(), SourceError> {
    if state.backups().is_standby { Err(SourceError::Standby) } else { Ok(()) }
}

/// Merges a request with a pending one. The failure is cleared, so that the client sees the outcome of a new fetch.
fn request_run(source: &mut Source, trigger: Trigger, overwrites_project_files: bool) {
    let Some(repository) = &mut source.repository else { return };
    if let Some(template) = source.template.as_mut().filter(|_| trigger != Trigger::Sync) {
        template.generation += 1;
    }
    let request = repository.request.get_or_insert(RunRequest::new(trigger));
    // This change was not part of the question.
    request.confirms_previous = false;
    request.trigger = request.trigger.max(trigger);
    request.overwrites_project_files |= overwrites_project_files;
    repository.fetch_failure = None;
}

/// Lets the requested run confirm the questions of its deployment, if `is_confirmed`.
pub fn confirm_run(state: &State, mut source: Source, is_confirmed: bool) -> Result<Source, SourceError> {
    if let Some(request) =
        source.repository.as_mut().and_then(|it| it.request.as_mut()).filter(|_| is_confirmed)
    {
        if !state.has_private_defaults() {
            return Err(SourceError::Invalid(
                "a run can be confirmed only after `shoal swarm upgrade --finalize`",
            ));
        }
        request.is_confirmed = true;
    }
    Ok(source)
}

/// Sets and removes variables, and records who did.
pub(super) fn change_variables(
    state: &State,
    user: Option<&User>,
    stack: &Name,
    source: &mut Source,
    set: &Variables,
    unset: &[String],
    files: &[EnvFile],
) -> Result<(), SourceError> {
    if let Some(name) = unset.iter().find(|name| !source.variables.0.contains_key(*name)) {
        return Err(SourceError::NoVariable(stack.clone(), name.chars().take(80).collect()));
    }
    source.variables.0.retain(|name, _| !unset.contains(name));
    source.variables.0.extend(set.0.clone());
    source.variables.check()?;
    if state.has_previews() {
        env_files::change(source, set, unset, files)?;
    }
    if state.has_private_defaults() {
        source.untrusted_variables.retain(|name| !unset.contains(name) && !set.0.contains_key(name));
        source.untrusted_variables.extend(set.0.keys().filter(|_| !is_admin(user)).cloned());
        let was_used =
            |name: &String| state.stack_named(stack).is_some_and(|it| it.spec.variables.set.contains(name));
        source.removed_variables.extend(unset.iter().chain(set.0.keys()).cloned());
        source
            .removed_variables
            .retain(|name| was_used(name) && set.0.get(name).is_none_or(String::is_empty));
    }
    Ok(())
}

fn check_lists(request: &FollowStackRequest) -> Result<(), SourceError> {
    let is_item = |it: &String| (1..=ITEM_BYTES_MAX).contains(&it.len()) && !it.contains(char::is_control);
    if [&request.files, &request.profiles]
        .iter()
        .any(|list| list.len() > LIST_MAX || !list.iter().all(is_item))
    {
        return Err(SourceError::Invalid(
            "specify at most 32 files and 32 profiles, each with 1 to 255 characters",
        ));
    }
    if request.files.iter().any(|file| file == "-" || file.starts_with('/')) {
        return Err(SourceError::Invalid(
            "a Compose file must be in the repository: specify a relative path",
        ));
    }
    Ok(())
}

fn set_credentials(
    credentials: &mut GitCredentials,
    url: &GitUrl,
    request: &FollowStackRequest,
) -> Result<(), SourceError> {
    let FollowStackRequest { password, ssh_key, ca_pem, .. } = request;
    let remote = url.parts();
    if remote.transport == Transport::Http && !password.is_empty() {
        return Err(GitUrlError::Unencrypted.into());
    }
    let is_key = ssh_key.contains("PRIVATE KEY-----")
        && !ssh_key.contains("ENCRYPTED")
        && (!ssh_key.contains("OPENSSH") || ssh_key.contains(UNENCRYPTED_OPENSSH));
    let rules = [
        (
            [password, ssh_key, ca_pem].iter().all(|it| it.len() <= CREDENTIAL_BYTES_MAX),
            "a password, key or CA file exceeds the limit of 64 KiB: check that it is the right one",
        ),
        (
            remote.transport == Transport::Https || (password.is_empty() && ca_pem.is_empty()),
            "a password or CA file needs an https:// URL: omit it, or change the URL",
        ),
        (
            remote.transport == Transport::Ssh || (ssh_key.is_empty() && !request.reset_host_keys),
            "an SSH key or host key needs an SSH URL: omit the option, or change the URL",
        ),
        (!password.contains(char::is_control), "the password must be one line"),
        (
            ssh_key.is_empty() || is_key,
            "the SSH key must be a private key without a passphrase: create one with `ssh-keygen -t ed25519 -N ''`",
        ),
        (
            ca_pem.is_empty() || ca_pem.contains("-----BEGIN CERTIFICATE-----"),
            "the CA file has no certificate: specify one in PEM format",
        ),
        // A token in the place of the user would be shown to viewers.
        (
            remote.transport != Transport::Https
                || remote.user.is_empty()
                || !(password.is_empty() && credentials.password.is_empty()),
            "the URL has a user, but there is no password: pass the password or token with --password-stdin",
        ),
    ];
    if let Some((_, message)) = rules.into_iter().find(|(holds, _)| !holds) {
        return Err(SourceError::Invalid(message));
    }
    if !password.is_empty() {
        credentials.password.clone_from(password);
    }
    if !ca_pem.is_empty() {
        credentials.ca_pem.clone_from(ca_pem);
    }
    if !ssh_key.is_empty() {
        // OpenSSH rejects a key with carriage returns, or without a final newline.
        credentials.ssh_key = ssh_key.trim().replace('\r', "") + "\n";
    }
    if request.reset_host_keys {
        credentials.known_hosts.clear();
    }
    Ok(())
}

fn chosen_user(
    state: &State,
    caller: Option<&User>,
    stack: &Name,
    name: &str,
) -> Result<Option<Name>, SourceError> {
    if name.is_empty() {
        return Ok(None);
    }
    if !is_admin(caller) {
        return Err(SourceError::UserNeedsAdmin);
    }
    let mut users = state.cluster().into_iter().flat_map(|cluster| cluster.people.values());
    match users.find(|user| user.name.as_str() == name) {
        Some(user) if user.level >= UserRole::Operator && is_visible(Some(user), stack) => {
            Ok(Some(user.name.clone()))
        }
        _ => Err(SourceError::UnfitUser(name.chars().take(80).collect(), stack.clone())),
    }
}

pub(super) fn operator(id: PersonId, stack: &Name, now: Timestamp) -> User {
    User {
        id,
        name: OPERATOR.parse().expect("the name is valid"),
        level: UserRole::Operator,
        stacks: [stack.clone()].into(),
        token: TokenDigest([0; 32]),
        created_at: now,
        stack_prefixes: BTreeSet::new(),
        expiry: None,
    }
}
