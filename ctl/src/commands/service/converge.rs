//! Waiting until a service is as asked for, and showing how far it is.

use super::{Session, display::Display, logs};
use crate::{
    args::service::WaitArgs,
    client::Client,
    commands::{retry::is_lost, route},
    error::{CliError, NotConverged},
    output::{
        progress::{Failure, Goal, Outcome, Progress},
        times,
    },
};
use deployment::frontend::Output;
use docker_core::node::hostname;
use proto::wire::{ListNodesRequest, Node, Service, ServiceView, WatchServiceRequest, service_spec::Mode};
use std::{
    collections::{BTreeMap, BTreeSet},
    future::Future,
    pin::pin,
    time::Duration,
};
use tonic::{Code, Status, Streaming};

/// How often and how long after each other a lost watch is begun anew: a new leader is there within
/// a second or two, a daemon that is restarted a little later.
const WATCH_TRIES: usize = 40;
const WATCH_RETRY: Duration = Duration::from_millis(500);

/// So many nodes are named; of more the number is told.
const NAMED_MAX: usize = 5;

/// Waits for the service, unless it is not to be waited for.
pub async fn wait(
    session: &Session,
    client: Client,
    service: &Service,
    goal: Goal,
    args: &WaitArgs,
) -> Result<(), CliError> {
    follow(session, client, service, goal, args).await.map(drop)
}

/// Waits for a created or updated service like [`wait`], and then for its routes.
pub async fn wait_with_routes(
    session: &Session,
    client: Client,
    service: &Service,
    args: &WaitArgs,
) -> Result<(), CliError> {
    let specs =
        service.spec.iter().filter(|_| !args.quiet).map(|spec| (service.previous_spec.as_ref(), spec));
    deployment::output::ports::notes(specs, std::slice::from_ref(service))
        .iter()
        .for_each(|line| session.printer.note(line));
    match follow(session, client, service, Goal::Spec, args).await? {
        Some(client) => route::report(session, client, std::slice::from_ref(service), args).await,
        None => Ok(()),
    }
}

/// Shows the progress until the service has converged. Returns the current connection, or `None` after Ctrl-C.
async fn follow(
    session: &Session,
    client: Client,
    service: &Service,
    goal: Goal,
    args: &WaitArgs,
) -> Result<Option<Client>, CliError> {
    if args.is_detached() {
        return Ok(Some(client));
    }
    let hostnames = hostnames(session, &client, service).await?;
    let mut progress = Progress::new(goal, service, hostnames);
    let mut display = Display::new(&session.printer, args.quiet);
    let mut watch = Watch::new(session, client, service);
    let mut interrupted = pin!(tokio::signal::ctrl_c());
    let mut look_again_ms = None;
    loop {
        let step = tokio::select! {
            // A view is taken from the stream whole or not at all; a watch that is being begun anew is
            // begun anew again.
            view = watch.next() => progress.view(view?, times::now_ms()),
            () = sleep_until(look_again_ms) => progress.look(times::now_ms()),
            signal = &mut interrupted => {
                signal.map_err(CliError::Signal)?;
                session.printer.note(&format!(
                    "shoal: stopped waiting; service {0} continues to converge in the background. Check it with: shoal service ps {0}",
                    name(service)
                ));
                return Ok(None);
            }
        };
        let Some(step) = step else { continue };
        display.show(&step);
        look_again_ms = step.look_again_ms;
        match step.outcome {
            None => {}
            Some(Outcome::Converged) => {
                step.shortfall(name(service)).into_iter().for_each(|warning| session.warn(warning));
                display.done(&format!("verify: Service {} converged", name(service)));
                return Ok(Some(watch.client));
            }
            Some(Outcome::Held(message)) => {
                display.done(&format!(
                    "verify: {message}\n  shoal service promote {0}\n  shoal service rollback {0}",
                    name(service)
                ));
                return Ok(Some(watch.client));
            }
            Some(Outcome::Failed(failure)) => {
                return Err(not_converged(&watch.client, service, failure).await.into());
            }
        }
    }
}

