//! The programs that run containers, by the names that nodes give them.

/// The name of the cluster's own, which every node has.
pub const OWN_RUNTIME: &str = "shoal";

/// The longest name, in bytes.
const NAME_MAX: usize = 64;

/// Says that a text can't be a runtime's name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid runtime name `{}`: use letters, digits and . _ -, such as runc", .0.escape_debug())]
pub struct RuntimeNameError(String);

/// Reads the name of a runtime; `None` is the cluster's own.
pub fn runtime_name(text: &str) -> Result<Option<String>, RuntimeNameError> {
    let is_part = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    match text {
        "" | OWN_RUNTIME => Ok(None),
        _ if text.len() <= NAME_MAX && text.chars().all(is_part) => Ok(Some(text.to_owned())),
        _ => Err(RuntimeNameError(text.chars().take(NAME_MAX).collect())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_runtime_is_named_as_its_nodes_name_it() {
        assert_eq!(runtime_name("io.containerd.runc.v2"), Ok(Some("io.containerd.runc.v2".into())));
        assert_eq!([runtime_name(""), runtime_name("shoal")], [Ok(None), Ok(None)]);
        assert!(runtime_name("/usr/sbin/runc").is_err() && runtime_name(&"r".repeat(65)).is_err());
    }
}
