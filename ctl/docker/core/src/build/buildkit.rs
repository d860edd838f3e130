//! The messages of BuildKit's gRPC services, with only the fields that Shoal uses.
//!
//! The tags and types are BuildKit's. The names are not on the wire, so one type stands for all messages of the same shape.
#![allow(missing_docs)]

use std::collections::BTreeMap;

/// `google.protobuf.Timestamp`.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct Timestamp {
    #[prost(int64, tag = "1")]
    pub seconds: i64,
    #[prost(int32, tag = "2")]
    pub nanos: i32,
}

/// `google.rpc.Status`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct RpcStatus {
    #[prost(int32, tag = "1")]
    pub code: i32,
    #[prost(string, tag = "2")]
    pub message: String,
}

/// A chunk of a byte stream.
#[derive(Clone, PartialEq, prost::Message)]
pub struct BytesMessage {
    #[prost(bytes = "vec", tag = "1")]
    pub data: Vec<u8>,
}

/// An LLB graph.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Definition {
    #[prost(bytes = "vec", repeated, tag = "1")]
    pub operations: Vec<Vec<u8>>,
    /// By the digest of an operation.
    #[prost(btree_map = "string, message", tag = "2")]
    pub metadata: BTreeMap<String, OperationMetadata>,
}

/// The metadata of an LLB operation.
#[derive(Clone, PartialEq, prost::Message)]
pub struct OperationMetadata {
    #[prost(btree_map = "string, string", tag = "2")]
    pub description: BTreeMap<String, String>,
}

/// An LLB operation: a source, or the end of a graph, which has only an input.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Operation {
    /// The digests of other operations.
    #[prost(message, repeated, tag = "1")]
    pub inputs: Vec<IdRequest>,
    /// The identifier of the source.
    #[prost(message, optional, tag = "3")]
    pub source: Option<IdRequest>,
}

/// An exporter, or a cache to import or export.
#[derive(Clone, PartialEq, prost::Message)]
pub struct TypedOptions {
    #[prost(string, tag = "1")]
    pub kind: String,
    #[prost(btree_map = "string, string", tag = "2")]
    pub attributes: BTreeMap<String, String>,
}

/// The caches of a solve.
#[derive(Clone, PartialEq, prost::Message)]
pub struct CacheOptions {
    #[prost(message, repeated, tag = "4")]
    pub exports: Vec<TypedOptions>,
    #[prost(message, repeated, tag = "5")]
    pub imports: Vec<TypedOptions>,
}

/// Rules for the sources of a build.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SourcePolicy {
    #[prost(bytes = "vec", repeated, tag = "2")]
    pub rules: Vec<Vec<u8>>,
}

/// The request of `Control.Solve`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SolveRequest {
    #[prost(string, tag = "1")]
    pub id: String,
    #[prost(message, optional, tag = "2")]
    pub definition: Option<Definition>,
    #[prost(string, tag = "3")]
    pub exporter: String,
    #[prost(btree_map = "string, string", tag = "4")]
    pub exporter_attributes: BTreeMap<String, String>,
    #[prost(string, tag = "5")]
    pub session: String,
    #[prost(string, tag = "6")]
    pub frontend: String,
    #[prost(btree_map = "string, string", tag = "7")]
    pub frontend_options: BTreeMap<String, String>,
    #[prost(message, optional, tag = "8")]
    pub cache: Option<CacheOptions>,
    #[prost(string, repeated, tag = "9")]
    pub entitlements: Vec<String>,
    #[prost(message, optional, tag = "12")]
    pub source_policy: Option<SourcePolicy>,
    #[prost(message, repeated, tag = "13")]
    pub exporters: Vec<TypedOptions>,
    #[prost(string, tag = "15")]
    pub source_policy_session: String,
}

/// The response of `Control.Solve`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SolveResponse {
    #[prost(btree_map = "string, string", tag = "1")]
    pub exported: BTreeMap<String, String>,
}

/// The request of `Control.Status`, `Secrets.GetSecret`, `SSH.CheckAgent` and `Auth.Credentials`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct IdRequest {
    #[prost(string, tag = "1")]
    pub id: String,
}