fn name(service: &Service) -> &str {
    service.spec.as_ref().map_or(&service.id, |spec| &spec.name)
}

/// Names of nodes, which only the tasks of global services are told apart by. Those are named that can't have one for want of
/// the service's runtime.
pub async fn hostnames(
    session: &Session,
    client: &Client,
    service: &Service,
) -> Result<BTreeMap<String, String>, CliError> {
    let mode = service.spec.as_ref().and_then(|spec| spec.mode);
    if !matches!(mode, Some(Mode::Global(_) | Mode::GlobalJob(_))) {
        return Ok(BTreeMap::new());
    }
    let answer = client.control().list_nodes(ListNodesRequest {}).await.map_err(CliError::cluster)?;
    let nodes = answer.into_inner().nodes;
    if let Some(text) = left_out(service, &nodes) {
        session.printer.note(&text);
    }
    Ok(nodes.iter().map(|node| (node.id.clone(), hostname(node).to_owned())).collect())
}

fn left_out(service: &Service, nodes: &[Node]) -> Option<String> {
    let container = service.spec.as_ref()?.task.as_ref()?.container.as_ref()?;
    let runtime = &container.confinement.as_ref().filter(|it| !it.runtime.is_empty())?.runtime;
    let has_it = |node: &Node| node.description.as_ref().is_some_and(|said| said.runtimes.contains(runtime));
    let others: Vec<&str> = nodes.iter().filter(|node| !has_it(node)).map(hostname).collect();
    let others = match others.len() {
        0 => return None,
        1..=NAMED_MAX => others.join(", "),
        more => format!("{more} nodes"),
    };
    let name = name(service);
    Some(format!(
        "shoal: {name} gets no task on {others}: runtime {runtime} is not available there; see `shoal daemon --add-runtime`"
    ))
}

/// Sleeps until a time in milliseconds since 1970; without one, for ever.
pub fn sleep_until(at_ms: Option<i64>) -> impl Future<Output = ()> {
    let left = at_ms.map(|at| u64::try_from(at.saturating_sub(times::now_ms())).unwrap_or(0));
    async move {
        match left {
            Some(ms) => tokio::time::sleep(Duration::from_millis(ms)).await,
            None => std::future::pending().await,
        }
    }
}

/// The views of one service, across changes of leader.
pub struct Watch<'a> {
    session: &'a Session,
    client: Client,
    service: &'a Service,
    /// The ID or name that is watched.
    key: &'a str,
    stream: Option<Streaming<ServiceView>>,
    /// The service as far as it was told.
    view: ServiceView,
}

impl<'a> Watch<'a> {
    /// Watches a service from its present state on.
    pub fn new(session: &'a Session, client: Client, service: &'a Service) -> Self {
        Self { session, client, service, key: &service.id, stream: None, view: ServiceView::default() }
    }

    /// Watches whichever service has the name by now. A release that changes the mode creates a new one.
    pub fn by_name(self) -> Self {
        Self { key: name(self.service), ..self }
    }

    /// The next view. A call that is dropped loses none.
    pub async fn next(&mut self) -> Result<&ServiceView, CliError> {
        let told = self.told().await?;
        take_in(&mut self.view, told);
        Ok(&self.view)
    }

    /// What is told next.
    async fn told(&mut self) -> Result<ServiceView, CliError> {
        for nth in 0..WATCH_TRIES {
            match self.try_next().await {
                Err(status) if is_lost(&status) => {
                    if nth == 0 {
                        self.session.printer.note("shoal: lost the connection to the managers; reconnecting");
                    }
                    self.stream = None;
                    tokio::time::sleep(WATCH_RETRY).await;
                    // The daemon may be on its way up again: the next try tells.
                    if let Ok(client) = self.session.client().await {
                        self.client = client;
                    }
                }
                outcome => return self.finish(outcome),
            }
        }
        let outcome = self.try_next().await;
        self.finish(outcome)
    }

