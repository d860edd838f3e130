//! Rewriting of request targets: stripped paths and the locations of redirects.

use proto::model::Route;

/// Splits a path that `route` matches into the prefix that is stripped, which may be empty, and the path that is forwarded.
pub fn strip<'a>(route: &Route, path: &'a str) -> (&'a str, &'a str) {
    let length = if route.strip_path { route.path.trim_end_matches('/').len() } else { 0 };
    match path.split_at_checked(length) {
        Some((prefix, "")) => (prefix, "/"),
        Some(parts) => parts,
        None => ("", path),
    }
}

/// Returns the location of a redirect to the absolute URL `to`. The path and query are appended if `to` ends with its host.
pub fn location(to: &str, path: &str, query: Option<&str>) -> String {
    let after_scheme = to.split_once("://").map_or(to, |(_, rest)| rest);
    if after_scheme.contains(['/', '?', '#']) { to.to_owned() } else { join(to, path, query) }
}

/// Returns the HTTPS URL of a plain request. It has no port, because the request's port is that of plain HTTP.
pub fn https_location(host: &str, path: &str, query: Option<&str>) -> String {
    join(&format!("https://{host}"), path, query)
}

/// Concatenates an origin, which may be empty, a path and a query.
pub fn join(origin: &str, path: &str, query: Option<&str>) -> String {
    match query {
        Some(query) => [origin, path, "?", query].concat(),
        None => [origin, path].concat(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn route(path: &str, strip_path: bool) -> Route {
        let route = Route::new("shop.test".parse().unwrap(), 80.try_into().unwrap());
        Route { path: path.to_owned(), strip_path, ..route }
    }

    #[test]
    fn a_stripped_path_still_starts_with_a_slash() {
        assert_eq!(strip(&route("/api", true), "/api/v1"), ("/api", "/v1"));
        assert_eq!(strip(&route("/api", true), "/api"), ("/api", "/"));
        assert_eq!(strip(&route("/api/", true), "/api/"), ("/api", "/"));
    }

    #[test]
    fn nothing_is_stripped_at_the_root_or_without_the_option() {
        assert_eq!(strip(&route("/", true), "/api"), ("", "/api"));
        assert_eq!(strip(&route("/api", false), "/api/v1"), ("", "/api/v1"));
    }

    #[test]
    fn a_redirect_keeps_the_path_and_query_unless_it_has_its_own() {
        assert_eq!(location("https://new.test", "/a", Some("b=1")), "https://new.test/a?b=1");
        assert_eq!(location("https://new.test/", "/a", Some("b=1")), "https://new.test/");
        assert_eq!(location("https://new.test?x", "/a", None), "https://new.test?x");
        assert_eq!(https_location("shop.test", "/a", Some("")), "https://shop.test/a?");
    }
}
