//! Platforms of nodes and images, matched by containerd's rules.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Reports that nothing on offer runs on this node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{image} has no variant for {wanted} (available: {}): build it for this platform or schedule it on a matching node",
    list(offered)
)]
pub struct PlatformError {
    /// The image, in words.
    pub image: String,
    /// This node's platform.
    pub wanted: Platform,
    /// What the image has.
    pub offered: Vec<Platform>,
}

fn list(platforms: &[Platform]) -> String {
    if platforms.is_empty() {
        return "none".to_owned();
    }
    let names: Vec<String> = platforms.iter().map(Platform::to_string).collect();
    names.join(", ")
}

/// Names an operating system and processor in Go's words, as images do; written `linux/arm/v7`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Platform {
    /// The operating system, such as `linux`.
    #[serde(default)]
    pub os: String,
    /// The processor architecture, such as `amd64`.
    #[serde(default)]
    pub architecture: String,
    /// The version of the architecture, such as `v7`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub variant: Option<String>,
}

impl Platform {
    /// Returns the platform that this program was built for.
    pub fn of_this_node() -> Self {
        Self::from_rust(std::env::consts::OS, std::env::consts::ARCH, cfg!(target_endian = "little"))
    }

    /// Returns the platform of this node with the highest variant that its CPU supports.
    pub(crate) fn of_this_cpu() -> Self {
        let node = Self::of_this_node();
        Self { variant: cpu_variant().map(str::to_owned).or(node.variant), ..node }
    }

    /// Returns the canonical form: lowercase, with aliases such as `x86_64` resolved. The default OS is Linux.
    pub fn normalized(&self) -> Self {
        let os = if self.os.is_empty() { "linux".to_owned() } else { self.os.to_ascii_lowercase() };
        let architecture = self.architecture.to_ascii_lowercase();
        let variant = self.variant.as_deref().unwrap_or_default().to_ascii_lowercase();
        let (architecture, variant) = match architecture.as_str() {
            "i386" => ("386", ""),
            "x86_64" | "x86-64" => ("amd64", variant.as_str()),
            "aarch64" => ("arm64", variant.as_str()),
            "armhf" => ("arm", "v7"),
            "armel" => ("arm", "v6"),
            other => (other, variant.as_str()),
        };
        let variant = (!variant.is_empty()).then(|| variant.to_owned());
        Self { os, architecture: architecture.to_owned(), variant }
    }

    /// Translates Rust's names for a target into Go's.
    fn from_rust(os: &str, arch: &str, little_endian: bool) -> Self {
        let (architecture, variant) = match arch {
            "x86_64" => ("amd64", None),
            "x86" => ("386", None),
            "aarch64" => ("arm64", Some("v8")),
            "arm" => ("arm", Some("v7")),
            "powerpc64" if little_endian => ("ppc64le", None),
            "powerpc64" => ("ppc64", None),
            "loongarch64" => ("loong64", None),
            other => (other, None),
        };
        Self { os: os.to_owned(), architecture: architecture.to_owned(), variant: variant.map(str::to_owned) }
    }

    /// Says whether this is a platform at all; attestations in an index are marked `unknown/unknown`.
    pub(crate) fn is_known(&self) -> bool {
        self.os != "unknown" && self.architecture != "unknown"
    }

    /// Ranks how well a node of this platform runs `offered`; `None` if it does not.
    fn rank(&self, offered: &Platform) -> Option<Rank> {
        let (node, offered) = (self.normalized(), offered.normalized());
        if node.os != offered.os {
            return None;
        }
        let version = offered.version()?;
        let (is_native, highest) = match (node.architecture.as_str(), offered.architecture.as_str()) {
            (own, other) if own == other => (true, node.version()?),
            ("amd64", "386") => (false, (0, 0)),
            ("arm64", "arm") => (false, (8, 0)),
            _ => return None,
        };
        (version <= highest).then_some((is_native, version))
    }

