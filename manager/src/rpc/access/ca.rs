//! Getting a certificate.

use super::rule::{Rule, ServedBy, Who, read, rule};

/// A request for a certificate has less than one KiB, and a node a few addresses.
const BYTES_MAX: usize = 64 << 10;

pub(super) const RULES: &[Rule] = &[
    read("/shoal.v1.Ca/GetRoot", Who::Anyone, ServedBy::Here).of_bytes(BYTES_MAX),
    rule("/shoal.v1.Ca/Join", Who::Anyone, ServedBy::Leader).of_bytes(BYTES_MAX),
    rule("/shoal.v1.Ca/Renew", Who::Node, ServedBy::Leader).of_bytes(BYTES_MAX),
];
