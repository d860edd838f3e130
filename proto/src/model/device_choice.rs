//! Devices that a service asks for by name, as the Container Device Interface has it: `nvidia.com/gpu=0`.
//!
//! They are generic resources with names. A service that does not mind which ones its tasks have asks for a number instead.

use super::{GenericResource, GenericResourceError, check_generic_name};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The name that stands for all devices of a kind.
pub const ALL_DEVICES: &str = "all";
/// The capabilities that select NVIDIA's driver in dockerd.
const NVIDIA_CAPABILITIES: [&str; 8] =
    ["gpu", "nvidia", "compute", "compat32", "graphics", "utility", "video", "display"];

/// Returns the kind under which a node lists the other names of a device, such as its UUID.
pub fn alias_kind(kind: &str, device: &str) -> String {
    format!("{kind}:{device}")
}

/// Which devices of a kind each task has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeviceChoice {
    /// All that its node has, at least one.
    All,
    /// Those with these names.
    Named(BTreeSet<String>),
}

/// The devices of each kind.
pub type DeviceChoices = BTreeMap<String, DeviceChoice>;

/// Says why a text stands for no device.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DeviceChoiceError {
    /// Not of the form `KIND=NAME`.
    #[error("invalid device name `{0}`: expected KIND=NAME or KIND=all, such as nvidia.com/gpu=0")]
    Malformed(String),
    /// A kind or name that can't be one.
    #[error(transparent)]
    Name(#[from] GenericResourceError),
    /// There is nothing left for the others.
    #[error("`{0}=all` already selects every device of that kind: remove the others")]
    BesideAll(String),
    /// There is no other.
    #[error(
        "no known driver for device capability `{0}`: set driver to the device kind, such as nvidia.com/gpu"
    )]
    NoDriver(String),
}

/// Whether a text is meant to name a device in this way, and not by its path.
#[must_use]
pub fn is_device_name(text: &str) -> bool {
    !text.starts_with('/') && text.contains('=')
}

/// Reads `KIND=NAME` texts.
pub fn parse_device_choices<'a>(
    texts: impl IntoIterator<Item = &'a str>,
) -> Result<DeviceChoices, DeviceChoiceError> {
    let mut choices = DeviceChoices::new();
    for text in texts {
        let malformed = || DeviceChoiceError::Malformed(text.chars().take(100).collect());
        let (kind, name) = text.split_once('=').ok_or_else(malformed)?;
        check_generic_name(kind)?;
        check_generic_name(name)?;
        let choice = match name {
            ALL_DEVICES => DeviceChoice::All,
            _ => DeviceChoice::Named([name.to_owned()].into()),
        };
        match (choices.get_mut(kind), choice) {
            (None, choice) => drop(choices.insert(kind.to_owned(), choice)),
            (Some(DeviceChoice::Named(names)), DeviceChoice::Named(more)) => names.extend(more),
            (Some(DeviceChoice::All), DeviceChoice::All) => {}
            _ => return Err(DeviceChoiceError::BesideAll(kind.to_owned())),
        }
    }
    Ok(choices)
}

/// Writes them as they are read.
#[must_use]
pub fn device_choice_texts(choices: &DeviceChoices) -> Vec<String> {
    choices
        .iter()
        .flat_map(|(kind, choice)| choice.names().map(move |name| format!("{kind}={name}")))
        .collect()
}

/// The kind of devices that clients of docker mean who name a driver and what the devices can do, as in `--gpus`.
pub fn device_kind(driver: &str, capabilities: &[String]) -> Result<String, DeviceChoiceError> {
    let is_gpu = capabilities.iter().any(|capability| capability == "gpu");
    match driver {
        kind if kind.contains('/') => Ok(kind.to_owned()),
        "nvidia" => Ok("nvidia.com/gpu".to_owned()),
        "" if capabilities.iter().any(|it| NVIDIA_CAPABILITIES.contains(&it.as_str())) => {
            Ok("nvidia.com/gpu".to_owned())
        }
        "amd" if is_gpu => Ok("amd.com/gpu".to_owned()),
        _ => Err(DeviceChoiceError::NoDriver(capabilities.join(","))),
    }
}

