//! `--mount type=bind|volume|tmpfs,source=...,target=...`, with all of docker's options.

use super::{bytes, csv};
use proto::{
    model::{self, mount::MountError, mount_options::Recursion},
    wire::{
        self,
        mount::{BindOptions, Kind, VolumeOptions},
    },
};

/// Says why a mount can't be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MountTextError {
    /// A quote is out of place.
    #[error("`{0}` has an unterminated or misplaced quote")]
    Quotes(String),
    /// No such option.
    #[error(
        "unknown mount option `{0}`: expected type, source, target, readonly, consistency, bind-propagation, bind-recursive, bind-create-src, bind-anywhere, volume-nocopy, volume-subpath, volume-label, volume-driver, volume-opt, tmpfs-size, tmpfs-mode or tmpfs-opt"
    )]
    Unknown(String),
    /// An option that needs a value.
    #[error("mount option `{0}` requires a value: use {0}=VALUE")]
    NoValue(String),
    /// Not true or false.
    #[error("invalid value `{value}` for mount option `{key}`: expected true or false")]
    Flag {
        /// The option.
        key: String,
        /// Its value.
        value: String,
    },
    /// A size that is none.
    #[error("tmpfs-size: {0}")]
    Size(bytes::SizeError),
    /// A mode that is none.
    #[error("invalid tmpfs-mode `{0}`: expected an octal number such as 1777")]
    Mode(String),
    /// Nothing says where it goes.
    #[error("`{0}` has no target: add target=/PATH")]
    NoTarget(String),
    /// A bind mount of nothing.
    #[error("`{0}` has no source: add source=/PATH, a path on the node")]
    NoSource(String),
    /// Parts that don't go together.
    #[error(transparent)]
    Parts(#[from] MountError),
}

/// Reads the value of `--mount`; the type is `volume` if not given.
pub fn parse(text: &str) -> Result<wire::Mount, MountTextError> {
    let shown = || text.chars().take(100).collect::<String>();
    let mut mount = wire::Mount { kind: Kind::Volume.into(), ..Default::default() };
    for field in csv::split(text).ok_or_else(|| MountTextError::Quotes(shown()))? {
        option(&field, &mut mount)?;
    }
    if mount.target.is_empty() {
        return Err(MountTextError::NoTarget(shown()));
    }
    if mount.kind() == Kind::Bind && mount.source.is_empty() {
        return Err(MountTextError::NoSource(shown()));
    }
    // By the rules that the managers apply, and without what says nothing.
    Ok((&model::Mount::try_from(mount)?).into())
}

fn option(field: &str, mount: &mut wire::Mount) -> Result<(), MountTextError> {
    let (key, value) = match field.split_once('=') {
        Some((key, value)) => (key, Some(value)),
        None => (field, None),
    };
    let needed = || value.ok_or_else(|| MountTextError::NoValue(key.to_owned()));
    match key.to_ascii_lowercase().as_str() {
        "type" => mount.kind = kind(needed()?)?.into(),
        "source" | "src" => mount.source = needed()?.to_owned(),
        "target" | "dst" | "destination" => mount.target = needed()?.to_owned(),
        "readonly" | "ro" => mount.read_only = flag(key, value)?,
        // Docker Desktop's; on Linux both sides always see the same.
        "consistency" => drop(needed()?),
        "tmpfs-size" => mount.tmpfs_size_bytes = Some(bytes::parse(needed()?).map_err(MountTextError::Size)?),
        "tmpfs-mode" => {
            let text = needed()?;
            let mode = u32::from_str_radix(text, 8).map_err(|_| MountTextError::Mode(text.to_owned()))?;
            mount.tmpfs_mode = Some(mode);
        }
        "tmpfs-opt" => mount.tmpfs_options.extend(needed()?.split(',').map(str::to_owned)),
        name if name.starts_with("bind-") => bind(name, value, mount.bind.get_or_insert_default())?,
        name if name.starts_with("volume-") => volume(name, value, mount.volume.get_or_insert_default())?,
        _ => return Err(MountTextError::Unknown(key.to_owned())),
    }
    Ok(())
}

fn bind(key: &str, value: Option<&str>, options: &mut BindOptions) -> Result<(), MountTextError> {
    let needed = || value.map(str::to_owned).ok_or_else(|| MountTextError::NoValue(key.to_owned()));
    match key {
        "bind-propagation" => options.propagation = needed()?,
        "bind-recursive" => options.recursive = needed()?,
        // Docker's older word for it.
        "bind-nonrecursive" => {
            let recursion = if flag(key, value)? { Recursion::Disabled } else { Recursion::Enabled };
            options.recursive = recursion.word().to_owned();
        }
        "bind-create-src" => options.create_source = flag(key, value)?,
        "bind-anywhere" => options.anywhere = flag(key, value)?,
        _ => return Err(MountTextError::Unknown(key.to_owned())),
    }
    Ok(())
}

fn volume(key: &str, value: Option<&str>, options: &mut VolumeOptions) -> Result<(), MountTextError> {
    let needed = || value.ok_or_else(|| MountTextError::NoValue(key.to_owned()));
    let pair = |text: &str| {
        let (name, value) = text.split_once('=').unwrap_or((text, ""));
        (name.to_owned(), value.to_owned())
    };
    match key {
        "volume-nocopy" => options.no_copy = flag(key, value)?,
        "volume-subpath" => options.subpath = needed()?.to_owned(),
        "volume-label" => options.labels.extend([pair(needed()?)]),
        "volume-opt" => options.driver_options.extend([pair(needed()?)]),
        "volume-driver" => options.driver = needed()?.to_owned(),
        _ => return Err(MountTextError::Unknown(key.to_owned())),
    }
    Ok(())
}

