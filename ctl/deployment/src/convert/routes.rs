//! Converts `x-routes`.

use super::{converter::Converter, spec::name_of};
use crate::parse::route;
use compose::{
    At,
    model::{Project, Route, Service},
};
use proto::{
    model::{self, field_path::ROUTE},
    traefik::EXPOSED_PORTS_LABEL,
    wire,
};

/// Returns the label that passes `expose` to the translation of Traefik's labels, if the service has both.
pub fn exposed_ports_label(service: &Service) -> Option<(String, String)> {
    let mut labels = service.labels.iter().chain(&service.deploy.labels);
    let has_routers = labels.any(|(key, _)| key.to_ascii_lowercase().starts_with("traefik.http.routers."));
    (has_routers && !service.expose.is_empty())
        .then(|| (EXPOSED_PORTS_LABEL.to_owned(), service.expose.join(",")))
}

/// Returns the valid routes in normal form, and reports each invalid one at its own location.
pub fn convert(service: &Service, stack: &str, project: &Project, cx: &mut Converter) -> wire::Routes {
    let resolve = |(key, value): &(String, At<String>)| {
        // A secret that the project does not define is already an error.
        let value = match project.secrets.get(&value.value).filter(|_| Route::is_secret(key)) {
            Some(secret) => name_of(stack, &secret.key, secret.name.as_ref(), secret.external),
            None => value.value.clone(),
        };
        (key.clone(), value)
    };
    let mut routes = Vec::new();
    for Route { at, options } in &service.routes {
        let resolved: Vec<(String, String)> = options.iter().map(resolve).collect();
        match cx.take(ROUTE, at, route::from_options(&resolved)).map(model::Route::try_from) {
            Some(Ok(valid)) => routes.push(at.with(wire::Route::from(&valid))),
            Some(Err(problems)) => {
                problems.0.iter().for_each(|problem| cx.reject(ROUTE, at, &problem.message))
            }
            None => {}
        }
    }
    wire::Routes { list: cx.list(ROUTE, routes) }
}