    /// Returns the major and minor version of a normalized platform's variant, or the architecture's default.
    fn version(&self) -> Option<(u8, u8)> {
        match (self.architecture.as_str(), self.variant.as_deref()) {
            ("amd64", None) => Some((1, 0)),
            ("arm64", None) => Some((8, 0)),
            ("arm", None) => Some((7, 0)),
            (_, None) => Some((0, 0)),
            (_, Some(variant)) => {
                let digits = variant.strip_prefix('v').unwrap_or(variant);
                let (major, minor) = digits.split_once('.').unwrap_or((digits, "0"));
                major.parse().ok().zip(minor.parse().ok())
            }
        }
    }
}

/// Whether the architecture is the node's own, and the version of the variant. Higher is better.
type Rank = (bool, (u8, u8));

/// Returns the microarchitecture level of the CPU, as defined by the x86-64 psABI.
#[cfg(target_arch = "x86_64")]
fn cpu_variant() -> Option<&'static str> {
    macro_rules! has {
        ($($feature:tt),+) => { $(std::arch::is_x86_feature_detected!($feature))&&+ };
    }
    let levels = [
        ("v2", has!("cmpxchg16b", "popcnt", "sse3", "ssse3", "sse4.1", "sse4.2")),
        ("v3", has!("avx", "avx2", "bmi1", "bmi2", "f16c", "fma", "lzcnt", "movbe", "xsave")),
        ("v4", has!("avx512f", "avx512bw", "avx512cd", "avx512dq", "avx512vl")),
    ];
    levels.into_iter().take_while(|(_, is_supported)| *is_supported).last().map(|(level, _)| level)
}

#[cfg(not(target_arch = "x86_64"))]
fn cpu_variant() -> Option<&'static str> {
    None
}

impl fmt::Display for Platform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.os, self.architecture)?;
        match self.variant.as_deref() {
            None | Some("") => Ok(()),
            Some(variant) => write!(f, "/{variant}"),
        }
    }
}

/// Picks what suits `node` best; of equals the first.
pub(crate) fn choose<T>(
    node: &Platform,
    image: impl fmt::Display,
    offers: impl IntoIterator<Item = (Platform, T)>,
) -> Result<T, PlatformError> {
    let mut best: Option<(Rank, T)> = None;
    let mut offered = Vec::new();
    for (platform, offer) in offers {
        if let Some(rank) = node.rank(&platform)
            && best.as_ref().is_none_or(|(known, _)| rank > *known)
        {
            best = Some((rank, offer));
        }
        if platform.is_known() {
            offered.push(platform);
        }
    }
    match best {
        Some((_, offer)) => Ok(offer),
        None => Err(PlatformError { image: image.to_string(), wanted: node.clone(), offered }),
    }
}

