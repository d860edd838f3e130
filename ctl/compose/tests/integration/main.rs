//! Tests of the Compose file parser through its public API.

mod bounds;
mod reading;
