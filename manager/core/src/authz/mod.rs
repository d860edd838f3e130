//! Authorization of users: which objects they may change, and which they can see.
//!
//! What a person may do is looked at twice. Which calls they may make goes by their role. Which objects they may do it to is
//! decided here from the changes that come of the call, whichever call it is: so there is none that forgets to ask.
//!
//! A service can be given more than whoever asks for it has: files of a node, a secret of another stack. So what it comes to
//! have by a change is looked at as well; what an admin has given it before it keeps.

mod fields;
mod granted;
mod images;
mod names;
mod redaction;
mod scope;
mod shared_node;
mod uses;
mod volume_owners;
mod volumes;

use crate::{
    cluster::membership::MANAGER_LABEL,
    queries::ownership::is_own,
    state::{Change, ObjectId, State, derived::services::uses_network, invariants::payloads},
};
pub use images::{RegistryCheck, RequestedImage, registry_check};
use proto::model::{
    HostPattern, Name, PersonId, Problems, TokenDigest, User, UserRole, mount_passwords::without_passwords,
};
pub use redaction::Redaction;
pub use scope::{scope_warning, set_scope};
use std::collections::BTreeMap;
use uses::{Uses, of_connections, of_network};
pub use volume_owners::{VolumeCollision, check_implicit_volumes};
pub use volumes::note_volumes;

/// How a person proves who they are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Proof {
    /// By a certificate that names them.
    Certificate(PersonId),
    /// By a token with this digest.
    Token(TokenDigest),
}

/// Returns the user that a proof authenticates; `None` if it was revoked or has expired.
pub fn find(state: &State, proof: Proof) -> Option<&User> {
    holder(state, proof).filter(|user| !user.is_expired())
}

/// Returns whether a proof is rejected only because its user's token has expired.
pub fn is_expired(state: &State, proof: Proof) -> bool {
    holder(state, proof).is_some_and(User::is_expired)
}

fn holder(state: &State, proof: Proof) -> Option<&User> {
    match proof {
        Proof::Certificate(id) => state.user(id),
        Proof::Token(digest) => {
            let user = state.cluster()?.people.values().find(|user| user.token == digest);
            user.or_else(|| state.user_of_run(digest))
        }
    }
}

/// Why a person may not make a change.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// Others may.
    #[error("{name} is {}, and only {} may change {object}", level.with_article(), needed.with_article())]
    Level {
        /// The person.
        name: Name,
        /// What they are.
        level: UserRole,
        /// Who may.
        needed: UserRole,
        /// What is to be changed.
        object: String,
    },
    /// It is not theirs.
    #[error("{object} is out of scope: {name} may only change objects in {stacks}")]
    OutOfReach {
        /// The person.
        name: Name,
        /// What is to be changed, or used.
        object: String,
        /// What is theirs.
        stacks: String,
    },
    /// A new object would take a name from another stack.
    #[error(
        "{object} is out of scope: its name is reserved for another stack; choose one that starts with a stack of {name} and `_`, \
         and not with another stack's name"
    )]
    ReservedName {
        /// The user.
        name: Name,
        /// The new object.
        object: String,
    },
    /// A service would get a volume that the user's stacks do not own.
    #[error(
        "volume {volume} is out of scope: {name} may only mount volumes that their stacks own, and new ones named STACK_NAME; \
         rename it, or ask an admin to assign it with `shoal volume adopt --stack`"
    )]
    Volume {
        /// The user.
        name: Name,
        /// The volume's name.
        volume: String,
        /// The service and the index of its mount, unless the name comes from a template.
        mount: Option<(Name, usize)>,
    },
    /// A service would get at more of its nodes than it has.
    #[error(
        "{options}: this grants host access, and only an admin may set it on {object}: remove it, or ask an admin"
    )]
    IntoNodes {
        /// What asks for it.
        options: String,
        /// The service or network.
        object: String,
        /// For a service, the field of each option.
        problems: Option<Problems>,
    },
    /// A service would bypass the node access setting, or be favored over other stacks on its node.
    #[error("{0}")]
    SharedNode(Problems),
    /// A service would get a wildcard route, which receives the requests of all unclaimed hosts under it.
    #[error(
        "--route: only an admin may add the wildcard {host} to {object}: route each host by its name instead"
    )]
    Wildcard {
        /// The wildcard.
        host: HostPattern,
        /// The service.
        object: String,
    },
}