/// Checks the platform in an image's config, and returns whether the node runs it natively.
///
/// As in Docker, only another OS is an error. Cross-builds often record the builder's architecture, and the node may
/// have an emulator.
pub(crate) fn check(
    node: &Platform,
    image: impl fmt::Display,
    stated: &Platform,
) -> Result<bool, PlatformError> {
    if stated.normalized().os != node.os {
        return Err(PlatformError {
            image: image.to_string(),
            wanted: node.clone(),
            offered: vec![stated.clone()],
        });
    }
    Ok(stated.architecture.is_empty() || node.rank(stated).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn platform(text: &str) -> Platform {
        let mut parts = text.split('/').map(str::to_owned);
        let mut next = || parts.next().unwrap_or_default();
        let (os, architecture, variant) = (next(), next(), Some(next()).filter(|v| !v.is_empty()));
        Platform { os, architecture, variant }
    }

    fn chosen<'a>(node: &str, offered: &[&'a str]) -> Option<&'a str> {
        let offers = offered.iter().map(|text| (platform(text), *text));
        choose(&platform(node), "x", offers).ok()
    }

    #[test]
    fn the_nearest_variant_that_runs_is_chosen() {
        assert_eq!(chosen("linux/amd64", &["linux/arm64/v8", "linux/amd64"]), Some("linux/amd64"));
        assert_eq!(chosen("linux/arm64/v8", &["linux/arm64"]), Some("linux/arm64"));
        assert_eq!(chosen("linux/arm/v7", &["linux/arm/v5", "linux/arm/v6"]), Some("linux/arm/v6"));
        assert_eq!(chosen("linux/arm/v6", &["linux/arm/v7"]), None);
        assert_eq!(chosen("linux/amd64", &["linux/amd64/v3", "linux/amd64/v1"]), Some("linux/amd64/v1"));
        assert_eq!(chosen("linux/amd64", &["windows/amd64"]), None);
    }

    #[test]
    fn amd64_levels_up_to_that_of_the_cpu_match() {
        let levels = ["linux/386", "linux/amd64", "linux/amd64/v2", "linux/amd64/v4"];
        assert_eq!(chosen("linux/amd64", &levels), Some("linux/amd64"));
        assert_eq!(chosen("linux/amd64/v3", &levels), Some("linux/amd64/v2"));
        assert_eq!(chosen("linux/amd64/v4", &levels), Some("linux/amd64/v4"));
        assert_eq!(chosen("linux/amd64/v2", &["linux/amd64/v3"]), None);
        assert!(Platform::of_this_cpu().rank(&Platform::of_this_node()).is_some());
    }

    #[test]
    fn a_64_bit_node_falls_back_to_32_bit_images() {
        assert_eq!(chosen("linux/amd64/v3", &["linux/arm/v7", "linux/386"]), Some("linux/386"));
        assert_eq!(chosen("linux/arm64/v8", &["linux/arm/v6", "linux/arm", "linux/386"]), Some("linux/arm"));
        assert_eq!(chosen("linux/arm64/v8", &["linux/arm/v8", "linux/arm64"]), Some("linux/arm64"));
        assert_eq!(chosen("linux/386", &["linux/amd64"]), None);
        assert_eq!(chosen("linux/arm/v7", &["linux/arm64"]), None);
    }

    #[test]
    fn aliases_match() {
        for (node, aliases) in [
            ("linux/amd64", ["linux/x86_64", "Linux/X86-64", "/amd64", "linux/i386"]),
            ("linux/arm64/v8", ["linux/aarch64", "linux/arm64/8", "linux/arm64/v8.0", "linux/armhf"]),
            ("linux/arm/v6", ["linux/armel", "linux/arm/6", "linux/arm/5", "linux/ARM/V6"]),
        ] {
            for alias in aliases {
                assert_eq!(chosen(node, &[alias]), Some(alias));
            }
        }
    }

    #[test]
    fn a_config_may_name_another_architecture_but_no_other_os() {
        let checked = |stated| check(&platform("linux/amd64"), "app:1", &platform(stated)).ok();
        assert_eq!(["", "linux", "linux/x86_64"].map(checked), [Some(true); 3]);
        assert_eq!(["linux/arm64", "linux/amd64/v4"].map(checked), [Some(false); 2]);
        assert_eq!(checked("windows/amd64"), None);
    }

    #[test]
    fn a_missing_platform_is_answered_with_what_there_is() {
        let offers = ["linux/arm64/v8", "unknown/unknown", "windows/amd64"].map(|text| (platform(text), ()));
        let error = choose(&platform("linux/amd64"), "app:1", offers).unwrap_err();
        assert_eq!(
            error.to_string(),
            "app:1 has no variant for linux/amd64 (available: linux/arm64/v8, windows/amd64): \
             build it for this platform or schedule it on a matching node"
        );
    }

    #[test]
    fn rusts_names_are_translated() {
        for (arch, expected) in [
            ("x86_64", "linux/amd64"),
            ("aarch64", "linux/arm64/v8"),
            ("arm", "linux/arm/v7"),
            ("riscv64", "linux/riscv64"),
            ("powerpc64", "linux/ppc64le"),
        ] {
            assert_eq!(Platform::from_rust("linux", arch, true).to_string(), expected);
        }
    }
}
