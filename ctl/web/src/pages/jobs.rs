//! The list of jobs, and the runs of a scheduled job.

use super::services;
use crate::{
    actions::{Action, Kind},
    api::Api,
    objects::{is_job, service_name, service_stack},
    page::Page,
    ui::{
        self, Context, Tone,
        list::{ACTIONS, List, Row, table},
        status,
    },
};
use maud::{Html, html};
use proto::wire::{CronRun, ListServicesRequest, Service, cron_run::Outcome};
use tonic::Status;

const LIST: List<6> = List {
    noun: "jobs",
    columns: ["Name", "Status", "Tasks", "Schedule", "Last run", ACTIONS],
    hint: ("Run a command once, or on a schedule:", "shoal job run --schedule @daily alpine date"),
};

pub async fn load(api: &Api, cx: &Context) -> Result<Html, Status> {
    let mut jobs = api.list_services(ListServicesRequest {}).await?.services;
    jobs.retain(is_job);
    jobs.sort_by(|a, b| service_name(a).cmp(service_name(b)));
    Ok(html! {
        (cx.heading("One-off and scheduled workloads.", ui::nothing()))
        (LIST.view(cx, &jobs, |job| services::keywords(cx, job), |job| row(cx, job)))
    })
}

fn row(cx: &Context, job: &Service) -> Row<6> {
    let (name, run) = (service_name(job), job.job.as_ref().filter(|run| run.iteration > 0));
    let cells = [
        ui::link(&Page::service(name), name),
        html! { (status::service(job).badge()) (ui::detail(run.map_or("", |run| &run.failure))) },
        services::task_meter(job),
        schedule(cx, job),
        run.map(|run| cx.time(run.started_at)).unwrap_or_default(),
        Action::new(Kind::StartJob, name).button_if(cx.caller.may_change(service_stack(job))),
    ];
    Row(job.id.clone(), cells)
}

pub fn schedule(cx: &Context, job: &Service) -> Html {
    html! {
        @if let Some(schedule) = job.spec.as_ref().and_then(|spec| spec.schedule.as_ref()) {
            code { (schedule.cron) " " (schedule.time_zone) }
            @if schedule.suspended { (ui::detail("Suspended")) }
            @if let Some(next) = job.cron.as_ref().and_then(|cron| cron.next_at) { p.detail { "Next " (cx.time(next)) } }
        }
    }
}

pub fn runs(cx: &Context, job: &Service) -> Html {
    let Some(cron) = job.cron.as_ref().filter(|cron| !cron.runs.is_empty()) else { return ui::nothing() };
    let row = |(index, entry): (usize, &CronRun)| {
        let outcome = match (&entry.run, entry.outcome()) {
            (Some(run), _) => html! { (status::job(run).badge()) (ui::detail(&run.failure)) },
            (None, Outcome::Missed) => Tone::Warning.badge("Missed"),
            (None, _) => Tone::Neutral.badge("Skipped"),
        };
        let trigger = if entry.due_at.is_some() { "Schedule" } else { "Manual" };
        Row(format!("run-{index}"), [cx.time(entry.decided_at), outcome, ui::text(trigger)])
    };
    ui::section("Runs", table(["Time", "Status", "Trigger"], cron.runs.iter().enumerate().rev().map(row)))
}
