//! What is wrong with plugins, told once each time that it changes: they are asked every few seconds.

use super::PluginError;
use proto::error_chain::Chain;
use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};
use tracing::warn;

/// What was wrong with each plugin when it was last asked something.
type Faults = BTreeMap<(String, &'static str), String>;

/// Those of the whole process: whoever asks looks for the plugins anew.
static FAULTS: Mutex<Faults> = Mutex::new(BTreeMap::new());

/// Notes how a plugin took a call, and warns of what is newly wrong with it.
pub(super) fn note(plugin: &str, call: &'static str, fault: Option<&PluginError>) {
    let fault = fault.map(|fault| Chain(fault).to_string());
    let mut faults = FAULTS.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(error) = news(&mut faults, plugin, call, fault) {
        warn!(plugin, %error, "cannot list plugin's volumes");
    }
}

fn news(faults: &mut Faults, plugin: &str, call: &'static str, fault: Option<String>) -> Option<String> {
    let key = (plugin.to_owned(), call);
    let before = match &fault {
        Some(fault) => faults.insert(key, fault.clone()),
        None => faults.remove(&key),
    };
    fault.filter(|fault| before.as_ref() != Some(fault))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_is_told_again_only_when_it_is_another_or_was_over() {
        let mut faults = Faults::new();
        let told = ["gone", "gone", "full", "", "full"].map(|fault| {
            let fault = Some(fault.to_owned()).filter(|fault| !fault.is_empty());
            news(&mut faults, "array", "/VolumeDriver.List", fault).is_some()
        });
        assert_eq!(told, [true, false, true, false, true]);
    }
}
