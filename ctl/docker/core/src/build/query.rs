//! The query parameters of `POST /build`.

use super::{BuildSpec, CACHE_IMPORT, ContextSource, DEFAULT_DOCKERFILE, Directory, SpecError};
use crate::query::{Query, QueryError};
use proto::wire::BuildOptions;
use serde::{Deserialize, de::DeserializeOwned};
use std::collections::BTreeMap;

/// Resource limits that Shoal does not apply to builds.
const IGNORED_LIMITS: [&str; 7] =
    ["memswap", "cpushares", "cpusetcpus", "cpusetmems", "cpuperiod", "cpuquota", "cgroupparent"];

/// The format in which a client expects progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProgressFormat {
    /// Text.
    Text,
    /// The image's ID, and text only if the build fails.
    Quiet,
    /// BuildKit's status messages.
    BuildKit,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Ulimit {
    name: String,
    soft: i64,
    hard: i64,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Output {
    r#type: String,
    attrs: Option<BTreeMap<String, String>>,
}

impl From<QueryError> for SpecError {
    fn from(error: QueryError) -> Self {
        SpecError(error.to_string())
    }
}

/// Reads the parameters. `rm` and `forcerm` need no handling, because a build leaves no containers.
pub fn read(query: &Query) -> Result<(BuildSpec, ProgressFormat), SpecError> {
    let format = match query.get("version") {
        None | Some("1") if query.flag("q") => ProgressFormat::Quiet,
        None | Some("1") => ProgressFormat::Text,
        Some("2") => ProgressFormat::BuildKit,
        Some(other) => return Err(SpecError(format!("invalid builder version {other:?}: use 1 or 2"))),
    };
    reject_unsupported(query)?;
    let session = query.get("session").map(str::to_owned);
    let mut spec = BuildSpec { options: options(query)?, session, ..Default::default() };
    match (query.get("remote"), spec.session.clone()) {
        (None, _) => {}
        (Some("client-session"), Some(session)) => {
            let directory = |name: &str| Directory { session: session.clone(), name: name.to_owned() };
            spec.context = ContextSource::Directory(directory("context"));
            spec.dockerfile = Some(directory("dockerfile"));
        }
        (Some("upload-request"), _) => {
            let message = "a context on stdin is not supported with this client's built-in BuildKit: set DOCKER_BUILDKIT=0, or install buildx";
            return Err(SpecError(message.into()));
        }
        (Some(url), _) => spec.set_remote(url)?,
    }
    for (index, output) in json::<Vec<Output>>(query, "outputs")?.into_iter().enumerate() {
        let attributes = output.attrs.unwrap_or_default();
        spec.options.push |= attributes.get("push").is_some_and(|push| push == "true");
        spec.export(index, if output.r#type == "image" { "moby" } else { &output.r#type }, &attributes)?;
    }
    if !json::<Vec<String>>(query, "cachefrom")?.is_empty() {
        spec.warnings.push(CACHE_IMPORT.into());
    }
    for name in IGNORED_LIMITS {
        // Clients send 0 for an unset number, but a CPU set of 0 is the first CPU.
        if query.get(name).is_some_and(|value| value != "0" || name.starts_with("cpuset")) {
            spec.warnings
                .push(format!("{name} is ignored: of the resource limits, builds support only memory"));
        }
    }
    Ok((spec, format))
}

fn reject_unsupported(query: &Query) -> Result<(), SpecError> {
    let message = if query.flag("squash") {
        "--squash is not supported by Shoal: use a multi-stage build"
    } else if query.get("securityopt").is_some() {
        "--security-opt is not supported for builds: remove it"
    } else if query.get("isolation").is_some_and(|isolation| isolation != "default") {
        "--isolation is not supported on Linux: remove it"
    } else {
        return Ok(());
    };
    Err(SpecError(message.into()))
}

fn options(query: &Query) -> Result<BuildOptions, SpecError> {
    let text = |name: &str| query.get(name).unwrap_or_default().to_owned();
    let all = |name: &str| -> Vec<String> {
        query.all(name).filter(|value| !value.is_empty()).map(str::to_owned).collect()
    };
    let network = match query.get("networkmode") {
        None | Some("default" | "bridge") => "default",
        Some(mode @ ("none" | "host")) => mode,
        Some(other) => {
            return Err(SpecError(format!(
                "network {other:?} is not supported for builds: use default, none or host"
            )));
        }
    };
    // An argument is null if it was passed without a value and is not in the client's environment.
    let build_args: BTreeMap<String, Option<String>> = json(query, "buildargs")?;
    let labels: BTreeMap<String, String> = json(query, "labels")?;
    let ulimits: Vec<Ulimit> = json(query, "ulimits")?;
    Ok(BuildOptions {
        dockerfile_name: query.get("dockerfile").unwrap_or(DEFAULT_DOCKERFILE).to_owned(),
        target: text("target"),
        build_args: build_args.into_iter().filter_map(|(name, value)| Some((name, value?))).collect(),
        labels: labels.into_iter().collect(),
        platform: text("platform"),
        tags: all("t"),
        no_cache: query.flag("nocache"),
        pull: query.flag("pull"),
        network: network.to_owned(),
        extra_hosts: all("extrahosts"),
        shm_size_bytes: query.value("shmsize")?.unwrap_or(0),
        ulimits: ulimits
            .iter()
            .map(|limit| format!("{}={}:{}", limit.name, limit.soft, limit.hard))
            .collect(),
        memory_bytes: query.value("memory")?.unwrap_or(0),
        entitlements: if network == "host" { vec!["network.host".to_owned()] } else { Vec::new() },
        ..Default::default()
    })
}

/// Reads a parameter that holds JSON. Go clients send `null` for an empty list or map.
fn json<T: DeserializeOwned + Default>(query: &Query, name: &str) -> Result<T, SpecError> {
    let value: Option<T> = serde_json::from_str(query.get(name).unwrap_or("null"))
        .map_err(|error| SpecError(format!("invalid JSON in the parameter `{name}`: {error}")))?;
    Ok(value.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str) -> Result<(BuildSpec, ProgressFormat), SpecError> {
        read(&Query::parse(text))
    }

    #[test]
    fn the_defaults_that_the_docker_client_sends_cause_no_warning() {
        let defaults = "buildargs={}&cachefrom=[]&cgroupparent=&cpuperiod=0&cpuquota=0&cpusetcpus=&cpushares=0&dockerfile=Dockerfile\
            &labels={}&memory=0&memswap=0&networkmode=default&rm=1&shmsize=0&target=&ulimits=null&version=1";
        assert_eq!(parsed(defaults), parsed(""));
        let (spec, format) = parsed(defaults).unwrap();
        assert_eq!(
            (spec.context, spec.warnings.len(), format),
            (ContextSource::Body, 0, ProgressFormat::Text)
        );
    }

    #[test]
    fn parameters_become_build_options() {
        let (spec, format) = parsed(
            r#"t=a:1&t=b&dockerfile=ci/D&q=1&nocache=True&pull=1&target=test&platform=linux/amd64&networkmode=host&memory=9&shmsize=7&extrahosts=db:10.0.0.1&buildargs={"A":"1","B":null}&labels={"l":"v"}&ulimits=[{"Name":"nofile","Soft":1,"Hard":2}]"#,
        )
        .unwrap();
        let expected = BuildOptions {
            dockerfile_name: "ci/D".into(),
            target: "test".into(),
            build_args: [("A".to_owned(), "1".to_owned())].into(),
            labels: [("l".to_owned(), "v".to_owned())].into(),
            platform: "linux/amd64".into(),
            tags: vec!["a:1".into(), "b".into()],
            no_cache: true,
            pull: true,
            network: "host".into(),
            extra_hosts: vec!["db:10.0.0.1".into()],
            shm_size_bytes: 7,
            ulimits: vec!["nofile=1:2".into()],
            memory_bytes: 9,
            entitlements: vec!["network.host".into()],
            ..Default::default()
        };
        assert_eq!((spec.options, format), (expected, ProgressFormat::Quiet));
    }

    #[test]
    fn the_context_may_be_remote_or_in_a_session() {
        let (spec, _) = parsed("remote=https://git.example/app.git").unwrap();
        assert_eq!(spec.context, ContextSource::Remote);
        assert_eq!(spec.options.context_url, "https://git.example/app.git");
        let (spec, format) = parsed("version=2&remote=client-session&session=s").unwrap();
        let context = Directory { session: "s".into(), name: "context".into() };
        assert_eq!((spec.context, format), (ContextSource::Directory(context), ProgressFormat::BuildKit));
    }

    #[test]
    fn unsupported_parameters_are_rejected_or_reported() {
        for (query, expected) in [
            ("squash=1", "--squash"),
            ("securityopt=x", "--security-opt"),
            ("isolation=hyperv", "--isolation"),
            ("networkmode=front", "network \"front\""),
            ("version=3", "builder version"),
            ("remote=/etc", "invalid remote context"),
            ("memory=-1", "`memory`"),
            ("labels=[", "`labels`"),
            (r#"outputs=[{"Type":"local"}]"#, "output type \"local\""),
        ] {
            let error = parsed(query).unwrap_err().0;
            assert!(error.contains(expected), "{query}: {error}");
        }
        let (spec, _) = parsed(r#"cachefrom=["a"]&cpusetcpus=0&cpuquota=5"#).unwrap();
        let names: Vec<_> = spec.warnings.iter().filter_map(|warning| warning.split(' ').next()).collect();
        assert_eq!(names, ["--cache-from", "cpusetcpus", "cpuquota"]);
    }
}
