//! Platforms, normalized as containerd does, and the build arguments that describe them.

use super::variables::Variables;
use crate::diagnostic::quote;
use serde_json::{Map, Value};
use std::fmt;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Platform {
    pub os: String,
    pub architecture: String,
    /// Empty for the architecture's default.
    pub variant: String,
}

impl Platform {
    /// Parses `OS/ARCH[/VARIANT]`, `ARCH`, or `OS` with the architecture of `default`.
    pub(super) fn parse(text: &str, default: &Platform) -> Result<Self, String> {
        const ARCHITECTURES: &[&str] = &[
            "386", "aarch64", "amd64", "arm", "arm64", "armel", "armhf", "i386", "loong64", "mips64le",
            "ppc64le", "riscv64", "s390x", "x86-64", "x86_64",
        ];
        let lower = text.to_ascii_lowercase();
        let parts: Vec<&str> = lower.splitn(4, '/').collect();
        let is_word = |part: &&str| {
            (1..=32).contains(&part.len())
                && part.chars().all(|c| c.is_ascii_alphanumeric() || "_-.".contains(c))
        };
        let is_valid = parts.iter().all(is_word);
        match parts[..] {
            ["linux"] => Ok(Self::new("linux", &default.architecture, &default.variant)),
            [architecture] if ARCHITECTURES.contains(&architecture) => {
                Ok(Self::new("linux", architecture, ""))
            }
            [os, architecture] if is_valid => Ok(Self::new(os, architecture, "")),
            [os, architecture, variant] if is_valid => Ok(Self::new(os, architecture, variant)),
            _ => Err(format!("invalid platform {}: use OS/ARCH[/VARIANT], such as linux/amd64", quote(text))),
        }
    }

    /// Returns the platform in an image's config, if it has one.
    pub(super) fn of_image(image: &Map<String, Value>) -> Option<Self> {
        let field = |name: &str| image.get(name).and_then(Value::as_str).filter(|text| !text.is_empty());
        Some(Self::new(field("os")?, field("architecture")?, field("variant").unwrap_or_default()))
    }

    fn new(os: &str, architecture: &str, variant: &str) -> Self {
        let (architecture, variant) = match (architecture, variant) {
            ("i386", _) => ("386", ""),
            ("amd64" | "x86_64" | "x86-64", "v1") => ("amd64", ""),
            ("x86_64" | "x86-64", variant) => ("amd64", variant),
            ("arm64" | "aarch64", "8" | "v8") => ("arm64", ""),
            ("aarch64", variant) => ("arm64", variant),
            ("armhf", _) | ("arm", "" | "7") => ("arm", "v7"),
            ("armel", _) | ("arm", "6") => ("arm", "v6"),
            ("arm", "5") => ("arm", "v5"),
            other => other,
        };
        Self { os: os.into(), architecture: architecture.into(), variant: variant.into() }
    }

    pub(super) fn differs_only_in_variant(&self, other: &Self) -> bool {
        self.os == other.os && self.architecture == other.architecture
    }

    /// Defines the arguments that start with `BUILD` or `TARGET`.
    pub(super) fn define(&self, prefix: &str, variables: &mut Variables) {
        variables.set(&format!("{prefix}PLATFORM"), &self.to_string());
        variables.set(&format!("{prefix}OS"), &self.os);
        variables.set(&format!("{prefix}OSVERSION"), "");
        variables.set(&format!("{prefix}ARCH"), &self.architecture);
        variables.set(&format!("{prefix}VARIANT"), &self.variant);
    }
}

impl fmt::Display for Platform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.variant.is_empty() { "" } else { "/" };
        write!(f, "{}/{}{separator}{}", self.os, self.architecture, self.variant)
    }
}
