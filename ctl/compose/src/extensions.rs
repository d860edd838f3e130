//! Detects an `x-` key of Shoal's that is misplaced or misspelled. Any other `x-` key is the user's own.

use crate::node::Node;

const ON_VOLUME: &str = "on a volume in the top-level volumes, or on a writable bind mount";
const IN_DEPLOY: &str = "under deploy";
const IN_PLACEMENT: &str = "under deploy.placement";
const IN_UPDATE: &str = "under deploy.update_config";

/// Each key with its place.
pub const KEYS: &[(&str, &str)] = &[
    ("x-affinity", IN_PLACEMENT),
    ("x-allow", "on a port in the long syntax"),
    ("x-anti-affinity", IN_PLACEMENT),
    ("x-anywhere", "on a service's mount in the long syntax"),
    ("x-autoscale", IN_DEPLOY),
    ("x-backup", ON_VOLUME),
    ("x-canary", IN_UPDATE),
    ("x-canary-interval", IN_UPDATE),
    ("x-canary-steps", IN_UPDATE),
    ("x-canary-weight", IN_UPDATE),
    ("x-follow-image", IN_DEPLOY),
    ("x-job-backoff-limit", IN_DEPLOY),
    ("x-job-deadline", IN_DEPLOY),
    ("x-max-error-rise", IN_UPDATE),
    ("x-max-replicas-per", IN_PLACEMENT),
    ("x-min-available", IN_DEPLOY),
    ("x-preemption", IN_DEPLOY),
    ("x-priority", IN_DEPLOY),
    ("x-progress-deadline", IN_UPDATE),
    ("x-rebalance", IN_DEPLOY),
    ("x-replication", ON_VOLUME),
    ("x-routes", "on the service, beside image"),
    ("x-schedule", IN_DEPLOY),
    ("x-strategy", IN_PLACEMENT),
    ("x-tolerations", IN_PLACEMENT),
];

/// Returns the error for an extension key that its section does not have.
pub fn mistake(key: &str, value: &Node, is_top_level: bool) -> Option<String> {
    let spelled = key.to_ascii_lowercase().replace('_', "-");
    let distances = KEYS.iter().map(|&(own, place)| (strsim::damerau_levenshtein(own, &spelled), own, place));
    let (_, own, place) = distances.filter(|(distance, own, _)| *distance <= 1 + own.len() / 14).min()?;
    // The top level holds YAML anchors, and files name them after what they contain.
    if is_top_level && (own != key || value.scalar_text().is_none()) || value.is_null() {
        None
    } else if own == key {
        Some(format!("has no effect here: set it {place}"))
    } else {
        Some(format!("unknown key: did you mean {own}, {place}?"))
    }
}

#[cfg(test)]
mod tests {
    use crate::{Report, model::Project, yaml};

    fn errors(top: &str, service: &str) -> Vec<String> {
        let (text, report) =
            (format!("{{{top} services: {{web: {{image: a, {service}}}}}}}"), Report::default());
        Project::read(&yaml::documents("compose.yaml", &text, &report)[0], &report);
        report.errors().into_iter().map(|it| it.message).collect()
    }

    #[test]
    fn only_a_mistaken_key_of_ours_is_an_error() {
        assert_eq!(
            errors("", "x-route: [a.test]"),
            ["unknown key: did you mean x-routes, on the service, beside image?"]
        );
        assert_eq!(
            errors("", "x-min_available: 1"),
            ["unknown key: did you mean x-min-available, under deploy?"]
        );
        assert_eq!(errors("", "x-schedule: '@daily'"), ["has no effect here: set it under deploy"]);
        assert_eq!(errors("x-backup: daily,", "").len(), 1);
        assert_eq!(errors("x-backup: {image: b}, x-route: a,", "x-casaos: {a: b}, x-bake: 1"), [""; 0]);
    }
}
