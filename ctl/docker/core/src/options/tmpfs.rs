//! `PATH[:OPTIONS]`, a folder in memory as `docker run --tmpfs` has it, and its API in two parts.

use super::bytes::{self, SizeError};
use proto::{
    tmpfs::{ModeError, TmpfsOptions},
    wire::{Mount, mount::Kind},
};

/// Why there can't be such a folder.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TmpfsError {
    /// A mode that is none.
    #[error(transparent)]
    Mode(#[from] ModeError),
    /// A size that is none.
    #[error(transparent)]
    Size(#[from] SizeError),
    /// No such option.
    #[error("tmpfs option `{0}` is not supported: use size, mode, ro or rw")]
    Option(String),
}

/// Reads it in one text.
pub fn parse(text: &str) -> Result<Mount, TmpfsError> {
    let (path, options) = text.split_once(':').unwrap_or((text, ""));
    mount(path, options)
}

/// Reads what is said of the folder at a path.
pub fn mount(path: &str, options: &str) -> Result<Mount, TmpfsError> {
    let TmpfsOptions { size, mode, read_only, others } = TmpfsOptions::read(options)?;
    if let Some(other) = others.first() {
        return Err(TmpfsError::Option(other.chars().take(40).collect()));
    }
    Ok(Mount {
        kind: Kind::Tmpfs.into(),
        target: path.to_owned(),
        read_only,
        tmpfs_size_bytes: size.map(bytes::parse).transpose()?,
        tmpfs_mode: mode,
        ..Default::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_stands_behind_the_path_is_kept_or_refused() {
        let mount = parse("/run:rw,noexec,nosuid,size=65536k,mode=700").unwrap();
        assert_eq!((mount.kind(), mount.target.as_str(), mount.read_only), (Kind::Tmpfs, "/run", false));
        assert_eq!((mount.tmpfs_size_bytes, mount.tmpfs_mode), (Some(64 << 20), Some(0o700)));
        assert_eq!(parse("/run").unwrap().tmpfs_size_bytes, None);
        for (text, says) in
            [("/x:exec", "option `exec` is not supported"), ("/x:size=half", "`half`"), ("/x:mode=8", "`8`")]
        {
            let refused = parse(text).unwrap_err().to_string();
            assert!(refused.contains(says), "{text}: {refused}");
        }
    }
}
