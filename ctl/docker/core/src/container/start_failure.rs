//! The error message for a process that could not start. The Docker CLI derives its exit code from the text.

use proto::wire::ContainerRefusal;

/// The node's code for a missing executable or working directory.
const MISSING: i32 = 127;
/// The phrases for which the Docker CLI exits with 127.
const NO_EXECUTABLE: &str = "executable file not found";
const NO_FILE: &str = "no such file or directory";

/// Whether something is missing, and the reason has none of the phrases by which clients recognize that.
pub(crate) fn needs_not_found_phrase(refused: &ContainerRefusal) -> bool {
    refused.code == MISSING && ![NO_EXECUTABLE, NO_FILE].iter().any(|phrase| refused.reason.contains(phrase))
}

/// Returns the message for a container's main process. A permission error already has the phrase for exit code 126.
pub fn message(refused: &ContainerRefusal) -> String {
    if needs_not_found_phrase(refused) {
        format!("{}: {NO_EXECUTABLE} in $PATH", refused.reason)
    } else {
        refused.reason.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_executable_gets_dockers_phrase() {
        let text = |reason: &str, code| {
            message(&ContainerRefusal { reason: reason.to_owned(), code, read_only: false })
        };
        assert_eq!(
            text("the image has no /x", 127),
            "the image has no /x: executable file not found in $PATH"
        );
        for (reason, code) in [
            ("exec: \"x\": executable file not found in $PATH", 127),
            ("permission denied: /etc is a directory", 126),
            ("`/srv` is not a shared mount on this node", 126),
        ] {
            assert_eq!(text(reason, code), reason);
        }
    }
}
