//! Lists whose entries have names.

/// Adds `value`, or puts it in the place of the one that `same` finds.
pub fn put<T>(list: &mut Vec<T>, value: T, same: impl Fn(&T, &T) -> bool) {
    match list.iter_mut().find(|old| same(old, &value)) {
        Some(old) => *old = value,
        None => list.push(value),
    }
}

/// Returns the name in `NAME=VALUE`.
pub fn name_of(text: &str) -> &str {
    text.split_once('=').map_or(text, |(name, _)| name)
}

/// Returns the name in upper case, without `CAP_`.
pub fn normal_capability(text: &str) -> String {
    let upper = text.trim().to_ascii_uppercase();
    upper.strip_prefix("CAP_").map(str::to_owned).unwrap_or(upper)
}
