//! `stack rm`.

use super::{Session, rm_volumes};
use crate::{args::stack::RmArgs, builds::counted, commands::several::Refusals, error::CliError};
use proto::wire::{GetStackRequest, RemoveStackRequest, RemoveStackResponse, Stack};
use std::time::Duration;
use tonic::Code;

/// How often it is looked whether a stack is gone.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// After how many looks it is told what is left.
const LOOKS_IN_SILENCE: u32 = 25;

/// Removes stacks, and waits until nothing is left of them.
pub async fn run(session: &Session, args: RmArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    let data =
        if args.volumes { rm_volumes::confirm(session, &client, &args).await? } else { Default::default() };
    let mut refusals = Refusals::default();
    let mut removed: Vec<RemoveStackResponse> = Vec::new();
    for stack in args.stacks {
        let has_data = data.has(&stack);
        let answer =
            client.control().remove_stack(RemoveStackRequest { stack, variables: args.volumes }).await;
        if has_data && answer.as_ref().is_err_and(|status| status.code() == Code::NotFound) {
            continue;
        }
        let Some(answer) = refusals.take(answer.map_err(CliError::cluster))? else { continue };
        let answer = answer.into_inner();
        let services = answer.services.iter().map(|name| format!("Removing service {name}"));
        let networks = answer.networks.iter().map(|name| format!("Removing network {name}"));
        let secrets = answer.secrets.iter().map(|name| format!("Removing secret {name}"));
        let configs = answer.configs.iter().map(|name| format!("Removing config {name}"));
        for line in services.chain(networks).chain(secrets).chain(configs) {
            session.printer.line(&line)?;
        }
        removed.push(answer);
    }
    // A stack that had only a source has no ID.
    for stack in removed.iter().filter(|stack| !args.detach && !stack.id.is_empty()) {
        let mut looks = 0;
        loop {
            match client.control().get_stack(GetStackRequest { stack: stack.id.clone() }).await {
                Ok(left) => {
                    looks += 1;
                    if looks == LOOKS_IN_SILENCE {
                        session.printer.note(&left_words(&left.into_inner()));
                    }
                    tokio::time::sleep(LOOK_EVERY).await;
                }
                Err(status) if status.code() == Code::NotFound => break,
                Err(status) => return Err(CliError::cluster(status)),
            }
        }
    }
    rm_volumes::remove(session, &client, data, &mut refusals).await?;
    refusals.finish()
}

/// Describes the remaining objects of a stack.
fn left_words(stack: &Stack) -> String {
    let name = stack.spec.as_ref().map_or(stack.id.as_str(), |spec| &spec.name);
    format!(
        "shoal: stack {name} still has {} with stopping tasks and {}; waiting (Ctrl-C stops waiting; \
         removal continues in the background). Tasks on a node that is down stop only when it returns, or with \
         'shoal node rm'",
        counted(stack.service_ids.len(), "service"),
        counted(stack.network_ids.len(), "network")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_remaining_object_is_singular() {
        let text = left_words(&Stack { service_ids: vec!["a".into()], ..Default::default() });
        assert!(text.contains("has 1 service with stopping tasks and 0 networks;"), "{text}");
    }
}
