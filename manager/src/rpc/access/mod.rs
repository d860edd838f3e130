//! Access control: one list of rules per gRPC service for who may call which RPC, based on the caller's
//! identity.

mod alerts;
mod backup;
mod builds;
mod ca;
mod containers;
mod control;
mod dashboard;
mod dispatcher;
mod distribution;
mod images;
mod ingress;
mod inventory;
mod lock;
mod log_search;
mod monitoring;
mod people;
mod raft;
mod replication;
mod rule;
mod stack_sources;
mod trust;
mod volume_backups;

pub(crate) use replication::REPORT_BYTES_MAX;
pub use rule::{Body, Rule, ServedBy, Who};

use crate::caller::CallerKind;
use proto::model::{Name, Role, User, UserRole};

/// Every RPC that managers serve, a list a service. A call that is not here is refused.
const RULES: &[&[Rule]] = &[
    ca::RULES,
    dispatcher::RULES,
    distribution::RULES,
    containers::RULES,
    raft::RULES,
    control::RULES,
    people::RULES,
    backup::RULES,
    images::RULES,
    builds::RULES,
    lock::RULES,
    trust::RULES,
    log_search::RULES,
    ingress::RULES,
    dashboard::RULES,
    inventory::RULES,
    monitoring::RULES,
    alerts::RULES,
    volume_backups::RULES,
    replication::RULES,
    stack_sources::RULES,
];

/// All rules.
pub fn rules() -> impl Iterator<Item = &'static Rule> {
    RULES.iter().copied().flatten()
}

/// The rule for a path.
pub fn rule_of(path: &str) -> Option<&'static Rule> {
    rules().find(|rule| rule.path == path)
}

/// Whether a caller may make a call, as far as one can tell without the state. Whether a person may goes by
/// [`check_person`] too.
pub fn may(who: Who, caller: CallerKind) -> bool {
    let is_manager = matches!(caller, CallerKind::Node { role: Role::Manager, .. });
    match who {
        Who::Anyone => true,
        Who::Node => matches!(caller, CallerKind::Node { .. }),
        Who::Viewer | Who::Operator | Who::Admin => {
            is_manager || matches!(caller, CallerKind::Local | CallerKind::Person(_))
        }
        Who::Manager => is_manager,
    }
}

/// Why a person may not make a call.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotForPerson {
    /// Others may.
    #[error("{name} is {}, and this requires {}", level.with_article(), needed.with_article())]
    Level {
        /// The person.
        name: Name,
        /// What they are.
        level: UserRole,
        /// What they would have to be.
        needed: UserRole,
    },
    /// It concerns more than their stacks.
    #[error("this affects the whole cluster, and {name} is limited to specific stacks")]
    Whole {
        /// The person.
        name: Name,
    },
    /// It is for machines.
    #[error("this call is for nodes only")]
    Machines,
}

/// Whether a person may make a call. To what they may do it is decided when that is known.
pub fn check_person(rule: &Rule, person: &User) -> Result<(), NotForPerson> {
    let User { name, level, stacks, .. } = person;
    match rule.who.level() {
        _ if rule.who == Who::Anyone => Ok(()),
        None => Err(NotForPerson::Machines),
        Some(needed) if *level < needed => {
            Err(NotForPerson::Level { name: name.clone(), level: *level, needed })
        }
        Some(_) if !stacks.is_empty() && !rule.by_stack => Err(NotForPerson::Whole { name: name.clone() }),
        Some(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests;
