//! Reads and checks the inputs of builds before anything is sent. Everything here blocks.

use super::{
    BuildError, BuildInput, DockerfileSource, SecretSource, error::counted, provider::Resources, ssh::Agent,
};
use crate::output::build_progress::diagnostics;
use build_client::{ArchiveContext, DirectoryContext, HEADER_BYTES, is_archive};
use build_core::{
    dockerfile, plan,
    planner::{self, Report},
    remote::{is_git_url, is_http_url},
};
use proto::{
    convert::check_image_reference,
    wire::{BuildOptions, NamedBuildContext, named_build_context::Remote},
};
use std::{
    collections::BTreeMap,
    env,
    fs::File,
    io::{self, Cursor, Read},
    os::unix::ffi::OsStringExt,
    path::{Path, PathBuf},
    sync::Arc,
};

/// The largest secret, in bytes, as in BuildKit.
const MAX_SECRET_BYTES: usize = 500 << 10;
const DEFAULT_NAME: &str = "Dockerfile";

/// A build that is ready to start.
pub(super) struct Prepared {
    pub name: String,
    pub options: BuildOptions,
    pub resources: Resources,
}

/// Prepares all builds, or reports the errors of all of them.
pub(super) fn all(inputs: Vec<(String, BuildInput)>) -> Result<Vec<Prepared>, BuildError> {
    let (mut prepared, mut errors) = (Vec::new(), Vec::new());
    for (name, input) in inputs {
        match one(&name, input) {
            Ok(build) => prepared.push(build),
            Err(error) => errors.push(error.of(&name).to_string()),
        }
    }
    if errors.is_empty() { Ok(prepared) } else { Err(BuildError::Failed(errors.join("\n"))) }
}

/// Returns the name, the content and the problems of a Dockerfile.
pub(super) fn check(mut input: BuildInput) -> Result<(String, Vec<u8>, Report), BuildError> {
    open_contexts(&mut input)?;
    let Some(content) = input.options.dockerfile.take() else {
        let message = "--check cannot read a Dockerfile from a URL: check a local copy of the context";
        return Err(BuildError::Failed(message.into()));
    };
    let report = planner::check(&content, &plan_options(&input.options));
    Ok((input.options.dockerfile_name, content, report))
}

fn one(name: &str, mut input: BuildInput) -> Result<Prepared, BuildError> {
    let mut resources = open_contexts(&mut input)?;
    let options = input.options;
    if let Some(content) = &options.dockerfile {
        // The builder reports the warnings.
        let errors = planner::check(content, &plan_options(&options)).errors;
        if !errors.is_empty() {
            let (file, count) = (&options.dockerfile_name, counted(errors.len(), "error"));
            let findings: Vec<_> = errors.iter().map(|error| ("", error)).collect();
            let details = diagnostics::render(file, content, &findings);
            return Err(BuildError::Failed(format!("{file} has {count}:\n{details}")));
        }
    }

    for (id, source) in input.secrets {
        let value = match source {
            SecretSource::Value(value) => value,
            SecretSource::File(path) => read_file(&path, MAX_SECRET_BYTES, "read the secret in")?,
            SecretSource::Env(variable) => match env::var_os(&variable) {
                Some(value) => value.into_vec(),
                None => {
                    return Err(BuildError::Failed(format!(
                        "secret `{id}` has no value: set {variable}, even to nothing"
                    )));
                }
            },
        };
        if value.len() > MAX_SECRET_BYTES {
            return Err(BuildError::Failed(format!("secret `{id}` exceeds the limit of 500 KiB")));
        }
        resources.secrets.insert(id, value);
    }
    for (id, paths) in input.ssh {
        let agent =
            Agent::open(&paths).map_err(|cause| BuildError::Failed(format!("SSH agent `{id}`: {cause}")))?;
        resources.agents.insert(id, agent);
    }
    if !options.no_cache
        && let Some(cache) = digest_cache_directory()
    {
        resources.directories.values().for_each(|directory| directory.load_digests(&cache));
    }
    Ok(Prepared { name: name.to_owned(), options, resources })
}

