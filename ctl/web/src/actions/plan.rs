//! What an action would do. Where the CLI has a dry run, the plan comes from the same RPC.

use super::{Action, Kind, apply, backups};
use crate::{
    api::{self, Api},
    caller::Caller,
    objects::{image, service_stack, task_state},
    ui::{self, Tone, format::sentence},
    wording::Wording,
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use docker_core::{task, words};
use futures::{FutureExt, future::BoxFuture};
use maud::{Html, html};
use proto::{
    feature_level::is_current,
    model::BackupPolicy,
    wire::{
        GetClusterRequest, GetNodeRequest, GetStackRequest, GetStackSourceRequest, ListNodeDataRequest,
        ListReleasesRequest, ListRoutesRequest, ListServicesRequest, ListTasksRequest, PlanRunRequest,
        RebootNodesRequest, StackChange, StackSource, SyncStackRequest, TaskState, plan_run_request,
        rollout_config::Order, service_spec::Mode, stack_change,
    },
};
use ring::digest::{SHA256, digest};
use std::collections::BTreeSet;
use tonic::{Code, Status};

#[derive(Default)]
pub struct Plan {
    /// What happens, each as a clause. Neither these nor the diff change with time alone.
    pub effects: Vec<String>,
    pub diff: Vec<String>,
    pub warnings: Vec<String>,
    /// Why the action would fail, or do nothing.
    pub obstacle: Option<String>,
    /// What else must stay the same until the action is applied.
    pub version: String,
}

impl Plan {
    pub fn digest(&self) -> String {
        let text = format!("{:?}", (&self.effects, &self.diff, &self.obstacle, &self.version));
        URL_SAFE_NO_PAD.encode(digest(&SHA256, text.as_bytes()))
    }

    pub fn view(&self) -> Html {
        html! {
            div #dialog-plan {
                @if !self.effects.is_empty() { ul { @for effect in &self.effects { li { (sentence(effect)) } } } }
                @if !self.diff.is_empty() { (ui::diff(self.diff.iter().map(String::as_str))) }
                @for warning in &self.warnings { (ui::notice(Tone::Warning, sentence(warning))) }
                @if let Some(obstacle) = &self.obstacle { (ui::alert(obstacle)) }
            }
        }
    }

    /// Adds an effect on some objects, unless there are none.
    fn add<T: AsRef<str>>(&mut self, effect: &str, names: impl IntoIterator<Item = T>) {
        let names = BTreeSet::from_iter(names.into_iter().map(|it| it.as_ref().to_owned()));
        if !names.is_empty() {
            self.effects.push(format!("{effect} {}", Vec::from_iter(names).join(", ")));
        }
    }
}

pub struct Planner<'a> {
    pub api: &'a Api,
    pub caller: &'a Caller,
    pub wording: &'a dyn Wording,
}

