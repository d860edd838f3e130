//! `service leave-data`.

use super::Session;
use crate::{args::service::LeaveDataArgs, error::CliError};
use proto::wire::{GetServiceRequest, LeaveDataRequest};

/// Lets tasks start elsewhere whose data is on a node that they can't return to.
pub async fn run(session: &Session, args: LeaveDataArgs) -> Result<(), CliError> {
    let mut control = session.client().await?.control();
    let (mut service, mut slot) = split(&args.target);
    // A service's own name can end with a dot and a number.
    if slot.is_some() {
        match control.get_service(GetServiceRequest { service: args.target.clone() }).await {
            Ok(_) => (service, slot) = (&args.target, None),
            Err(status) if status.code() == tonic::Code::NotFound => {}
            Err(status) => return Err(CliError::cluster(status)),
        }
    }
    let request = LeaveDataRequest { service: service.to_owned(), slot };
    control.leave_data(request).await.map_err(CliError::cluster)?;
    Ok(session.printer.line(&args.target)?)
}

/// Splits `SERVICE[.SLOT]`.
fn split(target: &str) -> (&str, Option<u32>) {
    let parts = target.rsplit_once('.').and_then(|(service, slot)| Some((service, Some(slot.parse().ok()?))));
    parts.unwrap_or((target, None))
}

#[cfg(test)]
mod tests {
    use super::split;

    #[test]
    fn a_slot_follows_a_dot() {
        assert_eq!(split("db"), ("db", None));
        assert_eq!(split("db.2"), ("db", Some(2)));
        assert_eq!(split("db.x"), ("db.x", None));
    }
}
