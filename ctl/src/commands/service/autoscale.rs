//! `service autoscale`.

use super::{Session, converge, edit::edit};
use crate::{
    args::service::{AutoscaleArgs, AutoscaleOptions},
    error::CliError,
    output::progress::Goal,
    spec::apply_autoscale,
};
use proto::{model::Problems, wire::ServiceSpec};

/// Has the number of a service's tasks follow what they have to do, or ends that.
pub async fn run(session: &Session, args: AutoscaleArgs) -> Result<(), CliError> {
    let changes = args.options != AutoscaleOptions::default();
    if args.off == changes {
        let message = format!(
            "specify autoscaling options, such as --max 10 --cpu 70, or --off; 'shoal service explain {}' shows the \
             current settings",
            args.service
        );
        return Err(Problems::one("service autoscale", message).into());
    }
    let change = |spec: &mut ServiceSpec| {
        if args.off {
            spec.autoscale = None;
            return Ok(());
        }
        let mut problems = Problems::default();
        apply_autoscale(&args.options, |name| format!("--{name}"), spec, &mut problems);
        problems.finish(())
    };
    let client = session.client().await?;
    let service = edit(&client, &args.service, change).await?;
    session.printer.line(&args.service)?;
    converge::wait(session, client, &service, Goal::Spec, &args.wait).await
}
