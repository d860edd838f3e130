//! What secrets and configs hold that are made of the caller's variables. It is kept beside the tree, which is printed.

use super::{Loader, Scope};
use crate::{
    node::Node,
    place::{At, SourceLocation},
};
use std::{collections::BTreeMap, fmt};

/// The values of the variables that `environment:` of secrets and configs names, by where that stands.
#[derive(Clone, Default)]
pub struct Values(pub(super) BTreeMap<SourceLocation, String>);

impl Values {
    /// The value of the variable that is named there, if it is set.
    pub fn get<T>(&self, at: &At<T>) -> Option<&str> {
        self.0.get(&at.place).map(String::as_str)
    }
}

impl fmt::Debug for Values {
    /// Says how many there are, never what.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Values({})", self.0.len())
    }
}

impl Loader<'_> {
    /// Notes the values that a project's own variables have. What an included project has noted stays.
    pub(super) fn note_values(&self, tree: &Node, scope: &Scope) {
        let objects = |kind: &str| tree.as_map()?.get(kind)?.as_map();
        let all = ["secrets", "configs"].into_iter().filter_map(objects).flat_map(|objects| objects.iter());
        let names = all.filter_map(|(_, object)| object.as_map()?.get("environment"));
        for node in names {
            if let Some(value) = node.as_text().and_then(|name| scope.variables.get(name))
                && self.report.has_room(value.len() / 64, &node.place)
            {
                self.values.borrow_mut().0.entry(node.place.clone()).or_insert(value);
            }
        }
    }
}
