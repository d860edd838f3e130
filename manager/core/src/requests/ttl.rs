//! Stacks with a time to live.
//!
//! An expired stack is removed as by `stack rm`, but its object stays until the volumes that it created are gone. So a new leader
//! continues the cleanup, and no deployment can start to use a volume that is about to be removed.

use crate::{
    requests::stack as requests,
    state::{
        Change, Expect, ObjectId, State, Transaction,
        derived::claims::{is_host_path, named_sources},
    },
};
use proto::model::{
    Name, Problems, Stack, Timestamp,
    stack::{StackTtl, stack_of},
};
use std::time::Duration;

/// How long volumes that cannot be removed, such as those of a node that is down, block the stack's name.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(600);

/// Why a stack cannot get a TTL.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TtlError {
    /// A mistaken name must not schedule the removal of a permanent stack.
    #[error("stack {0} is permanent, and only a new stack can get a TTL: omit --ttl, or use another name")]
    Permanent(Name),
}

/// Amends a deployment to set or restart the TTL. `state` is from before the deployment, and `stack` is its result. Without
/// `requested_ms` the present duration applies, and 0 removes the TTL.
pub fn renew(
    state: &State,
    stack: &Stack,
    deployment: &mut Transaction,
    requested_ms: Option<u64>,
    external_volumes: &[String],
    now: Timestamp,
) -> Result<(), TtlError> {
    let present = state.stack(stack.id).and_then(|known| known.ttl.as_ref());
    let duration_ms = requested_ms.or(present.map(|ttl| ttl.duration_ms)).unwrap_or(0);
    if present.is_none() {
        if duration_ms == 0 {
            return Ok(());
        }
        check_new(state, &stack.spec.name)?;
    }
    let mut volumes = present.map(|ttl| ttl.volumes.clone()).unwrap_or_default();
    for (source, _) in stack.spec.services.iter().flat_map(|service| named_sources(&service.spec)) {
        if !is_host_path(source) && state.volumes_named(source).next().is_none() {
            volumes.insert(source.to_owned());
        }
    }
    volumes.retain(|name| !external_volumes.contains(name));
    let expires_at = now + Duration::from_millis(duration_ms);
    let ttl = StackTtl { duration_ms, expires_at, volumes, removed_at: None };
    // `stack` includes the updates that wait, so it must not be written.
    set(deployment, state.stack(stack.id).map_or(stack, AsRef::as_ref), (duration_ms > 0).then_some(ttl));
    Ok(())
}

fn check_new(state: &State, name: &Name) -> Result<(), TtlError> {
    // Docker's client creates services, but no stack object.
    let has_services = state.services().any(|service| stack_of(&service.spec.labels) == Some(name.as_str()));
    if has_services || state.stack_named(name).is_some() {
        return Err(TtlError::Permanent(name.clone()));
    }
    Ok(())
}

/// Sets the TTL in a transaction's last write of a stack, or adds a write.
fn set(transaction: &mut Transaction, stack: &Stack, ttl: Option<StackTtl>) {
    for change in transaction.changes.iter_mut().rev() {
        if let Change::PutStack(written) = change
            && written.id == stack.id
        {
            written.ttl = ttl;
            return;
        }
    }
    transaction.expect.push(Expect { object: ObjectId::Stack(stack.id), version: stack.version });
    transaction.changes.push(Change::PutStack(Box::new(Stack { ttl, ..stack.clone() })));
}

/// Returns the removal of a stack that is due. It fails while another stack uses one of its networks, secrets or configs.
pub fn expire(state: &State, stack: &Stack, now: Timestamp) -> Result<Option<Transaction>, Problems> {
    let Some(ttl) = stack.ttl.as_ref().filter(|ttl| !stack.removing && ttl.expires_at <= now) else {
        return Ok(None);
    };
    let mut removal = requests::remove_with(state, stack, true, now)?.transaction;
    set(&mut removal, stack, Some(StackTtl { removed_at: Some(now), ..ttl.clone() }));
    Ok(Some(removal))
}

/// Returns the removal of a stack before the end of its TTL, unless something blocks it.
pub(crate) fn end(state: &State, stack: &Stack, now: Timestamp) -> Option<Transaction> {
    let ttl = StackTtl { expires_at: now, ..stack.ttl.clone()? };
    expire(state, &Stack { ttl: Some(ttl), ..stack.clone() }, now).ok()?
}

