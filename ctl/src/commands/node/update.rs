//! `node update`.

use super::{
    Session,
    data::{self, Departure},
    own_name, taints,
};
use crate::{
    args::node::UpdateArgs,
    client::Client,
    commands::{retry, several::Refusals},
    error::CliError,
    parse::{choice, duration, pairs},
};
use proto::{
    model::Problems,
    wire::{Availability, GetNodeRequest, NodeSpec, UpdateNodeRequest},
};

/// Changes what nodes are to be.
pub async fn run(session: &Session, args: UpdateArgs) -> Result<(), CliError> {
    check(&args)?;
    let client = session.client().await?;
    let mut refusals = Refusals::default();
    for node in &args.nodes {
        if refusals.take(carry_out(session, &client, node, &args).await)?.is_some() {
            session.printer.line(node)?;
        }
    }
    refusals.finish()
}

/// Says what is wrong with the values themselves, which shows on any node; a label or taint that is not there only on its own.
pub fn check(args: &UpdateArgs) -> Result<(), Problems> {
    let without_removals = UpdateArgs { label_rm: Vec::new(), taint_rm: Vec::new(), ..args.clone() };
    edit(&without_removals, &mut NodeSpec::default())
}

/// Applies the options to a node, and warns about its data if they drain it.
pub async fn carry_out(
    session: &Session,
    client: &Client,
    node: &str,
    args: &UpdateArgs,
) -> Result<(), CliError> {
    let (control, name) = (client.control(), own_name::resolve(client, node).await?);
    let warning = match args.availability.as_deref().and_then(|text| choice::availability(text).ok()) {
        Some(Availability::Drain) => data::warning(client, node, Departure::Drain).await?,
        _ => None,
    };
    retry::while_stale(async || {
        let mut control = control.clone();
        let request = GetNodeRequest { node: name.clone() };
        let node = control.get_node(request).await.map_err(CliError::cluster)?.into_inner();
        let mut spec = node.spec.unwrap_or_default();
        edit(args, &mut spec)?;
        let request = UpdateNodeRequest { node: node.id, version: node.version, spec: Some(spec) };
        control.update_node(request).await.map_err(CliError::cluster)
    })
    .await?;
    if let Some(warning) = warning {
        session.printer.warning(&warning);
    }
    Ok(())
}

fn edit(args: &UpdateArgs, spec: &mut NodeSpec) -> Result<(), Problems> {
    let mut problems = Problems::default();
    if let Some(text) = &args.availability
        && let Some(availability) = problems.take("--availability", choice::availability(text))
    {
        spec.availability = availability.into();
        if availability != Availability::Drain {
            spec.drain_deadline_ms = None;
        }
    }
    if let Some(text) = &args.drain_deadline
        && let Some(ms) = problems.take("--drain-deadline", duration::parse_ms(text))
    {
        spec.drain_deadline_ms = Some(ms).filter(|ms| *ms > 0);
    }
    if let Some(text) = &args.role
        && let Some(role) = problems.take("--role", choice::role(text))
    {
        spec.role = role.into();
    }
    for key in &args.label_rm {
        if spec.labels.remove(key).is_none() {
            problems.add("--label-rm", format!("the node has no label `{key}`"));
        }
    }
    spec.labels
        .extend(problems.take_all("--label-add", args.label_add.iter().map(|text| pairs::label(text))));
    taints::edit(args, spec, &mut problems);
    problems.finish(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        args::{Cli, Command, node::NodeCommand},
        output::fixtures,
    };
    use clap::Parser;
    use docker_core::words;

    fn args() -> UpdateArgs {
        UpdateArgs {
            availability: Some("drain".into()),
            label_add: vec!["rack=7".into()],
            label_rm: vec!["disk".into()],
            role: None,
            drain_deadline: Some("5m".into()),
            ..Default::default()
        }
    }

    #[test]
    fn labels_and_availability_are_changed_and_the_role_stays() {
        let mut spec = fixtures::node(1).spec.unwrap();
        edit(&args(), &mut spec).unwrap();
        assert_eq!(spec.labels, fixtures::labels(&[("rack", "7")]));
        assert_eq!(
            (words::availability(spec.availability()), words::role(spec.role())),
            ("drain", "manager")
        );
    }

    #[test]
    fn several_nodes_are_taken_back_from_a_drain_at_once() {
        let words = ["shoal", "node", "update", "--availability", "active", "w1", "w2"];
        let Command::Node(NodeCommand::Update(args)) = Cli::try_parse_from(words).unwrap().command else {
            panic!("not a node update");
        };
        assert_eq!(args.nodes, ["w1", "w2"]);
    }

    #[test]
    fn every_wrong_value_is_told() {
        let wrong = UpdateArgs {
            availability: Some("drained".into()),
            label_add: vec!["=x".into()],
            role: Some("boss".into()),
            ..args()
        };
        let problems = edit(&wrong, &mut NodeSpec::default()).unwrap_err();
        let fields: Vec<_> = problems.0.iter().map(|problem| problem.field.as_str()).collect();
        assert_eq!(fields, ["--availability", "--role", "--label-rm", "--label-add"]);
    }
}
