//! A routed service: the choice among its tasks, and the requests that wait for one.

use crate::{
    backend::Backend,
    shared::{Shared, now},
    versions::Versions,
};
use arc_swap::ArcSwap;
use http::{HeaderMap, HeaderName, header::COOKIE};
use proto::model::{EdgeService, Route};
use std::{
    cell::Cell,
    cmp::Reverse,
    hash::{BuildHasher, RandomState},
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::SeqCst},
    },
    time::Duration,
};
use tokio::{sync::Notify, time::timeout};
use worker_core::edge::{
    balance::{Balancer, Side},
    sticky::Affinity,
    versions,
};

static X_SHOAL_CANARY: HeaderName = HeaderName::from_static("x-shoal-canary");

/// The maximum number of sticky cookies that are read from a request. Each is compared with every task.
const PINS_MAX: usize = 8;

/// The tasks that a request asks for.
#[derive(Default)]
pub(crate) struct Preference {
    side: Option<Side>,
    /// The values of its sticky cookies.
    pub pins: Vec<Affinity>,
    /// The values of its version cookies.
    versions: Vec<Affinity>,
}

impl Preference {
    pub fn new(route: &Route, service: &Service, headers: &HeaderMap) -> Self {
        let read = |name: &str| {
            let cookies = headers.get_all(COOKIE).into_iter();
            cookies.flat_map(|header| Affinity::parse(header.as_bytes(), name)).take(PINS_MAX).collect()
        };
        let side = headers.get(&X_SHOAL_CANARY).and_then(|value| Side::forced_by(value.as_bytes()));
        let mut preference = Self { side, ..Self::default() };
        if let Some(name) = &route.sticky_cookie {
            preference.pins = read(name);
        } else if side.is_none() && service.tasks.load().versions.are_mixed() {
            preference.versions = read(versions::COOKIE);
        }
        preference
    }
}

/// The state of a service that all its routes share.
#[derive(Default)]
pub(crate) struct Service {
    tasks: ArcSwap<Tasks>,
    changed: Notify,
    held: AtomicU32,
}

#[derive(Default)]
struct Tasks {
    balancer: Balancer<Arc<Backend>>,
    wakes: bool,
    is_updating: bool,
    expects_tasks: bool,
    versions: Versions,
    /// When the last task stopped taking requests, while there is none.
    lost_at: Option<Duration>,
}

impl Service {
    /// Replaces the tasks that take new requests.
    pub fn publish(&self, balancer: Balancer<Arc<Backend>>, versions: Versions, spec: Option<&EdgeService>) {
        let [wakes, is_updating, expects_tasks] =
            spec.map_or([false; 3], |it| [it.wakes, it.is_updating, it.expects_tasks]);
        let lost_at = if self.has_tasks() { Some(now()) } else { self.tasks.load().lost_at };
        let lost_at = lost_at.filter(|_| balancer.is_empty());
        self.tasks.store(Arc::new(Tasks { balancer, wakes, is_updating, expects_tasks, versions, lost_at }));
        self.changed.notify_waiters();
    }

    /// Returns whether requests wait while the service has no task.
    pub fn wakes(&self) -> bool {
        self.tasks.load().wakes
    }

    pub fn has_held_requests(&self) -> bool {
        self.held.load(SeqCst) > 0
    }

    /// Chooses a task that the request has not `tried`. A pinned task is used unless it is ejected.
    pub fn choose(
        &self,
        preference: &Preference,
        tried: &[Arc<Backend>],
        now: Duration,
    ) -> Option<Arc<Backend>> {
        let tasks = self.tasks.load();
        let describe = |backend: &Arc<Backend>| {
            backend.candidate(now, tried.iter().any(|other| Arc::ptr_eq(other, backend)))
        };
        if !preference.pins.is_empty()
            && let Some(pinned) =
                tasks.balancer.pinned(preference.side, |backend| preference.pins.contains(&backend.affinity))
            && let candidate = describe(pinned)
            && !(candidate.is_ejected || candidate.is_tried)
        {
            return Some(pinned.clone());
        }
        let free = tasks.balancer.choose(preference.side, random(), describe)?;
        let pinned =
            tasks.versions.pinned(&preference.versions).and_then(|it| it.choose(None, random(), describe));
        let is_usable = |pinned: &&Arc<Backend>| {
            let pinned = describe(pinned);
            !pinned.is_ejected && versions::honors_pin(pinned.active, describe(free).active)
        };
        Some(pinned.filter(is_usable).unwrap_or(free).clone())
    }

