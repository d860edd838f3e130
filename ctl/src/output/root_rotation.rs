//! How far the cluster is with putting another root certificate in place of its own.

use proto::wire::RootRotation;

/// The command that waits for it.
pub const COMMAND: &str = "shoal swarm ca --rotate";
/// What to do once it is over.
pub const DONE: &str = "The root CA was rotated. Join tokens were rotated too ('shoal swarm join-token worker'), \
     limited join tokens were removed, and users who did not use their context during the rotation need a new token \
     ('shoal user create').";
/// The same if the certificate is the one that there was.
pub const SAME: &str = "The root certificate is unchanged.";
/// What to do if one that was to take its place does not.
pub const CALLED_OFF: &str = "The rotation was canceled. Nodes still trust certificates signed by the abandoned root \
     for up to two years, because the current root cross-signed it. To revoke that trust, run 'shoal swarm ca \
     --rotate'; do so now if its key may be compromised.";
/// How many nodes are named that are waited for.
const NAMED_MAX: usize = 5;

/// How many nodes have a certificate from the new root, and what the others are about.
pub fn line(rotation: &RootRotation) -> String {
    let RootRotation { renewed, waiting, down, .. } = rotation;
    let all = *renewed as usize + waiting.len() + down.len();
    let counted = format!("{renewed} of {all} nodes have a certificate from the new root");
    match (waiting.len(), down.len()) {
        (0, 0) => counted,
        (0, _) => format!(
            "{counted}; down: {}. Remove nodes that are permanently lost ('shoal node rm', after 'shoal node demote' \
             for managers), or continue without the down workers: {COMMAND} --deadline 0s",
            names(down)
        ),
        _ => format!("{counted}; waiting for {}", names(waiting)),
    }
}

fn names(nodes: &[String]) -> String {
    match nodes.len() {
        ..=NAMED_MAX => nodes.join(", "),
        more => format!("{more} nodes"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_says_who_is_waited_for_and_what_to_do_about_those_that_are_down() {
        let line = |renewed, waiting: &[&str], down: &[&str]| {
            let [waiting, down] =
                [waiting, down].map(|nodes| nodes.iter().map(ToString::to_string).collect());
            line(&RootRotation { renewed, waiting, down, ..Default::default() })
        };
        assert_eq!(line(4, &[], &[]), "4 of 4 nodes have a certificate from the new root");
        assert_eq!(
            line(2, &["w1", "w2"], &["w3"]),
            "2 of 5 nodes have a certificate from the new root; waiting for w1, w2"
        );
        assert!(line(0, &["w"; 6], &[]).ends_with("waiting for 6 nodes"));
        let down = line(3, &[], &["w3"]);
        assert!(
            down.contains("3 of 4") && down.contains("down: w3") && down.contains("--deadline 0s"),
            "{down}"
        );
    }
}
