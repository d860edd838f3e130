//! `swarm unlock-key`.

use super::Session;
use crate::{args::swarm::UnlockKeyArgs, client::Client, error::CliError, node_only};
use proto::wire::{GetUnlockKeyRequest, RotateUnlockKeyRequest};

/// Shows or changes the key.
pub async fn run(session: &Session, args: UnlockKeyArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    let key = if args.rotate {
        let rotated = client.locks().rotate_unlock_key(RotateUnlockKeyRequest {}).await;
        rotated.map_err(CliError::cluster)?.into_inner().key
    } else {
        present(&client).await?
    };
    if key.is_empty() {
        return Err(CliError::NotHere(
            "no unlock key is set: 'shoal swarm update --autolock' creates one".into(),
        ));
    }
    if args.quiet {
        return Ok(session.printer.line(&key)?);
    }
    if args.rotate {
        session.printer.data("Successfully rotated manager unlock key.\n\n")?;
    }
    Ok(session.printer.data(instructions(&key))?)
}

/// What people are to do with the key if managers ask for one; else nothing.
pub async fn told(client: &Client) -> Result<String, CliError> {
    let key = present(client).await?;
    Ok(if key.is_empty() { String::new() } else { format!("\n{}", instructions(&key)) })
}

/// Returns the unlock key; empty without autolock.
pub async fn present(client: &Client) -> Result<String, CliError> {
    Ok(client
        .locks()
        .get_unlock_key(GetUnlockKeyRequest {})
        .await
        .map_err(CliError::cluster)?
        .into_inner()
        .key)
}

fn instructions(key: &str) -> String {
    // Locked managers name the key that they ask for.
    let name = node_only::unlock_key_name(key).map(|name| format!(" ({name})")).unwrap_or_default();
    format!(
        "To unlock a swarm manager after it restarts, run the `shoal swarm unlock`\ncommand and provide the following \
         key{name}:\n\n    {key}\n\nPlease remember to store this key in a password manager, since without it you\n\
         will not be able to restart the manager.\n"
    )
}

#[cfg(test)]
#[cfg(feature = "node")]
mod tests {
    use super::*;
    use daemon::autolock::UnlockKey;

    #[test]
    fn the_key_stands_on_a_line_of_its_own_with_the_name_that_managers_call_it_by() {
        let key = UnlockKey::of_secret(&UnlockKey::new_secret());
        let text = instructions(&key.to_string());
        assert!(text.contains(&format!("key ({}):\n\n    {key}\n", key.name())), "{text}");
    }
}
