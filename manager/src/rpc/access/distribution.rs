//! Image distribution between nodes. The handlers authorize each repository and blob.

use super::rule::{Rule, ServedBy, Who, read, rule};
use std::time::Duration;

/// A reference, credentials and a few node IDs.
const REQUEST_BYTES_MAX: usize = 64 << 10;
/// A large blob on a slow link. Transfers that stall end much earlier.
const REPLICATE_TIMEOUT: Duration = Duration::from_secs(24 * 3600);

pub(super) const RULES: &[Rule] = &[
    read("/shoal.v1.Distribution/FindImage", Who::Node, ServedBy::Leader).of_bytes(REQUEST_BYTES_MAX),
    read("/shoal.v1.Distribution/AssignSource", Who::Node, ServedBy::Leader).of_bytes(REQUEST_BYTES_MAX),
    read("/shoal.v1.Distribution/CompleteDownload", Who::Node, ServedBy::Leader).of_bytes(REQUEST_BYTES_MAX),
    read("/shoal.v1.Distribution/AuthorizePeer", Who::Node, ServedBy::Leader).of_bytes(REQUEST_BYTES_MAX),
    read("/shoal.v1.Distribution/ReadCatalogVersion", Who::Manager, ServedBy::Leader),
    rule("/shoal.v1.Distribution/ChangeCatalog", Who::Manager, ServedBy::Leader),
    read("/shoal.v1.Distribution/AwaitReplicas", Who::Manager, ServedBy::Leader),
    rule("/shoal.v1.Distribution/RecordBuild", Who::Manager, ServedBy::Leader),
    read("/shoal.v1.Distribution/LocateNode", Who::Manager, ServedBy::Leader),
    read("/shoal.v1.Distribution/ReadPermissions", Who::Node, ServedBy::Leader).of_bytes(REQUEST_BYTES_MAX),
    read("/shoal.v1.Blobs/ReadBlob", Who::Node, ServedBy::Here).of_bytes(REQUEST_BYTES_MAX),
    rule("/shoal.v1.Blobs/ReplicateBlob", Who::Manager, ServedBy::Here).within(REPLICATE_TIMEOUT),
    rule("/shoal.v1.Blobs/RetainBlobs", Who::Manager, ServedBy::Here),
    rule("/shoal.v1.Blobs/ExportImage", Who::Manager, ServedBy::Here),
];
