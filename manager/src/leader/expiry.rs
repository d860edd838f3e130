//! Expires user tokens and stacks with a TTL, and keeps the previews of branches in line with their templates.

use crate::{
    clock::{Clock, RandomIds},
    consensus::store::{ProposeError, Store},
    dispatcher::VolumeRefresh,
};
use manager_core::{
    backups,
    requests::{person, ttl},
    sources::previews,
    stacks::volumes_to_remove,
    volumes,
};
use proto::{
    aligned_timer::nap,
    model::{Stack, StackId},
    wire::NodeQuery,
};
use std::{collections::BTreeSet, time::Duration};
use tracing::{debug, info, warn};

const TICK: Duration = Duration::from_secs(1);
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs until it is dropped with the leadership. The cleanup has its own loop, so that a slow node delays no expiry.
pub(super) async fn run(refresh: &VolumeRefresh, clock: Clock) {
    tokio::join!(expire_always(&refresh.store, clock), clean_up_always(refresh, clock));
}

async fn expire_always(store: &Store, clock: Clock) {
    let mut blocked = BTreeSet::new();
    loop {
        if let Err(error) = expire(store, clock, &mut blocked).await {
            debug!(%error, "expiry not committed");
        }
        for transaction in previews::decide(&store.latest(), clock.now(), &mut RandomIds) {
            if let Err(error) = store.propose(transaction).await {
                debug!(%error, "change of a preview not committed");
            }
        }
        nap(TICK).await;
    }
}

/// Commits what is due. `blocked` has the stacks whose failure is already logged.
async fn expire(store: &Store, clock: Clock, blocked: &mut BTreeSet<StackId>) -> Result<(), ProposeError> {
    let (state, now) = (store.latest(), clock.now());
    if let Some(transaction) = person::expire(&state, now) {
        store.propose(transaction).await?;
    }
    blocked.retain(|&id| state.stack(id).is_some());
    for stack in Vec::from_iter(state.stacks()) {
        match ttl::expire(&state, stack, now) {
            Ok(None) => {}
            Ok(Some(removal)) => {
                store.propose(removal).await?;
                info!(stack = %stack.spec.name, "stack expired");
            }
            Err(error) => {
                let is_new = blocked.insert(stack.id);
                if is_new {
                    warn!(stack = %stack.spec.name, %error, "expired stack cannot be removed yet");
                }
            }
        }
    }
    Ok(())
}

async fn clean_up_always(refresh: &VolumeRefresh, clock: Clock) {
    loop {
        nap(TICK).await;
        let state = refresh.store.latest();
        for stack in Vec::from_iter(state.stacks()) {
            if let Err(error) = clean_up(refresh, stack, clock).await {
                debug!(stack = %stack.spec.name, %error, "cleanup not committed");
            }
        }
    }
}

/// Tries once to remove each volume of an expired stack.
async fn clean_up(refresh: &VolumeRefresh, stack: &Stack, clock: Clock) -> Result<(), ProposeError> {
    let (listed, mut failed) = (refresh.store.latest(), Vec::new());
    for copy in volumes_to_remove(&listed, stack) {
        // The previous removal may have taken long, and a deposed leader must not remove data.
        let state = refresh.store.current().await?;
        if !state.stack(stack.id).is_some_and(|stack| volumes_to_remove(&state, stack).contains(&copy)) {
            continue;
        }
        let query = NodeQuery { remove_volume: copy.name.clone(), ..Default::default() };
        let is_gone = copy.is_lost(&state)
            || refresh
                .queries
                .query(copy.node, query, REMOVAL_TIMEOUT)
                .await
                .is_ok_and(|result| result.is_removed);
        if is_gone {
            let mut removal = backups::expire_with(&refresh.store.latest(), stack, copy);
            removal.changes.extend(volumes::forget(&state, &copy.name, copy.node).changes);
            refresh.store.propose(removal).await?;
            info!(stack = %stack.spec.name, volume = %copy.name, node = %copy.node, "volume of expired stack removed");
        } else {
            failed.push(format!("{} on {}", copy.name, copy.hostname));
        }
    }
    if !failed.is_empty()
        && let Some(transaction) = ttl::abandon_cleanup(stack, clock.now())
    {
        refresh.store.propose(transaction).await?;
        warn!(stack = %stack.spec.name, volumes = ?failed, "volumes of expired stack not removed; run `shoal stack rm --volumes`");
    }
    Ok(())
}
