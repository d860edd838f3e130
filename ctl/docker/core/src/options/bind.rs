//! `[SOURCE:]TARGET[:OPTIONS]`, the short form of a mount that `docker run -v` and its API take.

use proto::wire::{
    Mount,
    mount::{BindOptions, Kind, VolumeOptions},
};

/// Why a text is no mount.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BindError {
    /// It has too many or empty parts.
    #[error("`{0}` is not [SOURCE:]TARGET[:OPTIONS], such as data:/var/lib/data or /etc/app:/etc/app:ro")]
    Form(String),
    /// No such option.
    #[error("unknown mount option `{0}`: use ro, rw, nocopy, or a propagation mode such as rshared")]
    Option(String),
}

/// Reads it. A source that begins with a slash is a path of the node, made if it is missing; any other is a volume's name.
pub fn parse(text: &str) -> Result<Mount, BindError> {
    let form = || BindError::Form(text.chars().take(100).collect());
    let (source, target, options) = match text.split(':').collect::<Vec<_>>()[..] {
        [target] => ("", target, ""),
        [source, target] if !source.is_empty() => (source, target, ""),
        [source, target, options] if !source.is_empty() => (source, target, options),
        _ => return Err(form()),
    };
    if target.is_empty() {
        return Err(form());
    }
    let kind = if source.starts_with('/') { Kind::Bind } else { Kind::Volume };
    let mut bind = BindOptions { create_source: true, ..Default::default() };
    let mut volume = VolumeOptions::default();
    let mut read_only = false;
    for option in options.split(',').filter(|option| !option.is_empty()) {
        match (option, kind) {
            ("ro", _) => read_only = true,
            // What SELinux and Docker Desktop are told means nothing here.
            ("rw" | "z" | "Z" | "cached" | "delegated" | "consistent", _) => {}
            ("nocopy", Kind::Volume) => volume.no_copy = true,
            ("private" | "rprivate" | "shared" | "rshared" | "slave" | "rslave", Kind::Bind) => {
                option.clone_into(&mut bind.propagation);
            }
            _ => return Err(BindError::Option(option.to_owned())),
        }
    }
    Ok(Mount {
        kind: kind.into(),
        source: source.to_owned(),
        target: target.to_owned(),
        read_only,
        bind: (kind == Kind::Bind).then_some(bind),
        volume: volume.no_copy.then_some(volume),
        ..Default::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_mounted_and_a_name_is_a_volume() {
        let path = parse("/srv:/data:ro,rshared").unwrap();
        assert_eq!((path.kind(), path.read_only), (Kind::Bind, true));
        assert_eq!(path.bind.unwrap().propagation, "rshared");
        let volume = parse("db:/data:nocopy").unwrap();
        assert_eq!((volume.kind(), volume.source.as_str()), (Kind::Volume, "db"));
        assert!(volume.volume.unwrap().no_copy);
        assert_eq!(
            (parse("/data").unwrap().kind(), parse("/data").unwrap().source),
            (Kind::Volume, String::new())
        );
    }

    #[test]
    fn what_is_no_mount_is_refused() {
        for text in ["", ":/data", "a:", "a:b:c:d"] {
            assert!(matches!(parse(text), Err(BindError::Form(_))), "{text}");
        }
        for text in ["a:/b:nothing", "a:/b:rshared", "/a:/b:nocopy"] {
            assert!(matches!(parse(text), Err(BindError::Option(_))), "{text}");
        }
    }
}
