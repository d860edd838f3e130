//! `builder`.

use super::{Session, build, confirmation};
use crate::{
    args::build::{BuilderCommand, DuArgs, PruneArgs},
    builds::BuildError,
    error::CliError,
    output::{
        build_cache::{self, LISTING},
        listing::{self, Format},
        times,
    },
    parse::{bytes, duration, filters},
};
use docker_core::filters::Filters;
use proto::{
    model::Problems,
    wire::{ListBuildCacheRequest, PruneBuildCacheRequest},
};

const PRUNE_FILTERS: &[&str] = &["until", "type"];

/// Runs a subcommand.
pub async fn run(session: &Session, command: BuilderCommand) -> Result<(), CliError> {
    match command {
        BuilderCommand::Build(args) => build::run(session, *args).await,
        BuilderCommand::Du(args) => du(session, args).await,
        BuilderCommand::Prune(args) => prune(session, args).await,
    }
}

async fn du(session: &Session, args: DuArgs) -> Result<(), CliError> {
    let filters = filters::checked(&args.list.filters, build_cache::FILTERS, build_cache::check_filters)?;
    let request = ListBuildCacheRequest { stack: args.stack.unwrap_or_default() };
    let mut builds = session.client().await?.builds();
    let cache = builds.list_build_cache(request).await.map_err(BuildError::from_status)?.into_inner();
    let records = build_cache::select(cache.records, &filters);
    let format = Format::choose(&LISTING, args.list.format.as_deref(), args.list.quiet);
    let rows = build_cache::rows(&records, format.is_table() && !args.no_trunc, times::now_ms());
    session.printer.data(listing::render(&LISTING, &format, rows)?)?;
    if args.list.format.is_none() && !args.list.quiet {
        session.printer.data(build_cache::summary(&records, cache.limit_bytes))?;
    }
    Ok(())
}

async fn prune(session: &Session, args: PruneArgs) -> Result<(), CliError> {
    let request = prune_request(&args)?;
    if !args.force {
        let which = if request == PruneBuildCacheRequest::default() { "all" } else { "the matching" };
        let question = format!(
            "WARNING! This will remove {which} unused build cache.\nAre you sure you want to continue?"
        );
        confirmation::ask(&session.printer, &question)?;
    }
    let mut builds = session.client().await?.builds();
    let removed =
        builds.prune_build_cache(request).await.map_err(BuildError::from_status)?.into_inner().removed;
    if !removed.is_empty() {
        let rows = build_cache::rows(&removed, true, times::now_ms());
        session.printer.data(listing::render(&LISTING, &Format::choose(&LISTING, None, false), rows)?)?;
    }
    Ok(session.printer.line(&format!("Total reclaimed space: {}", build_cache::total_size(&removed)))?)
}

fn prune_request(args: &PruneArgs) -> Result<PruneBuildCacheRequest, Problems> {
    let mut problems = Problems::default();
    let filters = Filters::new(problems.take_all("--filter", filters::parse(&args.filters, PRUNE_FILTERS)));
    build_cache::check_filters(&filters, &mut problems);
    for key in PRUNE_FILTERS.iter().filter(|key| filters.values(key).len() > 1) {
        problems.add("--filter", format!("`{key}` is repeated: specify it once"));
    }
    let until =
        filters.values("until").first().and_then(|text| problems.take("--filter", duration::parse_ms(text)));
    let keep =
        args.keep_storage.as_ref().and_then(|text| problems.take("--keep-storage", bytes::parse(text)));
    problems.finish(PruneBuildCacheRequest {
        stack: args.stack.clone().unwrap_or_default(),
        unused_for_ms: until.unwrap_or(0),
        keep_bytes: keep.unwrap_or(0),
        r#type: filters.values("type").first().cloned().unwrap_or_default(),
    })
}
