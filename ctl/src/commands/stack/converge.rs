//! Waits for a stack's release and services, and shows their progress.

use super::{Session, release};
use crate::{
    args::service::WaitArgs,
    client::Client,
    commands::{
        route,
        service::{
            converge::{Watch, hostnames, sleep_until},
            display::Display,
            logs,
        },
    },
    error::{CliError, NotConverged, StackNotConverged},
    output::{
        deploy_summary::DeployOutcome,
        progress::{Failure, Goal, Outcome, Progress, Step},
        releases,
        stack_progress::{self, Part, PlainLog},
        stack_verdict::{Failures, Member, Verdict},
        times,
    },
};
use deployment::frontend::Output;
use futures::stream::{self, LocalBoxStream, SelectAll, StreamExt};
use proto::wire::{Release, ReleaseService, RolloutState, Service, ServiceView, StackSpec};
use std::pin::pin;

/// The wait for one deployment or rollback.
pub struct Wait<'a> {
    pub session: &'a Session,
    pub spec: &'a StackSpec,
    pub services: &'a [Service],
    pub args: &'a WaitArgs,
}

impl Wait<'_> {
    /// Waits for the services, and then for their routes. Keeps `release` current, and `client` connected.
    pub async fn run(
        &self,
        client: &mut Client,
        release: &mut Option<Release>,
    ) -> Result<DeployOutcome, CliError> {
        let stack = &self.spec.name;
        let outcome = match self.follow(client, release).await? {
            None => {
                self.session.printer.note(&format!(
                    "shoal: stopped waiting; stack {stack} continues to converge in the background. Check it with: shoal stack ps {stack}"
                ));
                return Ok(DeployOutcome::Running);
            }
            Some(Verdict::Converged) => DeployOutcome::Succeeded,
            Some(Verdict::Held) => DeployOutcome::AwaitingPromotion,
            Some(Verdict::Failed(failures)) => {
                let mut services = Vec::new();
                for (service, Failure { reason, task, is_paused }) in failures {
                    let log = match task {
                        Some(task) => logs::last_lines(client, task).await,
                        None => Vec::new(),
                    };
                    services.push(NotConverged { service, reason, log, is_paused });
                }
                let notes = release.as_ref().map(|it| releases::consequences(stack, it)).unwrap_or_default();
                return Err(StackNotConverged { stack: stack.clone(), services, notes }.into());
            }
        };
        if !self.args.quiet {
            let state =
                if outcome == DeployOutcome::Succeeded { "converged" } else { "is awaiting promotion" };
            self.session.printer.note(&format!("verify: Stack {stack} {state}"));
        }
        route::report(self.session, client.clone(), self.services, self.args).await?;
        Ok(outcome)
    }

    /// Shows the progress until there is a verdict. Returns `None` after Ctrl-C.
    async fn follow(
        &self,
        client: &mut Client,
        release: &mut Option<Release>,
    ) -> Result<Option<Verdict>, CliError> {
        let session = self.session;
        let mut progress = Vec::new();
        for service in self.services {
            progress.push(Progress::new(Goal::Spec, service, hostnames(session, client, service).await?));
        }
        let mut members: Vec<Member> =
            self.services.iter().map(|it| new_member(it, release.as_ref())).collect();
        let mut updates = release::updates(session, client.clone(), &self.spec.name, release.clone());
        let mut views = SelectAll::new();
        let awaits_release = release.as_ref().is_some_and(|it| it.rollback_on_failure);
        let mut failures = Failures { awaits_release, ..Default::default() };
        let mut display = Display::new(&session.printer, self.args.quiet);
        let mut plain = session.printer.drawing_size().is_none().then(PlainLog::default);
        let mut interrupted = pin!(tokio::signal::ctrl_c());
        loop {
            let now_ms = times::now_ms();
            for (index, member) in members.iter_mut().enumerate() {
                let service = &self.services[index];
                match entry(release.as_ref(), &member.part.name) {
                    _ if member.is_applied => {
                        member.part.step = progress[index].look(now_ms).or(member.part.step.take())
                    }
                    Some(entry) if entry.withdrawn => {}
                    Some(entry) if !entry.waiting_for.is_empty() => {
                        member.follows_promotion = entry.follows_promotion;
                        let reason = format!("{}; the current tasks stay", entry.waiting_for);
                        member.part.step = Some(stack_progress::pending(service.desired_tasks, &reason));
                    }
                    _ => {
                        member.is_applied = true;
                        let new = Watch::new(session, client.clone(), service);
                        let has_waited = member.part.step.take().is_some();
                        views.push(watch(if has_waited { new.by_name() } else { new }, index));
                    }
                }
            }
            let all = stack_progress::together(members.iter().map(|member| &member.part));
            match &mut plain {
                Some(log) => {
                    members.iter().filter_map(|it| log.change(&it.part)).for_each(|line| display.done(&line))
                }
                None => display.show(&all),
            }
            if let Some(verdict) = failures.verdict(self.spec, release.as_ref(), &members, now_ms) {
                self.note_unfinished(&members, &verdict);
                return Ok(Some(verdict));
            }
            let wake_ms =
                all.look_again_ms.into_iter().chain(failures.deadline_ms.filter(|at| *at > now_ms)).min();
            tokio::select! {
                // The streams keep their pending RPCs when another branch wins.
                Some((index, view)) = views.next() => observe(&mut members, &mut progress, index, view)?,
                Some(update) = updates.next() => {
                    let (connected, current) = update?;
                    *client = connected;
                    *release = Some(current);
                }
                () = sleep_until(wake_ms) => {}
                signal = &mut interrupted => return signal.map(|()| None).map_err(CliError::Signal),
            }
        }
    }

    fn note_unfinished(&self, members: &[Member], verdict: &Verdict) {
        for member in members {
            let step = member.part.step.as_ref().filter(|_| *verdict == Verdict::Converged);
            if let Some(warning) = step.and_then(|step| step.shortfall(&member.part.name)) {
                self.session.warn(warning);
            }
            if let Some(Outcome::Held(reason)) = member.outcome() {
                self.session.printer.note(&format!("service {}: {reason}", member.part.name));
            }
        }
    }
}