/// A progress update.
#[derive(Clone, PartialEq, prost::Message)]
pub struct StatusResponse {
    #[prost(message, repeated, tag = "1")]
    pub vertexes: Vec<Vertex>,
    #[prost(message, repeated, tag = "2")]
    pub statuses: Vec<VertexStatus>,
    #[prost(message, repeated, tag = "3")]
    pub logs: Vec<VertexLog>,
    #[prost(message, repeated, tag = "4")]
    pub warnings: Vec<VertexWarning>,
}

/// A step.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Vertex {
    #[prost(string, tag = "1")]
    pub digest: String,
    #[prost(string, tag = "3")]
    pub name: String,
    #[prost(bool, tag = "4")]
    pub cached: bool,
    #[prost(message, optional, tag = "5")]
    pub started: Option<Timestamp>,
    #[prost(message, optional, tag = "6")]
    pub completed: Option<Timestamp>,
    #[prost(string, tag = "7")]
    pub error: String,
}

/// A transfer in a step.
#[derive(Clone, PartialEq, prost::Message)]
pub struct VertexStatus {
    #[prost(string, tag = "1")]
    pub id: String,
    #[prost(string, tag = "2")]
    pub vertex: String,
    #[prost(int64, tag = "4")]
    pub current: i64,
    #[prost(int64, tag = "5")]
    pub total: i64,
    #[prost(message, optional, tag = "6")]
    pub timestamp: Option<Timestamp>,
    #[prost(message, optional, tag = "7")]
    pub started: Option<Timestamp>,
    #[prost(message, optional, tag = "8")]
    pub completed: Option<Timestamp>,
}

/// Output of a step, on stream 1 or 2.
#[derive(Clone, PartialEq, prost::Message)]
pub struct VertexLog {
    #[prost(string, tag = "1")]
    pub vertex: String,
    #[prost(message, optional, tag = "2")]
    pub timestamp: Option<Timestamp>,
    #[prost(int64, tag = "3")]
    pub stream: i64,
    #[prost(bytes = "vec", tag = "4")]
    pub data: Vec<u8>,
}

/// A warning about a step.
#[derive(Clone, PartialEq, prost::Message)]
pub struct VertexWarning {
    #[prost(string, tag = "1")]
    pub vertex: String,
    #[prost(int64, tag = "2")]
    pub level: i64,
    #[prost(bytes = "vec", tag = "3")]
    pub message: Vec<u8>,
}

/// A platform that a worker builds for.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Platform {
    #[prost(string, tag = "1")]
    pub architecture: String,
    #[prost(string, tag = "2")]
    pub os: String,
}

/// A builder.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Worker {
    #[prost(string, tag = "1")]
    pub id: String,
    #[prost(btree_map = "string, string", tag = "2")]
    pub labels: BTreeMap<String, String>,
    #[prost(message, repeated, tag = "3")]
    pub platforms: Vec<Platform>,
}

/// The response of `Control.ListWorkers`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ListWorkersResponse {
    #[prost(message, repeated, tag = "1")]
    pub workers: Vec<Worker>,
}

/// The request of `Control.DiskUsage`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct DiskUsageRequest {
    #[prost(string, repeated, tag = "1")]
    pub filters: Vec<String>,
    #[prost(int64, tag = "2")]
    pub unused_for_ns: i64,
}

/// The response of `Control.DiskUsage`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct DiskUsageResponse {
    #[prost(message, repeated, tag = "1")]
    pub records: Vec<UsageRecord>,
}

/// The request of `Control.Prune`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct PruneRequest {
    #[prost(string, repeated, tag = "1")]
    pub filters: Vec<String>,
    #[prost(int64, tag = "3")]
    pub unused_for_ns: i64,
    #[prost(int64, tag = "4")]
    pub reserved_bytes: i64,
    #[prost(int64, tag = "5")]
    pub max_used_bytes: i64,
    #[prost(int64, tag = "6")]
    pub min_free_bytes: i64,
}

/// A record in the build cache.
#[derive(Clone, PartialEq, prost::Message)]
pub struct UsageRecord {
    #[prost(string, tag = "1")]
    pub id: String,
    #[prost(bool, tag = "3")]
    pub in_use: bool,
    #[prost(int64, tag = "4")]
    pub size: i64,
    #[prost(message, optional, tag = "6")]
    pub created_at: Option<Timestamp>,
    #[prost(message, optional, tag = "7")]
    pub last_used_at: Option<Timestamp>,
    #[prost(string, tag = "9")]
    pub description: String,
    #[prost(string, tag = "10")]
    pub kind: String,
}