fn flag(key: &str, value: Option<&str>) -> Result<bool, MountTextError> {
    match value {
        None | Some("true" | "1") => Ok(true),
        Some("false" | "0") => Ok(false),
        Some(other) => Err(MountTextError::Flag { key: key.to_owned(), value: other.to_owned() }),
    }
}

fn kind(word: &str) -> Result<Kind, MountTextError> {
    match word {
        "bind" => Ok(Kind::Bind),
        "volume" => Ok(Kind::Volume),
        "tmpfs" => Ok(Kind::Tmpfs),
        _ => Err(MountError::no_kind(word).into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mounts_are_read_with_all_their_spellings() {
        let bind = parse("type=bind,src=/a,dst=/b,ro").unwrap();
        assert_eq!(
            (bind.kind(), bind.source.as_str(), bind.target.as_str(), bind.read_only),
            (Kind::Bind, "/a", "/b", true)
        );
        let volume = parse("source=data,target=/d,readonly=false").unwrap();
        assert_eq!((volume.kind(), volume.read_only), (Kind::Volume, false));
        let tmpfs = parse("type=tmpfs,destination=/t,tmpfs-size=64m,tmpfs-mode=0700").unwrap();
        assert_eq!((tmpfs.tmpfs_size_bytes, tmpfs.tmpfs_mode), (Some(64 << 20), Some(0o700)));
        let tmpfs = parse("type=tmpfs,dst=/t,tmpfs-opt=uid=5,\"tmpfs-opt=exec,nodev\"").unwrap();
        assert_eq!(tmpfs.tmpfs_options, ["exec", "uid=5"]);
    }

    #[test]
    fn what_else_is_said_of_a_mount_is_kept_unless_it_is_the_default() {
        let bind = |text: &str| parse(&format!("type=bind,src=/a,dst=/b,{text}")).unwrap().bind;
        assert_eq!(bind("consistency=cached,bind-propagation=rprivate,bind-recursive=enabled"), None);
        let options = BindOptions { propagation: "rslave".into(), create_source: true, ..Default::default() };
        assert_eq!(bind("bind-propagation=rslave,bind-create-src"), Some(options));
        assert_eq!(bind("bind-nonrecursive").unwrap().recursive, "disabled");
        assert_eq!(bind("ro,bind-recursive=writable").unwrap().recursive, "writable");

        let volume = |text: &str| parse(&format!("src=v,dst=/b,{text}")).unwrap().volume;
        assert_eq!(volume("volume-nocopy=false"), None);
        // Else it may be a plugin's.
        assert_eq!(volume("volume-driver=local").unwrap().driver, "local");
        let options = volume(
            "volume-label=a=b=c,volume-label=d,volume-subpath=x/y,volume-opt=type=nfs,volume-opt=device=:/srv,\"volume-opt=o=addr=192.0.2.1,ro\"",
        );
        let pairs = |pairs: &[(&str, &str)]| {
            pairs.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
        };
        let expected = VolumeOptions {
            no_copy: false,
            subpath: "x/y".into(),
            labels: pairs(&[("a", "b=c"), ("d", "")]),
            driver_options: pairs(&[("type", "nfs"), ("device", ":/srv"), ("o", "addr=192.0.2.1,ro")]),
            ..Default::default()
        };
        assert_eq!(options, Some(expected));
        let plugins = volume("volume-driver=netapp,volume-opt=size=1g").unwrap();
        assert_eq!((plugins.driver.as_str(), plugins.driver_options), ("netapp", pairs(&[("size", "1g")])));
    }

    #[test]
    fn a_malformed_mount_says_what_would_be_right() {
        for (bad, says) in [
            ("src=data", "add target=/PATH"),
            ("type=bind,dst=/b", "add source=/PATH"),
            ("type=bind,src=a,dst=/b", "must be an absolute path"),
            ("type=npipe,dst=/b", "named pipes are Windows-only; use bind, volume or tmpfs"),
            ("type=image,src=busybox,dst=/b", "can access only its own image"),
            ("type=cluster,src=x,dst=/b", "it requires a CSI plugin"),
            ("type=nfs,dst=/b", "use bind, volume or tmpfs"),
            ("type=tmpfs,src=x,dst=/b", "`source` is not valid for a tmpfs mount"),
            ("src=v,dst=/b,tmpfs-size=1m", "`tmpfs-size` is not valid for a volume mount"),
            ("src=v,dst=/b,tmpfs-opt=exec", "`tmpfs-opt` is not valid for a volume mount"),
            ("src=v,dst=/b,bind-propagation=shared", "`bind-...` is not valid for a volume mount"),
            ("type=bind,src=/a,dst=/b,volume-nocopy", "`volume-...` is not valid for a bind mount"),
            ("type=bind,src=/a,dst=/b,bind-propagation=up", "use rprivate, private, rslave"),
            ("type=bind,src=/a,dst=/b,bind-recursive=readonly", "add readonly"),
            ("src=v,dst=/b,volume-driver=../sshfs", "the name of a plugin installed on the nodes"),
            ("dst=/b,volume-driver=netapp", "needs a name: add source=NAME"),
            ("src=v,dst=/b,volume-subpath=../x", "must be a path within the volume"),
            ("src=v,dst=/b,volume-opt=type=nfs", "requires both volume-opt=type=TYPE and volume-opt=device"),
            ("src=v,dst=/b,volume-size=1", "unknown mount option `volume-size`"),
            ("src=v,dst", "requires a value"),
            ("src=v,dst=/b,ro=maybe", "expected true or false"),
            ("dst=/a/../b", "without `..`"),
            ("type=tmpfs,dst=/b,tmpfs-mode=9", "octal"),
        ] {
            let error = parse(bad).unwrap_err().to_string();
            assert!(error.contains(says), "{bad}: {error}");
        }
    }
}
