//! Reconciles this node's role and trusted root CAs with the managers' desired state, and renews its
//! certificate before it expires.

use crate::{
    distribution::Distribution,
    identity::enrol,
    managers::DesiredNodeState,
    node::{Node, NodeError, Parts, manager_rediscovery},
};
use manager::clock::timestamp;
use pki::{Material, NodeIdentity, key_id};
use proto::{
    backoff::Backoff,
    error_chain::full_chain,
    model::{Role, Timestamp},
};
use std::time::{Duration, SystemTime};
use tokio::sync::watch;
use tracing::{info, warn};
use worker::Certificate;

/// Certificates are renewed at a random share of their life from here ...
const RENEW_SHARE_MIN: f64 = 0.5;
/// ... to here.
const RENEW_SHARE_MAX: f64 = 0.8;
/// The first delay before a step that had no effect is retried. It doubles up to [`RETRY_DELAY_MAX`].
const RETRY_DELAY_MIN: Duration = Duration::from_millis(200);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(60);
/// The longest wait without a look at the clock, which people may set.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// Follows until it is dropped.
pub(crate) async fn run(node: Node, parts: Parts) {
    let mut told = parts.managers.told();
    let mut roots = parts.managers.roots();
    let mut renewal = Renewal::of(parts.credentials.identity(), None);
    let mut backoff = Backoff::new(RETRY_DELAY_MIN, RETRY_DELAY_MAX);
    loop {
        roots.mark_unchanged();
        let step = next_step(&view(&node, &parts, &mut renewal, &mut told));
        if let Step::Wait(mut span) = step {
            backoff.reset();
            // The port stays open until there is a step to take: closing it drops the connections that are being set up.
            let idle = async {
                loop {
                    wait(&mut told, &mut roots, &node, span).await;
                    roots.mark_unchanged();
                    let Step::Wait(next) = next_step(&view(&node, &parts, &mut renewal, &mut told)) else {
                        break;
                    };
                    span = next;
                }
            };
            with_worker_port(&node, &parts, idle).await;
            continue;
        }
        if let Err(error) = take(step, &node, &parts).await {
            warn!(?step, error, "cannot apply role or certificate change; retrying");
        }
        // Without a delay, a step that has no effect, such as a renewal that returns the old role, would busy-loop.
        if next_step(&view(&node, &parts, &mut renewal, &mut told)) == step {
            with_worker_port(&node, &parts, wait(&mut told, &mut roots, &node, backoff.next_delay())).await;
        } else {
            backoff.reset();
        }
    }
}

/// What is to be done next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    /// Trust the root certificates that the managers name, and no others.
    Trust,
    /// Get a certificate that says what this node is to be.
    Renew,
    /// Start a manager.
    Promote,
    /// Start the manager again, which has stopped by itself.
    Restart,
    /// Have the group take this node's manager in.
    JoinGroup,
    /// Stop the manager.
    Demote,
    /// Nothing for so long, or until the managers say something else.
    Wait(Duration),
}

/// How this node's manager is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ManagerState {
    /// There is none, or it has stopped by itself.
    Off,
    /// It knows of no group that it is a member of.
    Outside,
    /// It takes part in the group.
    Member,
    /// It must not run any more: the cluster was founded anew without it, or the group had let it go.
    Outlived,
}

/// How this node stands to the root certificates that the managers name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Roots {
    /// It trusts them, and has a certificate by the one that signs; or they have named none.
    AsTold,
    /// It trusts them, and its certificate is by another one.
    OtherIssuer,
    /// It trusts others.
    OthersTrusted,
}

/// What the next step depends on.
#[derive(Debug, Clone, Copy)]
struct View {
    /// What the certificate says this node is.
    certificate: Role,
    /// What it takes itself for.
    present: Role,
    manager: ManagerState,
    roots: Roots,
    /// What the managers say; `None` before they have said anything.
    told: Option<DesiredNodeState>,
    renew_at: Timestamp,
    now: Timestamp,
}

