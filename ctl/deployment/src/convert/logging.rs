//! Converts `logging`.

use super::converter::Converter;
use crate::{
    parse::{log_driver, log_options},
    spec::task::{check_takes_options, log_with_driver},
};
use compose::model::Logging;
use proto::{
    model::field_path::{LOG_DRIVER, LOG_OPT},
    wire::LogConfig,
};

/// Returns the log settings, or `None` for the defaults. An unsupported driver is ignored together with its options.
pub fn convert(logging: &Logging, cx: &mut Converter) -> Option<LogConfig> {
    let mut config = None;
    if let Some(name) = &logging.driver {
        let driver =
            log_driver::parse(name).map_err(|error| cx.warn(name, format!("ignored: driver {error}")));
        log_with_driver(&mut config, Some(driver.ok()?));
        cx.record(LOG_DRIVER, name);
    }
    for (name, value) in &logging.options {
        if value.is_empty() && name.starts_with("max-") {
            continue;
        }
        let log = log_with_driver(&mut config, None);
        cx.record_key(LOG_OPT, name, value);
        cx.take(LOG_OPT, value, check_takes_options(log))?;
        cx.take(LOG_OPT, value, log_options::set(name, value, log));
    }
    config
}
