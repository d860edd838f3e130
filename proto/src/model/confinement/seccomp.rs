//! A service's own profile of system calls, in docker's JSON format.

use serde::{Deserialize, Deserializer, Serialize};
use std::{fmt, str::FromStr};

/// The largest profile in bytes: it is sent along with every task. Docker's own has 13 KiB.
pub const PROFILE_BYTES_MAX: usize = 64 << 10;

/// Which system calls may be made.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SeccompProfile {
    /// What becomes of calls that no rule is about.
    pub default_action: Action,
    /// The error number that they fail with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_errno_ret: Option<u32>,
    /// Kinds of programs that are let run at all, beside the node's own.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    pub architectures: Vec<Architecture>,
    /// The same for each kind of node.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    pub arch_map: Vec<NodeArchitecture>,
    /// What is decided call by call.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    pub syscalls: Vec<Rule>,
}

/// Kinds of programs that a kind of node runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeArchitecture {
    /// The node's.
    pub architecture: Architecture,
    /// Others that it runs too.
    #[serde(default, deserialize_with = "or_default")]
    pub sub_architectures: Vec<Architecture>,
}

/// What becomes of some calls.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Rule {
    /// The calls.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<String>,
    /// One call, as older profiles have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// What becomes of them.
    pub action: Action,
    /// The error number that they fail with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub errno_ret: Option<u32>,
    /// What their arguments must be, all of it.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    pub args: Vec<Argument>,
    /// Where the rule counts.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Condition::is_empty")]
    pub includes: Condition,
    /// Where it does not.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Condition::is_empty")]
    pub excludes: Condition,
}

/// What an argument of a call must be.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Argument {
    /// Which one, from 0.
    pub index: u32,
    /// What it is compared with.
    pub value: u64,
    /// What is left of it under the mask, for [`Operator::ScmpCmpMaskedEq`].
    #[serde(default)]
    pub value_two: u64,
    /// How.
    pub op: Operator,
}

/// Where a rule counts, or does not.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Condition {
    /// Kinds of nodes, such as `amd64`.
    #[serde(deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    pub arches: Vec<String>,
    /// Capabilities, such as `CAP_SYS_ADMIN`.
    #[serde(deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    pub caps: Vec<String>,
    /// The oldest kernel, such as `4.8`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_kernel: Option<String>,
}

impl Condition {
    fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The oldest kernel as numbers; `None` if none is named.
    pub fn min_kernel(&self) -> Option<(u32, u32)> {
        let (major, minor) = self.min_kernel.as_deref()?.split_once('.')?;
        Some((major.parse().ok()?, minor.parse().ok()?))
    }
}

/// What becomes of a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[expect(missing_docs, reason = "the names are libseccomp's, see seccomp_rule_add(3)")]
pub enum Action {
    ScmpActKill,
    ScmpActKillProcess,
    ScmpActKillThread,
    ScmpActTrap,
    ScmpActErrno,
    ScmpActTrace,
    ScmpActAllow,
    ScmpActLog,
}

/// How an argument is compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[expect(missing_docs, reason = "the names are libseccomp's, see seccomp_rule_add(3)")]
pub enum Operator {
    ScmpCmpNe,
    ScmpCmpLt,
    ScmpCmpLe,
    ScmpCmpEq,
    ScmpCmpGe,
    ScmpCmpGt,
    ScmpCmpMaskedEq,
}

/// What a program is made for, as libseccomp calls it: `SCMP_ARCH_X86_64`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct Architecture(String);

/// Their names, without `SCMP_ARCH_`.
pub const ARCHITECTURES: [&str; 18] = [
    "X86",
    "X86_64",
    "X32",
    "ARM",
    "AARCH64",
    "MIPS",
    "MIPS64",
    "MIPS64N32",
    "MIPSEL",
    "MIPSEL64",
    "MIPSEL64N32",
    "PPC",
    "PPC64",
    "PPC64LE",
    "S390",
    "S390X",
    "RISCV64",
    "LOONGARCH64",
];

impl TryFrom<String> for Architecture {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        match name.strip_prefix("SCMP_ARCH_").is_some_and(|rest| ARCHITECTURES.contains(&rest)) {
            true => Ok(Self(name)),
            false => Err(format!("unknown architecture `{name}`: use one such as SCMP_ARCH_X86_64")),
        }
    }
}

impl Architecture {
    /// Its name.
    pub fn name(&self) -> &str {
        &self.0
    }
}