impl DeviceChoice {
    /// The names by which it is written.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        let (all, named) = match self {
            DeviceChoice::All => (Some(ALL_DEVICES), None),
            DeviceChoice::Named(names) => (None, Some(names)),
        };
        all.into_iter().chain(named.into_iter().flatten().map(String::as_str))
    }

    /// Returns it with the names by which a node offers its devices. `offered` looks up a kind of that node.
    #[must_use]
    pub fn resolve_aliases<'a>(
        &self,
        kind: &str,
        offered: impl Fn(&str) -> Option<&'a GenericResource>,
    ) -> Self {
        let (Self::Named(names), Some(GenericResource::Named(devices))) = (self, offered(kind)) else {
            return self.clone();
        };
        let has_alias = |device: &str, name: &String| matches!(offered(&alias_kind(kind, device)), Some(GenericResource::Named(aliases)) if aliases.contains(name));
        let device = |name: &String| {
            devices
                .get(name)
                .or_else(|| devices.iter().find(|it| has_alias(it, name)))
                .unwrap_or(name)
                .clone()
        };
        Self::Named(names.iter().map(device).collect())
    }

    /// What it stands for among the devices that a node has of the kind; `None` if they are not there.
    #[must_use]
    pub fn among(&self, offered: &GenericResource) -> Option<GenericResource> {
        // Of what is only counted nobody knows which devices it is.
        let GenericResource::Named(offered) = offered else { return None };
        let chosen = match self {
            DeviceChoice::All => offered,
            DeviceChoice::Named(names) => names,
        };
        (!chosen.is_empty() && chosen.is_subset(offered)).then(|| GenericResource::Named(chosen.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn devices_are_given_one_by_one_or_all_of_a_kind() {
        let texts = ["a.example/x=1", "a.example/x=0", "b.example/y=all"];
        let choices = parse_device_choices(texts).unwrap();
        assert_eq!(device_choice_texts(&choices), ["a.example/x=0", "a.example/x=1", "b.example/y=all"]);
        for (texts, says) in [
            (&["a.example/x"][..], "expected KIND=NAME"),
            (&["a b=c"], "invalid name `a b`"),
            (&["a.example/x=all", "a.example/x=1"], "remove the others"),
            (&["a.example/x=1", "a.example/x=all"], "remove the others"),
        ] {
            let refused = parse_device_choices(texts.iter().copied()).unwrap_err().to_string();
            assert!(refused.contains(says), "{texts:?}: {refused}");
        }
    }

    #[test]
    fn a_choice_is_there_as_a_whole_or_not_at_all() {
        let named = |names: &[&str]| GenericResource::Named(names.iter().map(ToString::to_string).collect());
        let choice = |text| parse_device_choices([text]).unwrap()["x"].clone();
        assert_eq!(choice("x=a").among(&named(&["a", "b"])), Some(named(&["a"])));
        assert_eq!(choice("x=c").among(&named(&["a", "b"])), None);
        assert_eq!(choice("x=all").among(&named(&["a", "b"])), Some(named(&["a", "b"])));
        assert_eq!(choice("x=all").among(&named(&[])), None);
        assert_eq!(choice("x=all").among(&GenericResource::Count(2)), None);
    }

    #[test]
    fn dockers_drivers_have_their_kinds() {
        let kind = |driver, can: &str| device_kind(driver, &[can.to_owned()]);
        assert_eq!(kind("", "gpu").unwrap(), "nvidia.com/gpu");
        assert_eq!(kind("amd", "gpu").unwrap(), "amd.com/gpu");
        assert_eq!(kind("a.example/tpu", "tpu").unwrap(), "a.example/tpu");
        assert!(kind("", "tpu").unwrap_err().to_string().contains("capability `tpu`"));
    }

    proptest! {
        #[test]
        fn any_texts_are_survived(texts in prop::collection::vec("\\PC{0,8}=?(all|\\PC{0,4})", 0..5)) {
            if let Ok(choices) = parse_device_choices(texts.iter().map(String::as_str)) {
                let again = device_choice_texts(&choices);
                prop_assert_eq!(parse_device_choices(again.iter().map(String::as_str)), Ok(choices));
            }
        }
    }
}
