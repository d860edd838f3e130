//! Which endpoint a call is for.

use crate::{
    endpoints::{ENDPOINTS, Row},
    version::{ApiVersion, VersionError},
};
use percent_encoding::percent_decode_str;

/// What a method and a path stand for.
#[derive(Debug, PartialEq, Eq)]
pub struct Route {
    /// The endpoint.
    pub row: &'static Row,
    /// The version the client speaks.
    pub version: ApiVersion,
    /// The name or id in the path; empty for endpoints that have none.
    pub name: String,
}

/// Says why a call has no endpoint.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RouteError {
    /// No endpoint has this method and path.
    #[error("page not found")]
    NoPage,
    /// There is one, but not in this version.
    #[error(transparent)]
    Version(#[from] VersionError),
}

/// Finds the endpoint of a call.
pub fn find(method: &str, path: &str) -> Result<Route, RouteError> {
    let (version, path) = split_version(path);
    // Clients put a container's name into the path as inspect returns it, with its leading slash.
    let slashed = path.strip_prefix("/containers//").filter(|rest| rest.contains('/'));
    let path = slashed.map_or_else(|| path.to_owned(), |rest| format!("/containers/{rest}"));
    let path = if path == "/networks/" { "/networks" } else { &path };
    let rows = || ENDPOINTS.iter().filter(|row| row.method == method);
    // `/images/search` is not the image `search`.
    let whole = rows().find(|row| row.path == path).map(|row| (row, ""));
    let (row, name) = whole
        .or_else(|| rows().find_map(|row| Some((row, named(row.path, path)?))))
        .ok_or(RouteError::NoPage)?;
    let name = percent_decode_str(name).decode_utf8_lossy().into_owned();
    Ok(Route { row, version: version.unwrap_or(ApiVersion::NEWEST).supported()?, name })
}

/// Takes `/v1.41` off a path.
fn split_version(path: &str) -> (Option<ApiVersion>, &str) {
    let versioned = || {
        let rest = path.strip_prefix("/v")?;
        let end = rest.find('/')?;
        Some((Some(ApiVersion::parse(&rest[..end])?), &rest[end..]))
    };
    versioned().unwrap_or((None, path))
}

/// What stands at the place of the name in a path that has this form.
fn named<'a>(form: &str, path: &'a str) -> Option<&'a str> {
    let (before, rest) = form.split_once('{')?;
    let (_, after) = rest.split_once('}')?;
    let name = match after.split_once('{') {
        // A second name, that of a checkpoint, is not needed.
        Some((between, _)) => path.strip_prefix(before)?.split_once(between)?.0,
        None => path.strip_prefix(before)?.strip_suffix(after)?,
    };
    // The names of images and plugins have slashes, and so do those of links, which are removed like containers.
    let may_have_slashes =
        ["/images/", "/distribution/", "/plugins/"].contains(&before) || form == "/containers/{id}";
    (!name.is_empty() && (may_have_slashes || !name.contains('/'))).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::endpoints::Endpoint;

    fn found(method: &str, path: &str) -> Option<(Endpoint, String)> {
        find(method, path).ok().map(|route| (route.row.endpoint, route.name))
    }

    #[test]
    fn every_endpoint_is_found_at_its_own_path() {
        for row in ENDPOINTS {
            let path = row.path.replace("{id}", "x1").replace("{name}", "x1");
            assert_eq!(find(row.method, &path).unwrap().row, row);
        }
    }

    #[test]
    fn names_of_images_may_have_slashes_and_others_not() {
        let is = |endpoint, name: &str| Some((endpoint, name.to_owned()));
        assert_eq!(
            found("GET", "/v1.41/distribution/ghcr.io/a/b:1/json"),
            is(Endpoint::DistributionInspect, "ghcr.io/a/b:1")
        );
        assert_eq!(found("GET", "/images/a%2Fb/json"), is(Endpoint::ImageInspect, "a/b"));
        assert_eq!(found("DELETE", "/images/a/b"), is(Endpoint::ImageDelete, "a/b"));
        assert_eq!(found("DELETE", "/containers/web/db"), is(Endpoint::ContainerDelete, "web/db"));
        assert_eq!(found("GET", "/images/search"), is(Endpoint::ImageSearch, ""));
        assert_eq!(found("GET", "/containers//web/json"), is(Endpoint::ContainerInspect, "web"));
        assert_eq!(found("GET", "/networks/"), is(Endpoint::NetworkList, ""));
        assert_eq!(found("GET", "/containers//json"), None);
        assert_eq!(found("GET", "/services/a/b"), None);
        assert_eq!(found("GET", "/services/"), None);
        assert_eq!(found("PATCH", "/services"), None);
    }

    #[test]
    fn a_version_is_taken_from_the_path_and_must_be_one_that_is_spoken() {
        let version = |path| find("GET", path).map(|route| route.version);
        assert_eq!(version("/v1.24/info"), Ok(ApiVersion(1, 24)));
        assert_eq!(version("/info"), Ok(ApiVersion::NEWEST));
        assert_eq!(version("/v1.41/nothing"), Err(RouteError::NoPage));
        assert_eq!(
            version("/v1.99/info").unwrap_err().to_string(),
            "client version 1.99 is too new. Maximum supported API version is 1.55"
        );
        assert_eq!(
            version("/v1.23/info").unwrap_err().to_string(),
            "client version 1.23 is too old. Minimum supported API version is 1.24, please upgrade your client to a newer version"
        );
    }
}
