//! BuildKit's solve requests, and their results.

use super::{
    BuildSpec, CACHE_IMPORT, ContextSource, DEFAULT_DOCKERFILE, Directory, SpecError,
    buildkit::{
        Definition, GatewayResult, GatewaySolveRequest, IdRequest, Operation, OperationMetadata, Platform,
        Reference, SolveRequest, SolveResponse, Worker,
    },
    is_url, list,
};
use crate::{engine::go_arch, image::familiar};
use base64::{Engine, prelude::BASE64_STANDARD};
use prost::Message;
use proto::wire::{BuildResult, NamedBuildContext, named_build_context::Remote};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;

/// The URL prefix of an archive that the client uploads in its session.
const UPLOAD_URL: &str = "http://buildkit-session";

/// The only metadata of a result that bake passes on to the targets that use it as a context.
const LINKED_METADATA: &str = "containerimage.config";

/// The field in [`LINKED_METADATA`] with the ID of the built image.
const LINKED_IMAGE: &str = "shoal.image";

/// The worker label with the address that buildx puts in place of `host-gateway`.
const HOST_GATEWAY_LABEL: &str = "org.mobyproject.buildkit.worker.moby.host-gateway-ip";

/// A reserved address that stands for `host-gateway`, whose real address only the builder knows.
const HOST_GATEWAY: &str = "240.0.0.1";

/// Options that are read together with others, or that only describe the client.
const INDIRECT_OPTIONS: [&str; 4] = ["dockerfilekey", "frontend.caps", "source", "cmdline"];
const INDIRECT_PREFIXES: [&str; 4] = ["local-sessionid:", "input-metadata:", "sharedkey:", "vcs:"];

type Options = BTreeMap<String, String>;

/// Describes this node as a worker. Without a snapshotter label, buildx itself rejects attestations, multi-platform builds and
/// most cache exports, and pushes through the Engine API.
pub fn worker() -> Worker {
    let platform = Platform { architecture: go_arch(std::env::consts::ARCH).to_owned(), os: "linux".into() };
    let labels = [(HOST_GATEWAY_LABEL.to_owned(), HOST_GATEWAY.to_owned())].into();
    Worker { id: "shoal".into(), labels, platforms: vec![platform] }
}

/// Combines a `Control.Solve` request, which has the outputs, with the request to run a frontend.
pub fn read(solve: &SolveRequest, request: &GatewaySolveRequest) -> Result<BuildSpec, SpecError> {
    check_frontend(request)?;
    let mut spec = BuildSpec { session: Some(solve.session.clone()), ..Default::default() };
    spec.options.dockerfile_name = DEFAULT_DOCKERFILE.into();
    spec.options.entitlements = solve.entitlements.clone();
    read_outputs(&mut spec, solve)?;

    let options = &request.frontend_options;
    let directory = |name: &str| Directory {
        session: options.get(&format!("local-sessionid:{name}")).unwrap_or(&solve.session).clone(),
        name: name.to_owned(),
    };
    spec.context = ContextSource::Directory(directory("context"));
    for (key, value) in options {
        let Some(name) = key.strip_prefix("context:") else {
            read_option(&mut spec, key, value)?;
            continue;
        };
        let remote = match value.strip_prefix("local:") {
            Some(local) => {
                spec.directories.insert(name.to_owned(), directory(local));
                None
            }
            None => Some(remote_context(name, value, options)?),
        };
        spec.options.contexts.push(NamedBuildContext { name: name.to_owned(), remote });
    }
    spec.dockerfile = match options.get("dockerfilekey") {
        Some(name) => Some(directory(name.as_str())),
        None => matches!(spec.context, ContextSource::Directory(_)).then(|| directory("dockerfile")),
    };
    check_policy(&mut spec, solve)?;
    Ok(spec)
}

fn check_policy(spec: &mut BuildSpec, solve: &SolveRequest) -> Result<(), SpecError> {
    let has_rules = solve.source_policy.as_ref().is_some_and(|policy| !policy.rules.is_empty());
    let has_session = !solve.source_policy_session.is_empty();
    if has_rules || (has_session && matches!(spec.context, ContextSource::Directory(_))) {
        return Err(needs_buildkit("a source policy"));
    }
    // buildx cannot look into a remote context, so it opens the session whether or not there is a policy.
    if has_session {
        spec.warnings.push(
            "if the context has a source policy, it is not applied: Shoal does not support them".into(),
        );
    }
    Ok(())
}

