//! A source as a user sees it: never with values or credentials. A viewer gets no file, and of a run only the cause of its failure.

use super::{
    is_visible,
    output::{cause, last_lines},
    previews,
};
use crate::state::{
    State,
    records::sources::{Preview, Repository, Run, RunState, Source, Template, Trigger},
};
use proto::{
    model::{Name, RouteTls, Timestamp, User, UserRole, stack::stack_of},
    wire::{self, stack_run},
};
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;

/// Returns a source with its text, and with its runs from `first_run` on.
pub fn view(
    state: &State,
    user: Option<&User>,
    stack: &Name,
    source: &Source,
    first_run: u64,
    now: Timestamp,
) -> wire::StackSource {
    let mut view = summary(state, user, stack, source, now);
    let is_operator = is_operator(user);
    if is_operator {
        view.text = source.text.clone().unwrap_or_default();
    }
    if let (Some(git), Some(repository)) = (&mut view.git, &source.repository) {
        let runs = repository.runs.iter().filter(|run| run.number >= first_run);
        git.runs = runs.map(|run| of_run(state, stack, run, is_operator)).collect();
    }
    view
}

/// Returns the sources of a user's stacks, each with its last run. Variables alone, such as those of a removed stack, are no source.
pub fn list(state: &State, user: Option<&User>, now: Timestamp) -> Vec<wire::StackSource> {
    let visible = state.sources().iter().filter(|(stack, it)| {
        is_visible(user, stack)
            && (it.repository.is_some() || it.text.is_some() || state.stack_named(stack).is_some())
    });
    visible.map(|(stack, source)| summary(state, user, stack, source, now)).collect()
}

/// Returns a value that changes with a stack's source and with each of its releases.
pub fn version(state: &State, stack: &Name) -> String {
    let release = state.stack_named(stack).and_then(|stack| state.latest_release(stack.id));
    format!("{}.{}", release.map_or(0, |it| it.number), state.source(stack).map_or(0, |it| it.revision))
}

/// Returns the stack whose webhook has a secret. Digests are compared, so that the duration reveals nothing.
pub fn stack_of_webhook<'a>(state: &'a State, secret: &str) -> Option<&'a Name> {
    let digest = Sha256::digest(secret);
    let has_secret = |source: &Source| {
        source.repository.as_ref().is_some_and(|repository| Sha256::digest(&repository.webhook) == digest)
    };
    state.sources().iter().find(|(_, source)| has_secret(source)).map(|(stack, _)| stack)
}

fn is_operator(user: Option<&User>) -> bool {
    user.is_none_or(|user| user.level >= UserRole::Operator)
}

fn summary(
    state: &State,
    user: Option<&User>,
    stack: &Name,
    source: &Source,
    now: Timestamp,
) -> wire::StackSource {
    let is_rejected = source.rendering.as_ref().is_some_and(|it| it.is_rejected);
    let git = source.repository.as_ref().map(|repository| of_repository(state, user, stack, repository));
    wire::StackSource {
        stack: stack.to_string(),
        version: version(state, stack),
        variables: source.variables.0.keys().cloned().collect(),
        env_files: source.env_files.iter().filter(|_| is_operator(user)).map(|it| it.path.clone()).collect(),
        has_text: source.text.is_some(),
        text: String::new(),
        is_suspended: source.is_suspended,
        git: git.map(|git| wire::GitSource { is_rejected, ..git }),
        template: source.template.as_ref().map(|template| of_template(state, user, stack, template, now)),
        preview: source.preview.as_ref().map(|preview| of_preview(state, stack, preview)),
    }
}

fn of_template(
    state: &State,
    user: Option<&User>,
    stack: &Name,
    template: &Template,
    now: Timestamp,
) -> wire::PreviewTemplate {
    let Template { prefix, patterns, max, ttl_ms, .. } = template;
    let visible = previews::of(state, stack).into_iter().filter(|(name, ..)| is_visible(user, name));
    wire::PreviewTemplate {
        prefix: prefix.to_string(),
        options: Some(wire::PreviewOptions { branches: patterns.clone(), max: *max, ttl_ms: *ttl_ms }),
        previews: visible.map(|(name, source, _)| summary(state, user, name, source, now)).collect(),
        waiting: previews::waiting(template, now).into_iter().cloned().collect(),
    }
}

