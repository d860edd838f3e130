//! A preview for each branch.
//!
//! A template is a source without a stack. The leader only lists its repository's branches, and [`decide`] derives the previews
//! from that list. Each is an ordinary source that follows one branch, whose stack has a TTL.

use super::{SOURCES_MAX, SourceError, settings, store};
use crate::{
    queries::ownership::{has_left_data, is_known_stack},
    requests::{stack::remove_source, ttl},
    state::{
        State, Transaction,
        records::sources::{Branch, Preview, Repository, RunRequest, Source, Template, Trigger},
    },
};
use proto::{
    model::{
        IdSource, Name, Timestamp, User,
        git::{GitUrl, parse_fragment},
    },
    wire::{FollowStackRequest, PreviewOptions},
};
use sha2::{Digest, Sha256};
use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

const COUNT_DEFAULT: u32 = 10;
const COUNT_MAX: u32 = 100;
const TTL_DEFAULT_MS: u64 = 7 * 86_400_000;
const BRANCHES_MAX: usize = 1_000;
const BRANCH_BYTES_MAX: usize = 255;
const PATTERNS_MAX: usize = 32;
const PREFIX_CHARS_MAX: usize = 40;
/// A DNS label, less the digest that makes a name unique.
const NAME_CHARS_MAX: usize = 56;
const SUFFIX: &str = "-previews";

/// Returns the name of the source that has the settings of a stack's previews.
pub fn template_name(prefix: &str) -> Result<Name, SourceError> {
    let name = Name::short(&format!("{prefix}{SUFFIX}")).ok().filter(|_| prefix.len() <= PREFIX_CHARS_MAX);
    name.ok_or(SourceError::Invalid("the name of previews has at most 40 letters, digits, `-` and `_`"))
}

/// Requires access to every stack that a template can create.
pub(super) fn check_scope(user: Option<&User>, prefix: &Name) -> Result<(), SourceError> {
    let start = format!("{prefix}-");
    let covers = |user: &User| user.stack_prefixes.iter().any(|it| start.starts_with(it.as_str()));
    let is_allowed = user.is_none_or(|user| user.stacks.is_empty() || covers(user));
    if is_allowed { Ok(()) } else { Err(SourceError::PreviewsOutOfScope(prefix.clone())) }
}

/// Returns the template that a request asks for, with the branches of the present one.
pub(super) fn configure(
    state: &State,
    user: Option<&User>,
    stack: &Name,
    source: &Source,
    request: &FollowStackRequest,
    options: &PreviewOptions,
) -> Result<Template, SourceError> {
    let prefix = stack.as_str().strip_suffix(SUFFIX).and_then(|it| it.parse::<Name>().ok());
    let prefix = prefix.ok_or(SourceError::Invalid("the name of previews ends with a letter or a digit"))?;
    check_scope(user, &prefix)?;
    let has_own_source = source.template.is_none() && (source.repository.is_some() || source.text.is_some());
    if has_own_source || state.stack_named(stack).is_some() {
        return Err(SourceError::TemplateTaken(stack.clone()));
    }
    let is_pattern = |it: &String| is_branch(&it.replace('*', "x")) && !it.starts_with("refs/");
    let rules = [
        (state.has_previews(), "--branches needs a final upgrade: run `shoal swarm upgrade --finalize`"),
        (
            (1..=PATTERNS_MAX).contains(&options.branches.len()) && options.branches.iter().all(is_pattern),
            "specify 1 to 32 patterns of branches, such as `feature/*`, in which only `*` is special",
        ),
        (options.max <= COUNT_MAX, "a repository can have at most 100 previews: lower --max-previews"),
        (
            request.url.parse::<GitUrl>()?.reference == "HEAD",
            "--branches selects the branches: remove the reference from the URL, or write URL#:DIRECTORY",
        ),
        (
            request.user.is_empty() && request.images_from.is_empty(),
            "a preview has access only to its own stack: omit --user and --images-from",
        ),
    ];
    if let Some((_, message)) = rules.into_iter().find(|(holds, _)| !holds) {
        return Err(SourceError::Invalid(message));
    }
    let is_dropped = |it: &Preview| !options.branches.iter().any(|pattern| matches(pattern, &it.branch));
    let dropped =
        Vec::from_iter(of(state, stack).into_iter().filter(|it| is_dropped(it.2)).map(|it| it.0.as_str()));
    if !dropped.is_empty() && !request.force {
        return Err(SourceError::DropsPreviews(dropped.join(", ")));
    }
    let (generation, branches, names) =
        source.template.clone().map(|it| (it.generation, it.branches, it.names)).unwrap_or_default();
    Ok(Template {
        prefix,
        patterns: options.branches.clone(),
        max: if options.max == 0 { COUNT_DEFAULT } else { options.max },
        ttl_ms: if options.ttl_ms == 0 { TTL_DEFAULT_MS } else { options.ttl_ms },
        is_confirmed: request.is_confirmed,
        generation,
        branches,
        names,
    })
}

