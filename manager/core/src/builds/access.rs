//! Authorization of builds. A `user` of `None` is root.

use proto::{
    model::{ExtraHost, HostTarget, Name, Permission, Ulimit, User, UserRole},
    wire::BuildOptions,
};
use std::collections::BTreeSet;

/// The entitlement to use the node's network namespace.
pub const NETWORK_HOST: &str = "network.host";
/// The entitlement to run privileged steps.
pub const SECURITY_INSECURE: &str = "security.insecure";

/// The reason why a build is rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum BuildDenied {
    #[error("{user} is limited to the stacks {stacks}: select one with --stack")]
    NoStack { user: Name, stacks: String },
    #[error("stack {stack} is out of scope: {user} is limited to {stacks}")]
    OtherStack { user: Name, stack: Name, stacks: String },
    #[error("unknown entitlement {0:?}: use {NETWORK_HOST} or {SECURITY_INSECURE}")]
    UnknownEntitlement(String),
    #[error("entitlement {entitlement} requires an admin, and {user} is {}", role.with_article())]
    NotAdmin { entitlement: String, user: Name, role: UserRole },
    #[error(
        "entitlement {entitlement} is not allowed in this cluster: an admin can add {permission} with `shoal swarm update --allow`"
    )]
    NotAllowed { entitlement: String, permission: Permission },
    #[error("--add-host {0}: node access is off, so only an admin may add it: remove it, or ask an admin")]
    HostGateway(ExtraHost),
    #[error(
        "--ulimit {0}: this affects other stacks on the node, so a user who is limited to stacks cannot set it: remove it"
    )]
    Realtime(Ulimit),
}

/// Returns the stack whose cache a request uses. A user who is limited to one stack gets it by default.
pub fn stack_for(user: Option<&User>, requested: Option<Name>) -> Result<Option<Name>, BuildDenied> {
    let Some(user) = user.filter(|user| !user.stacks.is_empty()) else { return Ok(requested) };
    let stacks = || user.stack_patterns().join(", ");
    match requested {
        Some(stack) if user.has_stack(stack.as_str()) => Ok(Some(stack)),
        Some(stack) => Err(BuildDenied::OtherStack { user: user.name.clone(), stack, stacks: stacks() }),
        None if user.stacks.len() == 1 && user.stack_prefixes.is_empty() => Ok(user.stacks.first().cloned()),
        None => Err(BuildDenied::NoStack { user: user.name.clone(), stacks: stacks() }),
    }
}

/// Returns the permission that the cluster must allow for an entitlement.
pub fn permission_for(entitlement: &str) -> Result<Permission, BuildDenied> {
    match entitlement {
        NETWORK_HOST => Ok(Permission::HostNamespaces),
        SECURITY_INSECURE => Ok(Permission::Privileged),
        other => Err(BuildDenied::UnknownEntitlement(other.chars().take(60).collect())),
    }
}

/// Checks that the user is an admin and that the cluster allows the entitlement.
pub fn check_entitlement(
    user: Option<&User>,
    allowed: &BTreeSet<Permission>,
    entitlement: &str,
) -> Result<(), BuildDenied> {
    let (permission, entitlement) = (permission_for(entitlement)?, entitlement.to_owned());
    if let Some(user) = user.filter(|user| user.level < UserRole::Admin) {
        return Err(BuildDenied::NotAdmin { entitlement, user: user.name.clone(), role: user.level });
    }
    if allowed.contains(&permission) {
        Ok(())
    } else {
        Err(BuildDenied::NotAllowed { entitlement, permission })
    }
}

