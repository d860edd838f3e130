//! Repairs network drift: restores whatever another process removes or changes.
//!
//! Changes are looked into as they are noticed, once those that belong together are made; an audit now and then finds what
//! was not noticed. Files of namespaces are looked at every now and then, since nobody tells of them. What can't be put back
//! is tried again later each time, whatever alarms are raised by trying.

use std::collections::BTreeSet;
use std::future::Future;
use std::path::PathBuf;
use std::pin::{Pin, pin};
use std::time::{Duration, Instant};

use futures::FutureExt;
use proto::aligned_timer::ticks;
use proto::{error_chain::full_chain, model::NetworkId};
use tokio::time::sleep;
use tracing::warn;

use crate::error::NetworkError;
use crate::faults::Faults;
use crate::forwarding::Ipv6Switch;
use crate::netlink_watch::ChangeScope;
use crate::network::Network;

/// How long a change is left to be followed by others, which also bounds how often is looked.
const PAUSE: Duration = Duration::from_millis(500);

/// How often everything is looked at.
const AUDIT: Duration = Duration::from_secs(30);

/// How often the files of namespaces are looked at, and what could not be put back or held is tried again at most.
const FILES: Duration = Duration::from_secs(2);

impl Network {
    /// Puts back what something else takes from this node's networks, until it is stopped. It stops between two networks.
    pub async fn keep(&self, stop: impl Future<Output = ()>) {
        let mut stop = pin!(stop);
        let (mut audit, mut files) = (ticks(AUDIT), ticks(FILES));
        let (mut faults, mut file_faults, mut inside_faults) = (Faults::new(), Faults::new(), Faults::new());
        let mut hold_faults = Faults::new();
        let mut ipv6_switch = Ipv6Switch::open(&self.host).await;
        loop {
            let places = tokio::select! {
                () = &mut stop => return,
                () = self.alarms.wait() => {
                    if self.alarms.is_raised(ChangeScope::Host) && !faults.has(&ChangeScope::Sandbox) {
                        // Traffic may be dropped until this is done, so it skips the pause. The repair reports errors.
                        let _ = self.sync_forwarding().await;
                    }
                    None
                }
                _ = audit.tick() => {
                    self.renew_watches().await;
                    self.sync_relays().await;
                    self.repair_redirects().await;
                    self.look_inside(&mut inside_faults).await;
                    self.alarm_all();
                    None
                }
                _ = files.tick() => {
                    if ipv6_switch.has_changed() {
                        self.alarms.raise(ChangeScope::Host);
                    }
                    self.put_namespaces_back(&mut file_faults).await;
                    self.hold_again(&mut hold_faults).await;
                    Some(faults.due(Instant::now()))
                }
            };
            let places = match places {
                Some(places) => places,
                None => {
                    tokio::select! {
                        () = &mut stop => return,
                        () = sleep(PAUSE) => {}
                    }
                    let mut places = self.concerned().await;
                    // What fails raises alarms itself by being tried.
                    places.retain(|place| !faults.has(place));
                    places
                }
            };
            if self.look_after(places, &mut faults, stop.as_mut()).await == Looked::Stopped {
                return;
            }
        }
    }

    fn alarm_all(&self) {
        self.alarms.raise(ChangeScope::Sandbox);
        self.alarms.raise(ChangeScope::Underlay);
        self.overlays.list().into_iter().for_each(|network| self.alarms.raise(ChangeScope::Network(network)));
    }

    async fn renew_watches(&self) {
        for watch in self.watches.lock().await.iter_mut() {
            watch.renew().await;
        }
        self.overlays.renew_watches().await;
    }

    /// Puts back what containers have lost, of which no alarm is raised.
    async fn look_inside(&self, faults: &mut Faults<NetworkId>) {
        for (network, tried) in self.overlays.repair_inside().await {
            if let Some(error) =
                faults.note(network, tried.map_err(|error| full_chain(&error)), Instant::now())
            {
                warn!(%network, error, "cannot check or repair the containers of a network");
            }
        }
    }

    /// Has networks hold connections to services without tasks where that failed. Nothing else of them waits for it.
    async fn hold_again(&self, faults: &mut Faults<NetworkId>) {
        let due = faults.due(Instant::now());
        for network in self.overlays.list() {
            if due.contains(&network) || !faults.has(&network) {
                // Why it fails is said where it is tried.
                faults.note(network, self.overlays.hold_again(network).await, Instant::now());
            }
        }
    }

    /// Returns what is to be looked after because of the alarms that were raised.
    async fn concerned(&self) -> BTreeSet<ChangeScope> {
        let mut places = self.alarms.take();
        if places.remove(&ChangeScope::Host) {
            places.extend([ChangeScope::Sandbox, ChangeScope::Underlay]);
            places.extend(self.overlays.concerned_by_host().await.into_iter().map(ChangeScope::Network));
        }
        places
    }

    /// Looks after some places, and notes what fails there.
    async fn look_after(
        &self,
        places: BTreeSet<ChangeScope>,
        faults: &mut Faults<ChangeScope>,
        mut stop: Pin<&mut impl Future<Output = ()>>,
    ) -> Looked {
        for place in places {
            if stop.as_mut().now_or_never().is_some() {
                return Looked::Stopped;
            }
            let repaired = match place {
                ChangeScope::Host | ChangeScope::Sandbox => {
                    self.sync_forwarding().await.and(self.repair().await)
                }
                ChangeScope::Network(network) => {
                    self.overlays.repair(network).await.map_err(NetworkError::from)
                }
                ChangeScope::Underlay => {
                    // `follow_data_path` repairs it, and reports errors to the managers.
                    self.data_path.request_audit();
                    Ok(())
                }
            };
            let tried = repaired.map_err(|error| full_chain(&error));
            if let Some(error) = faults.note(place, tried, Instant::now()) {
                warn!(?place, error, "cannot check or repair network");
            }
        }
        Looked::All
    }

    /// Binds namespaces that somebody unbound to their files again.
    async fn put_namespaces_back(&self, faults: &mut Faults<PathBuf>) {
        let mut put = self.containers.put_in_place();
        put.push((self.sandbox.path().to_owned(), self.sandbox.ensure_in_place()));
        for (file, done) in &put {
            if let Ok(true) = done {
                self.note_repairs(&[format!("the namespace {} is not bound to its file", file.display())]);
            }
        }
        let own =
            put.into_iter().map(|(file, done)| (file, done.map(drop).map_err(|error| full_chain(&error))));
        let of_overlays = self.overlays.put_in_place().await.into_iter();
        let of_overlays = of_overlays.map(|(file, done)| (file, done.map_err(|error| full_chain(&error))));
        for (file, done) in own.chain(of_overlays) {
            if let Some(error) = faults.note(file.clone(), done, Instant::now()) {
                warn!(file = %file.display(), error, "cannot restore namespace");
            }
        }
    }
}

/// How far looking after places came.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Looked {
    All,
    Stopped,
}
