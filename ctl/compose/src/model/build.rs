//! The `build` section of a service, and its `pull_policy`.

use super::{
    Ulimit,
    service::{extra_hosts, ulimits},
};
use crate::{
    fields::Fields,
    place::At,
    report::{Finding, Report},
};

/// The prefix of an additional context that is the image of another service.
const SERVICE_PREFIX: &str = "service:";

/// The instructions for building a service's image.
#[derive(Debug, Clone, PartialEq)]
pub struct Build {
    /// A directory or a URL.
    pub context: At<String>,
    /// The Dockerfile's path, relative to the context.
    pub dockerfile: Option<At<String>>,
    /// The Dockerfile's content.
    pub dockerfile_inline: Option<At<String>>,
    /// Build arguments.
    pub args: Vec<(String, At<String>)>,
    /// The stage to build.
    pub target: Option<At<String>>,
    /// Labels of the image.
    pub labels: Vec<(String, At<String>)>,
    /// Names for the image.
    pub tags: Vec<At<String>>,
    /// Secret IDs, each with the key of a top-level secret.
    pub secrets: Vec<(String, At<String>)>,
    /// SSH IDs, each with the path of a socket or key. The path is empty for the default agent.
    pub ssh: Vec<(String, At<String>)>,
    /// Named contexts: directories, URLs, `docker-image://REFERENCE` or `service:NAME`.
    pub additional_contexts: Vec<(String, At<String>)>,
    /// The network of `RUN`.
    pub network: Option<At<String>>,
    /// Entries of `/etc/hosts`: names with addresses.
    pub extra_hosts: Vec<(String, At<String>)>,
    /// The size of `/dev/shm`.
    pub shm_size: Option<At<String>>,
    /// Resource limits of `RUN`.
    pub ulimits: Vec<Ulimit>,
    /// Whether the cache is bypassed.
    pub no_cache: bool,
    /// The stages for which the cache is bypassed.
    pub no_cache_filter: Vec<At<String>>,
    /// Whether base images are checked for updates.
    pub pull: bool,
    /// The platforms to build for.
    pub platforms: Vec<At<String>>,
    /// Whether `RUN --security=insecure` is requested.
    pub privileged: bool,
    /// Requested entitlements.
    pub entitlements: Vec<At<String>>,
    /// The errors in this section if the service also has an `image`. They are fatal only if the service is built.
    pub deferred_errors: Vec<Finding>,
}

/// When a service's image is taken from its registry, and the choice between `image` and `build` if it has both.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum PullPolicy {
    /// Use the image if it exists.
    #[default]
    Missing,
    /// Use the image only if the cluster has it.
    Never,
    /// Use the registry's current image.
    Always,
    /// Build.
    Build,
}

/// The keys that do not affect the files of the image.
const WITHOUT_EFFECT: &[&str] = &["cache_from", "cache_to", "isolation", "provenance", "sbom"];

impl Build {
    /// Returns whether a context is something other than a local path.
    pub fn is_remote(context: &str) -> bool {
        context.contains("://")
            || ["git@", "github.com/", SERVICE_PREFIX].iter().any(|it| context.starts_with(it))
    }

    /// Returns the additional contexts that are services: the context's name and the service's key.
    pub fn service_contexts(&self) -> impl Iterator<Item = (&str, At<&str>)> {
        self.additional_contexts.iter().filter_map(|(name, context)| {
            Some((name.as_str(), context.with(context.value.strip_prefix(SERVICE_PREFIX)?)))
        })
    }

    pub(super) fn read(service: &Fields, has_image: bool) -> Option<Build> {
        let own = Report::default();
        let build = Fields::of(service.get("build")?, service.at("build"), &own).map(section);
        let errors = own.errors();
        for Finding { place, path, message } in own.warnings() {
            service.report.warn(&place, &path, message);
        }
        for Finding { place, path, message } in &errors {
            if has_image {
                service.report.warn(place, path, message);
            } else {
                service.report.error(place, path, message);
            }
        }
        build.map(|build| Build { deferred_errors: if has_image { errors } else { Vec::new() }, ..build })
    }
}

fn section(fields: Fields) -> Build {
    let is_set = |key| fields.truth(key).is_some_and(|truth| truth.value);
    let default_context =
        || At { value: ".".to_owned(), place: fields.place.clone(), path: fields.at("context") };
    let build = Build {
        context: fields.nonempty_text("context").unwrap_or_else(default_context),
        dockerfile: fields.nonempty_text("dockerfile"),
        dockerfile_inline: fields.nonempty_text("dockerfile_inline"),
        args: fields.pairs("args"),
        target: fields.nonempty_text("target"),
        labels: fields.pairs("labels"),
        tags: fields.nonempty_texts("tags"),
        secrets: fields.list("secrets").into_iter().filter_map(secret).collect(),
        ssh: fields.pairs("ssh"),
        additional_contexts: fields.pairs("additional_contexts"),
        network: fields.nonempty_text("network"),
        extra_hosts: extra_hosts(&fields),
        shm_size: fields.text_or_number("shm_size").filter(|size| !size.is_empty()),
        ulimits: ulimits(&fields),
        no_cache: is_set("no_cache"),
        no_cache_filter: fields.nonempty_texts("no_cache_filter"),
        pull: is_set("pull"),
        platforms: fields.nonempty_texts("platforms"),
        privileged: is_set("privileged"),
        entitlements: fields.nonempty_texts("entitlements"),
        deferred_errors: Vec::new(),
    };
    if let (Some(_), Some(inline)) = (&build.dockerfile, &build.dockerfile_inline) {
        fields.report.error(&inline.place, &inline.path, "conflicts with dockerfile: remove one of them");
    }
    if let [_, second, ..] = &build.platforms[..] {
        let message = "ignored: only one platform is built, the service's platform or else the builder's";
        fields.report.warn(&second.place, &fields.at("platforms"), message);
    }
    fields.accepted(WITHOUT_EFFECT);
    fields.finish();
    build
}

fn secret(fields: Fields) -> Option<(String, At<String>)> {
    let (source, target) = (fields.text("source"), fields.nonempty_text("target"));
    if source.is_none() {
        fields.report.error(fields.place, &fields.path, "a source is required: add source: NAME");
    }
    fields.rejected(&["uid", "gid", "mode"].map(|key| (key, "set it in the Dockerfile's RUN --mount")));
    fields.finish();
    let source = source?;
    Some((target.map_or_else(|| source.value.clone(), |target| target.value), source))
}

impl PullPolicy {
    pub(super) fn read(service: &Fields, has_build: bool) -> Option<At<PullPolicy>> {
        let policy = service.nonempty_text("pull_policy")?;
        let warn = |message: &str| service.report.warn(&policy.place, &policy.path, message);
        let value = match policy.as_str() {
            "missing" | "if_not_present" => PullPolicy::Missing,
            "never" => PullPolicy::Never,
            "always" => PullPolicy::Always,
            "build" if has_build => PullPolicy::Build,
            "build" => return None,
            periodic
                if matches!(periodic, "daily" | "weekly" | "refresh") || periodic.starts_with("every_") =>
            {
                warn(
                    "treated as always: the tag is resolved at each deployment; to also check it periodically, set \
                     deploy.x-follow-image",
                );
                PullPolicy::Always
            }
            other => {
                let message = format!("unknown policy `{other}`: use build, always, missing or never");
                service.report.error(&policy.place, &policy.path, message);
                return None;
            }
        };
        Some(policy.with(value))
    }
}
