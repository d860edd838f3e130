//! Parser for the options of Compose's `tmpfs` and Docker's `--tmpfs`, such as `size=64m,mode=700`.

/// What is said of it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TmpfsOptions<'a> {
    /// How much it may hold, as it is written.
    pub size: Option<&'a str>,
    /// Its permissions.
    pub mode: Option<u32>,
    /// Whether it can't be written to.
    pub read_only: bool,
    /// Names of the remaining options; [`mount_options`] returns them with their values.
    pub others: Vec<&'a str>,
}

/// Says what is no mode.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a mode: expected octal digits, such as 1777")]
pub struct ModeError(String);

impl<'a> TmpfsOptions<'a> {
    /// Reads what stands behind the colon.
    pub fn read(text: &'a str) -> Result<Self, ModeError> {
        let mut options = Self::default();
        for option in text.split(',').filter(|option| !option.is_empty()) {
            let (name, value) = option.split_once('=').unwrap_or((option, ""));
            match name {
                "size" => options.size = Some(value),
                "mode" => {
                    let mode = u32::from_str_radix(value, 8);
                    options.mode = Some(mode.map_err(|_| ModeError(value.chars().take(40).collect()))?);
                }
                "ro" => options.read_only = true,
                "rw" => options.read_only = false,
                // So is every one.
                "noexec" | "nosuid" | "nodev" => {}
                other => options.others.push(other),
            }
        }
        Ok(options)
    }
}

/// Returns the options that belong in [`TmpfsMountOptions`](crate::model::TmpfsMountOptions): all except `ro`, `rw`, the
/// mode and a size in bytes.
pub fn mount_options(text: &str) -> impl Iterator<Item = &str> {
    let percentage =
        text.rsplit(',').find(|option| option.starts_with("size=")).filter(|size| size.ends_with('%'));
    let is_other =
        |option: &&str| !matches!(option.split('=').next(), Some("" | "size" | "mode" | "ro" | "rw"));
    text.split(',').filter(is_other).chain(percentage)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_it_can_not_have_is_named() {
        let read = TmpfsOptions::read("rw,noexec,size=64m,mode=0700,uid=5").unwrap();
        let expected =
            TmpfsOptions { size: Some("64m"), mode: Some(0o700), read_only: false, others: vec!["uid"] };
        assert_eq!(read, expected);
        assert_eq!(TmpfsOptions::read(""), Ok(TmpfsOptions::default()));
        let refused = TmpfsOptions::read("mode=9").unwrap_err().to_string();
        assert!(refused.starts_with("`9` is not a mode"), "{refused}");
    }
}
