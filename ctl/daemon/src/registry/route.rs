//! Maps a method and a URL to an endpoint with validated arguments.

use super::{
    error::{ApiError, Code},
    paging::Page,
};
use http::{Method, StatusCode};
use manager_core::state::records::catalog::Target;
use percent_encoding::percent_decode_str;
use proto::{
    content_digest::{Algorithm, ContentDigest},
    image_reference::{CLUSTER_REGISTRY, MAX_NAME, MAX_TAG, is_component, is_tag},
};
use std::fmt;

/// The maximum length of a name, so that `shoal.internal/NAME` is a valid reference.
const NAME_MAX: usize = MAX_NAME - CLUSTER_REGISTRY.len() - 1;

/// A valid repository name. It is displayed as it appears in URLs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Name(String);

impl Name {
    pub(super) fn parse(name: &str) -> Result<Self, ApiError> {
        if name.len() <= NAME_MAX && name.split('/').all(is_component) {
            return Ok(Self(format!("{CLUSTER_REGISTRY}/{name}")));
        }
        let message = format!(
            "invalid repository name `{name:.300}`: use up to {NAME_MAX} lowercase letters and digits, separated by `/`, `.`, `_` or `-`"
        );
        Err(ApiError::new(Code::NameInvalid, message))
    }

    /// Returns the name in the catalog, which includes the registry.
    pub(super) fn repository(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0[CLUSTER_REGISTRY.len() + 1..])
    }
}

/// An endpoint.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Route {
    /// `/v2/`, which clients use to log in.
    Base,
    Catalog(Page),
    Repository(Name, Action),
}

/// An operation on a repository. `HEAD` maps to the same one as `GET`. Uploads are identified by their session ID.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Action {
    ListTags(Page),
    ListReferrers(ReferrersQuery),
    GetManifest(Target),
    PutManifest(Target),
    DeleteManifest(Target),
    GetBlob(ContentDigest),
    DeleteBlob(ContentDigest),
    StartUpload(Start),
    GetUpload(String),
    PatchUpload(String),
    FinishUpload(String, ContentDigest),
    CancelUpload(String),
}

/// The arguments of a referrers request.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ReferrersQuery {
    pub subject: ContentDigest,
    pub artifact_type: Option<String>,
    /// The last referrer of the previous page.
    pub last: Option<ContentDigest>,
}

/// The ways to start an upload.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Start {
    /// Opens a session.
    Session(Algorithm),
    /// The request has the whole blob.
    Whole(ContentDigest),
    /// Takes the blob from another repository, or else opens a session.
    Mount(ContentDigest, Option<Name>),
}

impl Action {
    /// Whether it needs permission to push.
    pub(super) fn writes(&self) -> bool {
        !matches!(self, Self::ListTags(_) | Self::ListReferrers(_) | Self::GetManifest(_) | Self::GetBlob(_))
    }
}

impl Route {
    pub(super) fn parse(method: &Method, path: &str, query: &str) -> Result<Self, ApiError> {
        let request =
            RequestLine { method: if *method == Method::HEAD { "GET" } else { method.as_str() }, query };
        match path {
            "/v2" | "/v2/" => return request.only_get().map(|()| Self::Base),
            "/v2/_catalog" => return request.only_get().and_then(|()| request.page()).map(Self::Catalog),
            _ => {}
        }
        let not_found = || {
            ApiError::new(Code::Unsupported, format!("`{path:.300}` is not part of the OCI Distribution API"))
                .with_status(StatusCode::NOT_FOUND)
        };
        // A name may have components such as `blobs`, so the path is split from its end.
        let (rest, last) =
            path.strip_prefix("/v2/").and_then(|rest| rest.rsplit_once('/')).ok_or_else(not_found)?;
        let (name, kind) = rest.rsplit_once('/').ok_or_else(not_found)?;
        let last = percent_decode_str(last).decode_utf8_lossy();
        let (name, action) = match (kind, &*last, name.strip_suffix("/blobs")) {
            ("tags", "list", _) => {
                (name, request.only_get().and_then(|()| request.page()).map(Action::ListTags))
            }
            ("referrers", subject, _) => (name, request.referrers(subject)),
            ("manifests", reference, _) => (name, request.manifest(reference)),
            ("blobs", "uploads", _) => (name, request.start()),
            ("blobs", digest, _) => (name, request.blob(digest)),
            ("uploads", "", Some(name)) => (name, request.start()),
            ("uploads", id, Some(name)) => (name, request.upload(id)),
            _ => return Err(not_found()),
        };
        Ok(Self::Repository(Name::parse(name)?, action?))
    }
}

