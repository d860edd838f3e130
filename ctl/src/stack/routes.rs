//! Converts `x-routes`.

use super::{converter::Converter, spec::name_of};
use crate::parse::route;
use compose::{
    At,
    model::{Project, Route, Service},
};
use proto::{
    model::{self, field_path::ROUTE},
    wire,
};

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
