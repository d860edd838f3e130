//! The pages of one service, and the heading that they share.

mod history;
mod overview;
mod placement;

use crate::{
    actions::{Action, Kind},
    api::Api,
    load::Load,
    objects::{is_autoscaled, is_edge, is_job, service_name, service_stack},
    page::{Page, ServiceTab},
    ui::{self, Context, format::shell_word, status},
};
use maud::{Html, html};
use proto::wire::{GetServiceRequest, RolloutState, Service, service_spec::Mode};
use tonic::Status;

pub async fn load(api: &Api, cx: &Context, name: &str, tab: ServiceTab, load: &Load) -> Result<Html, Status> {
    let service = api.get_service(GetServiceRequest { service: name.to_owned() }).await?;
    let body = match tab {
        ServiceTab::Overview => overview::load(api, cx, &service, load).await?,
        ServiceTab::Logs => super::logs::view(cx),
        ServiceTab::Placement => placement::load(api, cx, &service).await?,
        ServiceTab::History => history::load(api, cx, &service).await?,
        ServiceTab::Spec => spec(&service),
    };
    let badge = status::checked_service(&service, &cx.incidents).badge();
    let parent = if is_job(&service) { Page::Jobs } else { Page::Services };
    Ok(html! {
        (ui::object_heading(&parent, service_name(&service), badge, buttons(cx, &service)))
        (cx.tabs(&ServiceTab::ALL.map(|(tab, _, title)| (Page::Service(name.to_owned(), tab), title))))
        (body)
    })
}

fn may_change(cx: &Context, service: &Service) -> bool {
    cx.caller.may_change(service_stack(service)) && !service.removing && !is_edge(service.spec.as_ref())
}

fn buttons(cx: &Context, service: &Service) -> Html {
    if !may_change(cx, service) {
        return ui::nothing();
    }
    let action = |kind| Action::new(kind, service_name(service));
    let of_revision = |kind| Action { seen: Some(service.revision), ..action(kind) };
    let rollout = match service.rollout.as_ref().map(|rollout| rollout.state()) {
        Some(RolloutState::AwaitingPromotion) => Some(of_revision(Kind::Promote)),
        Some(RolloutState::Paused | RolloutState::RollbackPaused) => Some(of_revision(Kind::Resume)),
        _ => None,
    };
    let scale = match service.spec.as_ref().and_then(|spec| spec.mode) {
        Some(Mode::Replicated(mode)) if !is_autoscaled(service) => {
            Some(Action { replicas: Some(mode.replicas), ..action(Kind::Scale) })
        }
        _ => None,
    };
    let actions = [
        rollout,
        scale,
        Some(action(if is_job(service) { Kind::StartJob } else { Kind::Restart })),
        (service.previous_spec.is_some() && !is_job(service)).then(|| of_revision(Kind::RollBack)),
        Some(action(Kind::RemoveService)),
    ];
    html! { @for action in actions.iter().flatten() { (action.button()) } }
}

fn spec(service: &Service) -> Html {
    let spec = docker_core::service::spec(service.spec.clone().unwrap_or_default());
    html! {
        @match serde_json::to_string_pretty(&spec) {
            Ok(json) => { pre.card { (json) } }
            Err(error) => { (ui::alert(&format!("cannot format the spec: {error}"))) }
        }
        (ui::command(&format!("shoal service inspect {}", shell_word(service_name(service)))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{context, service, text};
    use proto::wire::{Level, RolloutStatus};

    #[test]
    fn actions_depend_on_the_role_and_the_rollout() {
        let rollout =
            Some(RolloutStatus { state: RolloutState::AwaitingPromotion.into(), ..Default::default() });
        let canary = Service { rollout, previous_spec: Some(Default::default()), ..service("web") };
        assert_eq!(text(buttons(&context(Level::Operator, ""), &canary)), "Promote Restart Roll back Remove");
        assert_eq!(text(buttons(&context(Level::Operator, ""), &service("web"))), "Restart Remove");
        assert_eq!(text(buttons(&context(Level::Viewer, ""), &canary)), "");
    }
}
