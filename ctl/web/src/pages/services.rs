//! The list of services.

use crate::{
    api::Api,
    objects::{image, is_job, service_name, service_stack},
    page::Page,
    ui::{
        self, Context,
        list::{List, Row},
        status,
    },
};
use docker_core::words;
use maud::{Html, html};
use proto::wire::{ListServicesRequest, Service};
use tonic::Status;

const LIST: List<6> = List {
    noun: "services",
    columns: ["Name", "Status", "Tasks", "Image", "Ports", "Updated"],
    hint: ("Deploy a stack, or create a service:", "shoal service create --name web -p 8080:80 nginx"),
};

pub async fn load(api: &Api, cx: &Context) -> Result<Html, Status> {
    let services = api.list_services(ListServicesRequest {}).await?.services;
    Ok(html! {
        (cx.heading("Long-running workloads.", super::deploy::button(cx, "")))
        (list(cx, services.iter().filter(|service| !is_job(service)).collect()))
    })
}

pub fn list(cx: &Context, mut services: Vec<&Service>) -> Html {
    services.sort_by_key(|service| service_name(service));
    LIST.view(cx, &services, |service| keywords(cx, service), |service| row(cx, service))
}

pub fn keywords(cx: &Context, service: &Service) -> String {
    let state = status::checked_service(service, &cx.incidents).1;
    [service_name(service), service_stack(service), image(service.spec.as_ref()), state].join(" ")
}

fn row(cx: &Context, service: &Service) -> Row<6> {
    let name = service_name(service);
    let cells = [
        ui::link(&Page::service(name), name),
        status::checked_service(service, &cx.incidents).badge(),
        task_meter(service),
        ui::code(image(service.spec.as_ref())),
        ports(service),
        cx.time(service.updated_at),
    ];
    Row(service.id.clone(), cells)
}

/// Renders the running tasks of a service, or the completed tasks of a job or a one-shot service.
pub fn task_meter(service: &Service) -> Html {
    let (part, whole, suffix) = match &service.job {
        Some(job) => (job.completed_tasks, job.total_tasks, " completed"),
        None if service.running_tasks == 0 && service.completed_replicas > 0 => {
            (service.completed_replicas, service.desired_tasks, " completed")
        }
        None => (service.running_tasks, service.desired_tasks, ""),
    };
    ui::meter(part.into(), whole.into(), &format!("{part}/{whole}{suffix}"))
}

pub fn ports(service: &Service) -> Html {
    const SHOWN: usize = 4;
    html! {
        @for port in service.ports.iter().take(SHOWN) {
            code { (port.published) ":" (port.target) "/" (words::protocol(port.protocol())) " " }
        }
        @if service.ports.len() > SHOWN { "and " (service.ports.len() - SHOWN) " more" }
    }
}