/// Checks that a user may remove a source. The previews of a template go with it, and their volumes too.
pub fn check_removal(
    state: &State,
    user: Option<&User>,
    stack: &Name,
    with_volumes: bool,
) -> Result<(), SourceError> {
    let Some(template) = state.source(stack).and_then(|it| it.template.as_ref()) else { return Ok(()) };
    check_scope(user, &template.prefix)?;
    if with_volumes || of(state, stack).is_empty() {
        Ok(())
    } else {
        Err(SourceError::HasPreviews(stack.clone()))
    }
}

/// Makes a stack permanent, if it stops being a preview with this source.
pub fn detach(state: &State, stack: &Name, source: &Source, transaction: &mut Transaction, now: Timestamp) {
    let was_created = state.source(stack).is_some_and(|it| it.preview.is_some() && it.rendering.is_some());
    if let Some(stack) = state.stack_named(stack).filter(|_| was_created && source.preview.is_none()) {
        ttl::renew(state, stack, transaction, Some(0), &[], now).expect("any stack may become permanent");
    }
}

/// Returns the source of a preview's template, and its settings.
pub fn template_of<'a>(state: &'a State, source: &Source) -> Option<(&'a Source, &'a Template)> {
    let parent = state.source(&source.preview.as_ref()?.template)?;
    Some((parent, parent.template.as_ref()?))
}

/// Returns the TTL that the deployments of a stack set, if it is a preview.
pub fn ttl_ms(state: &State, stack: &Name) -> Option<u64> {
    Some(template_of(state, state.source(stack)?)?.1.ttl_ms)
}

/// Returns a source with the variables that its runs get: for a preview, its own over those of its template.
pub fn with_inherited(state: &State, mut source: Source) -> Source {
    let Some((parent, _)) = template_of(state, &source) else { return source };
    let mut files = parent.env_files.clone();
    for (name, value) in files.iter_mut().flat_map(|file| &mut file.variables.0) {
        source.variables.0.get(name).inspect(|own| value.clone_from(own));
    }
    for own in std::mem::take(&mut source.env_files) {
        match files.iter_mut().find(|it| it.path == own.path) {
            Some(inherited) => inherited.variables.0.extend(own.variables.0),
            None => files.push(own),
        }
    }
    source.env_files = files;
    let untrusted = parent.untrusted_variables.iter().filter(|name| !source.variables.0.contains_key(*name));
    source.untrusted_variables.extend(untrusted.cloned());
    source.variables.0 = parent.variables.0.clone().into_iter().chain(source.variables.0).collect();
    source
}

/// Returns the previews of a template.
pub(super) fn of<'a>(state: &'a State, template: &Name) -> Vec<(&'a Name, &'a Source, &'a Preview)> {
    let all = state.sources().iter().filter_map(|(name, it)| Some((name, it.as_ref(), it.preview.as_ref()?)));
    all.filter(|(.., preview)| preview.template == *template).collect()
}

