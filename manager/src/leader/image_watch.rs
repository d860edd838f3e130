//! Watches the images of services while this manager is the leader: polls registries and applies the
//! resulting service updates.

use crate::{
    clock::{Clock, RandomIds},
    consensus::store::{ProposeError, Store},
};
use futures::future::{BoxFuture, OptionFuture};
use manager_core::{
    authz::RegistryCheck,
    image_watch::{self, Look, RegistryResponse, Request, Rounds},
    state::State,
};
use proto::model::RegistryLogin;
use std::{sync::Arc, time::Duration};
use tokio::{sync::watch, task::JoinSet, time::sleep};
use tracing::{debug, info, warn};

/// How long a change of the state is left to be followed by others: services may follow other images after each.
const GATHER: Duration = Duration::from_secs(1);
/// How often an update is made anew because something else changed the service at the same moment; then the next answer brings it.
const TRIES_MAX: usize = 10;

/// Asks registries what images' names stand for. A manager's node does it, which knows mirrors and how registries are reached.
pub trait LookUp: Send + Sync + 'static {
    /// What there is under the newest tag now, and under the present one; or why it can't be said, for people.
    fn look_up<'a>(&'a self, request: &'a Request) -> BoxFuture<'a, Result<Look, String>>;

    /// Checks that an external registry or its mirror serves an image for the given credentials. The error is a message for users.
    fn check_access<'a>(&'a self, check: &'a RegistryCheck) -> BoxFuture<'a, Result<(), String>>;

    /// Returns the `VOLUME` paths of an image, if it can be read from this node, the cluster or its registry.
    fn declared_volumes<'a>(
        &'a self,
        image: &'a str,
        login: Option<RegistryLogin>,
    ) -> BoxFuture<'a, Option<Vec<String>>>;
}

/// Follows until it is dropped, which ends the questions under way as well: whoever leads next asks anew.
pub(crate) async fn follow_always(store: &Store, clock: Clock, registries: Arc<dyn LookUp>) {
    let mut rounds = Rounds::default();
    let mut asking = JoinSet::new();
    let mut states = store.watch();
    loop {
        states.mark_unchanged();
        let now = clock.now();
        for request in rounds.next(&store.snapshot(), now, &mut RandomIds) {
            let registries = registries.clone();
            debug!(image = request.question.image, "checking the registry for a watched image");
            asking.spawn(async move {
                let said = registries.look_up(&request).await;
                (request, said)
            });
        }
        let due = rounds.next_due(now).map(|due| due.since(clock.now()));
        tokio::select! {
            // An answer that was taken out is carried out below; one that was not waits.
            Some(answered) = asking.join_next() => match answered {
                Ok((request, said)) => {
                    let answer = rounds.answered(&request, said, clock.now(), &mut RandomIds);
                    if let Some(answer) = answer {
                        carry_out(store, clock, &answer).await;
                    }
                }
                Err(error) => {
                    warn!(%error, "a registry check panicked; checking all images again");
                    rounds = Rounds::default();
                }
            },
            // It only says "look again", which is done in any case.
            () = due_or_changed(due, &mut states) => {}
        }
    }
}

/// Waits until the next image is due, or the state has changed. While no service follows one, that is all that wakes it.
async fn due_or_changed(due: Option<Duration>, states: &mut watch::Receiver<State>) {
    tokio::select! {
        Some(()) = OptionFuture::from(due.map(sleep)) => {}
        // Fails only when the sender is gone, and the lead with it.
        _ = states.changed() => sleep(GATHER).await,
    }
}

/// Updates the services that an answer leads on, each for itself.
async fn carry_out(store: &Store, clock: Clock, answer: &RegistryResponse) {
    for &service in &answer.services {
        for _ in 0..TRIES_MAX {
            let decided = image_watch::decide(&store.snapshot(), service, answer, clock.now());
            let Some(transaction) = decided else { break };
            match store.propose(transaction).await {
                Ok(_) => {
                    info!(%service, image = answer.question.image, "service changed after a registry check");
                    break;
                }
                Err(ProposeError::Refused(refusal)) => debug!(%service, %refusal, "an update was stale"),
                Err(error) => {
                    warn!(%service, %error, "cannot apply the result of a registry check");
                    break;
                }
            }
        }
    }
}
