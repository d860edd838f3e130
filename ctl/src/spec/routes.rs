//! A service's routes, from `--route`, `--route-add` and `--route-rm`.

use super::each;
use crate::parse::route;
use compose::route_text;
use proto::{
    model::{self, Problems},
    wire::{Route, Routes},
};

const REMOVE: &str = "--route-rm";

/// Parses and validates routes, and returns them in normal form.
pub fn read(option: &str, texts: &[String], problems: &mut Problems) -> Vec<Route> {
    let parsed = each(problems, option, texts, route::parse);
    parsed.into_iter().filter_map(|route| normalized(option, route, problems)).collect()
}

/// Removes routes, then adds routes. An added route replaces the one with the same host, path and kind of path.
pub fn edit(routes: &mut Option<Routes>, removed: &[String], added: &[String], problems: &mut Problems) {
    if removed.is_empty() && added.is_empty() {
        return;
    }
    let routes = &mut routes.get_or_insert_default().list;
    for text in removed {
        let Some(selector) = Selector::parse(text, problems) else { continue };
        let mut matching = routes.iter().filter(|route| selector.matches(route));
        if let Some(route) = matching.find(|route| !route.traefik_router.is_empty()) {
            let (address, router) = (route::address(route), &route.traefik_router);
            let remedy = "remove its labels with --label-rm";
            problems
                .add(REMOVE, format!("{address}: the route comes from Traefik router `{router}`: {remedy}"));
        }
        routes.retain(|route| !selector.matches(route));
    }
    let added = read("--route-add", added, problems);
    let is_same = |a: &Route, b: &Route| (&a.host, &a.path, a.exact_path) == (&b.host, &b.path, b.exact_path);
    for route in added {
        super::lists::put(routes, route, is_same);
    }
}

fn normalized(option: &str, route: Route, problems: &mut Problems) -> Option<Route> {
    match model::Route::try_from(route) {
        Ok(route) => Some(Route::from(&route)),
        Err(found) => {
            found.0.into_iter().for_each(|problem| problems.add(option, problem.message));
            None
        }
    }
}

/// The value of `--route-rm`.
struct Selector {
    host: String,
    /// Normalized, with its trailing slash.
    path: String,
    /// Zero matches any port.
    port: u32,
    /// `None` matches both kinds.
    exact_path: Option<bool>,
}

impl Selector {
    /// Parses a selector. It accepts the other options of a route, so that the text of `route ls` can be pasted.
    fn parse(text: &str, problems: &mut Problems) -> Option<Self> {
        let options = problems.take(REMOVE, route_text::options(text))?;
        let route = problems.take(REMOVE, route::from_options(&options))?;
        let host = problems.take(REMOVE, route.host.parse::<model::HostPattern>())?;
        let path = if route.path.is_empty() { "/" } else { route.path.as_str() };
        let path = problems.take(REMOVE, proto::http_path::normalize(path))?.into_owned();
        let exact_path = options.iter().any(|(key, _)| key == "exact-path").then_some(route.exact_path);
        Some(Self { host: host.to_string(), path, port: route.port, exact_path })
    }

    fn matches(&self, route: &Route) -> bool {
        // A prefix is stored without its trailing slash.
        let is_prefix = !route.exact_path && self.path.strip_suffix('/') == Some(route.path.as_str());
        route.host == self.host
            && (route.path == self.path || is_prefix)
            && (self.port == 0 || self.port == route.port)
            && self.exact_path.is_none_or(|exact| exact == route.exact_path)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRESENT: [&str; 3] = ["a.test:80", "a.test/api:81", "a.test/api:82,exact-path"];

    fn strings(texts: &[&str]) -> Vec<String> {
        texts.iter().map(ToString::to_string).collect()
    }

    fn edited(removed: &[&str], added: &[&str]) -> Result<Vec<String>, Problems> {
        let mut problems = Problems::default();
        let mut routes = Some(Routes { list: read("--route", &strings(&PRESENT), &mut problems) });
        edit(&mut routes, &strings(removed), &strings(added), &mut problems);
        problems.finish(routes.unwrap().list.iter().map(route::print).collect())
    }

    #[test]
    fn an_added_route_replaces_the_one_with_the_same_normalized_address() {
        let routes = edited(&[], &["A.test./api/:90", "b.test:80"]).unwrap();
        assert_eq!(routes, ["a.test:80", "a.test/api:90", PRESENT[2], "b.test:80"]);
    }

    #[test]
    fn a_removal_is_narrowed_by_the_port_and_the_kind_of_path() {
        assert_eq!(edited(&["A.test"], &[]).unwrap(), PRESENT[1..]);
        assert_eq!(edited(&["a.test/api"], &[]).unwrap(), PRESENT[..1]);
        assert_eq!(edited(&["a.test/api,exact-path"], &[]).unwrap(), PRESENT[..2]);
        assert_eq!(edited(&["a.test/api:82"], &[]).unwrap(), PRESENT[..2]);
        assert_eq!(edited(&["a.test/api/"], &[]).unwrap(), [PRESENT[0], PRESENT[2]]);
    }

    #[test]
    fn problems_name_the_flag_that_was_used() {
        let problems = edited(&["a_b"], &["b.test"]).unwrap_err();
        let fields: Vec<_> = problems.0.iter().map(|problem| problem.field.as_str()).collect();
        assert_eq!(fields, ["--route-rm", "--route-add"]);
    }

    #[test]
    fn a_route_from_labels_cannot_be_removed_directly() {
        let mut problems = Problems::default();
        let mut list = read("--route", &strings(&["a.test:80"]), &mut problems);
        list[0].traefik_router = "web".into();
        edit(&mut Some(Routes { list }), &strings(&["a.test"]), &[], &mut problems);
        assert!(problems.to_string().contains("Traefik router `web`: remove its labels"), "{problems}");
    }
}