/// Records a successful listing of all branches with their commits, which ends the template's request.
pub fn listed(
    state: &State,
    stack: &Name,
    mut source: Source,
    heads: &BTreeMap<String, String>,
    now: Timestamp,
) -> Result<Source, SourceError> {
    let (Some(template), Some(repository)) = (&mut source.template, &mut source.repository) else {
        return Ok(source);
    };
    let previews = of(state, stack);
    let matching = heads
        .iter()
        .filter(|(name, _)| is_branch(name) && template.patterns.iter().any(|it| matches(it, name)));
    let branch = |(name, commit): (&String, &String)| {
        let known = template.branches.get(name).filter(|it| it.commit == *commit).cloned();
        let waits_since = previews.iter().all(|(.., it)| it.branch != *name).then_some(now);
        (name.clone(), known.unwrap_or_else(|| Branch { commit: commit.clone(), waits_since }))
    };
    let branches: BTreeMap<_, _> = matching.take(BRANCHES_MAX + 1).map(branch).collect();
    if branches.len() > BRANCHES_MAX {
        return Err(SourceError::Invalid(
            "more than 1,000 branches match: delete old ones, or narrow --branches",
        ));
    }
    (template.branches, repository.request) = (branches, None);
    Ok(source)
}

/// Returns the branches without a preview whose last push is within the TTL, the newest first.
pub(super) fn waiting(template: &Template, now: Timestamp) -> Vec<&String> {
    let since = template.branches.iter().filter_map(|(name, it)| Some((Reverse(it.waits_since?), name)));
    let mut waiting = Vec::from_iter(since.filter(|(Reverse(at), _)| is_within(template, *at, now)));
    waiting.sort();
    waiting.into_iter().map(|(_, name)| name).collect()
}

/// Returns the transactions that remove, update and create previews. They are independent of each other.
pub fn decide(state: &State, now: Timestamp, ids: &mut impl IdSource) -> Vec<Transaction> {
    let mut transactions = Vec::new();
    for (name, source) in state.sources().iter().filter(|_| !state.backups().is_standby) {
        transactions.extend(match (&source.preview, &source.template) {
            (Some(preview), _) => reconcile(state, name, source, preview, now),
            (_, Some(template)) => create(state, name, source, template, now, ids),
            _ => None,
        });
    }
    transactions
}

/// Removes a preview whose branch or template is gone, or gives it the template's new settings.
fn reconcile(
    state: &State,
    name: &Name,
    source: &Source,
    preview: &Preview,
    now: Timestamp,
) -> Option<Transaction> {
    let stack = state.stack_named(name);
    let last_run = source.repository.as_ref().and_then(|it| it.runs.last());
    let used_at = last_run.map_or(preview.created_at, |run| run.started_at);
    // A stack expires by itself, but a preview whose runs all fail has none.
    let live = template_of(state, source).filter(|(_, template)| {
        template.branches.contains_key(&preview.branch)
            && (stack.is_some() || is_within(template, used_at, now))
    });
    let Some((parent, template)) = live else {
        // Unless a run has deployed it, the stack is not one that the preview has created.
        return match stack.filter(|it| it.ttl.is_some() && source.rendering.is_some()) {
            Some(stack) => ttl::end(state, stack, now),
            None => Some(Transaction::of(vec![remove_source(state, name, true)?])),
        };
    };
    if preview.generation == template.generation {
        return None;
    }
    let mut source = source.clone();
    let old = source.repository.take()?;
    let request = old.request.or(Some(RunRequest::new(Trigger::Follow))).filter(|_| !source.is_suspended);
    source.repository = Some(Repository { request, runs: old.runs, ..repository(parent, &preview.branch)? });
    source.preview = Some(Preview { generation: template.generation, ..preview.clone() });
    Some(Transaction::of(vec![store(state, name, source)]))
}

