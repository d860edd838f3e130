//! Generates the wire messages and services from `schema/`, without protoc: protox is a compiler
//! for `.proto` files in Rust.

use prost_types::{
    FieldDescriptorProto, FileDescriptorSet,
    field_descriptor_proto::{Label, Type},
};
use std::{fmt::Write, path::PathBuf};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=schema");
    let schemas = [
        "control",
        "container",
        "dashboard",
        "dispatcher",
        "distribution",
        "engine",
        "error",
        "ca",
        "raft",
        "node",
        "access",
        "alerts",
        "backup",
        "build",
        "build_relay",
        "images",
        "ingress",
        "inventory",
        "lock",
        "log_search",
        "monitoring",
        "plugin",
        "replication",
        "stack_sources",
        "trust",
        "volume_agent",
        "volume_backups",
    ]
    .map(|name| format!("{name}.proto"));
    let descriptors = protox::compile(schemas, ["schema"])?;
    write_methods(&descriptors)?;
    write_secrets(&descriptors)?;
    write_fields(&descriptors)?;
    let mut config = tonic_prost_build::Config::new();
    // Chunks of blobs are passed on without a copy.
    config.bytes([".shoal.v1.BlobChunk", ".shoal.v1.TunnelChunk"]);
    // Secrets must not get into a log by way of the message they came in.
    config.skip_debug([
        ".shoal.v1.AddDnsZoneRequest",
        ".shoal.v1.BackupKeyResponse",
        ".shoal.v1.BackupTarget",
        ".shoal.v1.BasicAuth",
        ".shoal.v1.BuildOptions",
        ".shoal.v1.BuildQuery",
        ".shoal.v1.BuildReply",
        ".shoal.v1.Content",
        ".shoal.v1.CreateAlertChannelRequest",
        ".shoal.v1.CreateJoinTokenResponse",
        ".shoal.v1.CreateUserResponse",
        ".shoal.v1.EdgeCertificate",
        ".shoal.v1.EditStackRequest",
        ".shoal.v1.EnvFile",
        ".shoal.v1.FollowStackRequest",
        ".shoal.v1.GitSource",
        ".shoal.v1.InitResponse",
        ".shoal.v1.JoinRequest",
        ".shoal.v1.JoinTokensResponse",
        ".shoal.v1.LoginCode",
        ".shoal.v1.LoginLink",
        ".shoal.v1.MetricQuery",
        ".shoal.v1.NamedBuildContext",
        ".shoal.v1.RedeemedLogin",
        ".shoal.v1.RegistryLogin",
        ".shoal.v1.ResticRepository",
        ".shoal.v1.RestoreOptions",
        ".shoal.v1.RotateRootRequest",
        ".shoal.v1.StackText",
        ".shoal.v1.SwarmJoinRequest",
        ".shoal.v1.TunnelChunk",
        ".shoal.v1.UnlockKeyResponse",
        ".shoal.v1.UnlockRequest",
    ]);
    tonic_prost_build::configure().compile_fds_with_config(descriptors, config)?;
    Ok(())
}

/// Words in the names of fields that hold what nobody may see.
const SECRET_WORDS: [&str; 5] = ["key", "login", "password", "secret", "token"];

/// Lists every field that by its name holds a token, key or password, each in a message that is shown as logs would show it, so
/// that a test can walk them all.
fn write_secrets(descriptors: &FileDescriptorSet) -> Result<(), Box<dyn std::error::Error>> {
    let mut list = String::from("fn shown_secrets() -> Vec<(&'static str, String)> {\n    vec![\n");
    for message in descriptors.file.iter().flat_map(|file| &file.message_type) {
        let names_secret = |name: &str| name.split('_').any(|word| SECRET_WORDS.contains(&word));
        let is_secret = |name: &str| names_secret(name) && !name.ends_with("_ids");
        // A member of a oneof has no field of its own in the struct.
        let is_plain = |field: &&FieldDescriptorProto| field.oneof_index.is_none() || field.proto3_optional();
        let fields = message.field.iter().filter(is_plain);
        for field in fields.filter(|field| field.r#type() == Type::String && is_secret(field.name())) {
            let (message, name) = (message.name(), field.name());
            let value = match (field.label(), field.proto3_optional()) {
                (Label::Repeated, _) => "vec![HIDDEN.to_owned()]",
                (_, true) => "Some(HIDDEN.to_owned())",
                _ => "HIDDEN.to_owned()",
            };
            writeln!(
                list,
                "        (\"{message}.{name}\", format!(\"{{:?}}\", {message} {{ {name}: {value}, ..Default::default() }})),"
            )?;
        }
    }
    list.push_str("    ]\n}\n");
    let out = PathBuf::from(std::env::var("OUT_DIR")?).join("secrets.rs");
    Ok(std::fs::write(out, list)?)
}

/// Lists each field and oneof as `MESSAGE.FIELD TYPE`, so that a test can resolve field paths.
fn write_fields(descriptors: &FileDescriptorSet) -> Result<(), Box<dyn std::error::Error>> {
    let mut list = String::new();
    let outer = descriptors.file.iter().flat_map(|file| &file.message_type);
    for message in outer.flat_map(|message| message.nested_type.iter().chain([message])) {
        let fields = message.field.iter().map(|field| (field.name(), field.type_name()));
        for (name, kind) in fields.chain(message.oneof_decl.iter().map(|oneof| (oneof.name(), ""))) {
            writeln!(list, "{}.{name} {}", message.name(), kind.rsplit('.').next().unwrap_or_default())?;
        }
    }
    Ok(std::fs::write(PathBuf::from(std::env::var("OUT_DIR")?).join("fields.txt"), list)?)
}

/// Lists every RPC, so that tests can walk them all.
fn write_methods(descriptors: &FileDescriptorSet) -> Result<(), Box<dyn std::error::Error>> {
    let mut list = String::from("const METHODS: &[Method] = &[\n");
    for file in &descriptors.file {
        for service in &file.service {
            for method in &service.method {
                let (package, service, name) = (file.package(), service.name(), method.name());
                let streams = method.client_streaming();
                writeln!(
                    list,
                    "    Method {{ service: \"{package}.{service}\", name: \"{name}\", caller_streams: {streams} }},"
                )?;
            }
        }
    }
    list.push_str("];\n");
    let out = PathBuf::from(std::env::var("OUT_DIR")?).join("methods.rs");
    Ok(std::fs::write(out, list)?)
}