/// Applies the rules for a service's `host-gateway` and ulimits to a user's build. The builder rejects malformed values.
pub fn restrict(user: &User, has_node_access: bool, options: &mut BuildOptions) -> Result<(), BuildDenied> {
    let mut hosts = options.extra_hosts.iter().filter_map(|host| host.parse::<ExtraHost>().ok());
    if let Some(host) = hosts.find(|host| host.target == HostTarget::Gateway)
        && !has_node_access
        && user.level < UserRole::Admin
    {
        return Err(BuildDenied::HostGateway(host));
    }
    if user.stacks.is_empty() {
        return Ok(());
    }
    options.restricts_host_gateway = true;
    let realtime = options.ulimits.iter().filter_map(|it| it.parse().ok()).find(Ulimit::allows_realtime);
    realtime.map_or(Ok(()), |ulimit| Err(BuildDenied::Realtime(ulimit)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::model::{PersonId, Timestamp, TokenDigest};

    fn user(level: UserRole, stacks: &[&str]) -> User {
        User {
            id: PersonId::from_bits(1),
            name: "eve".parse().unwrap(),
            level,
            stacks: stacks.iter().map(|stack| stack.parse().unwrap()).collect(),
            stack_prefixes: Default::default(),
            token: TokenDigest([0; 32]),
            expiry: None,
            created_at: Timestamp(0),
        }
    }

    #[test]
    fn a_user_who_is_limited_to_stacks_builds_for_one_of_them() {
        let stack = |stacks: &[&str], requested: &str| match stack_for(
            Some(&user(UserRole::Operator, stacks)),
            requested.parse().ok(),
        ) {
            Ok(stack) => stack.map(|stack| stack.to_string()).unwrap_or_default(),
            Err(error) => error.to_string(),
        };
        assert_eq!(stack(&[], ""), "");
        assert_eq!(stack(&[], "blog"), "blog");
        assert_eq!(stack(&["shop"], ""), "shop");
        assert_eq!(stack(&["blog", "shop"], "shop"), "shop");
        assert_eq!(
            stack(&["blog", "shop"], ""),
            "eve is limited to the stacks blog, shop: select one with --stack"
        );
        assert_eq!(stack(&["shop"], "blog"), "stack blog is out of scope: eve is limited to shop");
    }

    #[test]
    fn a_build_reaches_no_more_of_its_node_than_a_service() {
        let limited = user(UserRole::Operator, &["shop"]);
        let users = [user(UserRole::Admin, &[]), user(UserRole::Operator, &[]), limited.clone()];
        let restricted = |has_node_access| {
            users.each_ref().map(|user| {
                let mut options =
                    BuildOptions { extra_hosts: vec!["node:host-gateway".into()], ..Default::default() };
                restrict(user, has_node_access, &mut options).ok().map(|()| options.restricts_host_gateway)
            })
        };
        assert_eq!(restricted(true), [Some(false), Some(false), Some(true)]);
        assert_eq!(restricted(false), [Some(false), None, None]);
        let mut options = BuildOptions { ulimits: vec!["rtprio=99".into()], ..Default::default() };
        assert!(matches!(restrict(&limited, true, &mut options), Err(BuildDenied::Realtime(_))));
    }

    #[test]
    fn an_entitlement_needs_an_admin_and_the_permission_of_the_cluster() {
        let (admin, operator) = (user(UserRole::Admin, &[]), user(UserRole::Operator, &[]));
        let allowed = BTreeSet::from([Permission::HostNamespaces]);
        for caller in [None, Some(&admin)] {
            assert_eq!(check_entitlement(caller, &allowed, NETWORK_HOST), Ok(()));
            assert!(matches!(
                check_entitlement(caller, &allowed, SECURITY_INSECURE),
                Err(BuildDenied::NotAllowed { permission: Permission::Privileged, .. })
            ));
        }
        assert_eq!(
            check_entitlement(Some(&operator), &allowed, NETWORK_HOST).unwrap_err().to_string(),
            "entitlement network.host requires an admin, and eve is an operator"
        );
        assert!(matches!(
            check_entitlement(None, &allowed, "device"),
            Err(BuildDenied::UnknownEntitlement(_))
        ));
    }
}