    /// Returns the value of the version cookie for a response of `version`, if the client needs a new one.
    pub fn new_pin(&self, preference: &Preference, version: u64) -> Option<Affinity> {
        let pin = self.tasks.load().versions.pin_of(version)?;
        (preference.side.is_none() && !preference.versions.contains(&pin)).then_some(pin)
    }

    /// Returns whether a request may go to a second version. One that asks for a side or a task may not.
    pub fn has_other_versions(&self, preference: &Preference) -> bool {
        preference.side.is_none() && preference.pins.is_empty() && self.tasks.load().versions.have_others()
    }

    /// Returns the tasks of all other versions, with the newest version and the least busy task first.
    pub fn other_versions(&self, version: u64, now: Duration) -> Vec<Arc<Backend>> {
        let mut others: Vec<_> = self.tasks.load().versions.other_than(version).cloned().collect();
        // Cached, because the load changes during the sort.
        others.sort_by_cached_key(|backend| {
            let candidate = backend.candidate(now, false);
            (candidate.is_ejected, Reverse(backend.version()), candidate.active)
        });
        others
    }

    /// Holds a request until the service has a task, and wakes an idle service meanwhile.
    ///
    /// Returns `false` if no task is expected, the service holds too many requests, or it gets no task in time.
    pub async fn hold(&self, shared: &Shared, started: Duration) -> bool {
        let Tasks { wakes, is_updating, lost_at, .. } = **self.tasks.load();
        let deadline = match lost_at {
            _ if wakes => started + shared.limits.hold,
            _ if is_updating => started + shared.limits.update_hold,
            Some(at) => at + shared.limits.update_hold,
            None => return self.has_tasks(),
        };
        // The end of an update does not end the wait, because it can arrive before the new task does.
        let is_expected =
            || if wakes { self.wakes() } else { is_updating || self.tasks.load().expects_tasks };
        let (_held, earlier) = Held::new(self, shared);
        if earlier >= shared.limits.held_requests {
            return false;
        }
        loop {
            // Created before the check, so that it sees every later change.
            let changed = self.changed.notified();
            if self.has_tasks() {
                return true;
            }
            if !is_expected() || timeout(deadline.saturating_sub(now()), changed).await.is_err() {
                return false;
            }
        }
    }

    fn has_tasks(&self) -> bool {
        !self.tasks.load().balancer.is_empty()
    }
}

/// Counts a held request until it continues or is cancelled.
struct Held<'a> {
    service: &'a Service,
    shared: &'a Shared,
}

impl<'a> Held<'a> {
    /// Also returns the number of requests that were held already.
    fn new(service: &'a Service, shared: &'a Shared) -> (Self, u32) {
        let earlier = service.held.fetch_add(1, SeqCst);
        if earlier == 0 {
            shared.waiting_changed.notify_one();
        }
        (Self { service, shared }, earlier)
    }
}

impl Drop for Held<'_> {
    fn drop(&mut self) {
        if self.service.held.fetch_sub(1, SeqCst) == 1 {
            self.shared.waiting_changed.notify_one();
        }
    }
}

/// Returns the thread's next SplitMix64 value.
fn random() -> u64 {
    thread_local! {
        static STATE: Cell<u64> = Cell::new(RandomState::new().hash_one(0u8));
    }
    let state = STATE.get().wrapping_add(0x9e37_79b9_7f4a_7c15);
    STATE.set(state);
    let mixed = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}
