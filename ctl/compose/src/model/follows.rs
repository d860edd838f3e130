//! `network_mode`, `pid` and `ipc` with `service:NAME`, which make a service a follower of that owner.

use super::{Condition, Confinement, Dependency, Project, Service};
use crate::{fields::Fields, place::At, report::Report};

/// The owner of a follower, and the namespaces that they share.
#[derive(Debug, Clone, PartialEq)]
pub struct Follows {
    /// The owner's key, where it is first named.
    pub owner: At<String>,
    /// Whether it joins the network namespace.
    pub network: bool,
    /// Whether it joins the PID namespace.
    pub pid: bool,
    /// Whether it joins the IPC namespace.
    pub ipc: bool,
}

pub(super) const PREFIX: &str = "service:";

/// Reads the three keys, and removes their values from `confinement`.
pub(super) fn read(fields: &Fields, confinement: &mut Confinement) -> Option<Follows> {
    // Every IPC namespace can be joined by the followers in its stack.
    confinement.ipc.take_if(|mode| mode.value == "shareable");
    let owner = |mode: At<String>| Some(mode.with(mode.strip_prefix(PREFIX)?.to_owned()));
    let take = |mode: &mut Option<At<String>>| mode.take_if(|mode| mode.starts_with(PREFIX)).and_then(owner);
    let network =
        fields.get("network_mode").and_then(|node| node.as_text()).and_then(|_| fields.text("network_mode"));
    let named = [network.and_then(owner), take(&mut confinement.pid), take(&mut confinement.ipc)];
    let owner = named.iter().flatten().next()?.clone();
    for other in named.iter().flatten().filter(|other| other.value != owner.value) {
        let message = format!(
            "the service already joins `{}`, and can have only one owner: name the same service",
            owner.value
        );
        fields.report.error(&other.place, &other.path, message);
    }
    let [network, pid, ipc] = named.map(|name| name.is_some());
    Some(Follows { owner, network, pid, ipc })
}

impl Project {
    /// Returns the service whose networks a service uses: its owner, or itself.
    pub fn network_holder<'a>(&'a self, service: &'a Service) -> &'a Service {
        let follows = service.follows.as_ref().filter(|follows| follows.network);
        follows.and_then(|follows| self.services.get(&follows.owner.value)).unwrap_or(service)
    }

    /// Checks each follower's owner. The follower gets the owner's scale and depends on it, and the owner gets its constraints.
    pub(crate) fn resolve_followers(&mut self, report: &Report) {
        let followers =
            self.services.values().filter_map(|it| Some((it.key.value.clone(), it.follows.clone()?.owner)));
        for (key, name) in followers.collect::<Vec<_>>() {
            if let Some((at, message)) = self.follower_error(&self.services[&key], &name) {
                report.error(&at.place, &at.path, message);
                continue;
            }
            let constraints = self.services[&key].deploy.placement.constraints.clone();
            let Some(owner) = self.services.get_mut(&name.value) else { continue };
            let known = owner.deploy.placement.constraints.clone();
            let added = constraints.into_iter().filter(|new| known.iter().all(|old| old.value != new.value));
            owner.deploy.placement.constraints.extend(added);
            let scale =
                (owner.deploy.mode.clone(), owner.deploy.replicas.clone().filter(|_| !owner.is_global()));
            let Some(follower) = self.services.get_mut(&key) else { continue };
            (follower.deploy.mode, follower.deploy.replicas) = scale;
            if follower.depends_on.iter().all(|it| it.service.value != name.value) {
                let condition = Condition::Started;
                follower.depends_on.push(Dependency {
                    service: name,
                    condition,
                    required: true,
                    restart: false,
                });
            }
        }
    }

    /// Returns why a service cannot follow `name`.
    fn follower_error(&self, follower: &Service, name: &At<String>) -> Option<(At<()>, String)> {
        let (key, here) = (&name.value, name.with(()));
        let Some(owner) = self.services.get(key) else {
            let message = format!(
                "service `{key}` is not in this project or its active profiles: the owner must be in the same stack"
            );
            return Some((here, message));
        };
        let is_job =
            |service: &Service| service.deploy.mode.as_ref().is_some_and(|mode| mode.ends_with("-job"));
        let is_awaited =
            |it: &&Dependency| it.service.value == *key && it.condition == Condition::CompletedSuccessfully;
        let replicas = owner.deploy.replicas.as_ref().map_or(1, |replicas| replicas.value);
        let scale = format!("the service runs one task beside each task of `{key}`: set this there");
        Some(match &owner.follows {
            Some(next) if next.owner.value == follower.key.value => {
                (here, "the services form a cycle: one of them must own the namespaces".to_owned())
            }
            Some(next) => (here, format!("`{key}` joins `{0}` itself: use service:{0}", next.owner.value)),
            None if is_job(owner) || follower.depends_on.iter().any(|it| is_awaited(&it)) => (
                here,
                format!(
                    "`{key}` runs to completion, which ends its namespaces: join a service that keeps running"
                ),
            ),
            None if is_job(follower) => {
                (here, format!("a job cannot join `{key}`: remove deploy.mode, and set restart: \"no\""))
            }
            None => match (&follower.deploy.mode, &follower.deploy.replicas) {
                (Some(mode), _) if follower.is_global() != owner.is_global() => (mode.with(()), scale),
                (_, Some(own)) if own.value != replicas || owner.is_global() => (own.with(()), scale),
                _ => return None,
            },
        })
    }
}
