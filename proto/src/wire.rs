//! Messages and services generated from `schema/*.proto`.

#![allow(missing_docs, clippy::all)]

tonic::include_proto!("shoal.v1");

/// An RPC of the schema.
#[derive(Debug, Clone, Copy)]
pub struct Method {
    /// The service with its package.
    pub service: &'static str,
    /// The method's own name.
    pub name: &'static str,
    /// Whether the caller sends a stream of messages.
    pub caller_streams: bool,
}

/// Every RPC of the schema.
pub fn methods() -> &'static [Method] {
    METHODS
}

include!(concat!(env!("OUT_DIR"), "/methods.rs"));

impl std::fmt::Debug for Content {
    /// Says how much there is, never what.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Content({} bytes)", self.data.len())
    }
}

impl std::fmt::Debug for RegistryLogin {
    /// Says for which registry, never who and what.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "RegistryLogin({})", self.registry)
    }
}

/// Shows messages without the join tokens and keys in them.
macro_rules! debug_without_tokens {
    ($($message:ident { $($shown:ident),* })*) => {$(
        impl std::fmt::Debug for $message {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.debug_struct(stringify!($message))$(.field(stringify!($shown), &self.$shown))*.finish_non_exhaustive()
            }
        }
    )*};
}

debug_without_tokens! {
    CreateAlertChannelRequest { channel }
    CreateJoinTokenResponse { grant, manager_addrs }
    CreateUserResponse { user, manager_addrs }
    AddDnsZoneRequest { zone }
    BackupKeyResponse {}
    BackupTarget { url, region }
    BasicAuth { users_from }
    BuildOptions { dockerfile_name, target, platform, tags, push, stack, repository, on_cluster }
    BuildQuery { id }
    BuildReply { id }
    NamedBuildContext { name }
    EdgeCertificate { chain_pem }
    EditStackRequest { stack, unset, prune, dry_run }
    EnvFile { path }
    FollowStackRequest { stack, files, profiles, user }
    GitSource { url, files, profiles, user, fetch_error, runs }
    InitResponse { node_id, advertise_addr }
    JoinRequest { hostname, addresses, feature_level }
    JoinTokensResponse { manager_addrs }
    LoginCode {}
    LoginLink { valid_seconds }
    MetricQuery { url, query, target }
    RedeemedLogin {}
    ResticRepository { path }
    RestoreOptions { advertise_addr, listen_addr, data_path_addr }
    RotateRootRequest { patience_ms, ca_cert_pem }
    StackText { revision }
    SwarmJoinRequest { remote_addr, advertise_addr, listen_addr, data_path_addr }
    TunnelChunk {}
    UnlockKeyResponse {}
    UnlockRequest {}
}

/// Shows only which member of a oneof is set.
macro_rules! debug_without_values {
    ($($oneof:ty),*) => {$(
        impl std::fmt::Debug for $oneof {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                write!(f, "{:?}", std::mem::discriminant(self))
            }
        }
    )*};
}

debug_without_values!(
    build_query::Kind,
    build_reply::Kind,
    named_build_context::Remote,
    restic_repository::Location
);

#[cfg(test)]
mod tests {
    use super::*;

    /// What is put into each field.
    const HIDDEN: &str = "hidden-value";

    include!(concat!(env!("OUT_DIR"), "/secrets.rs"));

    #[test]
    fn no_message_shows_a_token_key_or_password() {
        let shown = shown_secrets();
        for known in
            ["JoinRequest.token", "InitResponse.worker_token", "RegistryLogin.password", "UnlockRequest.key"]
        {
            assert!(shown.iter().any(|(field, _)| *field == known), "{known} is not looked at");
        }
        let told: Vec<_> = shown.iter().filter(|(_, text)| text.contains(HIDDEN)).collect();
        assert!(
            told.is_empty(),
            "add these messages to `skip_debug` in build.rs, and say here what of them is shown: {told:?}"
        );
    }

    #[test]
    fn build_messages_hide_arguments_urls_and_data() {
        let options = BuildOptions {
            build_args: [("TOKEN".to_owned(), HIDDEN.to_owned())].into(),
            context_url: HIDDEN.to_owned(),
            ..Default::default()
        };
        let start = BuildRequest { kind: Some(build_request::Kind::Start(options)) };
        assert!(!format!("{start:?}").contains(HIDDEN));
        let reply = BuildReply { id: 1, kind: Some(build_reply::Kind::Data(vec![42])) };
        assert_eq!(format!("{reply:?}"), "BuildReply { id: 1, .. }");
    }

    #[test]
    fn what_is_no_secret_is_shown() {
        let request = JoinRequest { hostname: "here".into(), ..Default::default() };
        assert!(format!("{request:?}").contains("here"));
    }
}
