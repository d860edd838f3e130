//! The keys that leave a program in a container without ending it.

/// What leaves it unless something else is chosen.
pub const DEFAULT: &str = "ctrl-p,ctrl-q";

/// Says that a text names no keys.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` is not a key: expected a comma-separated list of characters, or of ctrl- and one of a-z @ [ \\ ] ^ _"
)]
pub struct KeyError(String);

/// Looks for the keys in what is typed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DetachKeys {
    keys: Vec<u8>,
    /// How many of them were typed last.
    typed: usize,
}

/// What is to be done with what was typed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Typed {
    /// For the program.
    pub bytes: Vec<u8>,
    /// Whether the keys were among it; what came behind them is dropped.
    pub leaves: bool,
}

impl DetachKeys {
    /// Reads keys as docker has them, such as `ctrl-p,ctrl-q`; an empty text is the default.
    pub fn parse(text: &str) -> Result<DetachKeys, KeyError> {
        let text = if text.is_empty() { DEFAULT } else { text };
        Ok(DetachKeys { keys: text.split(',').map(key).collect::<Result<_, _>>()?, typed: 0 })
    }

    /// Takes what was typed. Keys that may be the beginning are held back until it is known.
    pub fn take(&mut self, typed: &[u8]) -> Typed {
        let mut bytes = Vec::new();
        for &byte in typed {
            if self.keys.get(self.typed) != Some(&byte) {
                bytes.extend_from_slice(&self.keys[..self.typed]);
                self.typed = 0;
            }
            if self.keys.get(self.typed) == Some(&byte) {
                self.typed += 1;
            } else {
                bytes.push(byte);
            }
            if self.typed == self.keys.len() {
                return Typed { bytes, leaves: true };
            }
        }
        Typed { bytes, leaves: false }
    }
}

fn key(text: &str) -> Result<u8, KeyError> {
    let refuse = || KeyError(text.chars().take(20).collect());
    match (text.strip_prefix("ctrl-").unwrap_or_default().as_bytes(), text.as_bytes()) {
        // The keyboard sends the letter's place in the alphabet.
        ([letter @ (b'a'..=b'z' | b'@' | b'[' | b'\\' | b']' | b'^' | b'_')], _) => Ok(letter & 0x1f),
        (_, [character]) => Ok(*character),
        _ => Err(refuse()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_keys_leave_and_are_not_handed_on_wherever_they_are_cut() {
        let mut keys = DetachKeys::parse("").unwrap();
        assert_eq!(keys.take(b"ls\x10"), Typed { bytes: b"ls".into(), leaves: false });
        assert_eq!(keys.take(b"\x11rest"), Typed { bytes: Vec::new(), leaves: true });
    }

    #[test]
    fn a_beginning_that_is_not_gone_on_with_reaches_the_program() {
        let mut keys = DetachKeys::parse("").unwrap();
        assert_eq!(keys.take(b"\x10").bytes, b"");
        assert_eq!(keys.take(b"x").bytes, b"\x10x");
        assert_eq!(keys.take(b"\x10\x10\x11"), Typed { bytes: b"\x10".into(), leaves: true });
    }

    #[test]
    fn other_keys_can_be_chosen_and_a_word_is_none() {
        assert!(DetachKeys::parse("a,ctrl-[").unwrap().take(b"a\x1b").leaves);
        assert_eq!(DetachKeys::parse("ctrl-p,shift"), Err(KeyError("shift".into())));
        assert!(DetachKeys::parse("ctrl-P").is_err());
    }
}