/// Creates previews for the waiting branches, as far as there is room.
fn create(
    state: &State,
    name: &Name,
    parent: &Source,
    template: &Template,
    now: Timestamp,
    ids: &mut impl IdSource,
) -> Option<Transaction> {
    let waiting = waiting(template, now);
    // After a change of settings, the branches may be those of another repository.
    if waiting.is_empty() || parent.repository.as_ref()?.request.is_some() {
        return None;
    }
    let room = (template.max as usize).saturating_sub(of(state, name).len());
    let room = room.min(SOURCES_MAX.saturating_sub(state.sources().len()));
    let (mut created, mut updated) = (BTreeMap::new(), template.clone());
    for branch in waiting {
        if created.len() == room {
            break;
        }
        let is_free = |it: &Name| {
            let is_taken = is_known_stack(state, it.as_str())
                || has_left_data(state, it.as_str()) && !template.names.contains(it);
            !created.contains_key(it) && !is_taken
        };
        let Some(stack) = names(&template.prefix, branch).find(is_free) else { continue };
        let (branch, generation) = (branch.clone(), template.generation);
        updated.branches.get_mut(&branch)?.waits_since = None;
        let source = Source {
            repository: repository(parent, &branch),
            operator: Some(settings::operator(ids.next_id(), &stack, now)),
            preview: Some(Preview { template: name.clone(), branch, generation, created_at: now }),
            ..Source::default()
        };
        created.insert(stack, source);
    }
    if created.is_empty() {
        return None;
    }
    updated.names.retain(|it| state.source(it).is_some() || has_left_data(state, it.as_str()));
    updated.names.extend(created.keys().cloned());
    created.insert(name.clone(), Source { template: Some(updated), ..parent.clone() });
    Some(Transaction::of(created.into_iter().map(|(stack, source)| store(state, &stack, source)).collect()))
}

/// Returns the repository of a new preview. Only the branches of the template's own repository are followed, and so no fork.
fn repository(template: &Source, branch: &str) -> Option<Repository> {
    let mut repository = template.repository.clone()?;
    repository.url.reference = format!("refs/heads/{branch}");
    let request = Some(RunRequest::new(Trigger::Follow));
    Some(Repository { request, may_prune: true, fetch_failure: None, runs: Vec::new(), ..repository })
}

/// Returns the names that a branch's preview may have, the preferred one first.
fn names(prefix: &Name, branch: &str) -> impl Iterator<Item = Name> {
    let words = branch.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let slug = Vec::from_iter(words).join("-").to_ascii_lowercase();
    let plain = format!("{prefix}-{slug}");
    let [a, b, c, ..] = <[u8; 32]>::from(Sha256::digest(branch));
    let start = plain[..plain.len().min(NAME_CHARS_MAX)].trim_end_matches('-');
    let unique = format!("{start}-{a:02x}{b:02x}{c:02x}");
    [(!slug.is_empty()).then_some(plain), Some(unique)].into_iter().filter_map(|it| Name::short(&it?).ok())
}

fn is_within(template: &Template, since: Timestamp, now: Timestamp) -> bool {
    now.since(since) < Duration::from_millis(template.ttl_ms)
}

/// Returns whether a name can be passed to Git as a branch, and nothing else.
fn is_branch(name: &str) -> bool {
    name.len() <= BRANCH_BYTES_MAX && parse_fragment(name).is_ok_and(|(reference, _)| reference == name)
}

/// Returns whether a branch matches a pattern, in which `*` stands for any text.
fn matches(pattern: &str, branch: &str) -> bool {
    let mut parts = pattern.split('*');
    let Some(rest) = branch.strip_prefix(parts.next().unwrap_or_default()) else { return false };
    let Some(last) = parts.next_back() else { return rest.is_empty() };
    parts.try_fold(rest, |rest, part| Some(rest.split_once(part)?.1)).is_some_and(|rest| rest.ends_with(last))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{
        prelude::*,
        test_runner::{Config, RngSeed},
    };

    #[test]
    fn a_star_matches_any_text() {
        let matching = |pattern| ["a", "a/b", "a/b/a", "ba"].map(|branch| matches(pattern, branch));
        assert_eq!(matching("a"), [true, false, false, false]);
        assert_eq!(matching("a/*"), [false, true, true, false]);
        assert_eq!(matching("a*a"), [false, false, true, false]);
        assert_eq!(matching("*b*a"), [false, false, true, true]);
        assert_eq!(matching("*"), [true; 4]);
    }

    proptest! {
        #![proptest_config(Config { rng_seed: RngSeed::Fixed(1), ..Config::default() })]

        #[test]
        fn any_branch_gets_a_name_that_is_a_dns_label(branch in ".{1,120}", prefix in "[a-z]{1,40}") {
            let names = Vec::from_iter(names(&prefix.parse().unwrap(), &branch));
            prop_assert!(!names.is_empty());
            for name in names.iter().map(Name::as_str) {
                let is_plain = name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-');
                let start = prefix.clone() + "-";
                prop_assert!(is_plain && name.starts_with(&start) && !name.ends_with('-'));
            }
        }
    }
}
