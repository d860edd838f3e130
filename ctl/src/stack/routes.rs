//! `x-routes` as `--route` options.

use super::{options::Options, spec::name_of};
use crate::parse::route;
use compose::{
    At, Report,
    model::{Project, Route, Service},
};
use proto::model;

/// Adds an option for each valid route, and reports each invalid one at its own location.
pub fn set(service: &Service, stack: &str, project: &Project, options: &mut Options, report: &Report) {
    let resolve = |(key, value): &(String, At<String>)| {
        // A secret that the project does not define is already an error.
        let value = match project.secrets.get(&value.value).filter(|_| Route::is_secret(key)) {
            Some(secret) => name_of(stack, &secret.key, secret.name.as_ref(), secret.external),
            None => value.value.clone(),
        };
        (key.clone(), value)
    };
    for Route { at, options: given } in &service.routes {
        let resolved: Vec<(String, String)> = given.iter().map(resolve).collect();
        let Some(parsed) = report.take(&at.place, &at.path, route::from_options(&resolved)) else { continue };
        match model::Route::try_from(parsed) {
            Ok(valid) => options.set("--route", route::print(&proto::wire::Route::from(&valid)), at),
            Err(problems) => {
                problems.0.iter().for_each(|problem| report.error(&at.place, &at.path, &problem.message));
            }
        }
    }
}
