//! Options that take one of a few words.

use proto::wire;

/// Says that a text is not one of the words.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid value `{text}`: expected one of {}", .choices.join(", "))]
pub struct ChoiceError {
    text: String,
    choices: Vec<&'static str>,
}

/// Finds the value a word stands for.
fn one_of<T: Copy>(text: &str, words: &[(&'static str, T)]) -> Result<T, ChoiceError> {
    words.iter().find(|(word, _)| *word == text).map(|(_, value)| *value).ok_or_else(|| ChoiceError {
        text: text.chars().take(40).collect(),
        choices: words.iter().map(|(word, _)| *word).collect(),
    })
}

/// `active`, `pause` or `drain`.
pub fn availability(text: &str) -> Result<wire::Availability, ChoiceError> {
    use wire::Availability::*;
    one_of(text, &[("active", Active), ("pause", Pause), ("drain", Drain)])
}

/// `worker` or `manager`.
pub fn role(text: &str) -> Result<wire::Role, ChoiceError> {
    one_of(text, &[("worker", wire::Role::Worker), ("manager", wire::Role::Manager)])
}

/// Whether tasks are moved: `off` or `gradual`.
pub fn rebalance(text: &str) -> Result<wire::rebalance::Mode, ChoiceError> {
    use wire::rebalance::Mode;
    one_of(text, &[("replicas", Mode::Replicas), ("gradual", Mode::Gradual), ("off", Mode::Off)])
}

/// `none`, `on-failure` or `any`.
pub fn restart_condition(text: &str) -> Result<wire::restart_policy::Condition, ChoiceError> {
    use wire::restart_policy::Condition::*;
    one_of(text, &[("none", None), ("on-failure", OnFailure), ("any", Any)])
}

/// What an update does when too many tasks fail: `pause`, `continue` or `rollback`.
pub fn update_failure_action(text: &str) -> Result<wire::rollout_config::FailureAction, ChoiceError> {
    use wire::rollout_config::FailureAction::*;
    one_of(text, &[("pause", Pause), ("continue", Continue), ("rollback", Rollback)])
}

/// What a rollback does when too many tasks fail: `pause` or `continue`.
pub fn rollback_failure_action(text: &str) -> Result<wire::rollout_config::FailureAction, ChoiceError> {
    use wire::rollout_config::FailureAction::*;
    one_of(text, &[("pause", Pause), ("continue", Continue)])
}

/// `stop-first` or `start-first`.
pub fn order(text: &str) -> Result<wire::rollout_config::Order, ChoiceError> {
    use wire::rollout_config::Order::*;
    one_of(text, &[("stop-first", StopFirst), ("start-first", StartFirst)])
}

/// At a time at which the run before is under way: `skip`, `replace` or `queue`.
pub fn overlap(text: &str) -> Result<wire::schedule::Overlap, ChoiceError> {
    use wire::schedule::Overlap::*;
    one_of(text, &[("skip", Skip), ("replace", Replace), ("queue", Queue)])
}

/// `vip`, one address for all tasks; or `dnsrr`, the addresses of the tasks.
pub fn endpoint_mode(text: &str) -> Result<wire::EndpointMode, ChoiceError> {
    use wire::EndpointMode::*;
    one_of(text, &[("vip", Vip), ("dnsrr", Dnsrr)])
}

/// Parses the protocol of a route: `http` or `h2c`.
pub fn route_protocol(text: &str) -> Result<wire::route::Protocol, ChoiceError> {
    use wire::route::Protocol::*;
    one_of(text, &[("http", Http), ("https", Https), ("h2c", H2c)])
}

/// Parses a TLS mode that needs no secret: `auto`, `internal` or `off`.
pub fn tls_mode(text: &str) -> Result<wire::route_tls::Mode, ChoiceError> {
    use wire::route_tls::Mode::*;
    one_of(text, &[("auto", Auto), ("dns", Dns), ("internal", Internal), ("off", Off)])
}

/// When a stack's images are looked up in their registries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResolveImage {
    /// With every deployment.
    Always,
    /// When the file names another image than before.
    Changed,
    /// Not at all.
    Never,
}

/// `always`, `changed` or `never`.
pub fn resolve_image(text: &str) -> Result<ResolveImage, ChoiceError> {
    use ResolveImage::*;
    one_of(text, &[("always", Always), ("changed", Changed), ("never", Never)])
}

/// How the tasks of a service are counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ModeWord {
    /// A given number.
    Replicated,
    /// One on each node.
    Global,
    /// A given number that complete.
    ReplicatedJob,
    /// One on each node that completes.
    GlobalJob,
}

/// `replicated`, `global`, `replicated-job` or `global-job`.
pub fn mode(text: &str) -> Result<ModeWord, ChoiceError> {
    use ModeWord::*;
    let jobs = [("replicated-job", ReplicatedJob), ("global-job", GlobalJob)];
    one_of(text, &[("replicated", Replicated), ("global", Global), jobs[0], jobs[1]])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_word_lists_the_choices() {
        assert_eq!(mode("global"), Ok(ModeWord::Global));
        assert_eq!(
            availability("drian").unwrap_err().to_string(),
            "invalid value `drian`: expected one of active, pause, drain"
        );
        assert!(rollback_failure_action("rollback").is_err());
    }
}