    async fn try_next(&mut self) -> Result<Option<ServiceView>, Status> {
        if self.stream.is_none() {
            let request = WatchServiceRequest { service: self.key.to_owned(), only_news: true };
            self.stream = Some(self.client.control().watch_service(request).await?.into_inner());
        }
        match &mut self.stream {
            Some(stream) => stream.message().await,
            None => Ok(None),
        }
    }

    fn finish(&self, outcome: Result<Option<ServiceView>, Status>) -> Result<ServiceView, CliError> {
        match outcome {
            Ok(Some(view)) => Ok(view),
            Err(status) if status.code() != Code::NotFound => Err(CliError::cluster(status)),
            Ok(None) | Err(_) => Err(NotConverged {
                service: name(self.service).to_owned(),
                reason: "it was removed while waiting".into(),
                log: Vec::new(),
                is_paused: false,
            }
            .into()),
        }
    }
}

/// Brings a view up to date with what was told next.
fn take_in(view: &mut ServiceView, told: ServiceView) {
    if !told.only_news {
        *view = told;
        return;
    }
    let news = told.tasks.iter().map(|task| &task.id).chain(&told.gone_task_ids);
    let news: BTreeSet<&String> = news.collect();
    view.tasks.retain(|task| !news.contains(&task.id));
    view.tasks.extend(told.tasks);
    view.service = told.service;
}

/// Says why a service failed, with the end of the log that shows it best.
pub async fn not_converged(client: &Client, service: &Service, failure: Failure) -> NotConverged {
    let log = match failure.task {
        Some(task) => logs::last_lines(client, task).await,
        None => Vec::new(),
    };
    let (reason, is_paused) = (failure.reason, failure.is_paused);
    NotConverged { service: name(service).to_owned(), reason, log, is_paused }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::fixtures;
    use proto::wire::{Confinement, TaskState};

    #[test]
    fn a_view_is_brought_up_to_date_by_what_is_news_and_replaced_by_a_whole_one() {
        let task = |name: &str, state| fixtures::task(name, "1", state);
        let tasks = vec![
            task("old", TaskState::Running),
            task("same", TaskState::Running),
            task("new", TaskState::Ready),
        ];
        let mut view = ServiceView { tasks, ..Default::default() };
        let told = ServiceView {
            tasks: vec![task("new", TaskState::Running)],
            only_news: true,
            gone_task_ids: vec![fixtures::id("old")],
            ..Default::default()
        };
        take_in(&mut view, told);
        assert_eq!(view.tasks, [task("same", TaskState::Running), task("new", TaskState::Running)]);
        let whole = ServiceView { tasks: vec![task("old", TaskState::Failed)], ..Default::default() };
        take_in(&mut view, whole.clone());
        assert_eq!(view, whole);
    }

    #[test]
    fn nodes_are_named_on_which_a_global_service_has_no_task_for_want_of_its_runtime() {
        let mut service = fixtures::service("agent", Mode::Global(Default::default()));
        let mut nodes = [1, 2, 3].map(fixtures::node);
        nodes[0].description.as_mut().unwrap().runtimes = vec!["runc".into()];
        assert_eq!(left_out(&service, &nodes), None);
        let container = service.spec.as_mut().unwrap().task.as_mut().unwrap().container.as_mut().unwrap();
        container.confinement = Some(Confinement { runtime: "runc".into(), ..Default::default() });
        let told = left_out(&service, &nodes).unwrap();
        assert!(
            told.starts_with(
                "shoal: agent gets no task on host-2, host-3: runtime runc is not available there"
            ),
            "{told}"
        );
        assert_eq!(left_out(&service, &nodes[..1]), None);
    }
}
