//! The `Alerts` service: validates and audits changes to channels, thresholds and silences.

use crate::{
    alerts::{Heartbeats, send},
    clock::Clock,
    consensus::{
        author::Author,
        store::{ProposeError, Store},
    },
    rpc::status::{author_of, of_propose},
};
use manager_core::{
    alerts::{self, AlertError},
    state::{Refusal, State, records::alerts::AlertChange},
};
use proto::{
    model::alert::ChannelSpec,
    wire::{self, alerts_server},
};
use std::time::Duration;
use tonic::{Code, Request, Response, Status};

/// Decides a request's changes from a state.
type Decide<'a> = dyn Fn(&State) -> Result<Vec<AlertChange>, AlertError> + Sync + 'a;

/// Serves `shoal.v1.Alerts`.
pub(crate) struct AlertsService {
    store: Store,
    heartbeats: Heartbeats,
}

impl AlertsService {
    pub(crate) fn server(store: Store, heartbeats: Heartbeats) -> alerts_server::AlertsServer<Self> {
        alerts_server::AlertsServer::new(Self { store, heartbeats })
    }

    async fn state(&self) -> Result<State, Status> {
        self.store.current().await.map_err(of_propose)
    }

    /// Commits changes with their audit event, and decides again if they were stale.
    async fn commit(&self, author: &Author, action: String, decide: &Decide<'_>) -> Result<(), Status> {
        loop {
            let state = self.state().await?;
            let changes = decide(&state).map_err(of_alert)?;
            if changes.is_empty() {
                return Ok(());
            }
            let mut transaction = alerts::transaction(&state, changes);
            transaction.changes.extend(author.deed(&state, vec![action.clone()]));
            match self.store.propose(transaction).await {
                Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
                outcome => return outcome.map(drop).map_err(of_propose),
            }
        }
    }
}

#[proto::rpc_service]
impl alerts_server::Alerts for AlertsService {
    async fn create_alert_channel(
        &self,
        request: Request<wire::CreateAlertChannelRequest>,
    ) -> Result<Response<wire::AlertChannel>, Status> {
        let author = author_of(&request)?;
        let spec = ChannelSpec::try_from(request.into_inner());
        let spec = spec.map_err(|error| Status::invalid_argument(error.to_string()))?;
        send::check(&spec).map_err(|error| Status::invalid_argument(error.to_string()))?;
        let action = format!("create alert channel {} ({})", spec.name, spec.kind);
        self.commit(&author, action, &|state| alerts::create_channel(state, &spec)).await?;
        Ok(Response::new(alerts::describe_channel(&spec)))
    }

    async fn remove_alert_channel(
        &self,
        request: Request<wire::AlertChannelName>,
    ) -> Result<Response<wire::AlertsChanged>, Status> {
        let (author, name) = (author_of(&request)?, request.into_inner().name);
        let action = format!("remove alert channel {name}");
        self.commit(&author, action, &|state| {
            Ok(vec![AlertChange::RemoveChannel(alerts::find_channel(state, &name)?.spec.name.clone())])
        })
        .await?;
        self.heartbeats.remove(&name);
        Ok(Response::new(wire::AlertsChanged {}))
    }

    async fn test_alert_channel(
        &self,
        request: Request<wire::AlertChannelName>,
    ) -> Result<Response<wire::AlertsChanged>, Status> {
        let (author, name, state) = (author_of(&request)?, request.into_inner().name, self.state().await?);
        let spec = &alerts::find_channel(&state, &name).map_err(of_alert)?.spec;
        if !alerts::is_active(&state) {
            return Err(of_alert(AlertError::Standby));
        }
        let message = alerts::test_message(&state, spec, Clock::wall());
        let sent = send::send(spec, &message).await;
        let cause = sent.as_ref().err().map_or("", |error| error.cause.as_str());
        let action = format!("test alert channel {name}");
        self.commit(&author, action, &|state| {
            Ok(alerts::record_attempt(state, spec, Some(message.id.as_str()), cause, message.at))
        })
        .await?;
        sent.map_err(|error| {
            Status::failed_precondition(format!("cannot deliver to alert channel {name}: {error}"))
        })?;
        Ok(Response::new(wire::AlertsChanged {}))
    }

    async fn set_alert_thresholds(
        &self,
        request: Request<wire::AlertThresholds>,
    ) -> Result<Response<wire::AlertThresholds>, Status> {
        let (author, new) = (author_of(&request)?, request.into_inner());
        let action = "set the alert thresholds".to_owned();
        self.commit(&author, action, &|state| alerts::set_thresholds(state, new)).await?;
        Ok(Response::new(alerts::thresholds(&self.store.latest())))
    }

    async fn list_alerts(
        &self,
        request: Request<wire::ListAlertsRequest>,
    ) -> Result<Response<wire::ListAlertsResponse>, Status> {
        let (author, state) = (author_of(&request)?, self.state().await?);
        let mut listed = alerts::list(&state, author.person.as_ref(), Clock::wall());
        self.heartbeats.fill(&mut listed.channels);
        Ok(Response::new(listed))
    }

    async fn silence_alerts(
        &self,
        request: Request<wire::SilenceAlertsRequest>,
    ) -> Result<Response<wire::AlertSilence>, Status> {
        let (author, now) = (author_of(&request)?, Clock::wall());
        let wire::SilenceAlertsRequest { target, duration_ms } = request.into_inner();
        let (user, until) = (author.person.as_ref(), now + Duration::from_millis(duration_ms));
        let what =
            if target.is_empty() { "all alerts".to_owned() } else { format!("the alerts of {target}") };
        let action = match duration_ms {
            0 => format!("end the silence of {what}"),
            ms => format!("silence {what} for {}", proto::duration::go_text(ms)),
        };
        self.commit(&author, action, &|state| alerts::silence(state, user, &target, until, now)).await?;
        Ok(Response::new(wire::AlertSilence { target, until: until.0 }))
    }
}

fn of_alert(error: AlertError) -> Status {
    let code = match error {
        AlertError::Standby | AlertError::TooManyChannels(_) | AlertError::TooManySilences(_) => {
            Code::FailedPrecondition
        }
        AlertError::ChannelExists(_) => Code::AlreadyExists,
        AlertError::NoChannel(_) | AlertError::NoTarget(_) | AlertError::NoSilence => Code::NotFound,
        AlertError::Threshold(_) | AlertError::SilenceTooLong => Code::InvalidArgument,
        AlertError::LimitedUser => Code::PermissionDenied,
    };
    Status::new(code, error.to_string())
}
