//! The cluster's ACME account: its registration, and its contact address.

use crate::{
    external_account,
    job::{Context, Stop},
    leader::CommitError,
    transport::{Transport, problem_type},
};
use instant_acme::{Account, Error, ExternalAccountKey, NewAccount};
use manager_core::{
    certificates::{AcmeSettings, FailureKind},
    state::{
        Change, Transaction,
        records::certificates::{AcmeAccount, Failure},
    },
};
use proto::model::Content;
use rustls::pki_types::PrivatePkcs8KeyDer;
use std::sync::Arc;
use tracing::{info, warn};

/// A job's connection to the ACME server.
pub(crate) struct Session {
    pub account: Account,
    /// The account as it is committed.
    pub stored: Arc<AcmeAccount>,
    pub transport: Transport,
}

impl Session {
    /// Reads the directory. Registers an account unless the stored one fits the settings and is not `gone`.
    pub(crate) async fn open(context: &Context, gone: Option<&AcmeAccount>) -> Result<Self, Stop> {
        let transport = Transport::new(&context.settings.spec).await?;
        let lock = context.account_lock.lock().await;
        let stored = stored(context).filter(|stored| gone.is_none_or(|gone| gone.key != stored.key));
        let Some(stored) = stored else { return Self::register(context, transport).await };
        drop(lock);
        let key = PrivatePkcs8KeyDer::from(stored.key.bytes());
        let builder = Account::builder_with_http(Box::new(transport.clone()));
        let account = builder.from_parts(stored.url.clone(), key, stored.directory.clone()).await;
        let action = format!("read the ACME directory {}", stored.directory);
        let account = account.map_err(|error| transport.failure(&action, &error))?;
        Ok(Self { account, stored, transport })
    }

    /// Returns whether the server rejects the account itself, as it does after a deactivation (RFC 8555, 7.3.6).
    pub(crate) async fn is_dead(&self) -> bool {
        let mailto = self.stored.email.as_ref().map(|address| format!("mailto:{address}"));
        let contact = mailto.as_deref();
        let sent = self.account.update_contacts(contact.as_slice()).await;
        sent.is_err_and(|error| is_account_rejected(&error))
    }

    async fn register(context: &Context, transport: Transport) -> Result<Self, Stop> {
        let spec = &context.settings.spec;
        let (directory, external_key) = (spec.directory().to_owned(), external_key(&context.settings)?);
        let mailto = mailto(&context.settings);
        let contact = mailto.as_deref();
        // Jobs exist only while the user has accepted the terms of this directory.
        let new = NewAccount {
            contact: contact.as_slice(),
            terms_of_service_agreed: true,
            only_return_existing: false,
        };
        let builder = Account::builder_with_http(Box::new(transport.clone()));
        let created = builder.create(&new, directory.clone(), external_key.as_ref()).await;
        let action = format!("register an account at {directory}");
        let (account, credentials) = created.map_err(|error| transport.failure(&action, &error))?;
        let stored = AcmeAccount {
            directory,
            url: account.id().to_owned(),
            key: Content::checked(credentials.private_key().secret_pkcs8_der().to_vec()),
            email: spec.email.clone(),
            external_id: spec.external_account.as_ref().map(|external| external.id.clone()),
            failure: None,
        };
        commit(context, stored.clone()).await?;
        info!(account = ?stored.url, "ACME account registered");
        Ok(Self { account, stored: Arc::new(stored), transport })
    }
}

/// Sends the contact address of the settings, and records the result.
pub(crate) async fn update_contact(context: &Context) -> Result<(), CommitError> {
    let Some(before) = stored(context) else { return Ok(()) };
    let sent = send_contact(context).await;
    let _lock = context.account_lock.lock().await;
    // An account that has replaced it was registered with the new address.
    let Some(stored) = stored(context).filter(|stored| stored.key == before.key) else { return Ok(()) };
    let mut account = AcmeAccount::clone(&stored);
    match sent {
        Ok(()) => (account.email, account.failure) = (context.settings.spec.email.clone(), None),
        Err(stop) => {
            let (cause, settings) = (stop.into_cause()?, Some(context.settings.digest));
            let failure = Failure::after(stored.failure.as_ref(), &cause, settings, context.leader.now());
            warn!(error = %failure.error, "cannot update the ACME account; retrying later");
            account.failure = Some(failure);
        }
    }
    commit(context, account).await
}

async fn send_contact(context: &Context) -> Result<(), Stop> {
    let session = Session::open(context, None).await?;
    let mailto = mailto(&context.settings);
    let contact = mailto.as_deref();
    let sent = session.account.update_contacts(contact.as_slice()).await;
    match sent {
        Err(error) if is_account_rejected(&error) => {
            Session::open(context, Some(&*session.stored)).await.map(drop)
        }
        sent => {
            sent.map_err(|error| session.transport.failure("change the ACME account's email address", &error))
        }
    }
}

/// Classifies the error of a request for the account's own URL.
fn is_account_rejected(error: &Error) -> bool {
    matches!(problem_type(error), Some("unauthorized" | "accountDoesNotExist"))
}

fn stored(context: &Context) -> Option<Arc<AcmeAccount>> {
    context.settings.account(&context.leader.state()).cloned()
}

async fn commit(context: &Context, account: AcmeAccount) -> Result<(), CommitError> {
    let transaction = Transaction::of(vec![Change::PutAcmeAccount(Box::new(account))]);
    context.leader.commit(vec![transaction]).await.map(drop)
}

fn mailto(settings: &AcmeSettings) -> Option<String> {
    settings.spec.email.as_ref().map(|address| format!("mailto:{address}"))
}

fn external_key(settings: &AcmeSettings) -> Result<Option<ExternalAccountKey>, Stop> {
    let Some(external) = &settings.spec.external_account else { return Ok(None) };
    let unusable = |reason: String| {
        let error = format!("cannot use the secret {} of --acme-eab-secret: {reason}", external.secret);
        Stop::failed(FailureKind::Rejected, error)
    };
    let content = settings.external_key.as_ref().ok_or_else(|| unusable("it is missing".to_owned()))?;
    let key = external_account::decode(content.bytes()).map_err(|error| unusable(error.to_string()))?;
    Ok(Some(ExternalAccountKey::new(external.id.clone(), &key)))
}