fn next_step(view: &View) -> Step {
    match view.told {
        // First of all: a certificate by a new root is of no use to a node that does not trust the others that have one.
        _ if view.roots == Roots::OthersTrusted => Step::Trust,
        // A manager that is being demoted goes on until the group has let it go: it may be needed for that.
        Some(DesiredNodeState { role: Role::Worker, in_group: false }) if view.present == Role::Manager => {
            if view.certificate == Role::Manager {
                Step::Renew
            } else {
                Step::Demote
            }
        }
        Some(DesiredNodeState { role: Role::Manager, .. }) if view.certificate == Role::Worker => Step::Renew,
        Some(DesiredNodeState { role: Role::Manager, .. }) if view.present == Role::Worker => Step::Promote,
        _ if view.present == Role::Manager && view.manager == ManagerState::Off => Step::Restart,
        // It comes with the new role, and a manager that the group has not let go yet needs the old one.
        Some(DesiredNodeState { role, in_group })
            if view.roots == Roots::OtherIssuer && (role == Role::Manager || !in_group) =>
        {
            Step::Renew
        }
        // Its join was cut short, its log was lost, or it was demoted and promoted again before it had become a worker.
        Some(DesiredNodeState { role: Role::Manager, in_group })
            if !in_group
                || view.manager == ManagerState::Outside
                || view.manager == ManagerState::Outlived =>
        {
            Step::JoinGroup
        }
        _ => match view.renew_at.since(view.now) {
            span if span.is_zero() => Step::Renew,
            span => Step::Wait(span.min(WAIT_MAX)),
        },
    }
}

fn view(
    node: &Node,
    parts: &Parts,
    renewal: &mut Renewal,
    told: &mut watch::Receiver<Option<DesiredNodeState>>,
) -> View {
    let (identity, now) = (parts.credentials.identity(), timestamp(SystemTime::now()));
    if identity != renewal.of {
        *renewal = Renewal::of(identity, Some(now));
    }
    View {
        certificate: identity.role,
        present: parts.managers.membership().role,
        manager: node.manager_state(),
        roots: standing(&parts.credentials.material(), parts.managers.roots().borrow().as_deref()),
        told: *told.borrow_and_update(),
        renew_at: renewal.certificate.due(parts.managers.is_certificate_taken(), now),
        now,
    }
}

fn standing(own: &Material, told: Option<&str>) -> Roots {
    match told {
        None => Roots::AsTold,
        Some(told) if told != own.root_pem => Roots::OthersTrusted,
        Some(told) if key_id(told) != own.issuer() => Roots::OtherIssuer,
        Some(_) => Roots::AsTold,
    }
}

async fn take(step: Step, node: &Node, parts: &Parts) -> Result<(), String> {
    match step {
        Step::Trust => trust(node, parts).map_err(|error| full_chain(&error)),
        Step::Renew => renew(node, parts).await,
        Step::Promote => {
            parts.managers.set_left_out(None);
            node.promote(parts).await.map_err(|error| full_chain(&error))
        }
        Step::Restart => node.running_manager(parts).await.map(drop).map_err(|error| full_chain(&error)),
        Step::JoinGroup => {
            let joined = node.join_group(parts).await.map_err(|error| full_chain(&error));
            parts.managers.set_left_out(joined.as_ref().err().cloned());
            joined
        }
        Step::Demote => node.demote(parts).await.map_err(|error| full_chain(&error)),
        Step::Wait(_) => Ok(()),
    }
}

/// Takes up the root certificates that the managers name.
fn trust(node: &Node, parts: &Parts) -> Result<(), NodeError> {
    let Some(root_pem) = parts.managers.roots().borrow().clone() else { return Ok(()) };
    node.renewed(parts, Material { root_pem, ..parts.credentials.material() })?;
    info!("trusted root certificates updated");
    Ok(())
}

async fn renew(node: &Node, parts: &Parts) -> Result<(), String> {
    let (role, material) = match node.recertified(parts).await.map_err(|error| full_chain(&error))? {
        Some(material) => (Role::Manager, material),
        None => {
            let channel = parts.managers.dial_for_renewal().map_err(|error| error.to_string())?;
            enrol::renew(channel, &parts.credentials).await.map_err(|error| full_chain(&error))?
        }
    };
    node.renewed(parts, material).map_err(|error| full_chain(&error))?;
    info!(%role, "certificate renewed");
    if parts.credentials.identity().not_before > SystemTime::now() {
        warn!(
            "new certificate is not valid yet by this node's clock: compare `date` here and on the managers"
        );
    }
    Ok(())
}

