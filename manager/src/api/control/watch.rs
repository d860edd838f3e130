//! Following one service until it is removed.

use super::{ControlService, service::Answers, services::view};
use crate::rpc::status::{leader_changing, of_find};
use manager_core::{queries::find, state::State};
use proto::{
    convert::task_in_brief,
    model::{Service, ServiceId},
    wire::{ServiceView, WatchServiceRequest},
};
use std::{sync::Arc, time::Duration};
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

/// Views that may wait for a slow reader; what changes meanwhile comes with the next one.
const VIEWS_WAITING: usize = 1;
/// Changes within this time are shown together.
const GATHER_TIME: Duration = Duration::from_millis(20);
/// Those of a service with thousands of tasks within so long for each of them: whoever is shown one looks at all.
const TASK_TIME: Duration = Duration::from_micros(10);

impl ControlService {
    /// The service and its tasks now, and again whenever one of them changes.
    pub(super) async fn watch(&self, request: WatchServiceRequest) -> Result<Answers<ServiceView>, Status> {
        let state = self.state().await?;
        let service = find::service(&state, &request.service).map_err(of_find)?.id;
        let (views, stream) = mpsc::channel(VIEWS_WAITING);
        let leadership = self.leadership.clone();
        let term = Some(leadership.my_term().ok_or_else(leader_changing)?);
        let states = self.store.watch();
        tokio::spawn(async move {
            tokio::select! {
                () = follow(service, request.only_news, states, views.clone()) => {}
                // The reader then asks again, and is passed on to the new leader.
                () = leadership.my_term_changed(term) => {
                    let _ = views.send(Err(Status::unavailable("the cluster's leader has changed; try again"))).await;
                }
                () = views.closed() => {}
            }
        });
        Ok(Box::pin(ReceiverStream::new(stream)))
    }
}

async fn follow(
    service: ServiceId,
    only_news: bool,
    mut states: watch::Receiver<State>,
    views: mpsc::Sender<Result<ServiceView, Status>>,
) {
    let mut seen: Option<State> = None;
    loop {
        let state = states.borrow_and_update().clone();
        let Some(found) = state.service(service) else {
            let _ = views.send(Err(Status::not_found("the service was removed"))).await;
            return;
        };
        let changed_at = |state: &State| state.service_changed_at(service);
        if seen.as_ref().map(changed_at) != Some(changed_at(&state)) {
            let view = show(&state, found, seen.as_ref().filter(|_| only_news));
            if views.send(Ok(view)).await.is_err() {
                return;
            }
        }
        let tasks = u32::try_from(state.count_tasks_of(service)).unwrap_or(u32::MAX);
        seen = Some(state);
        tokio::time::sleep(GATHER_TIME.max(TASK_TIME * tasks)).await;
        if states.changed().await.is_err() {
            return;
        }
    }
}

/// A service with its tasks; only with those that are news to who knows how it was before.
fn show(state: &State, service: &Arc<Service>, before: Option<&State>) -> ServiceView {
    let service_view = Some(view(state, service));
    let Some(before) = before else {
        let tasks = state.tasks_of(service.id).map(|task| task_in_brief(task)).collect();
        return ServiceView { service: service_view, tasks, ..ServiceView::default() };
    };
    let (mut tasks, mut gone_task_ids) = (Vec::new(), Vec::new());
    for (was, is) in state.tasks_since(before) {
        match (was, is) {
            (_, Some(task)) if task.service == service.id => tasks.push(task_in_brief(task)),
            (Some(task), None) if task.service == service.id => gone_task_ids.push(task.id.to_string()),
            _ => {}
        }
    }
    ServiceView { service: service_view, tasks, only_news: true, gone_task_ids }
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::{TestHarness, node, service};
    use proto::model::TaskState;

    #[test]
    fn who_knows_a_service_is_told_what_is_news() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let web = harness.create(service("web").replicas(3));
        harness.create(service("db"));
        harness.settle();
        let ids = |view: &ServiceView| view.tasks.iter().map(|task| task.id.clone()).collect::<Vec<_>>();
        let before = harness.state.clone();
        let all = show(&before, &harness.service(web), None);
        assert_eq!((all.only_news, all.tasks.len(), all.gone_task_ids.len()), (false, 3, 0));
        assert!(all.tasks.iter().flat_map(|task| &task.spec).all(|spec| spec.task.is_none()));
        let failed = harness.live(web)[1].clone();
        harness.report(&failed, TaskState::Failed);
        let news = show(&harness.state, &harness.service(web), Some(&before));
        assert_eq!((news.only_news, ids(&news)), (true, vec![failed.id.to_string()]));
        harness.remove(web);
        harness.pass();
        let news = show(&harness.state, &harness.service(web), Some(&before));
        assert_eq!(news.gone_task_ids, [failed.id.to_string()]);
    }
}
