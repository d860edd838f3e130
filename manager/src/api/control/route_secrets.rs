//! Validation of the secrets that routes and the cluster's settings read: certificates, htpasswd files and the EAB key.

use super::ControlService;
use crate::{clock::Clock, rpc::status::of_propose};
use manager_core::{
    routes::{self, SecretUse},
    state::{State, Transaction},
};
use proto::{htpasswd, model::Timestamp};
use tonic::Status;

impl ControlService {
    /// Rejects a transaction after which a route or a setting would read a secret with unusable content.
    pub(super) fn check_route_secrets(&self, state: &State, transaction: &Transaction) -> Result<(), Status> {
        let uses =
            routes::changed_secret_uses(state, transaction).map_err(|refusal| of_propose(refusal.into()))?;
        let now = Clock::wall();
        let problems: Vec<String> = uses.iter().filter_map(|used| problem(used, now)).collect();
        if problems.is_empty() {
            return Ok(());
        }
        // The messages describe the content, so only a user who may use the secrets gets them.
        if let Some(author) = self.store.author() {
            author.sign(state, vec![transaction.clone()]).map_err(of_propose)?;
        }
        Err(Status::invalid_argument(problems.join("\n")))
    }
}

/// Returns the reason why secrets cannot be used, if there is one.
fn problem(used: &SecretUse, now: Timestamp) -> Option<String> {
    match used {
        SecretUse::Certificate { host, chain: (name, chain), key: None } => {
            let error = acme::check_certificate(host, chain.bytes(), None, Some(now)).err()?;
            Some(format!("cannot use secret `{name}` as the certificate of {host}: {error}"))
        }
        SecretUse::Certificate { host, chain: (name, chain), key: Some((key_name, key)) } => {
            let error = acme::check_certificate(host, chain.bytes(), Some(key.bytes()), Some(now)).err()?;
            Some(format!(
                "cannot use secrets `{name}` and `{key_name}` as the certificate of {host}: {error} (to replace a \
                 chain and its key together, deploy both in a stack, or point the route to two new secrets)"
            ))
        }
        SecretUse::Users(name, lines) => {
            let error = htpasswd::parse_file(lines.bytes()).err()?;
            Some(format!("cannot use secret `{name}` as basic-auth-secret: {error}"))
        }
        SecretUse::ExternalAccount(name, key) => {
            let error = acme::check_eab_key(key.bytes()).err()?;
            Some(format!("cannot use secret `{name}` as --acme-eab-secret: {error}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{
        model::{Content, PayloadName},
        testing::HTPASSWD_LINE,
    };

    fn secret(content: &str) -> (PayloadName, Content) {
        ("key".parse().unwrap(), Content::checked(content.into()))
    }

    #[test]
    fn unusable_content_is_rejected_without_being_quoted() {
        let (name, content) = secret("hunter2 !");
        let certificate = |key| SecretUse::Certificate {
            host: "shop.test".parse().unwrap(),
            chain: secret("hunter2 !"),
            key,
        };
        for used in [
            certificate(None),
            certificate(Some(secret("hunter2 !"))),
            SecretUse::Users(name.clone(), content.clone()),
            SecretUse::ExternalAccount(name, content),
        ] {
            let message = problem(&used, Timestamp(0)).unwrap();
            assert!(message.contains("`key`") && !message.contains("hunter2"), "{message}");
        }
    }

    #[test]
    fn an_htpasswd_file_is_accepted() {
        let (name, content) = secret(HTPASSWD_LINE);
        assert_eq!(problem(&SecretUse::Users(name, content), Timestamp(0)), None);
    }
}