impl Planner<'_> {
    /// Plans an action for its dialog, and fills in what only the cluster knows.
    pub async fn complete(&self, action: &mut Action) -> Result<Plan, Status> {
        if action.kind == Kind::Schedule {
            action.policy_commands = backups::policy_commands(self.api, action).await?;
        }
        let planned = self.plan(action).await;
        let can_be_partial =
            matches!(action.kind, Kind::SnapshotStack | Kind::RestoreStack | Kind::UndoRestore);
        if can_be_partial && planned.as_ref().is_err_and(|error| error.code() == Code::FailedPrecondition) {
            let partial = Action { is_partial: true, ..action.clone() };
            if let Ok(plan) = self.plan(&partial).await {
                *action = partial;
                return Ok(plan);
            }
        }
        planned
    }

    pub fn plan<'a>(&'a self, action: &'a Action) -> BoxFuture<'a, Result<Plan, Status>> {
        match action.kind {
            Kind::Scale
            | Kind::Restart
            | Kind::Promote
            | Kind::Resume
            | Kind::StartJob
            | Kind::RemoveService => self.of_service(action).boxed(),
            Kind::RollBack => self.if_current(self.of_rollback(action)).boxed(),
            Kind::RollBackStack => self.if_current(self.of_stack_rollback(action)).boxed(),
            Kind::SyncStack => self.if_current(self.of_sync(action)).boxed(),
            Kind::SnapshotStack | Kind::RestoreStack | Kind::UndoRestore | Kind::RestoreVolume => {
                self.if_current(self.of_operation(action)).boxed()
            }
            Kind::ConfirmRun | Kind::UnfollowStack | Kind::RemoveStack => self.of_stack(action).boxed(),
            Kind::Schedule => self.of_schedule(action).boxed(),
            Kind::Drain | Kind::Activate | Kind::Reboot | Kind::RemoveNode => self.of_node(action).boxed(),
            Kind::RemoveUser => self.of_user(action).boxed(),
            // The managers reject these while the object is in use.
            Kind::RemoveNetwork | Kind::RemoveSecret | Kind::RemoveConfig | Kind::RemoveImage => {
                std::future::ready(Ok(Plan::default())).boxed()
            }
        }
    }

    /// Guards a dry run, which a leader of the previous release would carry out.
    async fn if_current(&self, plan: impl Future<Output = Result<Plan, Status>>) -> Result<Plan, Status> {
        if is_current(self.api.get_cluster(GetClusterRequest {}).await?.feature_level) {
            return plan.await;
        }
        Ok(Plan {
            warnings: vec!["there is no plan until the cluster's upgrade is final".to_owned()],
            ..Plan::default()
        })
    }

    async fn of_service(&self, action: &Action) -> Result<Plan, Status> {
        let service = apply::read_service(self.api, action).await?;
        let spec = service.spec.clone().unwrap_or_default();
        let mut plan = Plan { version: format!("{} {}", service.id, service.revision), ..Plan::default() };
        match (action.kind, spec.mode, &service.previous_spec) {
            (Kind::Scale, Some(Mode::Replicated(mode)), _) => {
                plan.effects.push(format!("replicas now: {}", mode.replicas))
            }
            (Kind::RemoveService, ..) => {
                let (routes, backups) = tokio::try_join!(
                    self.api.list_routes(ListRoutesRequest {}),
                    self.api.list_volume_backups(Default::default())
                )?;
                let own = routes.routes.iter().filter(|it| it.service_id == service.id);
                plan.add("stops serving", own.filter_map(|it| Some(&it.route.as_ref()?.host)));
                let volumes = backups.volumes.iter().filter(|it| it.services.contains(&spec.name));
                plan.add("keeps the data in", volumes.map(|it| &it.name));
            }
            (kind, _, previous) => {
                plan.effects.push(format!("runs image {}", image(Some(&spec))));
                let starts_first = spec.update.as_ref().is_some_and(|it| it.order() == Order::StartFirst);
                if kind != Kind::StartJob && !starts_first {
                    plan.effects.push("stops each task before its replacement starts".to_owned());
                }
                if let (Kind::Promote, Some(previous)) = (kind, previous) {
                    plan.diff = self.wording.spec_diff(previous, &spec);
                }
            }
        }
        Ok(plan)
    }

    async fn of_rollback(&self, action: &Action) -> Result<Plan, Status> {
        let before = apply::read_service(self.api, action).await?;
        let after = apply::roll_back(self.api, action, true).await?.spec.unwrap_or_default();
        Ok(Plan {
            effects: vec![format!("runs image {}", image(Some(&after)))],
            diff: self.wording.spec_diff(&before.spec.unwrap_or_default(), &after),
            version: before.revision.to_string(),
            ..Plan::default()
        })
    }

    async fn of_stack_rollback(&self, action: &Action) -> Result<Plan, Status> {
        let (applied, source, history) = tokio::try_join!(
            apply::roll_back_stack(self.api, action, true),
            self.source(action),
            self.api.list_releases(ListReleasesRequest { stack: action.target.clone(), with_specs: false }),
        )?;
        let diff = Vec::from_iter(applied.changes.iter().flat_map(|change| self.lines(change)));
        let mut plan = Plan { diff, warnings: applied.warnings, ..Plan::default() };
        let target = history.releases.iter().find(|it| Some(it.number) == action.to && !it.commit.is_empty());
        plan.add("returns to commit", target.map(|it| words::short_commit(&it.commit)));
        if source.git.is_some() {
            plan.effects.push("suspends following: no commit is deployed until you choose Sync".to_owned());
        }
        if plan.diff.is_empty()
            && history.releases.last().is_some_and(|it| it.failure.is_none() && it.ended_at > 0)
        {
            let obstacle = Some("the stack already runs that release, so nothing would change".to_owned());
            return Ok(Plan { obstacle, ..Plan::default() });
        }
        Ok(plan)
    }

    /// Returns the diff of one object of a stack.
    fn lines(&self, change: &StackChange) -> Vec<String> {
        let sign = match change.action() {
            stack_change::Action::Create => '+',
            stack_change::Action::Update => '~',
            stack_change::Action::Remove => '-',
            stack_change::Action::None | stack_change::Action::Unspecified => return Vec::new(),
        };
        let kind = change.kind().as_str_name().trim_start_matches("KIND_").to_ascii_lowercase();
        let specs = change.before.as_ref().zip(change.after.as_ref());
        let fields = specs.into_iter().flat_map(|(before, after)| self.wording.spec_diff(before, after));
        [format!("{sign} {kind} {}", change.name)]
            .into_iter()
            .chain(fields.map(|it| format!("    {it}")))
            .collect()
    }

    async fn of_sync(&self, action: &Action) -> Result<Plan, Status> {
        let sync = SyncStackRequest { stack: action.target.clone(), ..Default::default() };
        let request = PlanRunRequest { request: Some(plan_run_request::Request::Sync(sync)) };
        let planned = api::dry_run(self.api, &action.target, self.api.plan_run(request)).await?;
        let mut plan = Plan { warnings: planned.warnings, ..Plan::default() };
        if planned.differs {
            plan.diff = planned.changes.lines().map(str::to_owned).collect();
        } else if !planned.is_unknown {
            plan.effects.push("the stack already matches the head of the repository".to_owned());
        }
        Ok(plan)
    }

    async fn of_operation(&self, action: &Action) -> Result<Plan, Status> {
        let planned = backups::start(self.api, action, true).await?;
        let (operation, mut plan) =
            (planned.operation.unwrap_or_default(), Plan { warnings: planned.warnings, ..Plan::default() });
        if action.kind == Kind::SnapshotStack {
            plan.add("stores", &operation.volumes);
        } else {
            plan.effects = words::restore_plan(&operation);
        }
        Ok(plan)
    }

    async fn of_stack(&self, action: &Action) -> Result<Plan, Status> {
        let (source, mut plan) = (self.source(action).await?, Plan::default());
        let git = source.git.unwrap_or_default();
        if action.kind == Kind::ConfirmRun {
            let run = git.runs.last();
            plan.add(
                "deploys commit",
                run.map(|it| format!("{} {}", words::short_commit(&it.commit), it.subject)),
            );
            plan.warnings.extend(run.map(|it| it.error.clone()));
            return Ok(plan);
        }
        plan.add("stops following", Some(&git.url).filter(|it| !it.is_empty()));
        let previews = source.template.iter().flat_map(|it| &it.previews);
        plan.add("removes these previews with their volumes:", previews.map(|it| &it.stack));
        if action.kind == Kind::RemoveStack {
            let (listed, backups) = tokio::try_join!(
                self.api.list_services(ListServicesRequest {}),
                self.api.list_volume_backups(Default::default())
            )?;
            let own = listed.services.iter().filter(|it| service_stack(it) == source.stack);
            plan.add("stops", own.map(crate::objects::service_name));
            let volumes = backups.volumes.iter().filter(|it| it.stack == source.stack && !it.is_removed);
            plan.add("keeps the data in", volumes.map(|it| &it.name));
            if source.has_text && git.url.is_empty() {
                plan.warnings.push(
                    "this deletes the stack's Compose file: copy it from Source if you have no other"
                        .to_owned(),
                );
            }
            plan.version = source.version;
        }
        Ok(plan)
    }

    async fn source(&self, action: &Action) -> Result<StackSource, Status> {
        self.api.get_stack_source(GetStackSourceRequest { stack: action.target.clone(), first_run: 0 }).await
    }

    async fn of_schedule(&self, action: &Action) -> Result<Plan, Status> {
        let policy = backups::list(self.api, action).await?.volumes.into_iter().find_map(|it| it.policy);
        let mut plan = Plan::default();
        plan.add(
            "replaces the policy",
            policy.and_then(|it| BackupPolicy::try_from(it).ok()).map(|it| it.to_string()),
        );
        Ok(plan)
    }

    async fn of_node(&self, action: &Action) -> Result<Plan, Status> {
        let node = self.api.get_node(GetNodeRequest { node: action.target.clone() }).await?;
        let availability = node.spec.as_ref().map(|spec| spec.availability());
        let mut plan = Plan { version: format!("{availability:?}"), ..Plan::default() };
        let (nodes, data) = (vec![node.id.clone()], ListNodeDataRequest { node: node.id.clone() });
        let warning = match action.kind {
            Kind::Reboot => {
                plan.effects = self
                    .api
                    .reboot_nodes(RebootNodesRequest { nodes, all: false, dry_run: true })
                    .await?
                    .pauses;
                if plan.effects.is_empty() {
                    plan.effects.push("no service has to wait for the node".to_owned());
                }
                None
            }
            Kind::Drain => {
                let (listed, data, replicated) = tokio::try_join!(
                    self.api.list_tasks(ListTasksRequest { nodes, brief: true, ..Default::default() }),
                    self.api.list_node_data(data),
                    health::replicated_volumes(self.api.0.clone()),
                )?;
                let running = listed.tasks.iter().filter(|it| task_state(it) == TaskState::Running);
                plan.add("stops the node's tasks of", running.map(task::service_name));
                self.wording.drain_warning(&node, data, &replicated)
            }
            Kind::RemoveNode => self.wording.removal_warning(&node, &self.api.list_node_data(data).await?),
            _ => None,
        };
        plan.version.extend(warning.clone());
        plan.warnings.extend(warning);
        Ok(plan)
    }

    async fn of_user(&self, action: &Action) -> Result<Plan, Status> {
        let (sources, mut plan) = (health::stack_sources(self.api.0.clone()).await?, Plan::default());
        let deployed = sources.iter().filter(|it| it.git.as_ref().is_some_and(|git| git.user == action.name));
        plan.add(
            "fails the next run of these stacks, which deploy as this user:",
            deployed.map(|it| &it.stack),
        );
        if self.caller.name == action.name {
            plan.warnings.push("this is your own user, so you lose access at once".to_owned());
        }
        Ok(plan)
    }
}

/// Returns false if a stack is known not to exist.
pub async fn is_deployed(api: &Api, stack: &str) -> bool {
    !api.get_stack(GetStackRequest { stack: stack.to_owned() })
        .await
        .is_err_and(|error| error.code() == Code::NotFound)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_digest_ignores_only_warnings_and_the_order_of_names() {
        let plan = |names: [&str; 2], version: &str, warning: &str| {
            let mut plan =
                Plan { version: version.into(), warnings: vec![warning.into()], ..Plan::default() };
            plan.add("stops", names);
            plan.digest()
        };
        let shown = plan(["db", "web"], "1", "5 s ago");
        assert_eq!(shown, plan(["web", "db"], "1", "9 s ago"));
        assert_ne!(shown, plan(["db", "worker"], "1", "5 s ago"));
        assert_ne!(shown, plan(["db", "web"], "2", "5 s ago"));
    }
}