fn check_frontend(request: &GatewaySolveRequest) -> Result<(), SpecError> {
    if request.definition.as_ref().is_some_and(|definition| !definition.operations.is_empty()) {
        return Err(needs_buildkit("LLB"));
    }
    let image = request.frontend_options.get("source").map_or("", |image| familiar(image));
    let is_dockerfile = image.split([':', '@']).next() == Some("docker/dockerfile");
    match request.frontend.as_str() {
        "dockerfile.v0" => Ok(()),
        "gateway.v0" if is_dockerfile => Ok(()),
        "gateway.v0" => Err(needs_buildkit(&format!("frontend {image:?}"))),
        other => Err(needs_buildkit(&format!("frontend {other:?}"))),
    }
}

fn needs_buildkit(feature: &str) -> SpecError {
    SpecError(format!(
        "{feature} is not supported by Shoal: remove it, or build with BuildKit and push the image"
    ))
}

fn read_outputs(spec: &mut BuildSpec, solve: &SolveRequest) -> Result<(), SpecError> {
    for (index, exporter) in solve.exporters.iter().enumerate() {
        spec.export(index, &exporter.kind, &exporter.attributes)?;
    }
    // Newer clients repeat the first exporter in these fields.
    if solve.exporters.is_empty() && !solve.exporter.is_empty() {
        spec.export(0, &solve.exporter, &solve.exporter_attributes)?;
    }
    if spec.options.export_files
        && spec.options.tags.is_empty()
        && solve.exporters.iter().any(|exporter| exporter.kind == "moby")
    {
        return Err(SpecError("an image needs a name if the build also exports files: add --tag".into()));
    }
    let Some(cache) = &solve.cache else { return Ok(()) };
    if !cache.imports.is_empty() {
        spec.warnings.push(CACHE_IMPORT.into());
    }
    for export in &cache.exports {
        if export.kind != "inline" {
            return Err(needs_buildkit("--cache-to"));
        }
        spec.warnings.push("the inline cache is not written: Shoal does not export its build cache".into());
    }
    Ok(())
}

fn read_option(spec: &mut BuildSpec, key: &str, value: &str) -> Result<(), SpecError> {
    let options = &mut spec.options;
    if let Some(name) = key.strip_prefix("build-arg:") {
        options.build_args.insert(name.to_owned(), value.to_owned());
        return Ok(());
    }
    if let Some(name) = key.strip_prefix("label:") {
        options.labels.insert(name.to_owned(), value.to_owned());
        return Ok(());
    }
    match key {
        "filename" => options.dockerfile_name = value.to_owned(),
        "target" => options.target = value.to_owned(),
        "platform" if value.contains(',') => return Err(needs_buildkit("a multi-platform build")),
        "platform" => options.platform = value.to_owned(),
        "multi-platform" => return Err(needs_buildkit("a multi-platform build")),
        "no-cache" if value.is_empty() => options.no_cache = true,
        "no-cache" => options.no_cache_stages = list(value).collect(),
        "image-resolve-mode" => options.pull = value == "pull",
        "force-network-mode" => options.network = value.to_owned(),
        "add-hosts" => options.extra_hosts = list(value).map(|host| extra_host(&host)).collect(),
        "ulimit" => options.ulimits = list(value).collect(),
        "shm-size" => {
            let invalid = |_| SpecError(format!("invalid shm-size {value:?}: expected a number of bytes"));
            options.shm_size_bytes = value.parse().map_err(invalid)?;
        }
        "context" => match value.strip_prefix(UPLOAD_URL).filter(|path| path.starts_with('/')) {
            Some(path) => spec.context = ContextSource::Upload(path.to_owned()),
            None => spec.set_remote(value)?,
        },
        "requestid" if value == "frontend.lint" => spec.is_check = true,
        "requestid" => {
            return Err(needs_buildkit(&format!("--call={}", value.trim_start_matches("frontend."))));
        }
        // The cache options of the solve have the same information.
        "cache-from" | "cache-imports" => {}
        _ if key.starts_with("attest:") => return Err(needs_buildkit("an attestation")),
        _ if key.starts_with("input:") => return Err(needs_buildkit("a context in LLB")),
        _ if INDIRECT_OPTIONS.contains(&key)
            || INDIRECT_PREFIXES.iter().any(|prefix| key.starts_with(prefix)) => {}
        _ => spec.warnings.push(format!("build option {key:?} is ignored: Shoal does not support it")),
    }
    Ok(())
}