fn new_member(service: &Service, release: Option<&Release>) -> Member {
    let name = service.spec.as_ref().map_or(&service.id, |spec| &spec.name).clone();
    let is_unchanged = entry(release, &name).is_some_and(|it| !it.changed);
    let is_retried =
        entry(release, &name).is_some_and(|it| it.is_step || (it.changed && service.job.is_some()));
    Member {
        part: Part { name, step: None },
        is_applied: false,
        is_retried,
        is_rolling_back: false,
        is_unchanged,
        follows_promotion: false,
    }
}

fn entry<'a>(release: Option<&'a Release>, name: &str) -> Option<&'a ReleaseService> {
    release?.services.iter().find(|service| service.name == name)
}

/// Streams the views of the service with this index, up to the first error.
fn watch(watch: Watch<'_>, index: usize) -> LocalBoxStream<'_, (usize, Result<ServiceView, CliError>)> {
    let views = stream::unfold(Some(watch), move |watch| async move {
        let mut watch = watch?;
        let view = watch.next().await.cloned();
        let rest = view.is_ok().then_some(watch);
        Some(((index, view), rest))
    });
    views.boxed_local()
}

/// Applies a view to the service with this index.
fn observe(
    members: &mut [Member],
    progress: &mut [Progress],
    index: usize,
    view: Result<ServiceView, CliError>,
) -> Result<(), CliError> {
    let (member, progress) = (&mut members[index], &mut progress[index]);
    match view {
        Ok(view) => {
            let rollout = view.service.as_ref().and_then(|service| service.rollout.as_ref());
            member.is_rolling_back = rollout.is_some_and(|it| it.state() == RolloutState::RollbackStarted);
            member.part.step = progress.view(&view, times::now_ms()).or(member.part.step.take());
        }
        // The service was removed. If a rollback did that, the release has the cause to report.
        Err(CliError::NotConverged(NotConverged { reason, .. })) => {
            let step = stack_progress::pending(1, &reason);
            let outcome = Some(Outcome::Failed(Failure { reason, task: None, is_paused: false }));
            progress.end(Step { outcome, ..step });
            member.is_rolling_back = false;
            member.is_retried = false;
        }
        Err(error) => return Err(error),
    }
    Ok(())
}
