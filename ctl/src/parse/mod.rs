//! What people type in option values: each form is read by a pure function that says what would be
//! right when it is wrong.

pub mod alert_thresholds;
pub mod build;
pub mod endpoint;
pub mod external_ca;
pub mod filters;
pub mod pairs;
pub mod probe;
pub mod since;
pub mod standalone;

pub use deployment::parse::*;

#[cfg(test)]
pub(crate) mod text_tests;
