//! Certificates of sites: their sources, the next step for each host, and what the proxies serve.
//!
//! Each host has a replicated `HostCertificate`. [`plan`] derives the leader's work from these and the time, and the `acme`
//! crate performs it. Every step of an order is committed before the next starts, so a new leader continues the same order.
//!
//! ```text
//! due -> order and key committed -> challenge committed -> proxies serve it -> CA validates -> finalized -> issued -> due
//!  ^                                                                                |
//!  +------------------------------------ backoff <----------------------------------+
//! ```

mod backoff;
pub mod pem;
mod plan;
mod record;
mod renewal;
mod requests;
mod served;
mod source;
mod status;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;

pub use backoff::{FailureCause, FailureKind, printable};
pub use plan::{JOBS_MAX, Job, Plan, Step, plan};
pub use renewal::RenewalInfo;
pub use requests::{CertificateError, remove, renew};
pub use served::{challenge, served};
pub use source::{AcmeSettings, Source, needs_zone, source, uses_dns};
pub use status::{list, status};
