//! `extends`: a service made of another one, of this file or of another.

use super::{Loader, Scope};
use crate::{
    files::{join, parent},
    merge::merge_service,
    node::{Map, Node, Value},
    place::{KeyPath, SourceLocation},
};
use std::{collections::BTreeMap, rc::Rc};

/// A service of a file.
type Link = (String, String);

/// What is remembered while the services of one file are put together.
#[derive(Default)]
struct Trail {
    /// The services that lead to the one that is looked at.
    chain: Vec<Link>,
    /// The services of other files, so that each is read once.
    files: BTreeMap<String, Option<Rc<Map>>>,
}

/// How many services may extend each other in a row.
const CHAIN_MAX: usize = 32;

impl Loader<'_> {
    /// Puts the services that extend others together.
    pub(super) fn extend(&self, mut document: Node, file: &str, scope: &Scope) -> Node {
        let Some(services) =
            document.as_map().and_then(|root| root.get("services")).and_then(Node::as_map).cloned()
        else {
            return document;
        };
        let names =
            services.iter().filter(|(_, node)| node.as_map().is_some_and(|map| map.get("extends").is_some()));
        let names: Vec<_> = names.map(|(key, node)| (key.clone(), node.place.clone())).collect();
        let mut trail = Trail::default();
        for (key, place) in names {
            let whole = self.extended(&key.text, file, &services, (&place, scope), &mut trail);
            if let Some(whole) = whole
                && let Some(services) =
                    document.as_map_mut().and_then(|root| root.get_mut("services")).and_then(Node::as_map_mut)
            {
                services.set(key, whole);
            }
        }
        document
    }

    fn extended(
        &self,
        name: &str,
        file: &str,
        services: &Map,
        (asked_at, scope): (&SourceLocation, &Scope),
        trail: &mut Trail,
    ) -> Option<Node> {
        let chain = &mut trail.chain;
        let at = KeyPath::root().key("services").key(name).key("extends");
        let Some(service) = services.get(name) else {
            let message = format!("cannot extend service `{name}`: not found in {file}");
            let asked = chain
                .last()
                .map_or(at.clone(), |(_, by)| KeyPath::root().key("services").key(by).key("extends"));
            self.report.error(asked_at, &asked, message);
            return None;
        };
        let link = (file.to_owned(), name.to_owned());
        if chain.contains(&link) {
            self.report.error(
                asked_at,
                &at,
                format!("service `{name}` extends itself, directly or indirectly"),
            );
            return None;
        }
        if chain.len() > CHAIN_MAX {
            let message = format!("the extends chain exceeds the limit of {CHAIN_MAX} services");
            self.report.error(asked_at, &at, message);
            return None;
        }
        if !self.report.has_room(service.weight(), asked_at) {
            return None;
        }
        let mut own = service.clone();
        let Some(extends) = own.as_map_mut().and_then(|map| map.remove("extends")) else { return Some(own) };
        let place = extends.place.clone();
        let text = |key: &str| {
            extends.as_map().and_then(|map| map.get(key)).and_then(Node::as_text).map(str::to_owned)
        };
        for (key, _) in extends
            .as_map()
            .into_iter()
            .flat_map(Map::iter)
            .filter(|(key, _)| !matches!(key.text.as_str(), "file" | "service"))
        {
            self.report.error(&key.place, &at.key(&key.text), "unknown key: valid keys are file and service");
        }
        let Some(base_name) = text("service") else {
            self.report.error(&place, &at, "a service is required: add service: NAME");
            return None;
        };
        chain.push(link);
        let base = match text("file").map(|file| join(scope.directory, &file)).filter(|other| other != file) {
            None => self.extended(&base_name, file, services, (&place, scope), trail),
            Some(other) => {
                let directory = parent(&other);
                let scope = Scope { directory: &directory, variables: scope.variables };
                let services = match trail.files.get(&other) {
                    Some(known) => known.clone(),
                    None => {
                        let read = self.services_of(&other, &place, &scope).map(Rc::new);
                        trail.files.insert(other.clone(), read.clone());
                        read
                    }
                };
                services.and_then(|services| {
                    self.extended(&base_name, &other, &services, (&place, &scope), trail)
                })
            }
        };
        trail.chain.pop();
        Some(merge_service(base?, own, self.report))
    }

    fn services_of(&self, file: &str, place: &SourceLocation, scope: &Scope) -> Option<Map> {
        let document = self.file(file, place, scope).into_iter().next()?;
        let Value::Map(mut root) = document.value else { return None };
        match root.remove("services").map(|services| services.value) {
            Some(Value::Map(services)) => Some(services),
            _ => {
                let at = KeyPath::root();
                self.report.error(place, &at, format!("{file} has no services to extend"));
                None
            }
        }
    }
}
