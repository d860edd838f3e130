//! The `Images` check.

use crate::{
    causes::LostNodes,
    problem::{Check, Harm, Object, Problem},
    wording::image_reference,
};
use proto::wire::{ClusterImage, ListClusterImagesResponse};
use std::collections::BTreeMap;

/// Checks the copies of the cluster's images. Returns `None` if it has none.
pub(crate) fn check(listed: &ListClusterImagesResponse, lost: &LostNodes<'_>) -> Option<Check> {
    let (images, desired) = (&listed.images, listed.desired_copies);
    let check = |image: &ClusterImage| {
        let reason = match image.copies {
            0 => "no copy on a running node; start its nodes, or load or push it again".to_owned(),
            copies if copies >= desired || image.replicating => return None,
            copies => format!(
                "{copies} of {desired} copies; check that nodes are up, reachable and have free disk space"
            ),
        };
        let harm = if image.copies == 0 { Harm::Degraded } else { Harm::Risk };
        let problem = Object::cluster("images", "images").problem(harm, reason, "shoal image ls --cluster");
        Some(problem.named(&image_reference(image)).caused_by(lost.latest()))
    };
    let replicated = images.iter().filter(|image| image.copies >= desired).count();
    let mut summary = format!("{replicated} of {} replicated", images.len());
    match images.iter().filter(|image| image.replicating).count() {
        0 => {}
        count => summary += &format!(", {count} in progress"),
    }
    (!images.is_empty()).then(|| Check::new(summary, images.iter().filter_map(check).collect()))
}

/// Merges the images that have the same reason, because one failed node affects all.
pub(crate) fn merged(problems: &[Problem]) -> Vec<Problem> {
    let mut by_reason = BTreeMap::<&str, (&Problem, usize)>::new();
    for problem in problems {
        by_reason.entry(&problem.reason).or_insert((problem, 0)).1 += 1;
    }
    let merged = by_reason.into_values().map(|(first, count)| match count {
        1 => first.clone(),
        _ => first.clone().named(&format!("{count} images")),
    });
    merged.collect()
}
