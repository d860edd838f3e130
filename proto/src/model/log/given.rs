//! Options that somebody gave, taken one by one: what is left then is not known to the driver.

use super::LogDriver;
use crate::model::{
    Problems,
    field_path::{self as field, Field},
};
use regex_lite::Regex;
use std::{collections::BTreeMap, fmt};

/// What the problems are named after.
const OPTION: Field = field::LOG_OPT;

/// The options of a driver, and what is wrong with them.
pub(super) struct Given<'a> {
    driver: LogDriver,
    options: &'a BTreeMap<String, String>,
    known: Vec<&'static str>,
    problems: Problems,
}

impl<'a> Given<'a> {
    pub fn new(driver: LogDriver, options: &'a BTreeMap<String, String>) -> Self {
        Self { driver, options, known: Vec::new(), problems: Problems::default() }
    }

    /// Notes that something is wrong.
    pub fn refuse(&mut self, why: impl fmt::Display) {
        self.problems.add(OPTION, why);
    }

    /// Reads an option, if it is given; an empty one is not.
    pub fn take<T, E: fmt::Display>(
        &mut self,
        name: &'static str,
        read: impl FnOnce(&str) -> Result<T, E>,
    ) -> Option<T> {
        if !self.known.contains(&name) {
            self.known.push(name);
        }
        let text = self.options.get(name).filter(|text| !text.is_empty())?;
        self.problems.take(OPTION, read(text).map_err(|error| format!("{name}: {error}")))
    }

    pub fn text(&mut self, name: &'static str) -> Option<String> {
        self.take(name, |text| Ok::<_, String>(text.to_owned()))
    }

    pub fn switch(&mut self, name: &'static str) -> bool {
        self.take(name, boolean).unwrap_or(false)
    }

    /// Checks an option that changes nothing here.
    pub fn check(&mut self, name: &'static str, form: &str, instead: &str) {
        self.take(name, |text| {
            let form = Regex::new(form).expect("the forms are written below");
            if form.is_match(text) { Ok(()) } else { Err(format!("`{text}` is not {instead}")) }
        });
    }

    /// The value, if nothing is wrong and nothing is left.
    pub fn finish<T>(mut self, value: T) -> Result<T, Problems> {
        let (driver, known) = (self.driver, self.known);
        for name in self.options.keys().filter(|name| !known.contains(&name.as_str())) {
            let name: String = name.chars().take(40).collect();
            let there_are = match known.is_empty() {
                true => "the driver has no options".to_owned(),
                false => format!("valid options are max-size, max-file, {}", known.join(", ")),
            };
            self.problems
                .add(OPTION, format!("unknown log opt '{name}' for {driver} log driver: {there_are}"));
        }
        self.problems.finish(value)
    }
}

/// A size in bytes.
pub(super) const SIZE: &str = r"(?i)^[0-9]+(\.[0-9]+)? ?([kmgtp]?(i?b)?)$";
/// A span of time.
pub(super) const SPAN: &str = r"^(0|(([0-9]+\.?[0-9]*|\.[0-9]+)(ns|us|µs|ms|s|m|h))+)$";
/// A count.
pub(super) const COUNT: &str = r"^[0-9]{1,19}$";

/// True or false, in all the words that docker takes.
fn boolean(text: &str) -> Result<bool, String> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Ok(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Ok(false),
        _ => Err(format!("`{text}` is neither true nor false")),
    }
}
