//! The tasks of a service by version, and the cookie that pins a visitor to one.

use crate::backend::Backend;
use http::{
    HeaderMap, HeaderValue,
    header::{CACHE_CONTROL, CONTENT_TYPE, EXPIRES},
};
use proto::model::EdgeService;
use std::{collections::BTreeMap, sync::Arc};
use worker_core::edge::{
    balance::Balancer,
    sticky::Affinity,
    versions::{Sharing, is_page},
};

/// The headers with which a CDN stores a response despite `Cache-Control`.
const CDN_HEADERS: [&str; 3] = ["cdn-cache-control", "cloudflare-cdn-cache-control", "surrogate-control"];

/// The versions of a service that any client may get.
#[derive(Default)]
pub(crate) struct Versions {
    serving: BTreeMap<u64, (Affinity, Balancer<Arc<Backend>>)>,
    /// During an update, the tasks that take no new requests but may have the files of a page that is still loading.
    draining: Vec<Arc<Backend>>,
}

impl Versions {
    /// Groups tasks, each with whether it is draining.
    pub fn new<'a>(spec: &EdgeService, tasks: impl Iterator<Item = (&'a Arc<Backend>, bool)>) -> Self {
        let hidden = spec.canary.filter(|canary| canary.weight == 0).map(|canary| canary.task_version);
        let mut versions = Self::default();
        for (backend, is_draining) in tasks.filter(|(backend, _)| Some(backend.version()) != hidden) {
            let version = backend.version();
            if !is_draining {
                let new = || (Affinity::of_version(spec.id, version), Balancer::default());
                versions.serving.entry(version).or_insert_with(new).1.stable.push(backend.clone());
            } else if spec.is_updating {
                versions.draining.push(backend.clone());
            }
        }
        versions
    }

    /// Returns whether several versions take new requests.
    pub fn are_mixed(&self) -> bool {
        self.serving.len() > 1
    }

    /// Returns whether a version other than the one that responds may exist.
    pub fn have_others(&self) -> bool {
        self.are_mixed() || !self.draining.is_empty()
    }

    /// Returns the cookie's value for a version, while versions are mixed.
    pub fn pin_of(&self, version: u64) -> Option<Affinity> {
        self.serving.get(&version).filter(|_| self.are_mixed()).map(|(pin, _)| *pin)
    }

    /// Returns the tasks of the version that a cookie names.
    pub fn pinned(&self, pins: &[Affinity]) -> Option<&Balancer<Arc<Backend>>> {
        self.serving.values().find(|(pin, _)| pins.contains(pin)).map(|(_, tasks)| tasks)
    }

    /// Returns the tasks of all other versions.
    pub fn other_than(&self, version: u64) -> impl Iterator<Item = &Arc<Backend>> {
        let serving = self.serving.values().flat_map(|(_, tasks)| &tasks.stable);
        serving.chain(&self.draining).filter(move |backend| backend.version() != version)
    }
}

/// Returns whether a response may get the cookie: it is a page, and not meant for shared caches. Marks it as private if so.
pub(crate) fn admit_cookie(headers: &mut HeaderMap) -> bool {
    if !headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).is_some_and(is_page)
        || CDN_HEADERS.iter().any(|name| headers.contains_key(*name))
    {
        return false;
    }
    let values: Vec<_> =
        headers.get_all(CACHE_CONTROL).iter().map(|it| String::from_utf8_lossy(it.as_bytes())).collect();
    let sharing = Sharing::of(&values.join(","), headers.contains_key(EXPIRES));
    if sharing == Sharing::Unspecified {
        headers.append(CACHE_CONTROL, HeaderValue::from_static("private"));
    }
    sharing != Sharing::Wanted
}
