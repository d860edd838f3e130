//! Whether a service follows its image's tag, from the options.

pub use deployment::spec::image_updates::{DEFAULT_INTERVAL, read};

use super::given;
use crate::args::service::ImageArgs;
use proto::{model::Problems, wire};

/// Changes what was given.
pub fn apply(args: &ImageArgs, updates: &mut Option<wire::ImageUpdates>, problems: &mut Problems) {
    if args.no_follow_image {
        *updates = None;
    }
    if let Some(given) = given(problems, "--follow-image", &args.follow_image, read) {
        *updates = Some(given);
    }
}

/// Notes a value that stands apart from its option, and so where the image does.
pub fn check_image(args: &ImageArgs, image: &str, problems: &mut Problems) {
    if args.follow_image.is_some() && read(image).is_ok() {
        problems
            .add("--follow-image", format!("`{image}` was parsed as the image: use --follow-image={image}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command, service::ServiceCommand};
    use clap::Parser;

    fn applied(option: &str) -> Result<Option<(u64, String)>, String> {
        let words = ["shoal", "service", "update", option, "web"];
        let args = match Cli::try_parse_from(words).unwrap().command {
            Command::Service(ServiceCommand::Update(args)) => args.task.image,
            other => panic!("not a service update: {other:?}"),
        };
        let mut updates = Some(wire::ImageUpdates { interval_ms: 7, ..Default::default() });
        let mut problems = Problems::default();
        apply(&args, &mut updates, &mut problems);
        problems.finish(updates.map(|it| (it.interval_ms, it.tags))).map_err(|problems| problems.to_string())
    }

    #[test]
    fn a_range_that_stands_apart_from_its_option_is_not_taken_for_an_image() {
        let args = ImageArgs { follow_image: Some("5m".into()), ..Default::default() };
        for (image, is_wrong) in
            [("1.x", true), ("10m", true), ("nginx", false), ("r.example/app:1.2", false)]
        {
            let mut problems = Problems::default();
            check_image(&args, image, &mut problems);
            assert_eq!(problems != Problems::default(), is_wrong, "{image}");
        }
    }

    #[test]
    fn a_range_and_a_time_may_be_given_and_following_ended() {
        for (option, interval_ms, tags) in [
            ("--follow-image", 300_000, ""),
            ("--follow-image=90s", 90_000, ""),
            // The managers know how often is usual.
            ("--follow-image=1.25.x", 0, "1.25.x"),
            ("--follow-image=>=1.2, <1.5", 0, ">=1.2, <1.5"),
            ("--follow-image=>=1.2, <1.5, 1h", 3_600_000, ">=1.2, <1.5"),
            ("--force", 7, ""),
        ] {
            assert_eq!(applied(option), Ok(Some((interval_ms, tags.to_owned()))), "{option}");
        }
        assert_eq!(applied("--no-follow-image"), Ok(None));
        for (option, says) in [
            ("--follow-image=0", "--follow-image: the polling interval must be greater than 0s"),
            ("--follow-image=1.x,0", "--follow-image: the polling interval must be greater than 0s"),
            ("--follow-image=often", "`often` is not a version range"),
        ] {
            let refused = applied(option).unwrap_err();
            assert!(refused.contains(says), "{option}: {refused}");
        }
    }
}
