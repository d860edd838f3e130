//! The DNS aliases that `container_name`, `links` and the names of followers give to services.
//!
//! An alias applies to a whole network, whereas Docker shows a link only to the container that declares it. A name that would
//! resolve to several services is therefore omitted, or for a link, which a service relies on, an error.

use super::{networks::Networks, spec::scoped};
use compose::{At, Report, model::Project};
use std::collections::{BTreeMap, BTreeSet};

/// Aliases by the key of the service and the name of the network.
pub type Aliases = BTreeMap<(String, String), Vec<At<String>>>;

/// Returns the aliases of a project's services, and reports the names that cannot be aliases.
pub fn implied(project: &Project, stack: &str, networks: &Networks, report: &Report) -> Aliases {
    let reject = |name: &At<String>, reason: &str| report.error(&name.place, &name.path, reason);
    // The services that each name resolves to, by network and lowercase name.
    let mut owners: BTreeMap<(String, String), BTreeSet<&str>> = BTreeMap::new();
    let mut candidates: Vec<(&str, String, &At<String>)> = Vec::new();
    for (key, service) in &project.services {
        // A follower's names resolve to its owner.
        let holder = project.network_holder(service);
        let joined = networks.with_dns(holder);
        if holder.key.value != *key {
            candidates
                .extend(joined.keys().map(|network| (holder.key.as_str(), network.clone(), &service.key)));
        }
        for (network, aliases) in joined.iter().filter(|_| holder.key.value == *key) {
            let aliases = aliases.iter().map(|alias| alias.value.clone());
            for name in aliases.chain([key.clone(), scoped(stack, key)]) {
                owners.entry((network.clone(), name.to_ascii_lowercase())).or_default().insert(key.as_str());
            }
        }
        if let Some(name) = &service.container_name {
            candidates.extend(joined.keys().map(|network| (holder.key.as_str(), network.clone(), name)));
        }
        for link in &service.links {
            let Some(target) = project.services.get(&link.service.value) else { continue };
            let target = project.network_holder(target);
            let mut shared = networks.with_dns(target);
            shared.retain(|network, _| joined.contains_key(network));
            if shared.is_empty() {
                reject(&link.service, "the two services share no network: attach both to one");
            }
            if let Some(alias) = &link.alias {
                candidates.extend(shared.into_keys().map(|network| (target.key.as_str(), network, alias)));
            }
        }
    }
    for (key, network, name) in &candidates {
        owners.entry((network.clone(), name.to_ascii_lowercase())).or_default().insert(*key);
    }
    let mut aliases = Aliases::new();
    for (key, network, name) in candidates {
        let owners = &owners[&(network.clone(), name.to_ascii_lowercase())];
        match owners.iter().find(|owner| **owner != key) {
            Some(other) => {
                let reason = format!(
                    "this name also refers to service `{other}` in network {network}: choose another"
                );
                let mut links = project.services.values().flat_map(|it| &it.links);
                if links.any(|link| link.alias.as_ref().is_some_and(|alias| std::ptr::eq(alias, name))) {
                    reject(name, &reason);
                } else {
                    report.warn(&name.place, &name.path, format!("ignored: {reason}"));
                }
            }
            None => aliases.entry((key.to_owned(), network)).or_default().push(name.clone()),
        }
    }
    aliases
}
