//! `PATH[:OPTIONS]` of `docker run --tmpfs`, and the entries of `HostConfig.Tmpfs`.

use super::bytes::{self, SizeError};
use proto::{
    model::{TmpfsMountOptions, TmpfsOptionError},
    tmpfs::{ModeError, TmpfsOptions, mount_options},
    wire::{Mount, mount::Kind},
};

/// An invalid tmpfs.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TmpfsError {
    /// A mode that is none.
    #[error(transparent)]
    Mode(#[from] ModeError),
    /// A size that is none.
    #[error(transparent)]
    Size(#[from] SizeError),
    /// Another option is invalid.
    #[error(transparent)]
    Option(#[from] TmpfsOptionError),
}

/// Reads it in one text.
pub fn parse(text: &str) -> Result<Mount, TmpfsError> {
    let (path, options) = text.split_once(':').unwrap_or((text, ""));
    mount(path, options)
}

/// Parses the comma-separated options of the tmpfs at `path`.
pub fn mount(path: &str, options: &str) -> Result<Mount, TmpfsError> {
    let TmpfsOptions { size, mode, read_only, .. } = TmpfsOptions::read(options)?;
    Ok(Mount {
        kind: Kind::Tmpfs.into(),
        target: path.to_owned(),
        read_only,
        tmpfs_size_bytes: size.filter(|size| !size.ends_with('%')).map(bytes::parse).transpose()?,
        tmpfs_mode: mode,
        tmpfs_options: TmpfsMountOptions::parse(mount_options(options))?.as_slice().to_vec(),
        ..Default::default()
    })
}

/// Formats the options of a tmpfs as [`mount`] parses them.
pub fn options(mount: &Mount) -> String {
    let read_only = mount.read_only.then(|| "ro".to_owned());
    let size = mount.tmpfs_size_bytes.map(|size| format!("size={size}"));
    let mode = mount.tmpfs_mode.map(|mode| format!("mode={mode:o}"));
    let all = [read_only, size, mode].into_iter().flatten().chain(mount.tmpfs_options.iter().cloned());
    all.collect::<Vec<_>>().join(",")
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
        assert_eq!(options(&parse("/run:uid=5,size=1m,exec,ro,size=10%").unwrap()), "ro,exec,size=10%,uid=5");
        assert_eq!(options(&parse("/run:size=10%,size=1k,mode=0700").unwrap()), "size=1024,mode=700");
        for (text, says) in [
            ("/x:rbind", "option `rbind` is not supported"),
            ("/x:size=half", "`half`"),
            ("/x:mode=8", "`8`"),
        ] {
            let refused = parse(text).unwrap_err().to_string();
            assert!(refused.contains(says), "{text}: {refused}");
        }
    }
}
