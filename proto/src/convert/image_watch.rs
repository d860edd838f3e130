//! Services that follow their image's tag.

use super::{bounds, image_reference::names_tag, time::millis};
use crate::{
    model::{
        FOLLOW_INTERVAL, ImageUpdates, ImageWatch, Problems, TagRange,
        field_path::{self as field, Field},
    },
    wire,
};
use std::time::Duration;

/// The shortest time between two questions to a registry.
const INTERVAL_MIN: Duration = Duration::from_secs(1);

impl From<&ImageUpdates> for wire::ImageUpdates {
    fn from(updates: &ImageUpdates) -> Self {
        let tags = updates.tags.as_ref().map(TagRange::to_string).unwrap_or_default();
        wire::ImageUpdates { interval_ms: millis(updates.interval), tags }
    }
}

impl From<&ImageWatch> for wire::ImageWatch {
    fn from(watch: &ImageWatch) -> Self {
        let last = watch.last.as_ref().map(|last| wire::ImageUpdate {
            revision: last.revision,
            digest: last.digest.clone(),
            at: last.at.0,
        });
        let waits = watch.waits.clone().unwrap_or_default();
        wire::ImageWatch { last, rejected: watch.rejected.clone(), waits }
    }
}

/// Reads how a service follows its image. A job that runs with each change would do so with each image.
pub(super) fn image_updates(
    wire: Option<wire::ImageUpdates>,
    image: &str,
    runs_at_changes: bool,
    problems: &mut Problems,
) -> Option<ImageUpdates> {
    const OPTION: Field = field::FOLLOW_IMAGE;
    let wire = wire?;
    let tags = Some(wire.tags).filter(|tags| !tags.is_empty());
    let tags = tags.and_then(|tags| problems.take(OPTION, tags.parse::<TagRange>()));
    let interval = match wire.interval_ms {
        0 => FOLLOW_INTERVAL,
        ms => bounds::span(OPTION, ms, problems),
    };
    if interval < INTERVAL_MIN {
        let ms = interval.as_millis();
        problems.add(OPTION, format!("polling interval of {ms} ms is too short: must be at least 1s"));
    }
    if runs_at_changes {
        problems.add(
            OPTION,
            "a job without a schedule would run on every new image: add --schedule, or remove the option (--no-follow-image)",
        );
    } else if !names_tag(image) {
        let shown = bounds::shown(image);
        problems.add(
            OPTION,
            format!(
                "`{shown}` is pinned to one image: use a tag, such as nginx:1.27, or remove the option (--no-follow-image)"
            ),
        );
    }
    Some(ImageUpdates { interval, tags })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(interval_ms: u64, image: &str, runs_at_changes: bool) -> Result<Option<ImageUpdates>, String> {
        let mut problems = Problems::default();
        let wire = wire::ImageUpdates { interval_ms, ..Default::default() };
        let read = image_updates(Some(wire), image, runs_at_changes, &mut problems);
        problems.finish(read).map_err(|problems| problems.to_string())
    }

    #[test]
    fn only_what_can_change_is_followed() {
        let digest = format!("@sha256:{}", "0a".repeat(32));
        for image in ["nginx", "r.example:5000/app", "app:1", &format!("app:1{digest}")] {
            let expected = Some(ImageUpdates { interval: FOLLOW_INTERVAL, tags: None });
            assert_eq!(read(0, image, false), Ok(expected), "{image}");
        }
        for image in [format!("app{digest}"), format!("r.example:5000/app{digest}"), digest[1..].to_owned()] {
            let refused = read(0, &image, false).unwrap_err();
            assert!(refused.contains("is pinned to one image"), "{image}: {refused}");
        }
    }

    #[test]
    fn registries_are_not_asked_all_the_time_nor_for_jobs_without_a_schedule() {
        assert!(read(999, "app:1", false).unwrap_err().contains("at least 1s"));
        assert!(read(1000, "app:1", false).is_ok());
        assert!(read(1000, "app:1", true).unwrap_err().contains("add --schedule"));
    }
}
