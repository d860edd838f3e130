//! Decides whether a change to a service's sent paths replaces its tasks. It does not where they mount the checkout itself.

use super::service::put;
use crate::state::{
    State, Transaction,
    derived::{claims::named_sources, tasks::is_live},
    records::volumes::Storage,
};
use proto::model::{
    Service, ServiceSpec, Task,
    sent_paths::{SENT_LABEL, SentPath, encode},
};
use std::sync::Arc;

/// Forces an update if a task has outdated files, and keeps the copies that tasks depend on.
pub(super) fn follow(state: &State, spec: &mut ServiceSpec, present: &Service) {
    if spec.labels.get(SENT_LABEL) == present.spec.labels.get(SENT_LABEL) {
        return;
    }
    let is_used = |source: &str, sent: &SentPath| {
        // The labels of releases from before a move may list its destination as having the checkout.
        let has_moved = |task: &Task| {
            task.node
                .and_then(|node| state.volume(source, node))
                .is_some_and(|copy| copy.storage == Storage::Moved)
        };
        state
            .tasks_of(present.id)
            .any(|task| is_live(task) && (uses_archive(task, source, sent) || has_moved(task)))
    };
    let (old, mut new) = (present.spec.sent_paths(), spec.sent_paths());
    let revision = |sent: &SentPath| sent.tracked.as_ref().map_or(0, |tracked| tracked.revision);
    let is_outdated = new.iter().any(|(source, sent)| {
        old.get(source).map_or(0, revision) != revision(sent)
            || (old.get(source).is_some_and(|it| it.digest != sent.digest) && is_used(source, sent))
    });
    // A job gets the files with its next run.
    if is_outdated && !spec.mode.is_job() && !spec.needs_new_tasks(&present.spec) {
        spec.task.force_update = spec.task.force_update.wrapping_add(1);
    }
    // Older clients and releases have no copies. Without one, the next task would mount an empty directory.
    for (source, sent) in old {
        let is_mounted = named_sources(spec).any(|(it, mount)| it == source && mount.read_only);
        if is_mounted && sent.tracked.is_none() && !new.contains_key(&source) && is_used(&source, &sent) {
            new.insert(source, sent);
            spec.labels.insert(SENT_LABEL.to_owned(), encode(&new));
        }
    }
}

/// Whether tasks would keep outdated files if a spec were applied as it is, as in a service's rollback.
pub(super) fn stay_outdated(state: &State, spec: &ServiceSpec, present: &Service) -> bool {
    let mut followed = spec.clone();
    follow(state, &mut followed, present);
    followed.task.force_update != spec.task.force_update
}

/// Whether a task's node lacks the checkout, or lacked it when the task was created.
fn uses_archive(task: &Task, source: &str, sent: &SentPath) -> bool {
    let lacks = |sent: &SentPath| task.node.is_none_or(|node| !sent.live_nodes.contains(&node.to_string()));
    lacks(sent) || task.spec.sent_paths().get(source).is_some_and(lacks)
}

/// Returns the update of an unscheduled job that differs only in its sent paths. An ordinary update would run it again.
pub(super) fn job_update(present: &Service, spec: &ServiceSpec) -> Option<Transaction> {
    let without_label = |spec: &ServiceSpec| {
        let mut spec = spec.clone();
        spec.labels.remove(SENT_LABEL);
        spec
    };
    (spec.mode.is_job() && spec.schedule.is_none() && without_label(spec) == without_label(&present.spec))
        .then(|| put(present.version, Service { spec: Arc::new(spec.clone()), ..present.clone() }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        requests::service::{ServiceError, rollback},
        testing::{TestHarness, node, service},
        updater::{GoBack, RollbackError},
    };
    use proto::{
        content_digest::{Algorithm, ContentDigest},
        model::MountKind,
    };

    #[test]
    fn an_edit_replaces_only_tasks_that_use_the_copy_and_an_older_client_keeps_it() {
        for has_checkout in [true, false] {
            let mut harness = TestHarness::new();
            let node = harness.add(node(1));
            let send = |spec: &mut ServiceSpec, text: &str| {
                let sent = SentPath {
                    path: "./conf".into(),
                    digest: ContentDigest::of(Algorithm::Sha256, text.as_bytes()),
                    is_file: false,
                    live_nodes: has_checkout.then(|| node.to_string()).into_iter().collect(),
                    tracked: None,
                };
                spec.task.container.mounts[0].read_only = true;
                spec.labels.insert(SENT_LABEL.into(), encode(&[("/shop/conf".to_owned(), sent)].into()));
            };
            let bind = MountKind::Bind { source: "/shop/conf".into(), options: Default::default() };
            let web = harness.create(service("web").mount(bind));
            harness.update(web, |spec| send(spec, "one"));
            harness.settle();
            let present = harness.state.service(web).unwrap();
            let mut spec = ServiceSpec::clone(&present.spec);
            send(&mut spec, "two");
            follow(&harness.state, &mut spec, present);
            assert_eq!(spec.needs_new_tasks(&present.spec), !has_checkout);
            spec.labels.clear();
            follow(&harness.state, &mut spec, present);
            assert_eq!(spec.has_copy_of("/shop/conf"), !has_checkout);

            harness.update(web, |spec| send(spec, "two"));
            let result = rollback(&harness.state, &harness.service(web), GoBack::default(), harness.now);
            let is_rejected = matches!(result, Err(ServiceError::Rollback(RollbackError::ProjectFiles(_))));
            assert_eq!(is_rejected, !has_checkout);
        }
    }
}
