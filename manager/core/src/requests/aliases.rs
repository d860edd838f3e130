//! Whether a name that is asked for in a network leads to somebody else already.
//!
//! Two services may share an alias, as in docker: that is how people switch versions. A service's own name is its alone,
//! and so are the names that tasks have by themselves. A name server looks for both before it looks for aliases with dots.

use super::network::connected;
use crate::state::{State, derived::services::uses_network};
use proto::model::{Alias, Name, Network, NetworkAttachment, NetworkId, Service, SlotKey, TaskId};
use std::{collections::BTreeSet, sync::Arc};

/// Says which name is another's.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AliasError {
    /// A service of that name would share its lookups.
    #[error(
        "alias `{alias}` conflicts with the name of a service in network `{network}`: choose another \
         alias, or give both services a shared alias that differs from their names"
    )]
    NameOfService {
        /// The alias.
        alias: Alias,
        /// The network.
        network: Name,
    },
    /// It would never lead anywhere as soon as there is such a task.
    #[error(
        "alias `{alias}` has the form {form}, which is reserved for task names in network `{network}`: \
         choose another alias"
    )]
    NameOfTasks {
        /// The alias.
        alias: Alias,
        /// What names of tasks look like.
        form: &'static str,
        /// The network.
        network: Name,
    },
    /// Whoever runs a container on some node would get what is meant for the service.
    #[error(
        "name `{name}` already resolves to service `{service}` in network `{network}`: choose another name"
    )]
    OfService {
        /// The name.
        name: Alias,
        /// The service.
        service: Name,
        /// The network.
        network: Name,
    },
    /// A service that comes would share its lookups with who has the alias.
    #[error(
        "name `{name}` conflicts with an alias of {holder} in network `{network}`: choose another name, \
         or remove that alias first"
    )]
    NameIsAlias {
        /// The service's name.
        name: Name,
        /// Who has the alias.
        holder: String,
        /// The network.
        network: Name,
    },
}

/// Refuses a service whose names in its networks are others', or whose name others have as an alias.
pub(super) fn check(state: &State, name: &Name, attachments: &[NetworkAttachment]) -> Result<(), AliasError> {
    for attachment in attachments {
        let Some(network) = state.network(attachment.network) else { continue };
        check_aliases(state, network, name, &attachment.aliases)?;
        // A name with dots can collide with task names and `SERVICE.NETWORK`, as an alias can.
        check_aliases(state, network, name, &dotted(name).into_iter().collect())?;
        let is_name = |alias: &Alias| is_name_of(name, alias, network);
        let has_alias = |service: &&Arc<Service>| {
            aliases_in(service, network.id).any(is_name)
                || dotted(&service.spec.name).as_ref().is_some_and(is_name)
        };
        let by_service = services(state, network).filter(|other| other.spec.name != *name).find(has_alias);
        let by_task = || {
            let mut tasks = connected(state, network.id);
            tasks.find(|task| task.connection(network.id).is_some_and(|it| it.aliases.iter().any(is_name)))
        };
        let holder = by_service
            .map(|service| format!("service `{}`", service.spec.name))
            .or_else(|| Some(format!("task `{}`", by_task()?.name())));
        if let Some(holder) = holder {
            return Err(AliasError::NameIsAlias {
                name: name.clone(),
                holder,
                network: network.spec.name.clone(),
            });
        }
    }
    Ok(())
}

/// Refuses aliases in a network that are names of services there other than their own one's, or have the form of names of
/// tasks.
pub(super) fn check_aliases(
    state: &State,
    network: &Network,
    own: &Name,
    aliases: &BTreeSet<Alias>,
) -> Result<(), AliasError> {
    let network_name = || network.spec.name.clone();
    for alias in aliases.iter().filter(|alias| alias.has_dots()) {
        if let Some(form) = form_of_tasks(within(alias, network)) {
            return Err(AliasError::NameOfTasks { alias: alias.clone(), form, network: network_name() });
        }
    }
    let others = || services(state, network).filter(|service| service.spec.name != *own);
    let is_taken = |alias: &&Alias| others().any(|other| is_name_of(&other.spec.name, alias, network));
    match aliases.iter().find(is_taken) {
        Some(alias) => Err(AliasError::NameOfService { alias: alias.clone(), network: network_name() }),
        None => Ok(()),
    }
}

/// Refuses names of a container beside the services that lead to a service in the network, or have the form of names of tasks.
/// A service that comes later gets its names all the same.
pub(super) fn check_container(
    state: &State,
    network: &Network,
    names: &BTreeSet<Alias>,
) -> Result<(), AliasError> {
    for name in names {
        let of_network = || network.spec.name.clone();
        if let Some(form) = form_of_tasks(within(name, network)) {
            return Err(AliasError::NameOfTasks { alias: name.clone(), form, network: of_network() });
        }
        let is_alias = |alias: &Alias| alias.as_str().eq_ignore_ascii_case(name.as_str());
        let leads_to = |service: &&Arc<Service>| {
            is_name_of(&service.spec.name, name, network) || aliases_in(service, network.id).any(is_alias)
        };
        if let Some(service) = services(state, network).find(leads_to) {
            let service = service.spec.name.clone();
            return Err(AliasError::OfService { name: name.clone(), service, network: of_network() });
        }
    }
    Ok(())
}

/// Returns a name that has dots as an alias.
fn dotted(name: &Name) -> Option<Alias> {
    Some(name.as_str()).filter(|name| name.contains('.'))?.parse().ok()
}

