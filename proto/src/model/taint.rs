//! Taints of nodes, and the tolerations that services have of them, as in Kubernetes.

use super::{Timestamp, constraint::as_text};
use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr, time::Duration};

/// The longest key or value, in characters.
const PART_CHARS_MAX: usize = 253;

/// What keeps tasks away from a node, written `KEY[=VALUE]:EFFECT`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Taint {
    /// What tolerations name it by.
    pub key: String,
    /// May be empty.
    pub value: String,
    /// What it does to tasks that do not tolerate it.
    pub effect: TaintEffect,
}

/// What a taint does to tasks that do not tolerate it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TaintEffect {
    /// No new ones come.
    NoSchedule,
    /// New ones come only if no other node fits.
    PreferNoSchedule,
    /// No new ones come, and those that are there leave.
    NoExecute,
}

/// A taint that does not matter to a service, written `KEY[=VALUE][:EFFECT][,seconds=SECONDS]`, or `*` for all.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Toleration {
    /// Which taints; `None` is all.
    pub key: Option<String>,
    /// With which value; `None` is any.
    pub value: Option<String>,
    /// With which effect; `None` is any.
    pub effect: Option<TaintEffect>,
    /// How long tasks stay with one that drives them away; `None` is for ever.
    pub seconds: Option<u64>,
}

/// How long a taint that drives tasks away has been there.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaintAge {
    /// When it came.
    pub since: Timestamp,
    /// How long it has been tolerated: tasks that would stay no longer leave.
    pub tolerated: Duration,
}

/// Says why a text is neither a taint nor a toleration.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TaintError {
    /// No effect.
    #[error("taint `{0}` has no effect: expected KEY=VALUE:EFFECT or KEY:EFFECT, such as gpu=yes:NoSchedule")]
    NoEffect(String),
    /// No such effect.
    #[error("unknown taint effect `{0}`: use NoSchedule, PreferNoSchedule or NoExecute")]
    Effect(String),
    /// Empty, or with letters that are not allowed.
    #[error(
        "invalid taint key or value `{0}`: use letters, digits and `.-_/`, at most {PART_CHARS_MAX} characters"
    )]
    Part(String),
    /// Not a number of seconds.
    #[error("`{0}` is not a number of seconds, such as seconds=300")]
    Seconds(String),
    /// There is no time in which it would matter.
    #[error("`{0}`: seconds applies only to NoExecute: use KEY:NoExecute,seconds=300")]
    TimeWithoutEnd(String),
}

impl TaintEffect {
    /// All of them.
    pub const ALL: [TaintEffect; 3] =
        [TaintEffect::NoSchedule, TaintEffect::PreferNoSchedule, TaintEffect::NoExecute];

    fn name(self) -> &'static str {
        match self {
            TaintEffect::NoSchedule => "NoSchedule",
            TaintEffect::PreferNoSchedule => "PreferNoSchedule",
            TaintEffect::NoExecute => "NoExecute",
        }
    }
}

impl Toleration {
    /// Whether it is about the taint.
    pub fn covers(&self, taint: &Taint) -> bool {
        self.key.as_ref().is_none_or(|key| *key == taint.key)
            && self.value.as_ref().is_none_or(|value| *value == taint.value)
            && self.effect.is_none_or(|effect| effect == taint.effect)
    }
}

fn shown(text: &str) -> String {
    text.chars().take(100).collect()
}

fn part(text: &str) -> Result<String, TaintError> {
    let is_good = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_' | '/');
    let fits = text.len() <= PART_CHARS_MAX && text.chars().all(is_good);
    if fits { Ok(text.to_owned()) } else { Err(TaintError::Part(shown(text))) }
}

fn key(text: &str) -> Result<String, TaintError> {
    if text.is_empty() { Err(TaintError::Part(String::new())) } else { part(text) }
}

impl FromStr for TaintEffect {
    type Err = TaintError;

    fn from_str(text: &str) -> Result<Self, TaintError> {
        let known = Self::ALL.into_iter().find(|effect| effect.name().eq_ignore_ascii_case(text));
        known.ok_or_else(|| TaintError::Effect(shown(text)))
    }
}

impl FromStr for Taint {
    type Err = TaintError;

    fn from_str(text: &str) -> Result<Self, TaintError> {
        let text = text.trim();
        let (name, effect) = text.rsplit_once(':').ok_or_else(|| TaintError::NoEffect(shown(text)))?;
        let (name, value) = name.split_once('=').unwrap_or((name, ""));
        Ok(Taint { key: key(name)?, value: part(value)?, effect: effect.parse()? })
    }
}