async fn wait(
    told: &mut watch::Receiver<Option<DesiredNodeState>>,
    roots: &mut watch::Receiver<Option<String>>,
    node: &Node,
    span: Duration,
) {
    tokio::select! {
        () = node.manager_failure() => {}
        () = node.manager_recovery(span) => {}
        // All only say "look again". The senders live as long as the node's parts.
        _ = told.changed() => {}
        _ = roots.changed() => {}
        () = tokio::time::sleep(span) => {}
    }
}

async fn with_worker_port(node: &Node, parts: &Parts, waiting: impl Future<Output = ()>) {
    tokio::select! {
        () = waiting => {}
        () = use_worker_port(node, parts) => {}
    }
}

/// Uses the cluster port of a worker: for serving blobs and builds, and for rediscovery once it has lost its managers. Returns when a
/// manager has found it. The port is free during each step, so a promotion can bind it.
async fn use_worker_port(node: &Node, parts: &Parts) {
    let membership = parts.managers.membership();
    if membership.role == Role::Manager {
        return std::future::pending().await;
    }
    loop {
        tokio::select! {
            () = Distribution::serve(&membership.listen_addr, &parts.credentials, node.services.worker_routes(node)) => {}
            () = parts.managers.lost() => {}
        }
        tokio::select! {
            () = manager_rediscovery::be_found(&parts.managers, &parts.credentials) => return,
            () = parts.managers.regained() => {}
        }
    }
}

/// This node's certificate, and when it is to be renewed: drawn once for each.
struct Renewal {
    of: NodeIdentity,
    certificate: Certificate,
}

impl Renewal {
    /// For a certificate that came at this time by the node's clock; `None` if that was before the daemon started.
    fn of(identity: NodeIdentity, came: Option<Timestamp>) -> Self {
        let certificate = Certificate {
            issued: timestamp(identity.issued),
            begins: timestamp(identity.not_before),
            renew_at: timestamp(identity.renew_at(random_share())),
            came,
        };
        Self { of: identity, certificate }
    }
}

