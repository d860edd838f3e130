//! `build`.

use super::Session;
use crate::{
    args::build::BuildArgs,
    builds::{self, BuildError, BuildInput, DockerfileSource, Output, ProgressMode},
    error::CliError,
    output::quote,
    parse::{build as parse, bytes, pairs},
};
use docker_core::image::familiar;
use proto::{
    model::Problems,
    wire::{BuildOptions, BuildResult},
};
use std::{
    collections::BTreeMap,
    env, fs,
    io::{self, IsTerminal},
    path::Path,
};

/// Builds an image, or checks its Dockerfile.
pub async fn run(session: &Session, args: BuildArgs) -> Result<(), CliError> {
    let (mut input, progress, outputs) = input(&args)?;
    if args.check {
        return builds::check(session, input).await;
    }
    let on_cluster = session.host.is_cluster() || args.stack.is_some();
    input.options.on_cluster = on_cluster;
    // A failed build must not leave the ID of an earlier one.
    if let Some(path) = &args.iidfile
        && fs::symlink_metadata(path).is_ok_and(|metadata| metadata.is_file())
    {
        fs::remove_file(path).map_err(|cause| id_file_error(path, cause))?;
    }
    let results = tokio::select! {
        results = builds::run_one(session, input, progress, &outputs) => results?,
        signal = tokio::signal::ctrl_c() => {
            signal.map_err(CliError::Signal)?;
            return Err(BuildError::Canceled.into());
        }
    };
    for result in results.into_iter().filter(|result| !result.image_id.is_empty()) {
        if let Some(path) = &args.iidfile {
            fs::write(path, &result.image_id).map_err(|cause| id_file_error(path, cause))?;
        }
        if progress != ProgressMode::Quiet {
            session.printer.note(&summary(&result, on_cluster));
        } else if !outputs.contains(&Output::Stdout) {
            session.printer.line(&quote::escaped(&result.image_id))?;
        }
    }
    Ok(())
}

fn id_file_error(path: &Path, cause: io::Error) -> BuildError {
    BuildError::File { action: "write the image ID to", path: path.to_owned(), cause }
}

fn summary(result: &BuildResult, on_cluster: bool) -> String {
    let mut text = format!("Built {}", result.image_id);
    if on_cluster {
        text += &format!(" on {}", result.node);
    }
    for reference in &result.references {
        text += &format!("\nTagged {}", familiar(reference));
    }
    text
}

/// Parses all options, or reports all of their problems.
fn input(args: &BuildArgs) -> Result<(BuildInput, ProgressMode, Vec<Output>), Problems> {
    let mut problems = Problems::default();
    let mut size = |option: &str, text: &Option<String>| {
        text.as_ref().and_then(|text| problems.take(option, bytes::parse(text))).unwrap_or(0)
    };
    let (shm_size_bytes, memory_bytes) = (size("--shm-size", &args.shm_size), size("--memory", &args.memory));
    let build_args = args.build_args.iter().map(|text| parse::argument(text, |name| env::var(name).ok()));
    let labels = args.labels.iter().map(|text| pairs::label(text));
    let mut options = BuildOptions {
        tags: problems.take_all("--tag", args.tags.iter().map(|text| parse::tag(text))),
        target: args.target.clone().unwrap_or_default(),
        build_args: problems.take_all("--build-arg", build_args).into_iter().flatten().collect(),
        labels: problems.take_all("--label", labels).into_iter().collect(),
        platform: args.platform.clone().unwrap_or_default(),
        push: args.push,
        stack: args.stack.clone().unwrap_or_default(),
        no_cache: args.no_cache == Some(true),
        no_cache_stages: args.no_cache_filter.clone(),
        pull: args.pull == Some(true),
        network: args.network.clone().unwrap_or_default(),
        extra_hosts: problems
            .take_all("--add-host", args.extra_hosts.iter().map(|text| parse::extra_host(text))),
        shm_size_bytes,
        ulimits: args.ulimits.clone(),
        memory_bytes,
        entitlements: args.allow.clone(),
        ..Default::default()
    };
    // As in buildx, the option implies its entitlement.
    if options.network == "host" && !args.allow.iter().any(|entitlement| entitlement == "network.host") {
        options.entitlements.push("network.host".into());
    }
    if options.platform.contains(',') {
        problems.add("--platform", "a build has one platform: run one build for each");
    }
    let progress = match (args.quiet, args.progress.unwrap_or_default()) {
        (false, mode) => mode,
        (true, ProgressMode::Auto | ProgressMode::Quiet) => ProgressMode::Quiet,
        (true, mode) => {
            problems.add("--quiet", "conflicts with --progress: omit one of them");
            mode
        }
    };
    let dockerfile = match &args.file {
        None => DockerfileSource::Default,
        Some(path) if path.as_os_str() == "-" => DockerfileSource::Stdin,
        Some(path) => DockerfileSource::Path(path.clone()),
    };
    let secret = |text: &str| parse::secret(text, |name| env::var_os(name).is_some());
    let input = BuildInput {
        options,
        context: args.path.clone(),
        dockerfile,
        contexts: by_name(&mut problems, "--build-context", &args.contexts, parse::context),
        secrets: by_name(&mut problems, "--secret", &args.secrets, secret),
        ssh: by_name(&mut problems, "--ssh", &args.ssh, parse::ssh),
    };
    let outputs = problems.take_all("--output", args.outputs.iter().map(|text| parse::output(text)));
    if outputs.contains(&Output::Stdout) && io::stdout().is_terminal() {
        problems.add("--output", "cannot write an archive to a terminal: redirect stdout, or add dest=FILE");
    }
    if args.iidfile.is_some() && !outputs.is_empty() && args.tags.is_empty() {
        problems.add("--iidfile", "--output without --tag creates no image: add --tag, or omit --iidfile");
    }
    problems.finish((input, progress, outputs))
}

/// Parses the values of a repeatable option. The last one with a name wins.
fn by_name<T>(
    problems: &mut Problems,
    option: &str,
    texts: &[String],
    parse: impl Fn(&str) -> Result<(String, T), String>,
) -> BTreeMap<String, T> {
    problems.take_all(option, texts.iter().map(|text| parse(text))).into_iter().collect()
}
