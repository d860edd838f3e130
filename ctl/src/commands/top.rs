//! `top`.

use super::{Session, container_stream::open, exec::ExecFailed};
use crate::{
    args::views::TopArgs,
    error::CliError,
    output::{quote, table, times},
};
use docker_core::container::usage::Top;
use proto::wire::{ProcessesRequest, container_output::Kind, container_request::Action};

/// Shows the processes of a container, as `ps -ef` does on its node.
pub async fn run(session: &Session, args: TopArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    let mut asked = open(&client, &args.target, Action::Processes(ProcessesRequest {})).await?;
    let Some(Kind::Processes(found)) = asked.next().await? else { return Err(ExecFailed::Lost.into()) };
    let Top { titles, processes } = Top::new(found, times::now_ms());
    let mut text = titles.join("\t") + "\n";
    for process in processes {
        text += &process.iter().map(|cell| quote::one_line(cell)).collect::<Vec<_>>().join("\t");
        text.push('\n');
    }
    Ok(session.printer.data(table::align(&text))?)
}
