//! The `links` of a service, and the start order that `links` and `volumes_from` imply.

use super::{Condition, Dependency, Project};
use crate::{fields::Fields, place::At, report::Report};
use std::collections::BTreeSet;

/// An entry of `links`: `SERVICE[:ALIAS]`.
#[derive(Debug, Clone, PartialEq)]
pub struct Link {
    /// The key of the linked service.
    pub service: At<String>,
    /// Its additional DNS name.
    pub alias: Option<At<String>>,
}

pub(super) fn read(service: &Fields) -> Vec<Link> {
    let link = |text: At<String>| {
        let (key, alias) = text.split_once(':').unwrap_or((text.as_str(), ""));
        let alias = (!alias.is_empty() && alias != key).then(|| text.with(alias.to_owned()));
        Link { service: text.with(key.to_owned()), alias }
    };
    service.nonempty_texts("links").into_iter().map(link).collect()
}

impl Project {
    /// Drops the links to services that are not in the stack, and makes each service depend on those that it names in `links`
    /// and `volumes_from`. A dependency that would form a cycle is omitted, because a stack does not need the order.
    pub(crate) fn resolve_links(&mut self, report: &Report) {
        let keys: BTreeSet<String> = self.services.keys().cloned().collect();
        for key in &keys {
            let Some(service) = self.services.get_mut(key) else { continue };
            service.links.retain(|link| is_in_stack(&link.service, &keys, report));
            let mut seen: BTreeSet<String> =
                service.depends_on.iter().map(|it| it.service.value.clone()).collect();
            let linked = service.links.iter().map(|link| link.service.clone());
            let mut implied: Vec<At<String>> =
                linked.chain(service.volumes_from.iter().map(|source| source.service.clone())).collect();
            implied.retain(|other| seen.insert(other.value.clone()) && !self.leads_to(other, key));
            if let Some(service) = self.services.get_mut(key) {
                let dependency = |service| Dependency {
                    service,
                    condition: Condition::Started,
                    required: true,
                    restart: false,
                };
                service.depends_on.extend(implied.into_iter().map(dependency));
            }
        }
    }
}

/// Returns whether a service is among `keys`, with a warning if not.
pub(super) fn is_in_stack(service: &At<String>, keys: &BTreeSet<String>, report: &Report) -> bool {
    let is_known = keys.contains(&service.value);
    if !is_known {
        let message =
            format!("ignored: service `{}` is not defined, or is not in an active profile", service.value);
        report.warn(&service.place, &service.path, message);
    }
    is_known
}