/// Whether a person may make changes that lead from one state to another.
pub fn check<'a>(
    person: &User,
    before: &State,
    after: &State,
    changes: impl IntoIterator<Item = &'a Change>,
) -> Result<(), Denied> {
    for change in changes {
        // Without sites, the leader would remove the edge service anyway.
        if matches!(change, Change::PutService(it) if it.spec.task.edge && it.removing) && !after.has_sites()
        {
            continue;
        }
        for object in change.concerns().into_iter().flatten() {
            let needed = level_for(object, before, after);
            if person.level < needed {
                let (name, level, object) = (person.name.clone(), person.level, words(before, after, object));
                return Err(Denied::Level { name, level, needed, object });
            }
            // Something of a stack's must not be taken from it, nor anything given to it.
            if !is_own(person, before, object) || !is_own(person, after, object) {
                return Err(out_of_reach(person, words(before, after, object)));
            }
            if person.level < UserRole::Admin {
                check_uses(person, before, after, object)?;
                if let ObjectId::Service(id) = object {
                    shared_node::check(person, before, after, id)?;
                }
            }
            if !person.stacks.is_empty() {
                names::check(person, before, after, object)?;
                volume_owners::check(person, before, after, object)?;
            }
        }
    }
    Ok(())
}

/// What a person sees of the state: all of it, or their stacks and what these use.
pub fn seen(person: &User, state: &State) -> State {
    if person.stacks.is_empty() {
        return state.clone();
    }
    let own: Vec<_> = state.services().filter(|it| is_own(person, state, ObjectId::Service(it.id))).collect();
    state.part(|object| {
        let is_used = match object {
            ObjectId::Network(id) => {
                let network = state.network(id);
                network.is_some_and(|it| own.iter().any(|service| uses_network(it, &service.spec)))
            }
            ObjectId::Payload(id) => state
                .payload(id)
                .is_some_and(|it| own.iter().any(|service| payloads::is_used_by(&service.spec, it))),
            _ => false,
        };
        is_used || is_own(person, state, object)
    })
}

/// Returns the role that may change an object. Users, the cluster's settings, the edge service, and the choice of managers need an
/// admin.
fn level_for(object: ObjectId, before: &State, after: &State) -> UserRole {
    match object {
        ObjectId::Cluster => UserRole::Admin,
        ObjectId::Node(id) => {
            // One label makes a node a manager when another is lost. The other directs the traffic of all sites.
            let labels = [MANAGER_LABEL, proto::model::dns_zone::PUBLIC_ADDR_LABEL];
            let part = |state: &State| {
                state
                    .node(id)
                    .map(|node| (node.spec.role, labels.map(|key| node.spec.labels.get(key).cloned())))
            };
            if part(before) == part(after) { UserRole::Operator } else { UserRole::Admin }
        }
        ObjectId::Service(id) if before.service(id).is_some_and(|it| it.spec.task.edge) => UserRole::Admin,
        _ => UserRole::Operator,
    }
}