/// A share of a certificate's life between the two bounds.
fn random_share() -> f64 {
    let mut byte = [0];
    // Without randomness the earliest moment is as good as any.
    let random = getrandom::fill(&mut byte).map_or(0, |()| byte[0]);
    RENEW_SHARE_MIN + (RENEW_SHARE_MAX - RENEW_SHARE_MIN) * f64::from(random) / 255.0
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp(0);

    /// A node that is as the managers want it, with a certificate that is good for another minute.
    fn at_rest(role: Role) -> View {
        View {
            certificate: role,
            present: role,
            manager: if role == Role::Manager { ManagerState::Member } else { ManagerState::Off },
            roots: Roots::AsTold,
            told: Some(DesiredNodeState { role, in_group: role == Role::Manager }),
            renew_at: NOW + Duration::from_secs(60),
            now: NOW,
        }
    }

    fn told(role: Role, in_group: bool) -> Option<DesiredNodeState> {
        Some(DesiredNodeState { role, in_group })
    }

    #[test]
    fn a_node_that_is_what_it_is_to_be_waits_for_its_renewal() {
        for role in [Role::Worker, Role::Manager] {
            let view = at_rest(role);
            assert_eq!(next_step(&view), Step::Wait(Duration::from_secs(60)));
            assert_eq!(next_step(&View { told: None, ..view }), Step::Wait(Duration::from_secs(60)));
            assert_eq!(next_step(&View { now: view.renew_at, ..view }), Step::Renew);
            assert_eq!(next_step(&View { now: view.renew_at + WAIT_MAX, ..view }), Step::Renew);
        }
    }

    #[test]
    fn a_long_wait_is_cut_so_that_a_clock_that_is_set_is_noticed() {
        let view = View { renew_at: NOW + 100 * WAIT_MAX, ..at_rest(Role::Worker) };
        assert_eq!(next_step(&view), Step::Wait(WAIT_MAX));
    }

    #[test]
    fn a_promoted_worker_gets_a_certificate_then_starts_a_manager_then_enters_the_group() {
        let mut view = View { told: told(Role::Manager, false), ..at_rest(Role::Worker) };
        assert_eq!(next_step(&view), Step::Renew);
        view.certificate = Role::Manager;
        assert_eq!(next_step(&view), Step::Promote);
        (view.present, view.manager) = (Role::Manager, ManagerState::Outside);
        assert_eq!(next_step(&view), Step::JoinGroup);
        (view.told, view.manager) = (told(Role::Manager, true), ManagerState::Member);
        assert!(matches!(next_step(&view), Step::Wait(_)));
    }

    #[test]
    fn a_demoted_manager_serves_until_the_group_has_let_it_go() {
        let mut view = View { told: told(Role::Worker, true), ..at_rest(Role::Manager) };
        assert!(matches!(next_step(&view), Step::Wait(_)));
        view.told = told(Role::Worker, false);
        assert_eq!(next_step(&view), Step::Renew);
        view.certificate = Role::Worker;
        assert_eq!(next_step(&view), Step::Demote);
        (view.present, view.manager) = (Role::Worker, ManagerState::Off);
        assert!(matches!(next_step(&view), Step::Wait(_)));
    }

    #[test]
    fn a_manager_whose_join_was_cut_short_asks_again() {
        let view = View { told: told(Role::Manager, false), ..at_rest(Role::Manager) };
        assert_eq!(next_step(&view), Step::JoinGroup);
    }

    #[test]
    fn a_node_whose_manager_must_not_run_any_more_becomes_one_anew_once_it_is_wanted() {
        let view = View { manager: ManagerState::Outlived, ..at_rest(Role::Manager) };
        assert_eq!(next_step(&view), Step::JoinGroup);
        assert!(matches!(next_step(&View { told: None, ..view }), Step::Wait(_)));
    }

    #[test]
    fn a_manager_that_has_stopped_by_itself_is_started_again_whatever_the_others_say() {
        for told in [None, told(Role::Manager, true), told(Role::Manager, false), told(Role::Worker, true)] {
            let view = View { manager: ManagerState::Off, told, ..at_rest(Role::Manager) };
            assert_eq!(next_step(&view), Step::Restart, "{told:?}");
        }
    }

    #[test]
    fn a_manager_whose_log_was_lost_joins_the_group_that_still_has_its_old_number() {
        let view = View { manager: ManagerState::Outside, ..at_rest(Role::Manager) };
        assert_eq!(next_step(&view), Step::JoinGroup);
    }

    #[test]
    fn a_node_that_is_demoted_and_promoted_again_in_between_needs_a_managers_certificate_first() {
        let view =
            View { certificate: Role::Worker, told: told(Role::Manager, true), ..at_rest(Role::Manager) };
        assert_eq!(next_step(&view), Step::Renew);
    }

    #[test]
    fn a_node_trusts_a_new_root_before_it_gets_a_certificate_by_it() {
        for role in [Role::Worker, Role::Manager] {
            let view = View { roots: Roots::OthersTrusted, ..at_rest(role) };
            assert_eq!(next_step(&view), Step::Trust);
            assert_eq!(next_step(&View { renew_at: NOW, ..view }), Step::Trust);
            assert_eq!(next_step(&View { roots: Roots::OtherIssuer, ..view }), Step::Renew);
        }
    }

    #[test]
    fn a_worker_that_was_a_manager_for_a_moment_gets_a_certificate_by_the_new_root_too() {
        let view = View { roots: Roots::OtherIssuer, certificate: Role::Manager, ..at_rest(Role::Worker) };
        assert_eq!(next_step(&view), Step::Renew);
    }

    #[test]
    fn a_manager_that_is_being_demoted_keeps_its_certificate_though_the_root_is_rotated() {
        let view =
            View { roots: Roots::OtherIssuer, told: told(Role::Worker, true), ..at_rest(Role::Manager) };
        assert!(matches!(next_step(&view), Step::Wait(_)));
    }

    #[test]
    fn renewals_are_spread_over_the_allowed_share_of_a_life() {
        for _ in 0..100 {
            assert!((RENEW_SHARE_MIN..=RENEW_SHARE_MAX).contains(&random_share()));
        }
    }
}