/// Says why a text is no profile.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SeccompError {
    /// Too large.
    #[error("the profile has {0} bytes: must be at most {max} KiB", max = PROFILE_BYTES_MAX >> 10)]
    TooLarge(usize),
    /// Not a profile's JSON.
    #[error("`{shown}` is not a profile in Docker's JSON format: {cause}")]
    Form {
        /// How it begins.
        shown: String,
        /// What is wrong.
        cause: String,
    },
    /// What it says makes no sense.
    #[error("the profile is not valid: {0}")]
    Invalid(String),
}

impl SeccompProfile {
    fn check(&self) -> Result<(), String> {
        if !self.architectures.is_empty() && !self.arch_map.is_empty() {
            return Err("architectures conflicts with archMap: remove one of them".into());
        }
        for rule in &self.syscalls {
            if rule.names.is_empty() == rule.name.is_none() {
                return Err("each rule requires either `names` or `name`".into());
            }
            if let Some(argument) = rule.args.iter().find(|argument| argument.index > 5) {
                return Err(format!("invalid syscall argument index {}: must be 0 to 5", argument.index));
            }
            for condition in [&rule.includes, &rule.excludes] {
                if let (Some(version), None) = (&condition.min_kernel, condition.min_kernel()) {
                    return Err(format!("invalid minKernel `{version}`: expected a version such as 4.8"));
                }
            }
        }
        Ok(())
    }
}

impl FromStr for SeccompProfile {
    type Err = SeccompError;

    fn from_str(text: &str) -> Result<Self, SeccompError> {
        if text.len() > PROFILE_BYTES_MAX {
            return Err(SeccompError::TooLarge(text.len()));
        }
        let read: Self = serde_json::from_str(text).map_err(|error| SeccompError::Form {
            shown: text.chars().take(30).flat_map(char::escape_debug).collect(),
            cause: error.to_string(),
        })?;
        read.check().map_err(SeccompError::Invalid)?;
        Ok(read)
    }
}

impl fmt::Display for SeccompProfile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&serde_json::to_string(self).map_err(|_| fmt::Error)?)
    }
}

/// Docker's profiles have `null` where there is nothing.
fn or_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(from: D) -> Result<T, D::Error> {
    Option::<T>::deserialize(from).map(Option::unwrap_or_default)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_profile_in_dockers_format_is_read_and_written() {
        let text = r#"{"defaultAction": "SCMP_ACT_ERRNO", "defaultErrnoRet": 1,
            "archMap": [{"architecture": "SCMP_ARCH_X86_64", "subArchitectures": ["SCMP_ARCH_X86"]}],
            "syscalls": [
                {"names": ["read", "write"], "action": "SCMP_ACT_ALLOW", "args": null, "comment": "", "includes": {}},
                {"name": "clone", "action": "SCMP_ACT_ALLOW", "excludes": {"caps": ["CAP_SYS_ADMIN"], "minKernel": "4.8"},
                 "args": [{"index": 0, "value": 2114060288, "valueTwo": 0, "op": "SCMP_CMP_MASKED_EQ"}]}]}"#;
        let profile: SeccompProfile = text.parse().unwrap();
        assert_eq!(profile.syscalls[1].excludes.min_kernel(), Some((4, 8)));
        assert_eq!(profile.to_string().parse(), Ok(profile));
    }

    #[test]
    fn what_is_wrong_with_a_profile_is_said() {
        let rule = |rule: &str| format!(r#"{{"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [{rule}]}}"#);
        for (text, says) in [
            ("no JSON".to_owned(), "`no JSON` is not a profile in Docker's JSON format"),
            (r#"{"defaultAction": "SCMP_ACT_NOTIFY"}"#.into(), "unknown variant `SCMP_ACT_NOTIFY`"),
            (
                r#"{"defaultAction": "SCMP_ACT_ALLOW", "architectures": ["x"]}"#.into(),
                "unknown architecture `x`",
            ),
            (rule(r#"{"action": "SCMP_ACT_ERRNO"}"#), "either `names` or `name`"),
            (
                rule(r#"{"name": "a", "action": "SCMP_ACT_LOG", "includes": {"minKernel": "new"}}"#),
                "invalid minKernel `new`",
            ),
            (
                rule(
                    r#"{"name": "a", "action": "SCMP_ACT_LOG", "args": [{"index": 6, "value": 1, "op": "SCMP_CMP_EQ"}]}"#,
                ),
                "invalid syscall argument index 6",
            ),
            (" ".repeat(PROFILE_BYTES_MAX + 1), "at most 64 KiB"),
        ] {
            let refused = text.parse::<SeccompProfile>().unwrap_err().to_string();
            assert!(refused.contains(says), "{refused}");
        }
    }
}