/// Refuses what a service or network comes to have that only others may give.
fn check_uses(person: &User, before: &State, after: &State, object: ObjectId) -> Result<(), Denied> {
    let (had, has) = match object {
        ObjectId::Service(id) => {
            let had = granted::spec(person, before, after, id).map(|spec| Uses::of(person, after, spec));
            (had, after.service(id).map(|it| Uses::of(person, after, &it.spec)))
        }
        ObjectId::Network(id) => {
            let uses = |state: &State| state.network(id).map(|it| of_network(person, &it.spec));
            (uses(before), uses(after))
        }
        ObjectId::Task(id) => {
            let uses = |state: &State| state.task(id).map(|task| of_connections(after, task));
            (uses(before), uses(after))
        }
        _ => return Ok(()),
    };
    let (had, has) = (had.unwrap_or_default(), has.unwrap_or_default());
    let new: Vec<&str> = has.of_nodes.difference(&had.of_nodes).map(String::as_str).collect();
    if !new.is_empty() {
        let problems = fields::of_host_access(after, object, &new);
        let object = words(before, after, object);
        // It may come from a spec that an admin has made.
        return Err(Denied::IntoNodes { options: without_passwords(&new.join(", ")), object, problems });
    }
    if let Some(host) = has.wildcards.difference(&had.wildcards).next() {
        return Err(Denied::Wildcard { host: host.clone(), object: words(before, after, object) });
    }
    match has.of_others.difference(&had.of_others).next() {
        Some(other) => Err(out_of_reach(person, other.clone())),
        None => Ok(()),
    }
}

fn out_of_reach(person: &User, object: String) -> Denied {
    let stacks =
        person.stack_patterns().iter().map(|stack| format!("stack {stack}")).collect::<Vec<_>>().join(", ");
    Denied::OutOfReach { name: person.name.clone(), object, stacks }
}

/// What people call an object that is there, or was, or is about to be.
fn words(before: &State, after: &State, object: ObjectId) -> String {
    before.words(object).or_else(|| after.words(object)).unwrap_or_else(|| "a removed object".to_owned())
}

/// The most objects that are named of one deed.
const NAMED_MAX: usize = 20;

/// What was done by changes that led from one state to another, in words: each object, and which of its fields are others.
pub fn deeds<'a>(
    before: &State,
    after: &State,
    changes: impl IntoIterator<Item = &'a Change>,
) -> Vec<String> {
    let mut all: Vec<(String, Vec<String>)> = Vec::new();
    for change in changes {
        let fields = change.fields(before);
        for object in change.concerns().into_iter().flatten() {
            let named = match object {
                ObjectId::Cluster => changed_people(before, after),
                _ => vec![words(before, after, object)],
            };
            for name in named {
                match all.iter_mut().find(|(known, _)| *known == name) {
                    Some((_, known)) => known.extend(fields.iter().cloned()),
                    None => {
                        if all.len() <= NAMED_MAX {
                            all.push((name, fields.clone()));
                        }
                    }
                }
            }
        }
    }
    if all.len() > NAMED_MAX {
        all[NAMED_MAX] = ("and more".to_owned(), Vec::new());
    }
    let in_words = |(name, fields): (String, Vec<String>)| match fields.is_empty() {
        true => name,
        false => format!("{name} ({})", fields.join(", ")),
    };
    all.into_iter().map(in_words).collect()
}

/// The cluster object holds its people and join tokens too.
fn changed_people(before: &State, after: &State) -> Vec<String> {
    let tokens = |state: &State| state.cluster().map(|cluster| cluster.grants.clone()).unwrap_or_default();
    let (old, new) = (tokens(before), tokens(after));
    let changed_tokens = old
        .iter()
        .filter(|token| !new.contains(token))
        .chain(new.iter().filter(|token| !old.contains(token)))
        .map(|token| format!("join token {}", token.id()));
    let people = |state: &State| state.cluster().map(|cluster| cluster.people.clone()).unwrap_or_default();
    let (before, after) = (people(before), people(after));
    let others = |some: &BTreeMap<PersonId, User>, all: &BTreeMap<PersonId, User>| {
        let changed = some.values().filter(|person| all.get(&person.id) != Some(person));
        changed.map(|person| format!("user {}", person.name)).collect::<Vec<_>>()
    };
    let mut changed = others(&before, &after);
    changed.extend(others(&after, &before));
    changed.extend(changed_tokens);
    if changed.is_empty() { vec!["the cluster's settings".to_owned()] } else { changed }
}

#[cfg(test)]
mod route_tests;
#[cfg(test)]
mod scope_tests;
#[cfg(test)]
mod separation_tests;
#[cfg(test)]
mod tests;
