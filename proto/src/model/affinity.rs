//! Affinities: which services' tasks a service's are to be with, or apart from, and which nodes it prefers.

use super::{
    Constraint, Name,
    constraint::{NodeKey, PlacementError, as_text},
    name::NameError,
};
use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// The most that one affinity can weigh against others.
pub const WEIGHT_MAX: u32 = 100;

/// Something that tasks are to be near, written `TARGET[,weight=WEIGHT][,within=KEY]`. Whether they are to be near it or far
/// from it depends on where it stands.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Affinity {
    /// What it is about.
    pub to: AffinityTo,
    /// How much it weighs against others that can't all be met; `None` if it has to be met.
    pub weight: Option<u32>,
    /// Tasks are together on nodes that have the same value of this.
    pub within: NodeKey,
}

/// What an affinity is about.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum AffinityTo {
    /// Tasks of services.
    Tasks(TasksOf),
    /// Nodes with a property. Only with a weight: what has to be met is a constraint.
    Nodes(Constraint),
}

/// The services whose tasks are meant.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum TasksOf {
    /// `service==NAME`
    Service(Name),
    /// `service.labels.NAME==VALUE`
    Label(String, String),
}

/// Says why a text is no affinity.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AffinityError {
    /// About neither services nor nodes.
    #[error(
        "invalid affinity `{0}`: expected service==NAME, service.labels.NAME==VALUE, or a node constraint with a \
         weight, such as node.labels.disk==ssd,weight=50"
    )]
    Target(String),
    /// Not the name of a service.
    #[error(transparent)]
    Service(#[from] NameError),
    /// Not a property of nodes.
    #[error(transparent)]
    Nodes(#[from] PlacementError),
    /// Not a weight.
    #[error("`{0}` is not a weight: use a number from 1 to {WEIGHT_MAX}")]
    Weight(String),
    /// Said again.
    #[error("{0} is specified twice: remove one of them")]
    Twice(String),
    /// It has to be met, and is a constraint then.
    #[error(
        "node affinity `{0}` requires a weight, such as {0},weight=50; use --constraint for a hard requirement"
    )]
    Constraint(String),
    /// It makes no sense.
    #[error("`{0}`: within applies only to service affinities, not to node affinities: remove it")]
    Within(String),
}

impl FromStr for Affinity {
    type Err = AffinityError;

    fn from_str(text: &str) -> Result<Self, AffinityError> {
        let (mut target, mut weight, mut within) = (text.trim(), None, None);
        // From the end, as values may have commas themselves.
        while let Some((before, (key, value))) =
            target.rsplit_once(',').and_then(|(before, part)| Some((before, part.split_once('=')?)))
        {
            let is_first = match key.trim() {
                "weight" => weight.replace(parse_weight(value.trim())?).is_none(),
                "within" => within.replace(value.trim().parse::<NodeKey>()?).is_none(),
                _ => break,
            };
            if !is_first {
                return Err(AffinityError::Twice(key.trim().to_owned()));
            }
            target = before.trim_end();
        }
        let shown = || target.chars().take(100).collect::<String>();
        let to = match target.strip_prefix("service") {
            Some(rest) => AffinityTo::Tasks(tasks_of(rest)?.ok_or_else(|| AffinityError::Target(shown()))?),
            None if target.starts_with("node.") || target.starts_with("engine.") => {
                AffinityTo::Nodes(target.parse()?)
            }
            None => return Err(AffinityError::Target(shown())),
        };
        if matches!(to, AffinityTo::Nodes(_)) {
            if weight.is_none() {
                return Err(AffinityError::Constraint(shown()));
            }
            if within.is_some() {
                return Err(AffinityError::Within(shown()));
            }
        }
        Ok(Affinity { to, weight, within: within.unwrap_or(NodeKey::Id) })
    }
}

fn parse_weight(text: &str) -> Result<u32, AffinityError> {
    let weight = text.parse().ok().filter(|weight| (1..=WEIGHT_MAX).contains(weight));
    weight.ok_or_else(|| AffinityError::Weight(text.chars().take(100).collect()))
}

/// Reads what follows `service`; `None` if it is neither a name nor a label.
fn tasks_of(text: &str) -> Result<Option<TasksOf>, NameError> {
    let Some((key, value)) = text.split_once("==") else { return Ok(None) };
    let (key, value) = (key.trim(), value.trim());
    if key.is_empty() {
        return Ok(Some(TasksOf::Service(value.parse()?)));
    }
    let label = key.strip_prefix(".labels.").filter(|label| !label.is_empty() && !value.is_empty());
    Ok(label.map(|label| TasksOf::Label(label.to_owned(), value.to_owned())))
}

impl fmt::Display for Affinity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.to)?;
        if let Some(weight) = self.weight {
            write!(f, ",weight={weight}")?;
        }
        match &self.within {
            NodeKey::Id => Ok(()),
            within => write!(f, ",within={within}"),
        }
    }
}

impl fmt::Display for AffinityTo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AffinityTo::Tasks(TasksOf::Service(name)) => write!(f, "service=={name}"),
            AffinityTo::Tasks(TasksOf::Label(name, value)) => write!(f, "service.labels.{name}=={value}"),
            AffinityTo::Nodes(constraint) => constraint.fmt(f),
        }
    }
}

as_text!(AffinityError: Affinity);

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn an_affinity_is_read_and_written_alike() {
        for text in [
            "service==shop_db",
            "service==db,weight=50",
            "service.labels.tier==cache,within=node.labels.rack",
            "service.labels.tier==a,b,weight=1,within=engine.labels.zone",
            "node.labels.disk in (ssd,nvme),weight=100",
        ] {
            assert_eq!(text.parse::<Affinity>().unwrap().to_string(), text);
        }
        let spaced = " service == db , within = node.labels.rack, weight = 7".parse::<Affinity>().unwrap();
        assert_eq!(spaced.to_string(), "service==db,weight=7,within=node.labels.rack");
        assert_eq!("service==db,within=node.id".parse::<Affinity>().unwrap().within, NodeKey::Id);
    }

    #[test]
    fn a_malformed_affinity_says_what_would_be_right() {
        for (bad, says) in [
            ("db", "invalid affinity"),
            ("service!=db", "invalid affinity"),
            ("service.name==db", "invalid affinity"),
            ("service.labels.tier==", "invalid affinity"),
            ("service==-db", "not a valid name"),
            ("service==db,weight=0", "from 1 to 100"),
            ("service==db,weight=1,weight=1", "weight is specified twice"),
            ("service==db,weight=much", "`much` is not a weight"),
            ("service==db,within=rack", "unknown placement key `rack`"),
            ("node.labels.disk==ssd", "use --constraint"),
            ("node.labels.disk==ssd,weight=1,within=node.labels.rack", "remove it"),
            ("node.labels.disk=ssd,weight=1", "no operator"),
        ] {
            let error = bad.parse::<Affinity>().unwrap_err().to_string();
            assert!(error.contains(says), "{bad}: {error}");
        }
    }

    proptest! {
        #[test]
        fn any_text_is_survived(text: String, end in "(,weight=[0-9]{1,3}|,within=node.id|,x=y){0,4}") {
            for text in [text.clone(), format!("service.labels.a=={text}{end}"), format!("node.id=={text}{end}")] {
                if let Ok(affinity) = text.parse::<Affinity>() {
                    prop_assert_eq!(affinity.to_string().parse(), Ok(affinity), "written as it is read");
                }
            }
        }
    }
}
