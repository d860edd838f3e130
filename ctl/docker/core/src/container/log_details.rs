//! The attributes that `logs?details=1` puts before each line of a container's log.

use crate::{
    container::{config::env, parts::KnownContainer, setting},
    fields::sorted,
};
use proto::{
    model::log::{LogDriver, LogSettings},
    wire::LogLine,
};
use std::collections::{BTreeMap, BTreeSet};

/// Prefixes log lines with the labels and variables that the container's log options select.
#[derive(Debug)]
pub struct LogDetails {
    prefix: String,
    /// The streams whose last chunk ended in the middle of a line.
    continued: BTreeSet<i32>,
}

impl LogDetails {
    /// Computes the attributes of a container.
    pub fn of(known: &KnownContainer) -> Self {
        let log = known.task_spec().log.clone().unwrap_or_default();
        let mut attributes = BTreeMap::<String, String>::new();
        // The node validated the options when it created the container.
        if let Ok(settings) = LogSettings::read(LogDriver::from(log.driver()), &sorted(&log.options)) {
            let (has_label, has_variable) = (settings.labels.picks(), settings.env.picks());
            attributes.extend(known.labels().into_iter().filter(|(name, _)| has_label(name)));
            let variables = env(known).into_iter().filter_map(|variable| setting(&variable));
            attributes.extend(variables.filter(|(name, _)| has_variable(name)));
        }
        let pairs: Vec<String> =
            attributes.iter().map(|(name, value)| format!("{}={}", escape(name), escape(value))).collect();
        LogDetails { prefix: format!("{} ", pairs.join(",")), continued: BTreeSet::new() }
    }

    /// Adds the attributes to a chunk that starts a line.
    pub fn add(&mut self, line: &mut LogLine) {
        if !self.continued.remove(&line.stream) {
            line.data = [self.prefix.as_bytes(), line.data.as_slice()].concat();
        }
        if !line.data.ends_with(b"\n") {
            self.continued.insert(line.stream);
        }
    }
}

fn escape(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}