fn of_preview(state: &State, stack: &Name, preview: &Preview) -> wire::Preview {
    let (mut urls, mut ports) = (BTreeSet::new(), BTreeSet::new());
    for service in state.services().filter(|it| stack_of(&it.spec.labels) == Some(stack.as_str())) {
        for route in &service.spec.routes {
            let scheme = if route.tls == RouteTls::Off { "http" } else { "https" };
            urls.insert(format!("{scheme}://{}", route.host.as_str()));
        }
        ports.extend(service.chosen_ports.values().map(|port| format!(":{port}")));
    }
    wire::Preview {
        template: preview.template.to_string(),
        branch: preview.branch.clone(),
        addresses: urls.into_iter().chain(ports).collect(),
    }
}

fn of_repository(
    state: &State,
    user: Option<&User>,
    stack: &Name,
    repository: &Repository,
) -> wire::GitSource {
    let site = state.cluster().and_then(|it| it.spec.edge.dashboard.as_ref()).filter(|_| is_operator(user));
    let (failure, last) = (repository.fetch_failure.as_ref(), repository.runs.last());
    wire::GitSource {
        url: repository.url.to_string(),
        files: repository.files.clone(),
        profiles: repository.profiles.clone(),
        images_from: repository.images_from.as_ref().map(Name::to_string).unwrap_or_default(),
        user: repository.user.as_ref().map(Name::to_string).unwrap_or_default(),
        deploy_key: repository.deploy_key.clone(),
        host_keys: repository.credentials.host_keys(),
        webhook_url: site
            .map(|it| format!("https://{}/hooks/{}", it.host, repository.webhook))
            .unwrap_or_default(),
        fetch_error: failure.map(|it| it.reason.clone()).unwrap_or_default(),
        awaits_images: failure.is_some_and(|it| it.awaits_images),
        failing_since: failure.map_or(0, |it| it.since.0),
        requested_run: repository.request.map_or(0, |_| last.map_or(0, |run| run.number) + 1),
        runs: last.map(|run| of_run(state, stack, run, false)).into_iter().collect(),
        is_rejected: false,
    }
}

fn of_run(state: &State, stack: &Name, run: &Run, has_output: bool) -> wire::StackRun {
    let latest = state.stack_named(stack).and_then(|stack| state.latest_release(stack.id));
    let is_held = latest
        .is_some_and(|it| run.release == Some(it.number) && crate::releases::awaits_promotion(state, it));
    let (state, ended_at) = match run.state {
        RunState::Running(_) => (stack_run::State::Running, 0),
        RunState::Succeeded(at) => (stack_run::State::Succeeded, at.0),
        RunState::Failed(at) => (stack_run::State::Failed, at.0),
        RunState::Canceled(at) => (stack_run::State::Canceled, at.0),
    };
    let trigger = match run.request.trigger {
        Trigger::Commit => stack_run::Trigger::Commit,
        Trigger::Variables => stack_run::Trigger::Variables,
        Trigger::Follow => stack_run::Trigger::Follow,
        Trigger::Sync => stack_run::Trigger::Sync,
    };
    wire::StackRun {
        number: run.number,
        state: state.into(),
        trigger: trigger.into(),
        commit: run.commit.clone(),
        subject: run.subject.clone(),
        started_at: run.started_at.0,
        ended_at,
        release: run.release.unwrap_or(0),
        error: match state {
            stack_run::State::Failed if has_output => last_lines(&run.output),
            stack_run::State::Failed => cause(&run.output),
            _ => String::new(),
        },
        output: if has_output { run.output.text.clone() } else { String::new() },
        output_offset: run.output.offset,
        needs_confirmation: run.needs_confirmation,
        awaits_promotion: is_held && state == stack_run::State::Succeeded,
    }
}