/// Converts `NAME=ADDRESS` to `NAME:ADDRESS`.
fn extra_host(host: &str) -> String {
    match host.split_once('=') {
        Some((name, HOST_GATEWAY)) => format!("{name}:host-gateway"),
        _ => host.replacen('=', ":", 1),
    }
}

fn remote_context(name: &str, value: &str, options: &Options) -> Result<Remote, SpecError> {
    if let Some(image) = value.strip_prefix("docker-image://") {
        return Ok(Remote::Image(image.to_owned()));
    }
    if let Some(image) = value.strip_prefix("input:").and_then(|input| linked_image(input, options)) {
        if image.is_empty() {
            return Err(SpecError(format!(
                "build context {name:?} is a bake target that only exports files: add a tag and the output type=docker to it"
            )));
        }
        return Ok(Remote::Image(image));
    }
    if is_url(value) {
        return Ok(Remote::Url(value.to_owned()));
    }
    Err(SpecError(format!(
        "the type of build context {name:?} is not supported by Shoal: use a directory, a URL, docker-image:// or a bake target"
    )))
}

/// Reads the ID that [`gateway_result`] returned for another bake target.
fn linked_image(input: &str, options: &Options) -> Option<String> {
    let metadata: Value = serde_json::from_str(options.get(&format!("input-metadata:{input}"))?).ok()?;
    let encoded = BASE64_STANDARD.decode(metadata[LINKED_METADATA].as_str()?).ok()?;
    let linked: Value = serde_json::from_slice(&encoded).ok()?;
    linked[LINKED_IMAGE].as_str().map(str::to_owned)
}

/// Returns the result of `LLBBridge.Solve` for a built image.
pub fn gateway_result(built: &BuildResult) -> GatewayResult {
    let linked = json!({ LINKED_IMAGE: built.image_id }).to_string().into_bytes();
    // Clients take an empty ID for a missing result.
    let id = if built.image_id.is_empty() { "files" } else { built.image_id.as_str() };
    GatewayResult {
        reference: Some(Reference { id: id.to_owned(), definition: Some(image_graph(id)) }),
        metadata: [(LINKED_METADATA.to_owned(), linked)].into(),
    }
}

/// Returns the smallest valid LLB graph for an image. Bake needs one to link targets, and Shoal never runs it.
fn image_graph(image: &str) -> Definition {
    let id = |id: &str| IdRequest { id: id.to_owned() };
    let source = Operation { inputs: Vec::new(), source: Some(id(&format!("docker-image://{image}"))) };
    let source = source.encode_to_vec();
    let digest = format!("sha256:{}", hex::encode(Sha256::digest(&source)));
    let end = Operation { inputs: vec![id(&digest)], source: None }.encode_to_vec();
    let metadata = OperationMetadata { description: [("image".to_owned(), image.to_owned())].into() };
    Definition { operations: vec![source, end], metadata: [(digest, metadata)].into() }
}