/// A feature of the gateway.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Capability {
    #[prost(string, tag = "1")]
    pub id: String,
    #[prost(bool, tag = "2")]
    pub enabled: bool,
}

/// The response of `LLBBridge.Ping`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Pong {
    #[prost(message, repeated, tag = "1")]
    pub gateway_capabilities: Vec<Capability>,
    #[prost(message, repeated, tag = "2")]
    pub llb_capabilities: Vec<Capability>,
    #[prost(message, repeated, tag = "3")]
    pub workers: Vec<Worker>,
}

/// The request of `LLBBridge.Solve`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct GatewaySolveRequest {
    #[prost(message, optional, tag = "1")]
    pub definition: Option<Definition>,
    #[prost(string, tag = "2")]
    pub frontend: String,
    #[prost(btree_map = "string, string", tag = "3")]
    pub frontend_options: BTreeMap<String, String>,
}

/// The response of `LLBBridge.Solve`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct GatewaySolveResponse {
    #[prost(message, optional, tag = "3")]
    pub result: Option<GatewayResult>,
}

/// The result of a frontend.
#[derive(Clone, PartialEq, prost::Message)]
pub struct GatewayResult {
    #[prost(message, optional, tag = "3")]
    pub reference: Option<Reference>,
    #[prost(btree_map = "string, bytes", tag = "10")]
    pub metadata: BTreeMap<String, Vec<u8>>,
}

/// A built file system.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Reference {
    #[prost(string, tag = "1")]
    pub id: String,
    #[prost(message, optional, tag = "2")]
    pub definition: Option<Definition>,
}

/// The request of `LLBBridge.Return`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct ReturnRequest {
    #[prost(message, optional, tag = "2")]
    pub error: Option<RpcStatus>,
}

/// The response of `Auth.Credentials`. Without a username, the secret is an identity token.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Credentials {
    #[prost(string, tag = "1")]
    pub username: String,
    #[prost(string, tag = "2")]
    pub secret: String,
}

/// A message of `FileSync.DiffCopy`, in either direction.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Packet {
    #[prost(int32, tag = "1")]
    pub kind: i32,
    #[prost(message, optional, tag = "2")]
    pub stat: Option<Stat>,
    #[prost(uint32, tag = "3")]
    pub id: u32,
    #[prost(bytes = "vec", tag = "4")]
    pub data: Vec<u8>,
}

/// A file of the client. `mode` is Go's `fs.FileMode`.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Stat {
    #[prost(bytes = "vec", tag = "1")]
    pub path: Vec<u8>,
    #[prost(uint32, tag = "2")]
    pub mode: u32,
    #[prost(int64, tag = "5")]
    pub size: i64,
    #[prost(int64, tag = "6")]
    pub modified_at_ns: i64,
    #[prost(bytes = "vec", tag = "7")]
    pub link_target: Vec<u8>,
    #[prost(int64, tag = "8")]
    pub device_major: i64,
    #[prost(int64, tag = "9")]
    pub device_minor: i64,
    #[prost(btree_map = "string, bytes", tag = "10")]
    pub xattrs: BTreeMap<String, Vec<u8>>,
}

impl Packet {
    /// Describes the next file, or ends the listing if it has no `stat`. Files are numbered from 0.
    pub const STAT: i32 = 0;
    /// Requests a regular file's content. Allowed once per file.
    pub const REQUEST: i32 = 1;
    /// Carries a chunk of a file, or ends the file if it is empty.
    pub const DATA: i32 = 2;
    /// Ends the transfer. The receiver sends it first, and the sender confirms it.
    pub const FINISH: i32 = 3;
    /// Carries an error message.
    pub const ERROR: i32 = 4;
}

impl Timestamp {
    /// Converts milliseconds since the Unix epoch.
    pub fn from_ms(ms: i64) -> Self {
        Timestamp { seconds: ms.div_euclid(1000), nanos: ms.rem_euclid(1000) as i32 * 1_000_000 }
    }
}
