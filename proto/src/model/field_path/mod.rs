//! Paths of the fields that validation can reject.
//!
//! A path has the protobuf field names of a spec, with an index for an entry of a list: `task.constraints[1]`. Each front
//! end maps paths to its own flags, Compose keys or JSON fields. gRPC messages use the flags in `table.rs`.

mod table;
#[cfg(test)]
mod tests;

pub use table::*;

/// A field of a spec, or an entry of one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Field {
    base: &'static str,
    index: Option<usize>,
    child: Option<&'static str>,
    label: &'static str,
}

impl Field {
    const fn new(base: &'static str, label: &'static str) -> Self {
        Self { base, index: None, child: None, label }
    }

    /// Returns a field that has only a label, such as a key within `--route`.
    pub const fn key(label: &'static str) -> Self {
        Self::new("", label)
    }

    /// Selects an entry of the list. A path has one index, so the first one stays.
    pub fn at(self, index: usize) -> Self {
        Self { index: self.index.or(Some(index)), ..self }
    }

    /// Selects a field of this message or entry.
    pub const fn child(self, name: &'static str) -> Self {
        Self { child: Some(name), ..self }
    }

    /// Replaces the label.
    pub const fn labeled(self, label: &'static str) -> Self {
        Self { label, ..self }
    }

    /// Returns the field's name in gRPC messages.
    pub fn label(self) -> &'static str {
        self.label
    }

    /// Returns the path, which is empty for a [`key`](Self::key).
    pub fn path(self) -> String {
        match (self.base, self.index, self.child) {
            (base @ "", ..) | (base, None, None) => base.to_owned(),
            (base, None, Some(child)) => format!("{base}.{child}"),
            (base, Some(index), None) => format!("{base}[{index}]"),
            (base, Some(index), Some(child)) => format!("{base}[{index}].{child}"),
        }
    }

    /// Returns the field of the flag at the start of `usage`, such as `--pid host`.
    pub fn of_flag(usage: &str) -> Option<Self> {
        // This flag sets one of two fields, depending on its value.
        if ["--network host", "--network container:"].iter().any(|mode| usage.starts_with(mode)) {
            return Some(NETWORK_MODE);
        }
        if usage.starts_with("--no-follow-image") {
            return Some(FOLLOW_IMAGE.labeled("--no-follow-image"));
        }
        let flag = usage.split(|c: char| c != '-' && !c.is_ascii_alphanumeric()).next()?;
        ALL.iter().flat_map(|(_, fields)| *fields).copied().find(|field| field.label == flag)
    }
}

/// Returns a path and then each shorter prefix: `a.b[1]`, `a.b`, `a`.
pub fn ancestors(path: &str) -> impl Iterator<Item = &str> {
    let prefixes = path.rmatch_indices(['.', '[']).map(|(end, _)| &path[..end]);
    std::iter::once(path).chain(prefixes).filter(|path| !path.is_empty())
}

/// Replaces each flag in a message with the name for its path. Quoted commands and values stay as they are.
pub(super) fn rename_flags(message: &str, name_of: &dyn Fn(&str) -> Option<String>) -> String {
    let (mut renamed, mut copied, mut is_quoted) = (String::new(), 0, false);
    for (start, character) in message.char_indices() {
        is_quoted ^= character == '`';
        let (before, rest) = message.split_at(start);
        if !is_quoted
            && rest.starts_with("--")
            && (before.is_empty() || before.ends_with([' ', '(']))
            && let Some(field) = Field::of_flag(rest)
            && let Some(name) = name_of(field.base)
        {
            renamed.extend([&message[copied..start], &name]);
            copied = start + field.label.len();
        }
    }
    renamed + &message[copied..]
}