/// Returns the response of `Control.Solve` for a built image.
pub fn response(built: &BuildResult) -> SolveResponse {
    let exported = [
        ("containerimage.digest", built.digest.clone()),
        ("containerimage.config.digest", built.image_id.clone()),
        ("image.name", built.references.join(",")),
    ];
    let exported = exported.into_iter().filter(|(_, value)| !value.is_empty());
    SolveResponse { exported: exported.map(|(key, value)| (key.to_owned(), value)).collect() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::build::buildkit::{CacheOptions, TypedOptions};
    use proto::wire::BuildOptions;

    fn map(pairs: &[(&str, &str)]) -> Options {
        pairs.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect()
    }

    fn typed(kind: &str, attributes: &[(&str, &str)]) -> Vec<TypedOptions> {
        vec![TypedOptions { kind: kind.into(), attributes: map(attributes) }]
    }

    fn dockerfile(options: &[(&str, &str)]) -> GatewaySolveRequest {
        GatewaySolveRequest {
            frontend: "dockerfile.v0".into(),
            frontend_options: map(options),
            definition: None,
        }
    }

    fn directory(session: &str, name: &str) -> Directory {
        Directory { session: session.into(), name: name.into() }
    }

    #[test]
    fn frontend_options_become_build_options() {
        let exporters = typed("moby", &[("name", "a:1,b:2"), ("push", "true")]);
        let solve = SolveRequest { session: "own".into(), exporters, ..Default::default() };
        let request = dockerfile(&[
            ("filename", "D"),
            ("target", "test"),
            ("build-arg:A", "1"),
            ("label:l", "v"),
            ("no-cache", "one,two"),
            ("image-resolve-mode", "pull"),
            ("add-hosts", "db=::1,host=240.0.0.1"),
            ("shm-size", "7"),
            ("local-sessionid:context", "shared"),
            ("context:base", "docker-image://base:1"),
            ("context:docs", "local:docs"),
            ("vcs:revision", "abc"),
        ]);
        let spec = read(&solve, &request).unwrap();
        let expected = BuildOptions {
            dockerfile_name: "D".into(),
            target: "test".into(),
            build_args: [("A".to_owned(), "1".to_owned())].into(),
            labels: [("l".to_owned(), "v".to_owned())].into(),
            tags: vec!["a:1".into(), "b:2".into()],
            no_cache_stages: vec!["one".into(), "two".into()],
            pull: true,
            extra_hosts: vec!["db:::1".into(), "host:host-gateway".into()],
            shm_size_bytes: 7,
            contexts: vec![
                NamedBuildContext { name: "base".into(), remote: Some(Remote::Image("base:1".into())) },
                NamedBuildContext { name: "docs".into(), remote: None },
            ],
            ..Default::default()
        };
        assert_eq!((spec.options, spec.warnings.len()), (expected, 0));
        assert_eq!(spec.context, ContextSource::Directory(directory("shared", "context")));
        assert_eq!(spec.dockerfile, Some(directory("own", "dockerfile")));
        assert_eq!(spec.directories["docs"], directory("own", "docs"));
    }

    #[test]
    fn an_uploaded_context_contains_the_dockerfile() {
        let request = dockerfile(&[("context", "http://buildkit-session/x1")]);
        let spec = read(&SolveRequest::default(), &request).unwrap();
        assert_eq!((spec.context, spec.dockerfile), (ContextSource::Upload("/x1".into()), None));
    }

    #[test]
    fn a_bake_target_is_a_context_of_another() {
        let result = gateway_result(&BuildResult { image_id: "sha256:ab".into(), ..Default::default() });
        let encoded = BASE64_STANDARD.encode(&result.metadata[LINKED_METADATA]);
        let metadata = json!({ LINKED_METADATA: encoded }).to_string();
        let request = dockerfile(&[("context:base", "input:0-a"), ("input-metadata:0-a", metadata.as_str())]);
        let spec = read(&SolveRequest::default(), &request).unwrap();
        assert_eq!(spec.options.contexts[0].remote, Some(Remote::Image("sha256:ab".into())));
    }

    #[test]
    fn unsupported_features_are_rejected_or_reported() {
        let error = |solve: &SolveRequest, request: &GatewaySolveRequest| read(solve, request).unwrap_err().0;
        let plain = SolveRequest::default();
        for (option, expected) in [
            (("attest:sbom", ""), "an attestation"),
            (("platform", "linux/amd64,linux/arm64"), "a multi-platform build"),
            (("requestid", "frontend.outline"), "--call=outline"),
            (("context:a", "oci-layout://x"), "the type of build context \"a\""),
        ] {
            assert!(error(&plain, &dockerfile(&[option])).starts_with(expected), "{option:?}");
        }
        let gateway = |image: &str| GatewaySolveRequest {
            frontend: "gateway.v0".into(),
            ..dockerfile(&[("source", image)])
        };
        assert!(error(&plain, &gateway("other/frontend")).starts_with("frontend \"other/frontend\""));
        assert!(read(&plain, &gateway("docker.io/docker/dockerfile:1")).is_ok());
        let definition = Some(Definition { operations: vec![vec![1]], ..Default::default() });
        assert!(error(&plain, &GatewaySolveRequest { definition, ..Default::default() }).starts_with("LLB"));
        let oci = SolveRequest { exporters: typed("oci", &[]), ..Default::default() };
        assert!(error(&oci, &dockerfile(&[])).starts_with("output type \"oci\""));

        let caching = |kind: &str| SolveRequest {
            cache: Some(CacheOptions { exports: typed(kind, &[]), imports: typed("registry", &[]) }),
            ..Default::default()
        };
        assert!(error(&caching("registry"), &dockerfile(&[])).starts_with("--cache-to"));
        let spec = read(&caching("inline"), &dockerfile(&[("cgroup-parent", "x")])).unwrap();
        assert_eq!(spec.warnings.len(), 3, "{:?}", spec.warnings);
    }
}
