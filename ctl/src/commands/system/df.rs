//! `system df`.

use super::Session;
use crate::{
    args::system::DfArgs,
    error::CliError,
    output::{
        disk_usage::{LISTING, rows},
        listing::{Format, render},
    },
};
use proto::wire::GetDiskUsageRequest;
use tonic::{Code, Status};

/// Shows the node's disk usage.
pub async fn run(session: &Session, args: DfArgs) -> Result<(), CliError> {
    let usage = session.client().await?.node().get_disk_usage(GetDiskUsageRequest {}).await;
    let usage = usage.map_err(|status| match status.code() {
        Code::Unimplemented => Status::unimplemented("this daemon cannot report its disk usage: upgrade it"),
        _ => status,
    });
    let usage = usage.map_err(CliError::node)?.into_inner();
    let format = Format::choose(&LISTING, args.format.as_deref(), false);
    Ok(session.printer.data(render(&LISTING, &format, rows(&usage))?)?)
}
