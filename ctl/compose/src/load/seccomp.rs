//! Profiles of system calls that `security_opt` names by their files.

use super::{Loader, Scope};
use crate::{
    files::join,
    node::{Node, Value},
    place::KeyPath,
};

impl Loader<'_> {
    /// Puts the profiles themselves in the place of their files' names: whoever makes the service has no files.
    pub(super) fn fill_profiles(&self, tree: &mut Node, scope: &Scope) {
        let services = tree.as_map_mut().and_then(|root| root.get_mut("services")).and_then(Node::as_map_mut);
        for (key, node) in services.into_iter().flat_map(|services| services.iter_mut()) {
            let path = KeyPath::root().key("services").key(&key.text).key("security_opt");
            let options = node.as_map_mut().and_then(|service| service.get_mut("security_opt"));
            let Some(Node { value: Value::List(options), .. }) = options else { continue };
            for (nth, option) in options.iter_mut().enumerate() {
                let file = option.as_text().and_then(file_of).map(|file| join(scope.directory, file));
                let Some(file) = file else { continue };
                if let Some(profile) = self.text(&file, &option.place, &path.nth(nth))
                    && self.report.has_room(profile.len() / 64, &option.place)
                {
                    option.value = Value::Text(format!("seccomp={profile}"));
                }
            }
        }
    }
}

/// The file that an option names, if it is about system calls and names one.
fn file_of(option: &str) -> Option<&str> {
    let value = option.strip_prefix("seccomp")?.strip_prefix([':', '='])?;
    let is_file = !["", "unconfined", "builtin"].contains(&value) && !value.trim_start().starts_with('{');
    is_file.then_some(value)
}