struct RequestLine<'a> {
    method: &'a str,
    query: &'a str,
}

impl RequestLine<'_> {
    /// Returns the first value of a query parameter, unless it is empty.
    fn parameter(&self, name: &str) -> Option<String> {
        let (_, value) = form_urlencoded::parse(self.query.as_bytes()).find(|(key, _)| key == name)?;
        Some(value.into_owned()).filter(|value| !value.is_empty())
    }

    fn digest(&self, name: &str) -> Result<Option<ContentDigest>, ApiError> {
        Ok(self.parameter(name).map(|digest| digest.parse::<ContentDigest>()).transpose()?)
    }

    fn page(&self) -> Result<Page, ApiError> {
        Page::parse(self.parameter("n").as_deref(), self.parameter("last"))
    }

    fn unsupported(&self, allowed: &str) -> ApiError {
        let message = format!("method {:.20} is not supported at this path: use {allowed}", self.method);
        ApiError::new(Code::Unsupported, message).allowing(allowed)
    }

    fn only_get(&self) -> Result<(), ApiError> {
        if self.method == "GET" { Ok(()) } else { Err(self.unsupported("GET, HEAD")) }
    }

    fn referrers(&self, subject: &str) -> Result<Action, ApiError> {
        self.only_get()?;
        // A media type has no spaces, so one was an unescaped `+`.
        let artifact_type = self.parameter("artifactType").map(|media_type| media_type.replace(' ', "+"));
        Ok(Action::ListReferrers(ReferrersQuery {
            subject: subject.parse()?,
            artifact_type,
            last: self.digest("last")?,
        }))
    }

    fn manifest(&self, reference: &str) -> Result<Action, ApiError> {
        let action: fn(Target) -> Action = match self.method {
            "GET" => Action::GetManifest,
            "PUT" => Action::PutManifest,
            "DELETE" => Action::DeleteManifest,
            _ => return Err(self.unsupported("GET, HEAD, PUT, DELETE")),
        };
        if reference.contains(':') {
            Ok(action(Target::Digest(reference.parse()?)))
        } else if is_tag(reference) {
            Ok(action(Target::Tag(reference.to_owned())))
        } else {
            let message = format!(
                "invalid tag `{reference:.200}`: use up to {MAX_TAG} letters, digits, `_`, `.` and `-`, not starting with `.` or `-`"
            );
            let code = if self.method == "PUT" { Code::ManifestInvalid } else { Code::ManifestUnknown };
            Err(ApiError::new(code, message))
        }
    }

    fn blob(&self, digest: &str) -> Result<Action, ApiError> {
        match self.method {
            "GET" => Ok(Action::GetBlob(digest.parse()?)),
            "DELETE" => Ok(Action::DeleteBlob(digest.parse()?)),
            _ => Err(self.unsupported("GET, HEAD, DELETE")),
        }
    }

    fn start(&self) -> Result<Action, ApiError> {
        if self.method != "POST" {
            return Err(self.unsupported("POST"));
        }
        let algorithm = match self.parameter("digest-algorithm").as_deref() {
            None | Some("sha256") => Algorithm::Sha256,
            Some("sha512") => Algorithm::Sha512,
            Some(other) => {
                let message = format!("unsupported digest algorithm `{other:.40}`: use sha256 or sha512");
                return Err(ApiError::new(Code::DigestInvalid, message));
            }
        };
        Ok(Action::StartUpload(match (self.digest("digest")?, self.digest("mount")?) {
            (Some(digest), _) => Start::Whole(digest),
            // A source that cannot exist is a failed mount like any other.
            (None, Some(digest)) => {
                Start::Mount(digest, self.parameter("from").and_then(|from| Name::parse(&from).ok()))
            }
            (None, None) => Start::Session(algorithm),
        }))
    }

    fn upload(&self, id: &str) -> Result<Action, ApiError> {
        let id = id.to_owned();
        match self.method {
            "GET" => Ok(Action::GetUpload(id)),
            "PATCH" => Ok(Action::PatchUpload(id)),
            "DELETE" => Ok(Action::CancelUpload(id)),
            "PUT" => self.digest("digest")?.map(|digest| Action::FinishUpload(id, digest)).ok_or_else(|| {
                ApiError::new(
                    Code::DigestInvalid,
                    "the upload has no digest: add `?digest=DIGEST` to the URL",
                )
            }),
            _ => Err(self.unsupported("GET, HEAD, PATCH, PUT, DELETE")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::state::records::catalog::is_internal;
    use proptest::prelude::*;
    use proto::testing::near;

    fn digest() -> ContentDigest {
        ContentDigest::of(Algorithm::Sha256, b"")
    }

    /// Parses `METHOD URL`, in which `@` stands for a digest.
    fn parse(request: &str) -> Result<Route, ApiError> {
        let request = request.replace('@', digest().as_str());
        let (method, url) = request.split_once(' ').unwrap();
        let (path, query) = url.split_once('?').unwrap_or((url, ""));
        Route::parse(&method.parse::<Method>().unwrap(), path, query)
    }

    #[test]
    fn every_endpoint_is_routed() {
        let (tag, id) = (|| Target::Tag("v1".into()), || "7".to_owned());
        let referrers =
            ReferrersQuery { subject: digest(), artifact_type: Some("a/b+json".into()), last: None };
        let mount = |from: Option<&str>| Start::Mount(digest(), from.map(|from| Name::parse(from).unwrap()));
        for (request, action, writes) in [
            (
                "GET /v2/a/b/tags/list?n=2&last=x",
                Action::ListTags(Page::parse(Some("2"), Some("x".into())).unwrap()),
                false,
            ),
            ("GET /v2/a/b/referrers/@?artifactType=a/b+json", Action::ListReferrers(referrers), false),
            ("HEAD /v2/a/b/manifests/v1", Action::GetManifest(tag()), false),
            ("PUT /v2/a/b/manifests/@", Action::PutManifest(Target::Digest(digest())), true),
            ("DELETE /v2/a/b/manifests/v%31", Action::DeleteManifest(tag()), true),
            ("GET /v2/a/b/blobs/@", Action::GetBlob(digest()), false),
            ("DELETE /v2/a/b/blobs/@", Action::DeleteBlob(digest()), true),
            ("POST /v2/a/b/blobs/uploads", Action::StartUpload(Start::Session(Algorithm::Sha256)), true),
            (
                "POST /v2/a/b/blobs/uploads/?digest-algorithm=sha512",
                Action::StartUpload(Start::Session(Algorithm::Sha512)),
                true,
            ),
            ("POST /v2/a/b/blobs/uploads/?digest=@", Action::StartUpload(Start::Whole(digest())), true),
            ("POST /v2/a/b/blobs/uploads/?mount=@&from=c%2Fd", Action::StartUpload(mount(Some("c/d"))), true),
            ("POST /v2/a/b/blobs/uploads/?mount=@&from=..", Action::StartUpload(mount(None)), true),
            ("GET /v2/a/b/blobs/uploads/7", Action::GetUpload(id()), true),
            ("PATCH /v2/a/b/blobs/uploads/7", Action::PatchUpload(id()), true),
            ("PUT /v2/a/b/blobs/uploads/7?digest=@", Action::FinishUpload(id(), digest()), true),
            ("DELETE /v2/a/b/blobs/uploads/7", Action::CancelUpload(id()), true),
        ] {
            assert_eq!(action.writes(), writes, "{request}");
            assert_eq!(
                parse(request),
                Ok(Route::Repository(Name::parse("a/b").unwrap(), action)),
                "{request}"
            );
        }
        assert_eq!(parse("GET /v2/"), Ok(Route::Base));
        assert_eq!(parse("GET /v2/_catalog"), Ok(Route::Catalog(Page::default())));
    }

    #[test]
    fn invalid_requests_get_the_status_and_code_of_the_specification() {
        let longest = "a".repeat(NAME_MAX);
        assert_eq!(Name::parse(&longest).unwrap().repository().len(), MAX_NAME);
        let too_long = format!("GET /v2/{longest}a/tags/list");
        for (request, status, code) in [
            ("GET /v1/_ping", 404, Code::Unsupported),
            ("GET /v2/a/uploads/7", 404, Code::Unsupported),
            ("POST /v2/", 405, Code::Unsupported),
            ("PUT /v2/a/blobs/@", 405, Code::Unsupported),
            ("GET /v2/a/tags/list?n=-1", 400, Code::Unsupported),
            ("GET /v2/App/tags/list", 400, Code::NameInvalid),
            ("GET /v2/a/../b/manifests/v1", 400, Code::NameInvalid),
            ("GET /v2/a//b/blobs/x", 400, Code::NameInvalid),
            (too_long.as_str(), 400, Code::NameInvalid),
            ("GET /v2/a/manifests/.v1", 404, Code::ManifestUnknown),
            ("PUT /v2/a/manifests/.v1", 400, Code::ManifestInvalid),
            ("GET /v2/a/manifests/sha256:1", 400, Code::DigestInvalid),
            ("GET /v2/a/referrers/v1", 400, Code::DigestInvalid),
            ("PUT /v2/a/blobs/uploads/7", 400, Code::DigestInvalid),
            ("POST /v2/a/blobs/uploads/?digest-algorithm=md5", 400, Code::DigestInvalid),
        ] {
            let error = parse(request).unwrap_err();
            assert_eq!((error.status.as_u16(), error.code), (status, code), "{request}");
        }
    }

    proptest! {
        #![proptest_config(crate::registry::seeded())]

        #[test]
        fn names_may_contain_the_words_of_the_api(
            name in "(blobs|uploads|manifests|tags|list|v2|a)(/(blobs|uploads|manifests|tags|list|a)){0,3}",
        ) {
            for (method, suffix) in [("GET", "tags/list"), ("GET", "manifests/uploads"), ("GET", "blobs/@"), ("POST", "blobs/uploads/")] {
                let route = parse(&format!("{method} /v2/{name}/{suffix}"));
                let has_name = matches!(&route, Ok(Route::Repository(parsed, _)) if parsed.to_string() == name);
                prop_assert!(has_name, "{:?}", route);
            }
        }

        #[test]
        fn any_url_is_survived_and_stays_in_the_registry(
            path in near(&["/v2/a/b/manifests/v1", "/v2/a/blobs/uploads/", "/v2/a/tags/list"]),
            query in near(&["n=1&last=a", "mount=sha256:1&from=a"]),
        ) {
            for method in [Method::GET, Method::POST, Method::PUT] {
                if let Ok(Route::Repository(name, _)) = Route::parse(&method, &path, &query) {
                    prop_assert!(is_internal(name.repository()));
                    prop_assert!(!name.repository().contains(".."));
                }
            }
        }
    }
}