/// Opens the local contexts, and adds the Dockerfile and all contexts to the options.
fn open_contexts(input: &mut BuildInput) -> Result<Resources, BuildError> {
    let BuildInput { options, context, dockerfile, contexts, .. } = input;
    let mut resources = Resources::default();
    if context.as_str() == "-" && *dockerfile == DockerfileSource::Stdin {
        let message = "the context and the Dockerfile cannot both come from standard input";
        return Err(BuildError::Failed(message.into()));
    }
    options.dockerfile_name = DEFAULT_NAME.into();
    match &*dockerfile {
        DockerfileSource::Default => {}
        DockerfileSource::Path(path) => options.dockerfile_name = path.display().to_string(),
        DockerfileSource::Inline(content) => options.dockerfile = Some(content.clone().into_bytes()),
        DockerfileSource::Stdin => options.dockerfile = Some(read_stdin_dockerfile(io::stdin())?),
    }
    if context.as_str() == "-" {
        resources.archive = Some(Arc::new(from_stdin(options, dockerfile)?));
    } else if is_url(context) {
        options.context_url = context.clone();
        if let DockerfileSource::Path(path) = &*dockerfile
            && path.is_absolute()
        {
            options.dockerfile = Some(read_dockerfile(path)?);
        }
    } else {
        let root = Path::new(context.as_str());
        let path = match &*dockerfile {
            DockerfileSource::Default => Some(default_dockerfile(root)),
            DockerfileSource::Path(path) => Some(path.clone()),
            DockerfileSource::Inline(_) | DockerfileSource::Stdin => None,
        };
        resources.directories.insert(String::new(), Arc::new(DirectoryContext::open(root, path.as_deref())?));
        if let Some(path) = path {
            options.dockerfile = Some(read_dockerfile(&path)?);
            options.dockerfile_name = short_name(&path);
        }
    }
    for (name, location) in contexts.iter() {
        let invalid = |cause: String| BuildError::Failed(format!("build context `{name}`: {cause}"));
        let remote = if let Some(reference) = location.strip_prefix("docker-image://") {
            check_image_reference(reference).map_err(|error| invalid(error.to_string()))?;
            Some(Remote::Image(reference.to_owned()))
        } else if is_url(location) {
            Some(Remote::Url(location.clone()))
        } else if location.contains("://") {
            return Err(invalid(format!(
                "`{location}` is not supported: expected a directory, a Git or HTTP URL, or docker-image://IMAGE"
            )));
        } else {
            let directory = DirectoryContext::open(Path::new(location), None)?;
            resources.directories.insert(name.clone(), Arc::new(directory));
            None
        };
        options.contexts.push(NamedBuildContext { name: name.clone(), remote });
    }
    Ok(resources)
}

fn is_url(location: &str) -> bool {
    (is_git_url(location) || is_http_url(location)) && !Path::new(location).is_dir()
}

/// Reads an archive, or a Dockerfile that gets an empty context.
fn from_stdin(options: &mut BuildOptions, source: &DockerfileSource) -> Result<ArchiveContext, BuildError> {
    let header = read_limited(io::stdin(), HEADER_BYTES).map_err(stdin_error)?;
    let has_archive = is_archive(&header);
    let stream = Cursor::new(header).chain(io::stdin());
    if !has_archive {
        if *source != DockerfileSource::Default {
            let message = "standard input is not a tar archive, so it is the Dockerfile: omit --file";
            return Err(BuildError::Failed(message.into()));
        }
        options.dockerfile = Some(read_stdin_dockerfile(stream)?);
        return Ok(ArchiveContext::read(io::empty(), &env::temp_dir())?);
    }
    let mut archive = ArchiveContext::read(stream, &env::temp_dir())?;
    if options.dockerfile.is_some() {
        archive.apply_ignore_file(None)?;
    } else {
        options.dockerfile = Some(archive.dockerfile(&options.dockerfile_name)?);
    }
    Ok(archive)
}

/// Returns `Dockerfile` in a directory, or `dockerfile` if only that exists.
fn default_dockerfile(root: &Path) -> PathBuf {
    let [path, lowercase] = [DEFAULT_NAME, "dockerfile"].map(|name| root.join(name));
    if !path.exists() && lowercase.exists() { lowercase } else { path }
}

/// Returns a path for messages, relative to the working directory if it is below it.
fn short_name(path: &Path) -> String {
    let relative = env::current_dir().ok().and_then(|directory| path.strip_prefix(directory).ok());
    relative.or_else(|| path.strip_prefix(".").ok()).unwrap_or(path).display().to_string()
}

fn read_dockerfile(path: &Path) -> Result<Vec<u8>, BuildError> {
    read_file(path, dockerfile::MAX_BYTES, "read the Dockerfile")
}

fn read_stdin_dockerfile(stdin: impl Read) -> Result<Vec<u8>, BuildError> {
    read_limited(stdin, dockerfile::MAX_BYTES).map_err(stdin_error)
}

fn stdin_error(cause: io::Error) -> BuildError {
    BuildError::Failed(format!("cannot read standard input: {cause}"))
}

fn read_file(path: &Path, limit: usize, action: &'static str) -> Result<Vec<u8>, BuildError> {
    File::open(path).and_then(|file| read_limited(file, limit)).map_err(|cause| BuildError::File {
        action,
        path: path.to_owned(),
        cause,
    })
}

/// Reads at most one byte more than `limit`, so that the caller can detect an excess.
fn read_limited(reader: impl Read, limit: usize) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    reader.take(limit as u64 + 1).read_to_end(&mut content)?;
    Ok(content)
}

/// Returns the options for a check. The builder's platform is not known yet, so this host's stands in for it.
fn plan_options(options: &BuildOptions) -> plan::Options {
    let architecture = match env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        "x86" => "386",
        other => other,
    };
    let build_platform = format!("linux/{architecture}");
    let image = |context: &NamedBuildContext| match &context.remote {
        Some(Remote::Image(reference)) => Some(reference.clone()),
        _ => None,
    };
    let contexts: BTreeMap<_, _> =
        options.contexts.iter().map(|context| (context.name.clone(), image(context))).collect();
    plan::Options {
        target: Some(options.target.clone()).filter(|target| !target.is_empty()),
        build_args: options.build_args.clone().into_iter().collect(),
        labels: options.labels.clone().into_iter().collect(),
        contexts,
        target_platform: if options.platform.is_empty() { &build_platform } else { &options.platform }
            .clone(),
        build_platform,
    }
}

fn digest_cache_directory() -> Option<PathBuf> {
    let absolute = |name: &str| env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let base = absolute("XDG_CACHE_HOME").or_else(|| Some(absolute("HOME")?.join(".cache")))?;
    Some(base.join("shoal/build-digests"))
}
