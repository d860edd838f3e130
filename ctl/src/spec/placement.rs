//! What a task's node must have, and how many tasks stay up, from the options.

pub use deployment::spec::placement::{generic_count, split_platforms};

use super::{each, given, lists::put, rules};
use crate::args::service::PlacementArgs;
use proto::{
    model::{MinAvailable, Platform, Problems, is_device_name, parse_device_choices},
    wire,
};
use std::collections::HashMap;

/// Changes what was given.
pub fn apply(args: &PlacementArgs, spec: &mut wire::ServiceSpec, problems: &mut Problems) {
    if let Some(min) = given(problems, "--min-available", &args.min_available, str::parse::<MinAvailable>) {
        spec.min_available = Some(min).filter(|min| !min.is_zero()).map(Into::into);
    }
    rules::apply(&args.rules, spec.task.get_or_insert_default(), problems);
    if let Some(platforms) = &args.platform {
        let platforms =
            problems.take_all("--platform", split_platforms(platforms).map(str::parse::<Platform>));
        spec.task.get_or_insert_default().platforms = platforms.iter().map(ToString::to_string).collect();
    }
}

/// Sets generic resources aside for each task, or another number of them.
pub fn put_generic(
    wanted: &mut HashMap<String, u64>,
    (option, texts): (&str, &[String]),
    problems: &mut Problems,
) {
    wanted.extend(each(problems, option, texts, generic));
}

/// Removes devices by name or kind and adds others, among which those with a path are not meant.
pub fn edit_devices(
    devices: &mut Vec<String>,
    removed: &[String],
    (option, added): (&str, &[String]),
    problems: &mut Problems,
) {
    let is_meant =
        |device: &str, text: &String| device == text || device.split('=').next() == Some(text.as_str());
    devices.retain(|device| !removed.iter().any(|text| is_meant(device, text)));
    for text in added.iter().filter(|text| is_device_name(text)) {
        if problems.take(option, parse_device_choices([text.as_str()])).is_some() {
            put(devices, text.clone(), PartialEq::eq);
        }
    }
}

/// Reads `KIND=COUNT`. A service asks for a number of things; which ones a task has is for the cluster to say.
fn generic(text: &str) -> Result<(String, u64), String> {
    let wrong = || format!("invalid generic resource `{text}`: expected KIND=COUNT, such as gpu=1");
    let (kind, count) = text.split_once('=').ok_or_else(wrong)?;
    generic_count(kind, count).map(|count| (kind.to_owned(), count))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn applied(min: &str, platform: &str) -> Result<wire::ServiceSpec, Problems> {
        let args = PlacementArgs {
            min_available: Some(min.into()),
            platform: Some(platform.into()),
            ..Default::default()
        };
        let (mut spec, mut problems) = (wire::ServiceSpec::default(), Problems::default());
        spec.min_available = Some(MinAvailable::Count(7).into());
        spec.task = Some(wire::TaskSpec { platforms: vec!["windows".into()], ..Default::default() });
        apply(&args, &mut spec, &mut problems);
        problems.finish(spec)
    }

    #[test]
    fn platforms_are_replaced_as_a_whole_and_can_be_taken_away() {
        let platforms = |text| applied("1", text).unwrap().task.unwrap().platforms;
        assert_eq!(platforms("linux/x86_64, linux/arm64"), ["linux/amd64", "linux/arm64"]);
        assert_eq!(platforms(""), [""; 0]);
        assert_eq!(applied("x", "linux/,").unwrap_err().0.len(), 3);
    }

    #[test]
    fn no_budget_is_what_zero_says() {
        assert_eq!(applied("0%", "").unwrap().min_available, None);
        assert_eq!(applied("50%", "").unwrap().min_available, Some(MinAvailable::Percent(50).into()));
    }

    #[test]
    fn a_number_of_a_kind_is_asked_for() {
        let (mut wanted, mut problems) = (HashMap::from([("gpu".into(), 1)]), Problems::default());
        let texts = ["gpu=2", "ssd=1", "gpu", "gpu=UUID1", "a b=1", "fpga=0"].map(String::from);
        put_generic(&mut wanted, ("--generic-resource", &texts), &mut problems);
        assert_eq!(wanted, HashMap::from([("gpu".into(), 2), ("ssd".into(), 1)]));
        assert_eq!(problems.0.len(), 4);
    }

    #[test]
    fn devices_by_name_are_edited_beside_those_by_path() {
        let texts = |texts: &[&str]| texts.iter().map(ToString::to_string).collect::<Vec<_>>();
        let (mut devices, mut problems) =
            (texts(&["a.example/x=0", "a.example/x=1", "b.example/y=0"]), Problems::default());
        let removed = texts(&["a.example/x=1", "b.example/y", "/dev/fuse"]);
        let added = texts(&["c.example/z=all", "/dev/kvm", "a.example/x=0", "a b=c"]);
        edit_devices(&mut devices, &removed, ("--device-add", &added), &mut problems);
        assert_eq!(devices, ["a.example/x=0", "c.example/z=all"]);
        assert_eq!(problems.0.len(), 1);
    }
}
