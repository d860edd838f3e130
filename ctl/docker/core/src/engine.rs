//! What `/version` says of the program that answers.

use crate::version::ApiVersion;
use serde::Serialize;
use std::collections::BTreeMap;

/// The name by which clients know an engine among the components.
const ENGINE: &str = "Engine";

/// The release of Docker Engine that introduced the newest supported API version.
const DOCKER_RELEASE: &str = "29.0.0";

/// Returns the version that Docker's clients compare with their minimum, followed by Shoal's own as build metadata.
pub fn engine_version(own: &str) -> String {
    format!("{DOCKER_RELEASE}+shoal.{own}")
}

/// The answer to `/version`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct EngineVersion {
    platform: Platform,
    components: Vec<Component>,
    version: String,
    api_version: String,
    #[serde(rename = "MinAPIVersion")]
    min_api_version: String,
    git_commit: &'static str,
    go_version: &'static str,
    os: &'static str,
    arch: &'static str,
    kernel_version: String,
    build_time: &'static str,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Platform {
    name: &'static str,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Component {
    name: &'static str,
    version: String,
    details: BTreeMap<&'static str, String>,
}

impl EngineVersion {
    /// Describes the program of this version on a machine with this kernel.
    pub fn new(version: &str, kernel_version: &str) -> Self {
        let [newest, min] = [ApiVersion::NEWEST, ApiVersion::MIN].map(|version| version.to_string());
        let (arch, os) = (go_arch(std::env::consts::ARCH), "linux");
        let details = [
            ("ApiVersion", newest.as_str()),
            ("MinAPIVersion", &min),
            ("Os", os),
            ("Arch", arch),
            ("KernelVersion", kernel_version),
            ("Experimental", "false"),
        ];
        let details = details.into_iter().map(|(name, value)| (name, value.to_owned())).collect();
        EngineVersion {
            platform: Platform { name: "Shoal" },
            components: vec![
                Component { name: ENGINE, version: engine_version(version), details },
                Component { name: "Shoal", version: version.to_owned(), details: BTreeMap::new() },
            ],
            version: engine_version(version),
            api_version: newest,
            min_api_version: min,
            git_commit: "",
            go_version: "",
            os,
            arch,
            kernel_version: kernel_version.to_owned(),
            build_time: "",
        }
    }
}

/// Whether `OS[/ARCH[/VARIANT]]` is what this machine is.
pub fn is_own_platform(platform: &str) -> bool {
    let mut parts = platform.split('/');
    let own = std::env::consts::ARCH;
    parts.next() == Some("linux") && parts.next().is_none_or(|arch| [own, go_arch(own)].contains(&arch))
}

/// The name of an architecture in images and in docker's API.
pub(crate) fn go_arch(arch: &'static str) -> &'static str {
    match arch {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        "x86" => "386",
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_this_machines_platform_is_its_own() {
        let own = format!("linux/{}/v8", go_arch(std::env::consts::ARCH));
        assert!(is_own_platform("linux") && is_own_platform(&own));
        assert!(!is_own_platform("windows/amd64") && !is_own_platform("linux/s390x"));
    }
}
