//! Whether a cluster that is to be founded anew is still at work elsewhere: it would give way to the new one.

use crate::identity::Membership;
use futures::{StreamExt, stream::FuturesUnordered};
use pki::{Credentials, Peer};
use proto::wire::{RenewRequest, ca_client::CaClient};
use std::time::Duration;
use tokio::time::timeout;
use tonic::Code;

/// How long its managers may take to say that they are still there.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(3);

/// Which of these managers still has a leader, if any.
pub(super) async fn at_work(managers: Vec<String>, credentials: &Credentials) -> Option<String> {
    let mut asked: FuturesUnordered<_> = managers
        .into_iter()
        .map(async |manager| {
            let channel = pki::channel(&manager, Peer::AnyManager, credentials).ok()?;
            let asked = CaClient::new(channel).renew(RenewRequest::default()).await;
            asked.is_err_and(|refused| is_of_leader(refused.code())).then_some(manager)
        })
        .collect();
    let first = async {
        while let Some(answer) = asked.next().await {
            if answer.is_some() {
                return answer;
            }
        }
        None
    };
    timeout(ANSWER_TIME_MAX, first).await.ok().flatten()
}

/// Whether only a leader refuses a request without a key like this: one that does not know this node, one that does, or one that can't
/// sign for anybody. Without a leader the answer is that there is none, or late.
fn is_of_leader(code: Code) -> bool {
    code == Code::PermissionDenied || takes_in(code)
}

/// The same of a leader for whom this node is one of the cluster's.
pub(crate) fn takes_in(code: Code) -> bool {
    matches!(code, Code::InvalidArgument | Code::FailedPrecondition)
}

/// Where a manager's node knows, or has known, others.
pub(super) fn others(membership: &Membership) -> Vec<String> {
    let known = membership.managers.iter().chain(&membership.former);
    known.filter(|addr| **addr != membership.advertise_addr).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::model::{ClusterId, NodeId, Role};

    #[test]
    fn a_leader_is_told_from_managers_without_one_whether_it_knows_the_node_or_not() {
        let known = [Code::InvalidArgument, Code::FailedPrecondition];
        assert!(known.into_iter().all(|code| is_of_leader(code) && takes_in(code)));
        assert!(is_of_leader(Code::PermissionDenied) && !takes_in(Code::PermissionDenied));
        assert!(![Code::Unavailable, Code::DeadlineExceeded, Code::Unknown].into_iter().any(is_of_leader));
    }

    #[test]
    fn a_manager_asks_all_others_that_it_has_known_and_not_itself() {
        let [own, other, former] = ["192.0.2.1:2377", "192.0.2.2:2377", "192.0.2.3:2377"].map(str::to_owned);
        let membership = Membership {
            node: NodeId::from_bits(1),
            cluster: ClusterId::from_bits(1),
            role: Role::Manager,
            incarnation: 0,
            advertise_addr: own.clone(),
            listen_addr: own.clone(),
            data_path_addr: None,
            managers: vec![own.clone(), other.clone()],
            following: Default::default(),
            given: None,
            former: vec![former.clone(), own],
            node_access: false,
        };
        assert_eq!(others(&membership), [other, former]);
    }
}
