//! Platforms: the operating systems and architectures that an image is made for.

use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// Where an image runs, in the words of images (`linux/amd64`).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Platform {
    /// The operating system.
    pub os: String,
    /// The architecture; `None` is any.
    pub arch: Option<String>,
}

/// Says why a text names no platform.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PlatformError {
    /// Not of the form `OS[/ARCH]`.
    #[error("invalid platform `{0}`: use OS or OS/ARCH, such as linux/amd64")]
    Malformed(String),
    /// Nodes say nothing that it could be compared with.
    #[error("cannot select the variant of `{0}`, because nodes do not report one: remove the variant")]
    Variant(String),
}

impl Platform {
    /// Whether a node of that operating system and architecture is one.
    #[must_use]
    pub fn fits(&self, os: &str, arch: &str) -> bool {
        self.os == os && self.arch.as_deref().is_none_or(|wanted| wanted == arch)
    }
}

impl fmt::Display for Platform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.arch {
            Some(arch) => write!(f, "{}/{arch}", self.os),
            None => f.write_str(&self.os),
        }
    }
}

impl FromStr for Platform {
    type Err = PlatformError;

    fn from_str(text: &str) -> Result<Self, PlatformError> {
        let is_word = |part: &str| {
            !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
        };
        let lower = text.to_ascii_lowercase();
        let parts: Vec<&str> = lower.split('/').collect();
        if parts.len() > 3 || !parts.iter().all(|part| is_word(part)) {
            return Err(PlatformError::Malformed(text.to_owned()));
        }
        let arch = parts.get(1).map(|arch| match *arch {
            "x86_64" => "amd64",
            "aarch64" => "arm64",
            arch => arch,
        });
        // The one variant that there is of that architecture.
        if parts.get(2).is_some_and(|variant| (arch, *variant) != (Some("arm64"), "v8")) {
            return Err(PlatformError::Variant(text.to_owned()));
        }
        Ok(Platform { os: parts[0].to_owned(), arch: arch.map(str::to_owned) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_platform_reads_as_people_write_it() {
        let read = |text: &str| text.parse::<Platform>().map(|platform| platform.to_string());
        assert_eq!(read("linux").unwrap(), "linux");
        assert_eq!(read("Linux/x86_64").unwrap(), "linux/amd64");
        assert_eq!(read("linux/arm64/v8").unwrap(), "linux/arm64");
        assert!(
            read("linux/arm/v7")
                .unwrap_err()
                .to_string()
                .starts_with("cannot select the variant of `linux/arm/v7`")
        );
        for bad in ["", "/", "linux/", "/amd64", "linux/amd64/v1/x", "linux amd64"] {
            assert_eq!(read(bad), Err(PlatformError::Malformed(bad.into())));
        }
    }

    #[test]
    fn a_node_fits_whose_system_and_architecture_are_asked_for() {
        let fits = |text: &str| text.parse::<Platform>().unwrap().fits("linux", "amd64");
        assert_eq!(
            ["linux", "linux/amd64", "linux/arm64", "windows/amd64"].map(fits),
            [true, true, false, false]
        );
    }
}
