//! Image builds in a cluster.
//!
//! | Module | Decides |
//! | --- | --- |
//! | [`access`] | for which stack a user builds, and with which entitlements |
//! | [`placement`] | which node builds |

pub mod access;
pub mod placement;