impl FromStr for Toleration {
    type Err = TaintError;

    fn from_str(text: &str) -> Result<Self, TaintError> {
        let text = text.trim();
        let (taints, seconds) = match text.split_once(',') {
            None => (text, None),
            Some((taints, time)) => {
                let seconds = time.trim().strip_prefix("seconds=").and_then(|seconds| seconds.parse().ok());
                (taints, Some(seconds.ok_or_else(|| TaintError::Seconds(shown(time)))?))
            }
        };
        let (name, effect) = match taints.rsplit_once(':') {
            None => (taints, None),
            Some((name, effect)) => (name, Some(effect.parse()?)),
        };
        if seconds.is_some() && effect != Some(TaintEffect::NoExecute) {
            return Err(TaintError::TimeWithoutEnd(shown(text)));
        }
        let (key, value) = match name.split_once('=') {
            _ if name == "*" => (None, None),
            None => (Some(key(name)?), None),
            Some((name, value)) => (Some(key(name)?), Some(part(value)?)),
        };
        Ok(Toleration { key, value, effect, seconds })
    }
}

impl fmt::Display for TaintEffect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl fmt::Display for Taint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.key)?;
        if !self.value.is_empty() {
            write!(f, "={}", self.value)?;
        }
        write!(f, ":{}", self.effect)
    }
}

impl fmt::Display for Toleration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.key.as_deref().unwrap_or("*"))?;
        if let Some(value) = &self.value {
            write!(f, "={value}")?;
        }
        if let Some(effect) = self.effect {
            write!(f, ":{effect}")?;
        }
        match self.seconds {
            Some(seconds) => write!(f, ",seconds={seconds}"),
            None => Ok(()),
        }
    }
}

as_text!(TaintError: Taint, Toleration);

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn taints_and_tolerations_are_read_and_written_alike() {
        for text in ["gpu=yes:NoSchedule", "gpu:NoExecute", "example.com/a=b:PreferNoSchedule"] {
            assert_eq!(text.parse::<Taint>().unwrap().to_string(), text);
        }
        for text in ["*", "*:NoSchedule", "gpu", "gpu=", "gpu=yes", "gpu=yes:NoExecute,seconds=300"] {
            assert_eq!(text.parse::<Toleration>().unwrap().to_string(), text);
        }
        assert_eq!("gpu:noschedule".parse::<Taint>().unwrap().effect, TaintEffect::NoSchedule);
    }

    #[test]
    fn a_malformed_one_says_what_would_be_right() {
        for (bad, says) in [
            ("gpu", "has no effect"),
            ("gpu:No", "unknown taint effect `No`"),
            (":NoSchedule", "invalid taint key"),
            ("a b:NoSchedule", "invalid taint key or value `a b`"),
        ] {
            let error = bad.parse::<Taint>().unwrap_err().to_string();
            assert!(error.contains(says), "{bad}: {error}");
        }
        for (bad, says) in [
            ("", "invalid taint key"),
            ("*=x", "invalid taint key"),
            ("gpu:NoExecute,300", "`300` is not a number of seconds"),
            ("gpu:NoSchedule,seconds=300", "use KEY:NoExecute,seconds=300"),
            ("gpu,seconds=300", "use KEY:NoExecute,seconds=300"),
        ] {
            let error = bad.parse::<Toleration>().unwrap_err().to_string();
            assert!(error.contains(says), "{bad}: {error}");
        }
    }

    #[test]
    fn a_toleration_covers_what_it_says_and_no_more() {
        let covers = |toleration: &str, taint: &str| {
            toleration.parse::<Toleration>().unwrap().covers(&taint.parse().unwrap())
        };
        assert!(["*", "gpu", "gpu=yes", "gpu:NoSchedule"].iter().all(|it| covers(it, "gpu=yes:NoSchedule")));
        assert!(
            !["cpu", "gpu=", "gpu=no", "gpu:NoExecute"].iter().any(|it| covers(it, "gpu=yes:NoSchedule"))
        );
    }

    proptest! {
        #[test]
        fn any_text_is_survived(text: String, end in "(=[a-z]{0,2})?(:NoExecute)?(,seconds=[0-9]{1,3})?") {
            for text in [text.clone(), format!("a{end}"), format!("*{end}")] {
                if let Ok(taint) = text.parse::<Taint>() {
                    prop_assert_eq!(taint.to_string().parse(), Ok(taint));
                }
                if let Ok(toleration) = text.parse::<Toleration>() {
                    prop_assert_eq!(toleration.to_string().parse(), Ok(toleration));
                }
            }
        }
    }
}