/// Strips the suffix `.NETWORK`, with which every name in the network also resolves.
fn within<'a>(alias: &'a Alias, network: &Network) -> &'a str {
    let (alias, network) = (alias.as_str(), network.spec.name.as_str());
    let (rest, last) = alias.split_at(alias.len().saturating_sub(network.len()));
    rest.strip_suffix('.').filter(|_| last.eq_ignore_ascii_case(network)).unwrap_or(alias)
}

fn is_name_of(service: &Name, alias: &Alias, network: &Network) -> bool {
    [alias.as_str(), within(alias, network)].iter().any(|name| name.eq_ignore_ascii_case(service.as_str()))
}

/// Which form of names that tasks have by themselves this one has.
fn form_of_tasks(name: &str) -> Option<&'static str> {
    let is_slot = |label: &str| SlotKey::try_from(label.to_owned()).is_ok();
    match *name.split('.').collect::<Vec<_>>() {
        [first, _, ..] if first.eq_ignore_ascii_case("tasks") => Some("tasks.SERVICE"),
        [slot, _] if is_slot(slot) => Some("SLOT.SERVICE"),
        [_, slot, task] if is_slot(slot) && task.parse::<TaskId>().is_ok() => Some("SERVICE.SLOT.TASK"),
        _ => None,
    }
}

/// The services that are in a network now and to stay.
fn services<'a>(state: &'a State, network: &'a Network) -> impl Iterator<Item = &'a Arc<Service>> {
    let is_in = |service: &&Arc<Service>| !service.removing && uses_network(network, &service.spec);
    state.services_in(network.id).filter(is_in)
}

fn aliases_in(service: &Service, network: NetworkId) -> impl Iterator<Item = &Alias> {
    let attachments = service.spec.task.attachments.iter().filter(move |it| it.network == network);
    attachments.flat_map(|it| &it.aliases)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, network_spec, node, service};

    fn attachment(network: NetworkId, alias: &str) -> NetworkAttachment {
        NetworkAttachment { network, aliases: [alias.parse().unwrap()].into(), ipv4_address: None }
    }

    fn said(harness: &TestHarness, name: &str, attachment: NetworkAttachment) -> String {
        check(&harness.state, &name.parse().unwrap(), &[attachment])
            .err()
            .map_or_else(String::new, |it| it.to_string())
    }

    #[test]
    fn a_services_name_is_nobody_elses_alias_in_its_networks() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let [front, back] = ["front", "back"].map(|name| harness.add_network(network_spec(name)));
        let web = harness.create(service("web").network(front));
        harness.update(web, |spec| spec.task.attachments = vec![attachment(front, "www")]);
        harness.settle();
        let refused = said(&harness, "other", attachment(front, "web"));
        assert!(
            refused.starts_with("alias `web` conflicts with the name of a service in network `front`"),
            "{refused}"
        );
        let refused = said(&harness, "www", attachment(front, "x"));
        assert!(
            refused.starts_with("name `www` conflicts with an alias of service `web` in network `front`"),
            "{refused}"
        );
        for (name, attachment) in [
            ("other", attachment(back, "web")),
            ("other", attachment(front, "www")),
            ("www", attachment(back, "x")),
            ("web", attachment(front, "web")),
        ] {
            assert_eq!(said(&harness, name, attachment), "", "{name}");
        }
        harness.remove(web);
        assert_eq!(said(&harness, "other", attachment(front, "web")), "");
    }

    #[test]
    fn an_alias_with_dots_is_no_name_that_services_or_tasks_have_by_themselves() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let [front, back] = ["front", "back"].map(|name| harness.add_network(network_spec(name)));
        let web = harness.create(service("web").network(front));
        harness.settle();
        let task = TaskId::from_bits(7);
        for (alias, form) in [
            ("tasks.web", "tasks.SERVICE"),
            ("Tasks.example.com", "tasks.SERVICE"),
            ("2.db", "SLOT.SERVICE"),
            ("2.db.front", "SLOT.SERVICE"),
            (&format!("db.2.{task}"), "SERVICE.SLOT.TASK"),
        ] {
            let refused = said(&harness, "other", attachment(front, alias));
            assert!(refused.starts_with(&format!("alias `{alias}` has the form {form}, ")), "{refused}");
        }
        let refused = said(&harness, "other", attachment(front, "Web.front"));
        assert!(refused.starts_with("alias `Web.front` conflicts with the name of a service"), "{refused}");
        for alias in ["static.example.com", "web.example", "web.back", "2.pool.ntp.org", "db.2"] {
            assert_eq!(said(&harness, "other", attachment(front, alias)), "", "{alias}");
        }
        assert_eq!(said(&harness, "other", attachment(back, "web.front")), "");
        harness.update(web, |spec| spec.task.attachments = vec![attachment(front, "www.front")]);
        let refused = said(&harness, "www", attachment(front, "x"));
        assert!(refused.starts_with("name `www` conflicts with an alias of service `web`"), "{refused}");
    }

    #[test]
    fn names_with_dots_cannot_shadow_other_names() {
        let mut harness = TestHarness::new();
        let network = harness.add_network(network_spec("front.net"));
        harness.create(service("web").network(network));
        harness.create(service("db.front.net").network(network));
        let attachments = [NetworkAttachment::new(network)];
        let is_free = |name: &str| check(&harness.state, &name.parse().unwrap(), &attachments).is_ok();
        assert_eq!(["shop.api", "php7.4", "web.net"].map(is_free), [true; 3]);
        assert_eq!(["web.front.net", "db", "tasks.web", "1.web"].map(is_free), [false; 4]);
    }
}
