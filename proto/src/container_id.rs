//! The IDs of standalone containers as Docker's tools expect them: 64 hex digits.
//!
//! A new container gets a task ID whose base-36 text has only hex digits, and its long ID extends that text. Both forms
//! therefore have the same prefixes, and nothing more is stored. Any other task ID is its own long form.

use crate::model::{TaskId, id::ID_CHARS};
use sha2::{Digest, Sha256};

const LONG_CHARS: usize = 64;

/// Returns a task ID that has a long form, from about 100 of the given random bits.
pub fn generate(random: u128) -> TaskId {
    // A leading `f` could overflow.
    let first = 1 + (random >> 96) % 14;
    TaskId::from_bits(
        (0..ID_CHARS - 1).fold(first, |bits, place| bits * 36 + ((random >> (4 * place)) & 0xf)),
    )
}

/// Returns the long form of a task ID. Its derivation is a stored format.
pub fn long(task_id: &str) -> String {
    let mut id = task_id.to_owned();
    if id.len() == ID_CHARS && !id.starts_with('0') && id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        id.push_str(&hex::encode(Sha256::digest(task_id)));
        id.truncate(LONG_CHARS);
    }
    id
}

/// Returns the task ID for a long ID or a prefix of one, and any other text unchanged.
pub fn task_id(text: &str) -> &str {
    text.get(..ID_CHARS).filter(|id| long(id).starts_with(text)).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn every_prefix_of_a_long_id_selects_its_task(random: u128, length in 1..=LONG_CHARS) {
            let task = generate(random).to_string();
            let id = long(&task);
            prop_assert!(id.len() == LONG_CHARS && id.bytes().all(|byte| byte.is_ascii_hexdigit()));
            prop_assert!(task.starts_with(task_id(&id[..length])));
            let other = format!("{task}x");
            prop_assert_eq!(task_id(&other), &other);
        }
    }

    #[test]
    fn ids_never_change() {
        assert_eq!(long("1z3456789abcdef0123456789"), "1z3456789abcdef0123456789");
        assert_eq!(
            long("123456789abcdef0123456789"),
            "123456789abcdef01234567892cb5899fab165b504a330126a728acfe9f08bc4"
        );
    }
}