/// Lets an expired stack go without its remaining volumes, if the cleanup has timed out.
pub fn abandon_cleanup(stack: &Stack, now: Timestamp) -> Option<Transaction> {
    (now.since(stack.ttl.as_ref()?.removed_at?) >= CLEANUP_TIMEOUT).then(|| {
        let mut transaction = Transaction::default();
        set(&mut transaction, stack, None);
        transaction
    })
}

#[cfg(test)]
mod tests {
    use crate::{
        requests::ttl::*,
        stacks::volumes_to_remove,
        state::records::volumes::Contents,
        testing::{TestHarness, node, service, stack},
        volumes::{Observation, forget, observe},
    };
    use proto::model::Id;

    fn preview(harness: &TestHarness) -> Stack {
        Stack::clone(harness.state.stacks().next().unwrap())
    }

    fn redeploy(
        harness: &mut TestHarness,
        requested_ms: Option<u64>,
        now: i64,
    ) -> Result<Option<i64>, TtlError> {
        let mut deployment = Transaction::default();
        renew(&harness.state, &preview(harness), &mut deployment, requested_ms, &[], Timestamp(now))?;
        harness.apply(&deployment);
        Ok(preview(harness).ttl.map(|ttl| ttl.expires_at.0))
    }

    /// Runs a stack that expires at 100 ms, with a volume that it found, one that it created and an external one.
    fn deployed() -> TestHarness {
        let mut harness = TestHarness::new();
        let node = harness.add(node(1));
        let old = Observation {
            name: "pr_old".into(),
            contents: Contents::Data,
            stack: Some("pr".into()),
            imported_at: None,
            host_contents: None,
        };
        harness.apply(&observe(
            &harness.state,
            node,
            harness.state.version(),
            &Default::default(),
            vec![old],
        ));
        let (before, mut deployment) = (harness.state.clone(), Transaction::default());
        let names = ["pr_old", "pr_new", "pr_external"].into_iter();
        harness
            .deploy(names.fold(stack("pr"), |pr, name| pr.service(service(name).volume(name))), false)
            .unwrap();
        renew(&before, &preview(&harness), &mut deployment, Some(100), &["pr_external".into()], Timestamp(0))
            .unwrap();
        harness.apply(&deployment);
        harness.settle();
        harness
    }

    fn expired() -> TestHarness {
        let mut harness = deployed();
        assert!(expire(&harness.state, &preview(&harness), Timestamp(99)).unwrap().is_none());
        harness.apply(&expire(&harness.state, &preview(&harness), Timestamp(100)).unwrap().unwrap());
        harness.settle();
        harness
    }

    #[test]
    fn a_deployment_restarts_the_ttl_but_a_permanent_stack_gets_none() {
        let mut harness = deployed();
        assert_eq!(redeploy(&mut harness, None, 50), Ok(Some(150)));
        assert_eq!(redeploy(&mut harness, Some(10), 60), Ok(Some(70)));
        assert_eq!(redeploy(&mut harness, Some(0), 65), Ok(None));
        assert_eq!(redeploy(&mut harness, Some(10), 66), Err(TtlError::Permanent("pr".parse().unwrap())));
    }

    #[test]
    fn an_expired_stack_stays_until_the_volumes_that_it_created_are_removed() {
        let mut harness = expired();
        let copies = volumes_to_remove(&harness.state, &preview(&harness));
        assert_eq!(Vec::from_iter(copies.iter().map(|copy| copy.name.as_str())), ["pr_new"]);
        harness.apply(&forget(&harness.state, "pr_new", Id::from_bits(1)));
        harness.settle();
        assert_eq!(harness.state.stacks().count(), 0);
    }

    #[test]
    fn a_volume_that_cannot_be_removed_blocks_the_name_for_a_bounded_time() {
        let mut harness = expired();
        assert_eq!(abandon_cleanup(&preview(&harness), Timestamp(101)), None);
        harness.apply(&abandon_cleanup(&preview(&harness), Timestamp(100) + CLEANUP_TIMEOUT).unwrap());
        harness.settle();
        assert_eq!(harness.state.stacks().count(), 0);
    }

    #[test]
    fn a_removal_by_a_user_keeps_the_volumes() {
        let mut harness = deployed();
        harness
            .apply(&requests::remove(&harness.state, &preview(&harness), harness.now).unwrap().transaction);
        assert!(expire(&harness.state, &preview(&harness), Timestamp(100)).unwrap().is_none());
        harness.settle();
        assert_eq!((harness.state.stacks().count(), harness.state.volumes().count()), (0, 3));
    }
}
