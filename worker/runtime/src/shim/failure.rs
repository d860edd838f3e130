//! Why a process could not be started in a container.

/// Marks an encoded failure whose executable is missing. No message starts with it.
const MISSING_MARK: char = '\0';

/// A failed start. A plain message converts to one in which nothing is missing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct StartFailure {
    /// The message for the user.
    pub reason: String,
    /// Whether the executable, its interpreter or the working directory does not exist.
    pub is_missing: bool,
}

impl StartFailure {
    pub fn missing(reason: String) -> Self {
        Self { reason, is_missing: true }
    }

    /// Encodes it for libcontainer's errors and the pipe to the shim, which carry only strings.
    pub fn encode(self) -> String {
        if self.is_missing { format!("{MISSING_MARK}{}", self.reason) } else { self.reason }
    }

    /// Reverses [`Self::encode`].
    pub fn decode(encoded: &str) -> Self {
        encoded
            .strip_prefix(MISSING_MARK)
            .map_or_else(|| encoded.into(), |reason| Self::missing(reason.to_owned()))
    }
}

impl From<String> for StartFailure {
    fn from(reason: String) -> Self {
        Self { reason, is_missing: false }
    }
}

impl From<&str> for StartFailure {
    fn from(reason: &str) -> Self {
        reason.to_owned().into()
    }
}

/// Returns a shell's exit code for a command that could not be started.
pub(crate) fn exit_code(is_missing: bool) -> i32 {
    if is_missing { 127 } else { 126 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_exit_code_survives_encoding_and_does_not_depend_on_the_message() {
        for (failure, code) in
            [(StartFailure::missing("any".into()), 127), ("the image has no /x".into(), 126)]
        {
            let decoded = StartFailure::decode(&failure.clone().encode());
            assert_eq!((exit_code(decoded.is_missing), decoded), (code, failure));
        }
    }
}
