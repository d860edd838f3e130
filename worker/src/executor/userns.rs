//! User namespace remapping (`userns-remap`): the host IDs that container users map to, read at daemon
//! startup.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
};
use tracing::info;
use worker_core::user_map::{Accounts, NoRange, Remapping, UserMap};

/// Why users of containers can't be others.
#[derive(Debug, thiserror::Error)]
pub enum RemapError {
    /// A file about users can't be read or written.
    #[error("cannot {verb} `{path}`, which --userns-remap requires")]
    File {
        /// What was tried.
        verb: &'static str,
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// There are no ids for them.
    #[error("--userns-remap: {0}")]
    NoRange(#[from] NoRange),
}

/// Finds the users in a folder such as `/etc`. If nobody has chosen one, a range that is free is noted there, as docker does.
pub fn users_in(etc: &Path, remapping: &Remapping) -> Result<UserMap, RemapError> {
    loop {
        let read = |name: &str| {
            let path = etc.join(name);
            match fs::read_to_string(&path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(String::new()),
                text => text.map_err(|source| RemapError::File { verb: "read", path, source }),
            }
        };
        let accounts = Accounts {
            passwd: read("passwd")?,
            group: read("group")?,
            subuid: read("subuid")?,
            subgid: read("subgid")?,
        };
        match remapping.resolve(&accounts) {
            Err(lacking) if remapping.is_default() => note(etc, &lacking)?,
            resolved => return Ok(resolved?),
        }
    }
}

fn note(etc: &Path, lacking: &NoRange) -> Result<(), RemapError> {
    let path = etc.join(Path::new(lacking.file).file_name().unwrap_or_default());
    let append = || {
        let is_whole = fs::read(&path).map_or(true, |text| text.is_empty() || text.ends_with(b"\n"));
        let mut file = File::options().append(true).create(true).open(&path)?;
        writeln!(file, "{}{}", if is_whole { "" } else { "\n" }, lacking.line)
    };
    append().map_err(|source| RemapError::File { verb: "write", path: path.clone(), source })?;
    info!(file = %path.display(), line = lacking.line, "subordinate ID range allocated for containers");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_leaves_it_to_the_daemon_gets_a_range_once() {
        let etc = tempfile::tempdir().unwrap();
        fs::write(etc.path().join("subuid"), "box:100000:65536").unwrap();
        let default = "default".parse().unwrap();
        let users = users_in(etc.path(), &default).unwrap();
        assert_eq!(users.root(), Some((165_536, 100_000)));
        assert_eq!(users_in(etc.path(), &default).unwrap(), users);
        let noted = fs::read_to_string(etc.path().join("subuid")).unwrap();
        assert_eq!(noted, "box:100000:65536\ndockremap:165536:65536\n");
    }

    #[test]
    fn a_user_that_was_chosen_gets_none_unasked() {
        let etc = tempfile::tempdir().unwrap();
        let refused = users_in(etc.path(), &"box".parse().unwrap()).unwrap_err().to_string();
        assert!(refused.contains("add the line box:100000:65536"), "{refused}");
    }
}
